//! `LaterArguments`: decides whether a stored cast or a job waits for a later release.
//!
//! The check comes before the attempt is counted, which would cost two commits. A job waits like
//! one that can't be decoded, but its function does not count as failing, so an ordinary deployment
//! raises no alert.

use std::sync::{Arc, Weak};
use std::time::Duration;

use noex_core::mailbox::Info;
use noex_core::sorted::SortedMap;
use noex_core::{LocalNode, Pid, task};
use noex_gen_server::durable::{Parameters, stored_cast_of};
use parking_lot::{Mutex, RwLock};
use tokio::time::Instant;

use super::ShapeRecords;
use super::arguments::{Origin, PART, has_parameter, unknown_arguments};
use crate::leases::Lease;

/// How often the record is read again for an argument that it lacks, and how often the host of an
/// item looks for a node that knows an argument.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// The maximum number of arguments that a node looks up. It drops further ones.
const UNRECORDED_MAX: usize = 1_024;

/// Each node has one, as an extension.
#[derive(Debug, Default)]
pub struct LaterArguments {
    types: RwLock<SortedMap<&'static str, StartedType>>,
    /// When the record has last lacked each argument of a protocol.
    unrecorded: Mutex<SortedMap<(&'static str, String), Instant>>,
    /// The hosts of this node, by their names.
    hosts: Mutex<SortedMap<Arc<str>, Pid>>,
    /// When each item has last asked for another host.
    asked: Mutex<SortedMap<Arc<str>, Instant>>,
}

#[derive(Debug, Clone)]
struct StartedType {
    protocol: &'static str,
    parameters: &'static Parameters,
    records: Weak<ShapeRecords>,
}

/// What becomes of a stored cast or a job.
pub(crate) enum Admission {
    Run,
    Wait(LaterArgument),
    /// It must be checked again after this lookup.
    Unsure(Lookup),
}

/// A parameter that a later release has added.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct LaterArgument {
    /// The protocol name of the server.
    pub protocol: &'static str,
    /// `Handler.parameter`
    pub path: String,
}

/// Posted to the host of an item that has a message or a job with a later argument.
#[derive(Debug)]
#[non_exhaustive]
pub struct AwaitedArgument {
    /// The slot of the entity, or the name of the server or the queue.
    pub item: Arc<str>,
    /// What the next host must know.
    pub argument: LaterArgument,
}

/// Reads the record again, for an argument that it lacks.
pub(crate) struct Lookup {
    lease: Arc<Lease>,
    records: Arc<ShapeRecords>,
    protocol: &'static str,
    path: String,
}

impl LaterArguments {
    /// Lets the host with this `name` receive an [`AwaitedArgument`] for its items.
    pub fn add_host(node: &LocalNode, name: Arc<str>, host: Pid) {
        let this = node.extension_or_default::<Self>();
        this.hosts.lock().insert(name, host);
    }

    /// Returns `true` if the type with this `protocol` has started on `node`, and has the parameter
    /// with this `path`.
    #[must_use]
    pub fn is_known(node: &LocalNode, protocol: &str, path: &str) -> bool {
        let own = node.extension_or_default::<Self>().started_type(protocol);
        own.is_some_and(|own| has_parameter(own.parameters, path))
    }

    /// Records that a type starts on `node`.
    pub(super) fn add_type(
        node: &LocalNode,
        protocol: &'static str,
        parameters: &'static Parameters,
        records: &Arc<ShapeRecords>,
    ) {
        let mut own = StartedType {
            protocol,
            parameters,
            records: Arc::downgrade(records),
        };
        let this = node.extension_or_default::<Self>();
        let mut types = this.types.write();
        // If two types share a protocol name, a row can be for either of them.
        if let Some(other) = types.get(protocol)
            && other.parameters.release != parameters.release
        {
            own.parameters = &Parameters::NONE;
        }
        types.insert(protocol, own);
    }

    /// Checks the `data` of a message or a timer, or the arguments of a job.
    pub(crate) fn admit(lease: &Arc<Lease>, protocol: &str, data: &[u8]) -> Admission {
        let this = lease.node.extension_or_default::<Self>();
        let Some(own) = this.started_type(protocol) else {
            return Admission::Run;
        };
        let unknown = unknown_arguments(own.parameters, &stored_cast_of(data));
        if unknown.is_empty() {
            return Admission::Run;
        }
        let Some(records) = own.records.upgrade() else {
            return Admission::Run;
        };

        let protocol = own.protocol;
        let record = records.cached(protocol);
        let recorded = Vec::from_iter(record.part(PART).map(|entry| &entry[..]));
        for argument in unknown {
            let origin = argument.origin(own.parameters, &recorded);
            let path = argument.path;
            match origin {
                Origin::Later => return Admission::Wait(LaterArgument { protocol, path }),
                Origin::Dispensable => {}
                Origin::Unrecorded => {
                    let lookup = Lookup {
                        lease: Arc::clone(lease),
                        records: Arc::clone(&records),
                        protocol,
                        path,
                    };
                    if let Some(lookup) = this.unless_looked_up(lookup) {
                        return Admission::Unsure(lookup);
                    }
                }
            }
        }
        Admission::Run
    }

    fn started_type(&self, protocol: &str) -> Option<StartedType> {
        self.types.read().get(protocol).cloned()
    }

    /// Only the first lookup of an argument delays a message. A parameter that was removed before
    /// the record existed can be in many of them.
    fn unless_looked_up(&self, lookup: Lookup) -> Option<Lookup> {
        let mut unrecorded = self.unrecorded.lock();
        let has_room = unrecorded.len() < UNRECORDED_MAX;
        let Some(last) = unrecorded.get_mut(&(lookup.protocol, lookup.path.clone())) else {
            return has_room.then_some(lookup);
        };
        if last.elapsed() >= RETRY_INTERVAL {
            *last = Instant::now();
            drop(unrecorded);
            let node = lookup.lease.node.clone();
            // The task ends with its read, or with the lease. After a panic, the next one repeats it.
            drop(task::spawn(&node, lookup.run()));
        }
        None
    }
}

impl LaterArgument {
    /// Asks the host of `item` to hand it over to a node that knows the argument.
    pub(crate) fn ask_for_other_host(&self, node: &LocalNode, item: &Arc<str>) {
        let shared = node.extension_or_default::<LaterArguments>();
        let now = Instant::now();
        let mut asked = shared.asked.lock();
        if asked
            .get(item)
            .is_some_and(|last| now < *last + RETRY_INTERVAL)
        {
            return;
        }
        asked.retain(|_, last| now < *last + RETRY_INTERVAL);
        asked.insert(Arc::clone(item), now);
        drop(asked);

        let hosts = shared.hosts.lock().clone();
        for (name, host) in &hosts {
            if item.starts_with(&**name) {
                let request = AwaitedArgument {
                    item: Arc::clone(item),
                    argument: self.clone(),
                };
                node.post(*host, Info::Other(Box::new(request)));
            }
        }
    }

    /// Returns the name of the parameter.
    pub(crate) fn name(&self) -> &str {
        self.path.split_once('.').map_or("", |(_, name)| name)
    }
}

impl Lookup {
    pub(crate) async fn run(self) {
        let read = self.records.read_under(&self.lease, self.protocol).await;
        if read.is_ok() || !self.lease.has_ended() {
            let shared = self.lease.node.extension_or_default::<LaterArguments>();
            let mut unrecorded = shared.unrecorded.lock();
            unrecorded.insert((self.protocol, self.path), Instant::now());
        }
    }
}
