//! Events on a node that an operator should know about.
//!
//! [`report!`](crate::report) logs an event, counts it, and keeps it for observers. This way, the
//! log, the metrics and the list of events use the same names.

use std::collections::{BTreeMap, VecDeque};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::log::{Line, Repeats};
use crate::node::LocalNode;
use crate::sorted::{SortedMap, sort_by_key};

/// How many events of each kind are kept. The limit is per kind, so that frequent events don't
/// displace rare ones.
const KEPT_MAX: usize = 64;

/// The minimum age of an event before a newer one may replace it. This keeps the first events of a
/// burst, which usually show its cause, and avoids formatting the rest.
const BURST_TIME: Duration = Duration::from_secs(1);

/// The maximum length of the text of an event, in bytes.
const TEXT_SIZE_MAX: usize = 1_024;

macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident = $name:literal,)*) => {
        /// The kind of an event.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[non_exhaustive]
        pub enum EventKind {
            $($(#[$doc])* #[serde(rename = $name)] $kind,)*
            /// An unrecognized kind of event, reported by a node running a newer version of noex.
            #[serde(other)]
            Unknown,
        }

        impl EventKind {
            /// All kinds that this version reports.
            pub const ALL: &[Self] = &[$(Self::$kind),*];

            /// Returns the name of this event kind, which is used as the `event` field in logs and
            /// as a label value in metrics.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$kind => $name,)*
                    Self::Unknown => "unknown",
                }
            }
        }
    };
}

kinds! {
    /// Another node joined or rejoined the cluster.
    NodeUp = "node_up",
    /// Another node left the cluster gracefully.
    NodeLeft = "node_left",
    /// Another node is down, because its connections were closed.
    NodeCrashed = "node_crashed",
    /// Another node is considered down because it stopped sending heartbeats.
    NodeTimedOut = "node_timed_out",
    /// Heartbeats from another node are overdue, but that node is not yet considered down.
    NodeSuspected = "node_suspected",
    /// Another node is up, but this node can't reach it.
    NodeUnreachable = "node_unreachable",
    /// The wall clocks of this node and another node differ by more than 10 s.
    ClockSkew = "clock_skew",
    /// This node did not run for a while, for example because its OS process was paused.
    NodePaused = "node_paused",
    /// Tasks on this node are waiting a long time to be scheduled.
    RuntimeOverloaded = "runtime_overloaded",
    /// The runtime of this node is blocked: it runs no tasks, and the node has stopped sending
    /// heartbeats.
    RuntimeBlocked = "runtime_blocked",
    /// A seed's addresses could not be resolved.
    DiscoveryFailed = "discovery_failed",
    /// No node is responding at a seed address.
    SeedUnreachable = "seed_unreachable",
    /// A peer has a different secret or cluster name.
    WrongSecret = "wrong_secret",
    /// Two live nodes have the same name, host and port.
    DuplicateNode = "duplicate_node",
    /// A server has been busy with one message for a long time.
    SlowHandler = "slow_handler",
    /// A process is receiving messages faster than it handles them.
    MailboxGrowing = "mailbox_growing",
    /// A mailbox is full and is rejecting messages.
    MailboxFull = "mailbox_full",
    /// Messages to another node are delayed or rejected, because too much of the data already sent
    /// to that node is still waiting to be handled.
    WindowFull = "window_full",
    /// Many calls with the same message name are timing out.
    CallsTimeOut = "calls_time_out",
    /// Processes are waiting for each other's replies.
    Deadlock = "deadlock",
    /// A child exited and is restarted immediately.
    ChildRestarted = "child_restarted",
    /// A child exited and will be restarted after a delay.
    ChildBacksOff = "child_backs_off",
    /// A child failed to start, failed and will not be restarted, or did not stop in time.
    ChildFailed = "child_failed",
    /// Another node handed over a supervised child process to this node.
    ChildMoved = "child_moved",
    /// This node is starting supervised children that are not running on any other node, for
    /// example because their previous node is down.
    ChildrenClaimed = "children_claimed",
    /// An entity failed to start, or exited with an error.
    EntityFailed = "entity_failed",
    /// Messages to entities were rejected or dropped, for example because no other node took over
    /// the casts queued on a stopping node.
    EntityUnavailable = "entity_unavailable",
    /// A server's state stays on its node, because the state can't be encoded or the destination
    /// node can't decode it.
    StateRefused = "state_refused",
    /// A server's state was lost while it was being handed over to a new process.
    StateLost = "state_lost",
    /// The store is not responding, or can't write.
    StoreUnavailable = "store_unavailable",
    /// This node lost its lease in the store, and terminated the servers that depended on the
    /// lease.
    LeaseLost = "lease_lost",
    /// A server can't start, because the store shows that another node still has the exclusive
    /// right to run that server.
    ClaimTaken = "claim_taken",
    /// Two nodes run the same durable servers but use different stores.
    WrongStore = "wrong_store",
    /// A durable server exited because its state could not be stored.
    StateNotStored = "state_not_stored",
    /// A durable server's cast could not be sent after the state was stored, or changes made by
    /// casts were lost because the node lost its lease in the store.
    CastDropped = "cast_dropped",
    /// A durable message or a timer failed, and will be retried after a delay.
    MessageFailed = "message_failed",
    /// A durable message or a timer failed too many times, and is parked as a dead letter.
    MessageParked = "message_parked",
    /// A durable message or a timer has been due for a long time without being handled.
    MessageWaits = "message_waits",
    /// Many durable messages are waiting for servers of one type.
    MessageBacklog = "message_backlog",
    /// A job attempt failed. The job is either retried or given up on.
    JobFailed = "job_failed",
    /// A job is parked as a dead letter, and its owner has no result yet.
    JobParked = "job_parked",
    /// A job finished after its owner was deleted.
    JobResultDropped = "job_result_dropped",
    /// A supervisor reached its restart limit.
    SupervisorGaveUp = "supervisor_gave_up",
    /// A process on this node lost its cluster-wide name to another process.
    NameConflict = "name_conflict",
    /// An operator acted on a process through the dashboard.
    OperatorAction = "operator_action",
    /// Another node handed over some of an entity type's slots (groups of entity keys) to this
    /// node.
    SlotsMoved = "slots_moved",
    /// This node's runtime is running tasks again after being blocked.
    RuntimeUnblocked = "runtime_unblocked",
    /// A setting is probably a mistake. The node runs anyway.
    BadSetting = "bad_setting",
    /// A setting leaves the cluster or the stored states unprotected.
    UnsafeSetting = "unsafe_setting",
    /// The secrets file changed but can't be used, so the node keeps the previous secrets.
    SecretNotLoaded = "secret_not_loaded",
    /// This node started running before it finished joining the cluster.
    JoinTimedOut = "join_timed_out",
    /// The other end of a connection is not a node of this cluster, or its traffic was modified.
    SuspiciousConnection = "suspicious_connection",
    /// Another node runs a version of noex that this node is not compatible with.
    IncompatibleNode = "incompatible_node",
    /// A network operation failed. For example, this node can't accept connections, or a connection
    /// has gone silent.
    NetworkFailed = "network_failed",
    /// A limit was reached, causing a message, node, monitor or session to be rejected or closed.
    LimitReached = "limit_reached",
    /// A message can't be decoded, or a reply can't be encoded.
    BadMessage = "bad_message",
    /// An argument in a message was dropped, because the handler has no matching parameter.
    ArgumentDropped = "argument_dropped",
    /// A subscriber to cluster events or deadlocks fell behind and missed some of them.
    SlowSubscriber = "slow_subscriber",
    /// The program uses noex in a way that can't work, for example by sending a cast that has no
    /// handler.
    ProgrammingError = "programming_error",
    /// A process, a task, a callback or a destructor panicked.
    Panicked = "panicked",
    /// A step in the shutdown of a node or a process failed or timed out.
    UncleanStop = "unclean_stop",
    /// The node can't start, or is stopping because its application, `main` or a vital task failed.
    ProgramFailed = "program_failed",
    /// The view of a stored state can't be computed, stored or read.
    ViewFailed = "view_failed",
    /// A server's state can't be converted to its older format, so it is written in the newer
    /// format.
    DowngradeFailed = "downgrade_failed",
    /// The store is missing tables, so the features that need them don't work.
    StoreNotMigrated = "store_not_migrated",
    /// The store still contains data from states that have been deleted.
    StoreNotPurged = "store_not_purged",
    /// A node outside of this cluster uses the same store.
    StoreShared = "store_shared",
    /// Store requests are waiting for a lock that another database client holds.
    StoreLocked = "store_locked",
    /// The store lost commits that it had acknowledged, so this node reloads the state of all its
    /// durable servers.
    StoreWentBack = "store_went_back",
    /// A durable server sent a plain cast to another durable server. The cast can be lost in a
    /// crash.
    PlainCast = "plain_cast",
    /// A job attempt blocked its thread for a second.
    JobBlocks = "job_blocks",
    /// A job's owner cancelled it, but the job keeps running because it had already started and is
    /// not `abortable`.
    JobNotCancelled = "job_not_cancelled",
    /// A server exited with casts still in its mailbox, which are dropped. Or a queued call failed
    /// or was given up after its sender had stopped.
    CastsUnhandled = "casts_unhandled",
    /// An exiting server is waiting for its thread or one of its tasks, or gave up waiting. Or a
    /// moving server gave up waiting for a child with a global name.
    SlowEnd = "slow_end",
    /// An active durable entity failed too many times in a row, and will not be restarted until it
    /// receives a message.
    EntityNotRestarted = "entity_not_restarted",
    /// Calls timed out because their node's tokio runtime had been dropped, or was idle or blocked.
    RuntimeStopped = "runtime_stopped",
    /// A message appears to be intended for a private node, but was sent while a different node was
    /// the current node.
    WrongNode = "wrong_node",
    /// `publish` dropped a value, because there is no current node or the topic is invalid.
    ValueNotPublished = "value_not_published",
    /// A server is receiving more calls than it can answer in time, and is rejecting some of them.
    ServerOverloaded = "server_overloaded",
    /// The store is responding so slowly that this node has reduced the amount of work that it
    /// sends to the store at once.
    StoreSlow = "store_slow",
    /// The OS process is close to its memory limit, or to using all the memory of its container or
    /// machine.
    MemoryLow = "memory_low",
    /// A field was dropped while loading a server's state, because the state type has no such
    /// field.
    FieldDropped = "field_dropped",
    /// The program is exiting without having received a signal, while its node is assigned a
    /// [`Share`](crate::Share) of the entity keys.
    ProgramEnded = "program_ended",
    /// A stored state can only be loaded by a canary node (a node that runs a set share of the
    /// entity keys), so it is handed over to that node.
    StateNeedsCanary = "state_needs_canary",
    /// Log lines were dropped, because standard error did not accept them in time.
    LogLinesDropped = "log_lines_dropped",
    /// A server did not run its `terminate` callback to the end. Either it is hand-written and doesn't
    /// trap exits, or it is an owned child that was killed with its parent.
    TerminateSkipped = "terminate_skipped",
    /// A server has no handler for a linked process's failure, or for a message from one of its own
    /// timers.
    InfoUnhandled = "info_unhandled",
    /// Another database server was promoted, and this node writes to the earlier primary, or holds
    /// its commits.
    NewerPrimary = "newer_primary",
    /// A server exited abnormally, and no supervisor, host or `Exit` handler took the exit.
    ExitUnhandled = "exit_unhandled",
    /// The baggage of an HTTP request was ignored, or a baggage entry could not be set.
    BaggageDropped = "baggage_dropped",
}

/// An event that occurred on a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Event {
    /// When the event occurred, according to the node's wall clock.
    pub time: SystemTime,
    /// The kind of event.
    pub kind: EventKind,
    /// The message and the fields of the log line.
    pub text: String,
}

/// An event with the bounds of its fields. They can't be found in the text, because a value can
/// look like further fields.
#[doc(hidden)]
#[derive(Debug, Clone)]
pub struct KeptEvent {
    pub event: Event,
    field_starts: Vec<usize>,
}

impl KeptEvent {
    /// Returns the message, and a map of the fields by name.
    #[must_use]
    pub fn split(&self) -> (String, BTreeMap<String, String>) {
        let mut rest = &*self.event.text;
        let mut fields = BTreeMap::new();
        for &start in self.field_starts.iter().rev() {
            // A long text has lost its last fields.
            let (before, field) = rest.split_at(start.min(rest.len()));
            if let Some((name, value)) = field.trim_start().split_once('=') {
                fields.insert(name.to_owned(), value.to_owned());
            }
            rest = before;
        }
        (rest.to_owned(), fields)
    }
}

/// The events of a node.
#[derive(Debug)]
pub(crate) struct EventLog {
    counts: [AtomicU64; EventKind::Unknown as usize + 1],
    /// The latest events of each kind. Not set until [`LocalNode::keep_events`] is called.
    kept: OnceLock<Mutex<SortedMap<EventKind, VecDeque<KeptEvent>>>>,
    pub(crate) repeats: Mutex<Repeats>,
}

impl Default for EventLog {
    fn default() -> Self {
        Self {
            counts: std::array::from_fn(|_| AtomicU64::new(0)),
            kept: OnceLock::new(),
            repeats: Mutex::default(),
        }
    }
}

impl LocalNode {
    /// Makes the node keep its latest [events](Self::events). Until then, they are only logged and
    /// counted.
    #[doc(hidden)]
    pub fn keep_events(&self) {
        self.event_log().kept.get_or_init(Mutex::default);
    }

    /// Returns the latest 64 events of each kind, the oldest first. At most 64 events of a kind
    /// are added per second.
    #[doc(hidden)]
    #[must_use]
    pub fn events(&self) -> Vec<Event> {
        self.kept_events()
            .into_iter()
            .map(|kept| kept.event)
            .collect()
    }

    /// Like [`events`](Self::events), with their fields.
    #[doc(hidden)]
    #[must_use]
    pub fn kept_events(&self) -> Vec<KeptEvent> {
        let Some(kept) = self.event_log().kept.get() else {
            return Vec::new();
        };
        let mut events: Vec<KeptEvent> = kept.lock().values().flatten().cloned().collect();
        sort_by_key(&mut events, |kept| kept.event.time);
        events
    }

    /// Returns how many events of this kind have happened since the node started.
    #[must_use]
    pub fn event_count(&self, kind: EventKind) -> u64 {
        self.event_log().counts[kind as usize].load(Ordering::Relaxed)
    }

    /// Counts events that the line of another event stands for.
    #[doc(hidden)]
    pub fn count_events(&self, kind: EventKind, count: u64) {
        self.event_log().counts[kind as usize].fetch_add(count, Ordering::Relaxed);
    }

    /// Counts an event, and keeps it for observers.
    pub(crate) fn record_event(&self, line: &Line) {
        let kind = line.kind();
        let log = self.event_log();
        log.counts[kind as usize].fetch_add(1, Ordering::Relaxed);
        let Some(kept) = log.kept.get() else {
            return;
        };

        let time = SystemTime::UNIX_EPOCH + self.wall_clock();
        let is_burst = |events: &VecDeque<KeptEvent>| {
            events.len() == KEPT_MAX
                && time
                    .duration_since(events[0].event.time)
                    .is_ok_and(|age| age < BURST_TIME)
        };
        if kept.lock().get(&kind).is_some_and(is_burst) {
            return;
        }

        let (mut text, field_starts) = line.text();
        text.truncate(text.floor_char_boundary(TEXT_SIZE_MAX));
        text.shrink_to(TEXT_SIZE_MAX);

        let mut kept = kept.lock();
        let events = kept.entry(kind).or_default();
        if events.len() == KEPT_MAX {
            events.pop_front();
        }
        events.push_back(KeptEvent {
            event: Event { time, kind, text },
            field_starts,
        });
    }
}

#[cfg(all(test, not(noex_loom)))]
mod tests {
    use super::*;
    use crate::report;

    #[tokio::test]
    async fn frequent_and_long_events_are_limited_and_displace_no_others() {
        let node = LocalNode::start("a@127.0.0.1:1".parse().unwrap());
        node.keep_events();
        report!(warn, node, EventKind::Deadlock, "rare");
        let reason = "é".repeat(TEXT_SIZE_MAX);
        for _ in 0..1_000 {
            report!(warn, node, EventKind::ChildRestarted, reason, "often");
        }
        let events = node.events();
        assert_eq!((events.len(), &*events[0].text), (1 + KEPT_MAX, "rare"));
        assert!(events[1].text.len() <= TEXT_SIZE_MAX);
        assert_eq!(node.event_count(EventKind::ChildRestarted), 1_000);
    }
}
