//! The metrics of a node. No label contains a pid or the name of a process, so the number of time
//! series does not grow with the load.
//!
//! Metrics need no token, so no label contains an error, a step's name, or the ID of a child that
//! was added at run time. A program can build each of these from personal data or a secret.

use std::any::type_name;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use noex_cluster::NodeStatus;
use noex_core::{EventKind, LocalNode};
use noex_durable::{Backlog, Store, StoreStats, has_queue, job_function_of};
use noex_gen_server::call_stats::{self, DURATION_BOUNDS};
use noex_gen_server::connections::Counts;
use noex_placement::{DistributedChildInfo, share_of};
use noex_registry::Registry;
use noex_supervisor::parts::{DownChild, Failure, down_children, slow_starts};

use crate::dashboard::{DashboardServer, program_version};
use crate::exposition::Exposition;
use crate::processes::unblock;
use crate::state::{ServerTotals, Session, State};
use crate::supervisors;

/// The maximum number of peers that get their own time series. The same limit applies to
/// distributed supervisors, and to children that are down or slow to start.
const LABELS_MAX: usize = 64;

pub(crate) async fn render(state: &State) -> String {
    let mut out = Exposition::default();
    node(&mut out, state);
    release(&mut out, state);
    membership(&mut out, state);
    sessions(&mut out, state.sessions());
    processes(&mut out, state);
    calls(&mut out);
    store(&mut out, &state.node);
    backlog(&mut out, state);
    job_activity(&mut out, state);
    open_and_lost_messages(&mut out, &state.node);
    connections(&mut out, &state.node);
    registry(&mut out, &state.node).await;
    placement(
        &mut out,
        &state.node,
        &supervisors::placement(&state.node).await,
    );
    children_down(&mut out, &state.node);
    children_starting(&mut out, &state.node);
    out.text
}

fn node(out: &mut Exposition, state: &State) {
    let node = &state.node;
    let id = node.id().to_string();
    let version = env!("CARGO_PKG_VERSION");
    out.metric(
        "noex_node_info",
        "The id of this node, and the version of noex.",
    )
    .sample(&[("node", &id), ("version", version)], 1);
    out.metric(
        "noex_ready",
        "1 if the node is running, and neither stopping nor cut off.",
    )
    .value(u8::from(state.reason_not_ready().is_none()));
    out.metric("noex_uptime_seconds", "Time since the node started.")
        .value(node.uptime().as_secs());

    out.metric(
        "noex_start_time_seconds",
        "When the node started, since the Unix epoch.",
    )
    .value(state.start_time.as_secs_f64());
    out.metric(
        "noex_runtime_delay_seconds",
        "How long a new task waits before it runs.",
    )
    .value(state.runtime_delay.lock().as_secs_f64());
    if let Some(bytes) = resident_memory() {
        out.metric(
            "noex_resident_memory_bytes",
            "Resident memory of the program.",
        )
        .value(bytes);
    }
    out.metric(
        "noex_memory_limit_bytes",
        "The memory limit that the node enforces, or 0 if it has none.",
    )
    .value(noex_placement::enforced_memory_limit(node).unwrap_or(0));

    out.metric("noex_entities", "Entities that run on this node.");
    for table in node.entity_tables() {
        out.sample(&[("entity", table.name())], table.running());
    }
    out.metric(
        "noex_entity_held_bytes",
        "Bytes of messages that are held until the node of their entity is known.",
    );
    for table in node.entity_tables() {
        out.sample(&[("entity", table.name())], table.held_bytes());
    }

    out.metric(
        "noex_log_lines_dropped_total",
        "Log lines that were not written to standard error.",
    )
    .value(noex_core::log::OUTPUT.dropped());
    out.metric(
        "noex_events_total",
        "Events, by the field `event` of their log lines.",
    );
    for kind in EventKind::ALL {
        out.sample(&[("event", kind.name())], node.event_count(*kind));
    }
}

fn release(out: &mut Exposition, state: &State) {
    let version = program_version();
    let labels = [("program_version", version.as_deref().unwrap_or("unknown"))];
    out.metric(
        "noex_share",
        "The share of the node, from 0 to 1, if it has one.",
    );
    if let Some(percent) = share_of(&state.node).as_percent() {
        out.sample(&labels, percent / 100.0);
    }

    let work = *state.work.lock();
    out.metric(
        "noex_handled_messages_total",
        "Messages and attempts of jobs that the program has handled on this node.",
    )
    .sample(&labels, work.messages);
    out.metric(
        "noex_failures_total",
        "Panics, failed starts, hung handlers, and failed messages and jobs on this node.",
    )
    .sample(&labels, work.failures);

    let verdicts = state.verdicts.lock().clone();
    out.metric(
        "noex_canary_judged",
        "For each canary with keys, 1 if this node has enough evidence for a verdict.",
    );
    for verdict in &verdicts {
        let labels = [("program_version", &*verdict.version)];
        out.sample(&labels, u8::from(verdict.is_judged));
    }
    out.metric(
        "noex_canary_worse",
        "1 for each reason for which a canary is worse than the ordinary nodes.",
    );
    for verdict in &verdicts {
        for reason in &verdict.reasons {
            let version = ("program_version", &*verdict.version);
            out.sample(&[version, ("reason", reason.name())], 1);
        }
    }
}

/// Writes the metrics of the store. If the node has no store, the metrics have no samples.
fn store(out: &mut Exposition, node: &LocalNode) {
    let stats = Store::of(node).ok().map(|store| store.stats());
    let mut metric = |name, help, value: fn(StoreStats) -> f64| {
        out.metric(name, help);
        if let Some(stats) = stats {
            out.value(value(stats));
        }
    };

    metric(
        "noex_store_available",
        "1 if durable servers can answer.",
        |stats| stats.is_available.into(),
    );
    metric("noex_store_commits_total", "Transactions.", |stats| {
        stats.commits as f64
    });
    metric(
        "noex_store_rows_total",
        "States and claims written.",
        |stats| stats.rows as f64,
    );
    metric(
        "noex_store_commit_seconds_total",
        "Time spent on transactions.",
        |stats| stats.commit_time.as_secs_f64(),
    );
}

/// Writes the latest count of the durable messages. All nodes with the same store report the same.
fn backlog(out: &mut Exposition, state: &State) {
    let kinds = state.backlog.lock().clone();
    out.metric(
        "noex_store_backlog_known",
        "1 if the latest count of the durable messages has succeeded.",
    );
    if Store::of(&state.node).is_ok() {
        out.value(u8::from(kinds.is_some()));
    }

    let mut each = |name, help, value: fn(&Backlog) -> u64| {
        out.metric(name, help);
        for backlog in kinds.iter().flatten() {
            if job_function_of(&backlog.kind).is_none() {
                out.sample(&[("kind", &backlog.kind)], value(backlog));
            }
        }
    };
    each(
        "noex_store_waiting_messages",
        "Durable messages and due timers that are not parked, in the whole store.",
        |backlog| backlog.waiting,
    );
    each(
        "noex_store_oldest_message_seconds",
        "How long the oldest message that is not parked has been waiting, in the whole store.",
        |backlog| backlog.oldest.as_secs(),
    );
    each(
        "noex_store_parked_messages",
        "Durable messages and timers that wait for an operator, in the whole store.",
        |backlog| backlog.parked,
    );

    jobs(out, &state.node, &kinds.unwrap_or_default());
}

fn jobs(out: &mut Exposition, node: &LocalNode, kinds: &[Backlog]) {
    let mut functions = Vec::new();
    for backlog in kinds {
        if let Some(function) = job_function_of(&backlog.kind) {
            functions.push((function, backlog));
        }
    }

    out.metric(
        "noex_store_jobs",
        "Jobs that have not ended, in the whole store.",
    );
    for &(function, backlog) in &functions {
        for (status, count) in [
            ("waiting", backlog.queued()),
            ("running", backlog.running),
            ("retried", backlog.retried),
            ("parked", backlog.parked),
        ] {
            out.sample(&[("function", function), ("status", status)], count);
        }
    }

    out.metric(
        "noex_job_function_hosted",
        "1 if this node knows of a node that runs the jobs of the function.",
    );
    for &(function, backlog) in &functions {
        let is_hosted = has_queue(node, &backlog.kind);
        out.sample(&[("function", function)], u8::from(is_hosted));
    }

    out.metric(
        "noex_store_oldest_job_seconds",
        "The age of the oldest job that is not parked, in the whole store.",
    );
    for (function, backlog) in functions {
        out.sample(&[("function", function)], backlog.oldest.as_secs());
    }
}

fn job_activity(out: &mut Exposition, state: &State) {
    let kinds = state.job_activity();
    let functions = || {
        kinds
            .iter()
            .filter_map(|(kind, activity)| Some((("function", job_function_of(kind)?), activity)))
    };

    out.metric(
        "noex_jobs_ended_total",
        "Jobs that have ended on this node.",
    );
    for (function, activity) in functions() {
        out.sample(&[function, ("outcome", "done")], activity.done);
        out.sample(&[function, ("outcome", "gave_up")], activity.gave_up);
    }
    out.metric(
        "noex_job_failures_total",
        "Attempts of jobs that have failed on this node.",
    );
    for (function, activity) in functions() {
        out.sample(&[function], activity.failed);
    }
    out.metric(
        "noex_jobs_failing",
        "1 while most jobs of the function fail on this node.",
    );
    for (function, activity) in functions() {
        if activity.failing.is_some() {
            out.sample(&[function, ("error", "the dashboard has the errors")], 1);
        }
    }
}

/// Returns the resident memory of the program in bytes, or `None` on systems other than Linux.
pub(crate) fn resident_memory() -> Option<u64> {
    Some(noex_core::memory::usage()?.resident as u64)
}

fn membership(out: &mut Exposition, state: &State) {
    let mut peers = state.cluster.nodes();
    out.metric(
        "noex_peers",
        "Other nodes that are or were up in the last 24 hours.",
    );
    for status in [NodeStatus::Up, NodeStatus::Down, NodeStatus::Left] {
        let count = peers.iter().filter(|peer| peer.status == status).count();
        out.sample(&[("status", &status.to_string())], count);
    }

    out.metric(
        "noex_peer_unreachable",
        "1 while the peer is up, but this node can't reach it.",
    );
    for (peer, fault) in state.cluster.broken_paths().iter().take(LABELS_MAX) {
        out.sample(&[("peer", &peer.to_string()), ("cause", fault.name())], 1);
    }

    out.metric(
        "noex_peer_left",
        "1 if the peer has left the cluster gracefully, and is not back.",
    );
    peers.retain(|peer| peer.status == NodeStatus::Left);
    peers.sort_by_key(|peer| peer.last_heartbeat_ago);
    for peer in peers.iter().take(LABELS_MAX) {
        out.sample(&[("peer", &peer.id.to_string())], 1);
    }

    out.metric(
        "noex_stopped_peer_event",
        "1 if the peer had this event in the last 10 minutes, and has stopped since.",
    );
    let events = state.last_events.lock().current(state.node.uptime());
    for event in events {
        let peer = event.node.to_string();
        out.sample(&[("peer", &peer), ("event", event.kind.name())], 1);
    }
}

fn sessions(out: &mut Exposition, mut sessions: Vec<Session>) {
    out.metric("noex_sessions", "Open sessions with other nodes.")
        .value(sessions.len());

    sessions
        .sort_by_key(|session| Reverse(session.stats.sent_bytes + session.stats.received_bytes));
    sessions.truncate(LABELS_MAX);
    let mut each = |name, help, value: fn(&Session) -> Option<f64>| {
        out.metric(name, help);
        for session in &sessions {
            if let Some(value) = value(session) {
                out.sample(&[("peer", &session.stats.peer.to_string())], value);
            }
        }
    };

    each(
        "noex_session_sent_bytes_total",
        "Bytes of messages to the peer.",
        |session| Some(session.stats.sent_bytes as f64),
    );
    each(
        "noex_session_received_bytes_total",
        "Bytes of messages from the peer.",
        |session| Some(session.stats.received_bytes as f64),
    );
    each(
        "noex_session_queued_bytes",
        "Bytes that wait to be sent to the peer.",
        |session| Some(session.stats.queued_bytes as f64),
    );
    each(
        "noex_session_unhandled_sent_bytes",
        "Bytes of messages to the peer that its processes have not handled yet.",
        |session| Some(session.stats.unhandled_sent_bytes as f64),
    );
    each(
        "noex_session_unhandled_received_bytes",
        "Bytes of messages from the peer that are waiting in mailboxes.",
        |session| Some(session.stats.unhandled_received_bytes as f64),
    );
    each(
        "noex_session_window_bytes",
        "Flow control window of the peer. Applies separately to small and large messages.",
        |session| Some(session.stats.window_bytes as f64),
    );
    each(
        "noex_session_round_trip_seconds",
        "Duration of a recent call to the peer.",
        |session| Some(session.round_trip?.as_secs_f64()),
    );
}

fn processes(out: &mut Exposition, state: &State) {
    let servers = state.servers.lock();
    let mut each = |name, help, value: fn(&ServerTotals) -> u64| {
        out.metric(name, help);
        for (server, totals) in &*servers {
            out.sample(&[("server", server)], value(totals));
        }
    };

    each("noex_processes", "Running processes.", |totals| {
        totals.processes
    });
    each(
        "noex_slow_handlers",
        "Servers that have been handling one message for 2 s or more.",
        |totals| totals.slow_handlers,
    );
    each(
        "noex_overloaded_servers",
        "Servers that have refused a call in the last 20 s, because they are overloaded.",
        |totals| totals.overloaded,
    );
    each(
        "noex_mailbox_messages",
        "Messages that wait in all mailboxes.",
        |totals| totals.queued,
    );
    each(
        "noex_mailbox_longest_messages",
        "Messages that wait in the longest mailbox.",
        |totals| totals.queued_max,
    );
    each(
        "noex_mailbox_high_water_messages",
        "Highest mailbox length that any running process has reached.",
        |totals| totals.high_water,
    );
    each(
        "noex_full_mailboxes",
        "Mailboxes that stay at 90 % of their capacity or more.",
        |totals| totals.full_mailboxes,
    );
    each(
        "noex_mailbox_dropped_messages_total",
        "Old messages that were dropped to make room for new ones.",
        |totals| totals.dropped,
    );

    out.metric(
        "noex_pool_queue_messages",
        "Messages that wait for the next free worker of a pool.",
    );
    for (server, totals) in &*servers {
        if let Some(queued) = totals.pool_queued {
            out.sample(&[("server", server)], queued);
        }
    }
}

fn calls(out: &mut Exposition) {
    let mut all = call_stats::read();
    // Leave out the dashboard's own calls. They fail whenever a neighbour has no observer, which
    // does not indicate a problem.
    all.retain(|(server, _), _| *server != type_name::<DashboardServer>());
    let calls = || {
        let called = all.iter().filter(|(_, stats)| stats.calls > 0);
        called.map(|((server, message), stats)| (("server", *server), ("message", *message), stats))
    };

    out.metric("noex_calls_total", "Calls that this program has made.");
    for (server, message, stats) in calls() {
        out.sample(&[server, message], stats.calls);
    }

    out.metric("noex_call_errors_total", "Calls that got no reply.");
    for (server, message, stats) in calls() {
        for (error, count) in &stats.errors {
            out.sample(&[server, message, ("error", error)], count);
        }
    }

    out.histogram(
        "noex_call_duration_seconds",
        "Duration of calls as seen by the caller, estimated from samples.",
    );
    let bounds = DURATION_BOUNDS.map(|bound| bound.as_secs_f64().to_string());
    for (server, message, stats) in calls() {
        let mut count = 0;
        let bounds = bounds.iter().map(String::as_str).chain(["+Inf"]);
        for (bound, calls) in bounds.zip(stats.durations) {
            count += calls;
            out.part("_bucket", &[server, message, ("le", bound)], count);
        }
        out.part("_sum", &[server, message], stats.duration_sum.as_secs_f64());
        out.part("_count", &[server, message], count);
    }

    out.metric(
        "noex_refused_casts_total",
        "Casts that were returned to the sender because a queue was full.",
    );
    for ((server, _), stats) in all.iter().filter(|(_, stats)| stats.refused_casts > 0) {
        out.sample(&[("server", server)], stats.refused_casts);
    }
}

fn open_and_lost_messages(out: &mut Exposition, node: &LocalNode) {
    out.metric(
        "noex_pending_calls",
        "Calls that wait for a reply from another node.",
    )
    .value(node.pending_calls());
    out.metric(
        "noex_calls_in_flight",
        "Calls from other nodes that are not answered yet.",
    )
    .value(node.calls_in_flight());
    out.metric(
        "noex_dead_letters_total",
        "Casts from other nodes that found no process or a full mailbox.",
    )
    .value(node.dead_letters());
    let skipped = node.skipped_calls();
    out.metric(
        "noex_skipped_calls_total",
        "Calls that servers skipped because the caller had stopped waiting.",
    );
    out.sample(&[("reason", "expired")], skipped.expired);
    out.sample(&[("reason", "cancelled")], skipped.cancelled);
    out.metric(
        "noex_refused_calls_total",
        "Calls that overloaded servers on this node have refused, and have not run.",
    )
    .value(skipped.refused);
}

fn connections(out: &mut Exposition, node: &LocalNode) {
    let counts = Counts::of(node);
    out.metric(
        "noex_connections",
        "Connections of clients to the servers on this node.",
    )
    .value(counts.total());
    out.metric(
        "noex_connection_reconnects_total",
        "How often clients on this node have connected to their server again.",
    )
    .value(counts.reconnects());
}

async fn registry(out: &mut Exposition, node: &LocalNode) {
    let Some(stats) = unblock(node, |node| Some(Registry::of(node)?.stats())).await else {
        return;
    };
    out.metric(
        "noex_global_names",
        "Cluster-wide names, by the node of their holder.",
    );
    out.sample(&[("place", "here")], stats.local_registrations);
    out.sample(
        &[("place", "elsewhere")],
        stats.registrations - stats.local_registrations,
    );
    out.metric("noex_groups", "Groups that have members.")
        .value(stats.groups);

    let publishing = stats.publishing;
    out.metric("noex_listeners", "Listeners on this node.")
        .value(publishing.listeners);
    out.metric(
        "noex_published_values_total",
        "Values that this node has published.",
    )
    .value(publishing.published);
    out.metric(
        "noex_listener_gaps_total",
        "How often listeners on this node have got Missed.",
    )
    .value(publishing.gaps);
}

/// Returns the children that are down. Their supervisors take turns, so that one with thousands
/// of failing children does not use up all labels.
fn down_in_turn(node: &LocalNode) -> Vec<DownChild> {
    let mut turns = BTreeMap::new();
    let mut ordered = BTreeMap::new();
    for child in down_children(node) {
        let turn = turns.entry(child.supervisor).or_insert(0_usize);
        *turn += 1;
        ordered.insert((*turn, child.supervisor), child);
    }
    ordered.into_values().collect()
}

fn children_down(out: &mut Exposition, node: &LocalNode) {
    out.metric(
        "noex_child_down",
        "1 while a child of a supervisor keeps failing on this node, with the kind of its failure.",
    );
    // Two children can have the same labels.
    let mut series = BTreeSet::new();
    for child in down_in_turn(node).iter().take(LABELS_MAX) {
        let label = child_label(child.supervisor_name.as_deref(), &child.id, child.is_fixed);
        series.insert((label, category(child)));
    }
    for (child, error) in series {
        out.sample(&[("child", &child), ("error", error)], 1);
    }
}

fn children_starting(out: &mut Exposition, node: &LocalNode) {
    out.metric(
        "noex_child_starting_seconds",
        "How long a child of a supervisor on this node has been starting, from 5 s on.",
    );
    // Two children can have the same label. The oldest start comes first.
    let mut series = BTreeMap::new();
    for start in slow_starts(node).iter().take(LABELS_MAX) {
        let label = child_label(start.supervisor_name.as_deref(), &start.id, start.is_fixed);
        series.entry(label).or_insert(start.elapsed);
    }
    for (child, elapsed) in series {
        out.sample(&[("child", &child)], elapsed.as_secs());
    }
}

/// Returns a label such as `workers/3`, or `feeds/#a7` for a child that was added at run time.
fn child_label(supervisor: Option<&str>, id: &str, is_fixed: bool) -> String {
    let id = if is_fixed { id.to_owned() } else { mask(id) };
    match supervisor {
        Some(supervisor) => format!("{supervisor}/{id}"),
        None => id,
    }
}

/// Returns a checksum that stands for a child's ID.
///
/// An alert needs the checksum to tell one child that stays down from several that are down in
/// turn, so all nodes and releases must compute the same one. It has only one byte, because an ID
/// such as an email address could be found from a longer hash by guessing.
fn mask(id: &str) -> String {
    let mut checksum = 0_u8;
    for byte in id.bytes() {
        checksum = checksum.wrapping_mul(31).wrapping_add(byte);
    }
    format!("#{checksum:02x}")
}

/// Returns a fixed text for the failure.
fn category(child: &DownChild) -> &'static str {
    match child.failure {
        Failure::Start if child.is_delayed => "its last node was lost shortly after starting it",
        Failure::Start => "it fails to start; the dashboard has the error",
        Failure::Crash => "it keeps crashing; the dashboard has the error",
    }
}

fn placement(
    out: &mut Exposition,
    node: &LocalNode,
    supervisors: &BTreeMap<String, Vec<DistributedChildInfo>>,
) {
    let place_of = |child: &DistributedChildInfo| match &child.node {
        Some(holder) if holder == node.id() => "here",
        Some(_) => "elsewhere",
        None => "nowhere",
    };
    out.metric(
        "noex_distributed_children",
        "Children of distributed supervisors, by the node that holds them.",
    );
    for (name, children) in supervisors.iter().take(LABELS_MAX) {
        for place in ["here", "elsewhere", "nowhere"] {
            let count = children
                .iter()
                .filter(|child| place_of(child) == place)
                .count();
            out.sample(&[("supervisor", name), ("place", place)], count);
        }
    }
}
