//! `Work`: how many messages the code of the program has handled on a node, and how often it failed.
//!
//! Each mailbox counts its messages anyway. A scan adds up the running processes, and a process that
//! ends adds itself, so a message costs nothing more.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use noex_core::id::EncodedKey;
use noex_core::{EventKind, ExitReason, LocalNode};
use noex_durable::Blame;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::failures::{Category, FailureLog, Kind};
use crate::state::State;

/// The failures that need not end a process.
pub(crate) const FAILURES: [EventKind; 3] = [
    EventKind::BadMessage,
    EventKind::MessageFailed,
    EventKind::MessageParked,
];

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Work {
    pub(crate) messages: u64,
    pub(crate) failures: u64,
    /// The messages of entities, which are all that a share covers.
    #[serde(default)]
    pub(crate) entity_messages: u64,
}

impl Work {
    /// Returns all work of the node, except for that of its running processes.
    pub(crate) fn finished(state: &State) -> Self {
        let mut messages = state.ended.messages.load(Relaxed);
        let mut failures = state.ended.failures.load(Relaxed);
        for kind in FAILURES {
            failures += state.node.event_count(kind);
        }
        for (_, jobs) in state.job_activity() {
            messages += jobs.done + jobs.failed;
            failures += jobs.failed;
        }
        Self {
            messages,
            failures,
            entity_messages: state.ended.entity_messages.load(Relaxed),
        }
    }

    pub(crate) const fn add(&mut self, other: Self) {
        self.messages = self.messages.saturating_add(other.messages);
        self.failures = self.failures.saturating_add(other.failures);
        self.entity_messages = self.entity_messages.saturating_add(other.entity_messages);
    }
}

/// The work of the processes that have ended.
#[derive(Debug, Default)]
pub(crate) struct Ended {
    messages: AtomicU64,
    failures: AtomicU64,
    entity_messages: AtomicU64,
    /// The observer adds the other kinds of failures.
    pub(crate) log: Mutex<FailureLog>,
}

impl Ended {
    /// Begins to count, unless an earlier observer of the node has.
    pub(crate) fn of(node: &LocalNode) -> Arc<Self> {
        let ended = node.extension_or_default::<Self>();
        let counter = Arc::clone(&ended);
        node.count_ends(move |server, key, handled, reason| {
            counter.add(server, key, handled, reason);
        });
        ended
    }

    fn add(
        &self,
        server: Option<&str>,
        key: Option<&EncodedKey>,
        handled: u64,
        reason: &ExitReason,
    ) {
        if key.is_some() {
            self.entity_messages.fetch_add(handled, Relaxed);
        }
        let is_error = matches!(reason, ExitReason::Panic(_) | ExitReason::Error(_));
        if is_error && Blame::of(reason) == Blame::Server {
            self.failures.fetch_add(1, Relaxed);
            // A failed start or task has taken no message, but was an attempt too.
            self.messages.fetch_add(handled.max(1), Relaxed);
            let category = Category::new(Kind::End, server.unwrap_or("tasks"));
            self.log.lock().add_one(category, key.map(|key| &*key.0));
        } else if server.is_some() {
            self.messages.fetch_add(handled, Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use noex_core::inspect::{MessageKind, ProcessType, Role};
    use noex_core::process::SpawnOptions;
    use noex_durable::Eviction;

    use super::*;

    fn counts(server: &str, handled: u64, reason: &ExitReason) -> [u64; 2] {
        let ended = Ended::default();
        ended.add(Some(server), None, handled, reason);
        [ended.messages.into_inner(), ended.failures.into_inner()]
    }

    #[test]
    fn only_the_errors_of_the_program_are_failures() {
        let error = ExitReason::error("no disk");
        assert_eq!(counts("shop::Cart", 7, &error), [7, 1]);
        assert_eq!(counts("shop::Cart", 0, &error), [1, 1]);
        for reason in [
            ExitReason::Moved,
            ExitReason::NoConnection,
            Eviction::LeaseLost.into(),
        ] {
            assert_eq!(counts("shop::Cart", 7, &reason), [7, 0]);
        }
    }

    #[tokio::test]
    async fn the_failure_of_a_server_of_noex_is_not_counted() {
        const INTERNAL: ProcessType =
            ProcessType::server::<()>(|_| MessageKind::Message, |_| None).with_role(Role::Service);
        let node = LocalNode::start("a@h:1".parse().unwrap());
        let ended = Ended::of(&node);
        let mut options = SpawnOptions::default();
        options.process_type = &INTERNAL;
        let process = node.spawn::<(), _, _>(options, |_| async { ExitReason::error("no disk") });
        process.ended().await;
        assert_eq!(ended.failures.load(Relaxed), 0);
    }

    #[tokio::test]
    async fn a_panic_counts_once_also_for_a_second_observer() {
        let node = LocalNode::start("a@h:1".parse().unwrap());
        drop(Ended::of(&node));
        let ended = Ended::of(&node);
        let process = node.spawn::<(), _, _>(SpawnOptions::default(), |_| async { panic!("bug") });
        node.ended(process.pid()).await;
        assert_eq!(ended.failures.load(Relaxed), 1);
    }
}
