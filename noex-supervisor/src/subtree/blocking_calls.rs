//! Fails the calls to workers that would deadlock, because the worker only starts after its
//! supervisor has stopped waiting for the caller.
//!
//! Such a cycle can close long after the call was sent, when a third process calls the caller. So a
//! task checks repeatedly, for as long as the supervisor waits for a child.
//!
//! The search ends at another node, and at a task that is not a process. Such a call waits until
//! its timeout.

use std::mem;
use std::sync::Arc;
use std::time::Duration;

use noex_core::call::Blockers;
use noex_core::{CallError, LocalNode};
use noex_gen_server::ending::Seat;
use noex_gen_server::mail::Mail;
use noex_registry::Refusal;
use tokio::time::{Instant, sleep};

use super::{Branch, WorkerKey};
use crate::tasks::Tasks;

/// The time between two checks. It doubles while they find nothing.
const INTERVAL_MIN: Duration = Duration::from_millis(1);
const INTERVAL_MAX: Duration = Duration::from_millis(64);

impl Branch {
    /// Fails the calls that block this supervisor, until the result is dropped.
    pub(crate) fn fail_blocking_calls(self: &Arc<Self>, node: &LocalNode) -> Tasks {
        let branch = Arc::downgrade(self);
        let node = node.clone();
        let mut checks = Tasks::default();
        // A panic ends the supervisor too.
        checks.spawn(async move {
            let mut interval = INTERVAL_MIN;
            // A caller may only see its error after further checks.
            let mut _latest = None;
            loop {
                sleep(interval).await;
                let Some(branch) = branch.upgrade() else {
                    return;
                };
                if let Some(refusal) = branch.check_calls(&node) {
                    _latest = Some(refusal);
                    interval = INTERVAL_MIN;
                } else {
                    interval = INTERVAL_MAX.min(2 * interval);
                }
            }
        });
        checks
    }

    /// Returns `None` if no call had to fail.
    fn check_calls(&self, node: &LocalNode) -> Option<Refusal> {
        let supervisor = self.line[0];
        self.search_calls(node);

        // Finding the blockers is expensive, and most of the time no call waits.
        let keys = self.subtree.called_keys_behind(node, supervisor);
        if keys.is_empty() {
            return None;
        }

        let blockers = Blockers::of(node, supervisor);
        let mut calls = Vec::new();
        for (key, seat) in &keys {
            calls.extend(self.withdraw(key, seat, &mut |mail| mail.is_call_of(node, &blockers)));
        }
        if calls.is_empty() {
            return None;
        }

        // The handlers of the caller's other messages would probably fail in the same way.
        self.subtree.urge_all(node);
        let names = self.subtree.names_behind(node, supervisor);
        let refusal = Refusal::new(node, names, blockers);
        for call in calls {
            call.fail(node, &CallError::NoProcess);
        }
        Some(refusal)
    }

    /// Finds the workers for which calls wait, unless that was done a moment ago.
    fn search_calls(&self, node: &LocalNode) {
        let is_alive = |pid| node.is_alive(pid);
        let Some(vacant) = self.subtree.begin_search(Instant::now(), &is_alive) else {
            return;
        };
        let mut called = Vec::new();
        for (key, seat) in vacant {
            let mut has_calls = false;
            self.withdraw(&key, &seat, &mut |mail| {
                has_calls |= mail.is_call();
                false
            });
            if has_calls {
                called.push(key);
            }
        }
        self.subtree.end_search(called);
    }

    /// Takes out those of the messages that wait for `key` which are `wanted`.
    fn withdraw(
        &self,
        key: &WorkerKey,
        seat: &Seat,
        wanted: &mut dyn FnMut(&Mail) -> bool,
    ) -> Vec<Mail> {
        let mut remains = seat.lock();
        let mut waiting = Vec::from(mem::take(&mut remains.mail));
        let mut withdrawn = Vec::from_iter(waiting.extract_if(.., |mail| wanted(mail)));
        remains.mail = waiting.into();
        drop(remains);
        if let WorkerKey::Name(name) = key {
            withdrawn.extend(self.keeper.withdraw(name, wanted));
        }
        withdrawn
    }
}
