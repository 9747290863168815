//! `Inspection` and `Matches`: the details of one process, and the results of a process search.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use noex_core::inspect::Status;
use noex_core::{LocalNode, NodeId, Pid};
use noex_durable::KeyPattern;
use noex_gen_server::connections::Counts;
use noex_gen_server::versions::Catalog;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::dashboard::recording::Recording;
use crate::dashboard::report::Report;
use crate::dashboard::report::census::{Census, Process, Top, Trouble};
use crate::dashboard::report::events::since_epoch;
use crate::dashboard::report::names::{Names, for_each_name, short_type};
use crate::dashboard::report::time::{Millis, millis};
use crate::processes::{self, ANSWER_TIMEOUT, STATE_SIZE_MAX, global_names, unblock};
use crate::supervisors::is_supervisor;
use crate::watch::pause_after;

/// The maximum length of each list of related processes, such as links or monitors.
const RELATIVES_MAX: usize = 20;

/// The maximum number of exact matches of a search.
const EXACT_MAX: usize = 50;

const REFRESH_MIN: Duration = Duration::from_secs(1);

/// Converts the size of a state to a number of items for `pause_after`. Formatting this many bytes
/// takes about as long as reading one process.
const STATE_BYTES_PER_ITEM: usize = 16;

/// A running process in detail.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Inspection {
    node: NodeId,
    process: Process,
    status: Status,
    is_traced: bool,
    /// Whether the store has its state. `None` if its node does not say.
    #[serde(default)]
    is_durable: Option<bool>,
    #[serde(default)]
    is_supervisor: bool,
    /// The number of connections that the server lists.
    #[serde(default)]
    connections: usize,
    messages: Vec<Message>,
    state: Option<String>,
    /// Whether the process was too busy to answer the request for its state.
    is_busy: bool,
    /// The processes and nodes from which this process is waiting for a reply.
    called: Relatives,
    called_nodes: Vec<NodeId>,
    parent: Relatives,
    links: Relatives,
    monitors: Relatives,
    monitored_by: Relatives,
    /// How long a client should wait before it requests this process again. The more expensive the
    /// inspection was, the longer the delay.
    refresh: Millis,
}

#[derive(Debug, Serialize, Deserialize)]
struct Message {
    time: Millis,
    kind: String,
    name: Option<Box<str>>,
    queued: usize,
}

#[derive(Debug, Serialize, Deserialize)]
struct Relatives {
    /// The pids and names of the first few of the `total` processes.
    first: Vec<(String, Option<String>)>,
    total: usize,
}

/// The result of a search on one node.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Matches {
    /// The top matches for each sort order: mailbox length, rate, memory and age.
    processes: Vec<Process>,
    total: usize,
    /// The processes that have the text as their whole key or name. `None` if the node does not say.
    #[serde(default)]
    exact: Option<Vec<Process>>,
}

/// Returns the details of a local process, or `None` if it is not running.
pub(crate) async fn inspect(recording: &Recording, pid: Pid) -> Option<Inspection> {
    let mut inspection = scan(recording, move |scan| scan.inspect(pid)).await?;
    // Don't request the state of a stuck process, because the requests would pile up. A process
    // with a full mailbox may be stuck too.
    if !matches!(
        inspection.process.trouble,
        Some(Trouble::Stuck | Trouble::Full)
    ) && let Ok(Ok(state)) = timeout(ANSWER_TIMEOUT, recording.node().process_state(pid)).await
    {
        let size = state.as_ref().map_or(0, String::len);
        inspection.refresh += millis(pause_after(size / STATE_BYTES_PER_ITEM));
        inspection.state =
            state.map(|text| text[..text.floor_char_boundary(STATE_SIZE_MAX)].to_owned());
        inspection.is_busy = false;
    }
    Some(inspection)
}

/// Finds the processes that have `text` in their name or type, or as their pid.
pub(crate) async fn search(recording: &Recording, text: &str) -> Matches {
    let text = text.to_owned();
    scan(recording, move |scan| scan.search(&text)).await
}

/// Returns what can be the key in `text`: all of it, or what follows the name of the entity type.
pub(crate) fn key_texts<'a>(protocol: &str, text: &'a str) -> Vec<&'a str> {
    let mut texts = vec![text];
    for name in [protocol, &short_type(protocol)] {
        if let Some(rest) = text.strip_prefix(name)
            && let Some(key) = rest.strip_prefix([' ', '/'])
            && !texts.contains(&key)
        {
            texts.push(key);
        }
    }
    texts
}

/// Parses a pid from its `Display` form. That form has only the upper half of the node's creation
/// (the id of its run), so this only works for pids of this node and of nodes that are up.
pub(crate) fn parse_pid(node: &LocalNode, text: &str) -> Option<Pid> {
    let (prefix, serial) = text.trim_matches(['<', '>']).split_once('.')?;
    let prefix = u64::from_str_radix(prefix, 16).ok()?;
    let mut creations: Vec<_> = node.peers().into_iter().map(|peer| peer.creation).collect();
    creations.push(node.creation());
    creations.retain(|creation| creation.bits() >> 32 == prefix);
    let [creation] = creations[..] else {
        return None;
    };
    Some(Pid::new(creation, serial.parse().ok()?))
}

/// Runs `work` on the blocking thread pool, for one request at a time, because it may read all
/// processes and names.
async fn scan<T: Send + 'static>(
    recording: &Recording,
    work: impl FnOnce(Scan<'_>) -> T + Send + 'static,
) -> T {
    let permit = Arc::clone(&recording.scans).acquire_owned().await;
    let census = Arc::clone(&recording.state.census.borrow());
    let report = Arc::clone(&recording.latest.borrow());
    unblock(recording.node(), move |node| {
        // The closure owns the permit, because it keeps running if the request is cancelled.
        let _permit = permit;
        work(Scan {
            node,
            census: &census,
            report: &report,
        })
    })
    .await
}

struct Scan<'a> {
    node: &'a LocalNode,
    census: &'a Census,
    report: &'a Report,
}

impl Scan<'_> {
    fn inspect(&self, pid: Pid) -> Option<Inspection> {
        let info = self.node.process_info(pid)?;
        let is_durable = Catalog::entries(self.node)
            .iter()
            .any(|entry| entry.is_durable && info.server == Some(entry.server));
        let summary = self.node.process_summary(pid)?;
        let awaited = self.node.awaited_by(pid);

        let lists = [
            &awaited.processes,
            info.parent.as_slice(),
            &info.links,
            &info.monitors,
            &info.monitored_by,
        ];
        let pids = lists
            .iter()
            .flat_map(|pids| pids.iter().take(RELATIVES_MAX));
        let names = self.names(pids.copied().chain([pid]));
        let [called, parent, links, monitors, monitored_by] = lists.map(|pids| {
            let first = pids.iter().take(RELATIVES_MAX);
            Relatives {
                first: first.map(|pid| (pid.to_string(), names.of(*pid))).collect(),
                total: pids.len(),
            }
        });

        let messages = info.traced_messages.into_iter().map(|message| Message {
            time: since_epoch(message.time),
            kind: message.kind.to_string(),
            name: message.name,
            queued: message.queued,
        });

        Some(Inspection {
            node: self.node.id().clone(),
            process: self.census.describe(&summary, &names),
            status: info.status,
            is_traced: info.traced,
            is_durable: Some(is_durable),
            is_supervisor: is_supervisor(&summary),
            connections: Counts::of(self.node).of_server(pid),
            messages: messages.collect(),
            state: None,
            is_busy: true,
            called,
            called_nodes: awaited.nodes,
            parent,
            links,
            monitors,
            monitored_by,
            refresh: millis(
                REFRESH_MIN.max(pause_after(names.searched + self.node.process_count())),
            ),
        })
    }

    fn search(&self, written: &str) -> Matches {
        let text = &written.to_lowercase();
        let matches = |name: &str| name.to_lowercase().contains(text);
        let children = self.listed_names().filter(|(_, name)| matches(name));
        let mut named: BTreeSet<Pid> = children.map(|(pid, _)| pid).collect();
        named.extend(parse_pid(self.node, text));
        for_each_name(self.node, |pid, name| {
            if matches(&name()) {
                named.insert(pid);
            }
        });

        let mut top = Top::default();
        let mut total = 0;
        let mut types = BTreeMap::new();
        for process in processes::all(self.node) {
            let server = types.entry(process.server.clone().unwrap_or_default());
            if *server.or_insert_with_key(|server| matches(&short_type(server)))
                || named.contains(&process.pid)
            {
                let waiting = self.census.waiting(&process);
                top.add(&process, waiting, self.census.rate(process.pid));
                total += 1;
            }
        }
        let exact = self.exact_matches(written);
        let names = self.names(top.pids().chain(exact.iter().copied()));
        let describe = |pids: BTreeSet<Pid>| -> Vec<Process> {
            pids.into_iter()
                .filter_map(|pid| self.node.process_summary(pid))
                .map(|process| self.census.describe(&process, &names))
                .collect()
        };
        Matches {
            processes: describe(top.pids().collect()),
            total,
            exact: Some(describe(exact)),
        }
    }

    /// Returns the entities with the key `text`, and the processes with this name. A name such as
    /// `room/lobby` also has the key `lobby`, unless it is one of noex's own.
    fn exact_matches(&self, text: &str) -> BTreeSet<Pid> {
        let mut found = Vec::new();
        for table in self.node.entity_tables() {
            let mut keys = BTreeSet::new();
            for text in key_texts(table.name(), text) {
                keys.extend(KeyPattern::written(text).readings().iter().cloned());
            }
            table.for_each(&mut |_slot, key, pid| {
                if keys.contains(key) {
                    found.push(pid);
                }
            });
        }

        let ending = format!("/{text}");
        let is_meant =
            |name: &str| name == text || (name.ends_with(&ending) && !name.starts_with("noex."));
        for (name, pid) in self.node.names().into_iter().chain(global_names(self.node)) {
            if is_meant(&name) {
                found.push(pid);
            }
        }
        let children = self.listed_names().filter(|(_, name)| *name == text);
        found.extend(children.map(|(pid, _)| pid));
        found.into_iter().take(EXACT_MAX).collect()
    }

    fn names(&self, pids: impl Iterator<Item = Pid>) -> Names {
        let mut names = Names::find(self.node, pids);
        for (pid, name) in self.listed_names() {
            names.add(pid, name);
        }
        names
    }

    /// Returns the process names in the latest report. Unlike the registered names, they include
    /// the child ids of supervised processes.
    fn listed_names(&self) -> impl Iterator<Item = (Pid, &str)> {
        self.report.all_processes().filter_map(|process| {
            let (_, serial) = process.pid.trim_end_matches('>').split_once('.')?;
            let pid = Pid::new(self.node.creation(), serial.parse().ok()?);
            Some((pid, process.name.as_deref()?))
        })
    }
}
