//! `DashboardServer`: answers requests from the node that serves the dashboard to a client.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use axum::Router;
use noex_core::id::EncodedKey;
use noex_core::inspect::Role;
use noex_core::{ExitReason, LocalNode, NodeId, Pid, ReplyTo, Share, Wire, task};
use noex_durable::Store;
use noex_durable::backend::Key;
use noex_gen_server::connections::Counts;
use noex_gen_server::{Context, Flow, GenServer};
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::dashboard::recording::Recording;
use crate::dashboard::recording::copies::Packed;
use crate::dashboard::report::briefs::{self, Briefs};
use crate::dashboard::report::time::Millis;
use crate::dashboard::report::{Report, View};
use crate::dashboard::requests::action::{self, Action, ActionError};
use crate::dashboard::requests::inspection::{self, Inspection, Matches};
use crate::dashboard::requests::share_state::{self, ShareState};
use crate::dashboard::requests::store_read::{StoreRead, StoreReader};

const NAME: &str = "noex.dashboard";

/// The maximum number of inspections, searches and actions in progress. Further requests fail.
const TASKS_MAX: usize = 16;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    Briefs(ReplyTo<Briefs>),
    /// Requests the latest report, or the one from `age` ago. An age is used instead of a
    /// timestamp, because the clocks of two nodes can differ.
    Report {
        view: View,
        age: Option<Millis>,
        /// The names that have problems, the worst first; see [`Report::select`].
        #[serde(default)]
        troubled: Vec<String>,
        reply: ReplyTo<Option<Report>>,
    },
    Inspect(Pid, ReplyTo<Option<Inspection>>),
    Search(String, ReplyTo<Matches>),
    Act(Pid, Action, ReplyTo<Result<(), ActionError>>),
    /// Requests the number of connections to a durable server.
    Clients {
        kind: String,
        key: Vec<u8>,
        reply: ReplyTo<usize>,
    },
    /// Sets the share, or only reads it.
    Share(Option<Share>, ReplyTo<ShareState>),
    /// Requests the URI of a route that reads the store. It is only sent to a node whose brief has
    /// `has_store`, because others may be unable to decode it.
    ReadStore(String, ReplyTo<Option<StoreRead>>),
    /// Requests the report of `node` from `age` ago, out of the last ones that are kept of it.
    Copy {
        node: NodeId,
        age: Millis,
        reply: ReplyTo<Option<Packed>>,
    },
}

/// Calls the `DashboardServer` of `peer`. Returns `None` if the peer has no such server, or does
/// not answer within `limit`.
pub(super) async fn ask<R: Wire>(
    node: &LocalNode,
    peer: &NodeId,
    limit: Duration,
    make: impl FnOnce(ReplyTo<R>) -> Request + Send,
) -> Option<R> {
    // Enforce `limit` with a separate timer, because the call's own time-out does not fire while
    // the node's runtime is blocked. The call's time-out is longer, so that a frozen peer does not
    // add to the statistics of timed-out calls.
    let call = DashboardServer::call((NAME, peer), make).timeout(limit * 4);
    timeout(limit, task::within(node, call)).await.ok()?.ok()
}

/// Returns the connections to a durable server, or `None` if it does not run on this node.
pub(super) fn count_clients(node: &LocalNode, key: &Key) -> Option<usize> {
    let pid = Store::of(node).ok()?.server_of(key)?;
    Some(Counts::of(node).of_server(pid))
}

pub(crate) struct DashboardServer {
    recording: Arc<Recording>,
    store_reader: StoreReader,
    tasks: Arc<Semaphore>,
}

impl DashboardServer {
    /// Computes the reply in a separate task, so that a slow request does not delay requests for
    /// reports.
    fn reply_later<R: Wire>(
        &self,
        reply: ReplyTo<R>,
        answer: impl Future<Output = R> + Send + 'static,
    ) {
        if let Ok(permit) = Arc::clone(&self.tasks).try_acquire_owned() {
            // The task can be detached: each of its steps has a time-out, so it always ends.
            // A panic only fails this call.
            drop(task::spawn(self.recording.node(), async move {
                reply.send(answer.await);
                drop(permit);
            }));
        }
    }
}

impl GenServer for DashboardServer {
    type Args = (Arc<Recording>, Router);
    type Call = Request;
    type Cast = ();

    const __ROLE: Role = Role::Service;

    async fn init(args: Self::Args, _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        let (recording, store_routes) = args;
        let tasks = Arc::new(Semaphore::new(TASKS_MAX));
        Ok(Self {
            recording,
            store_reader: StoreReader::new(store_routes),
            tasks,
        })
    }

    async fn handle_call(&mut self, request: Request, cx: &mut Context<Self>) -> Flow {
        let recording = Arc::clone(&self.recording);
        match request {
            Request::Briefs(reply) => {
                let latest = Arc::clone(&recording.latest.borrow());
                reply.send(briefs::offer(cx.node().id(), &latest.brief, &latest.briefs));
            }
            Request::Report {
                view,
                age,
                troubled,
                reply,
            } => {
                let time = age.map(|age| recording.now().saturating_sub(age));
                reply.send(
                    recording
                        .report(time)
                        .map(|report| report.select(view, &troubled)),
                );
            }
            Request::Copy { node, age, reply } => {
                let packed = recording.copies.lock().find(&node, age, recording.now());
                reply.send(packed);
            }
            Request::Inspect(pid, reply) => {
                self.reply_later(
                    reply,
                    async move { inspection::inspect(&recording, pid).await },
                );
            }
            Request::Search(text, reply) => {
                self.reply_later(
                    reply,
                    async move { inspection::search(&recording, &text).await },
                );
            }
            Request::Act(pid, action, reply) => {
                self.reply_later(reply, action::perform(cx.node().clone(), pid, action));
            }
            Request::Share(share, reply) => {
                recording.has_set_share.fetch_or(share.is_some(), Relaxed);
                self.reply_later(reply, share_state::apply(recording, share));
            }
            Request::ReadStore(uri, reply) => {
                let read = self.store_reader.clone().read(uri);
                // The task can be detached: the reader limits the number and the time of reads.
                // A panic only fails this call.
                drop(task::spawn(cx.node(), async move {
                    reply.send(read.await);
                }));
            }
            Request::Clients { kind, key, reply } => {
                let key = Key::new(kind, EncodedKey(key.into()));
                reply.send(count_clients(cx.node(), &key).unwrap_or(0));
            }
        }
        Flow::Continue
    }

    fn protocol() -> &'static str {
        NAME
    }
}
