//! `Waiters`: the callers of `until` that wait for the next commit of one server.
//!
//! They are woken when the commit is queued. Their next call is then answered as soon as it is
//! stored, like any call that reads.

use std::mem;
use std::sync::{Arc, Weak};
use std::time::Duration;

use noex_core::{CallError, LocalNode, Pid, ReplyTo, effects, task};
use noex_gen_server::durable::CommitMark;
use parking_lot::Mutex;

/// How often the callers that have gone away are forgotten.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);

/// Posted to an idle entity before it is asked to stop, because its host needs the room.
#[derive(Debug)]
#[expect(clippy::exhaustive_structs, reason = "noex-placement creates it")]
pub struct MakeRoom;

/// A server has this from its first waiter on.
pub(super) struct Waiters {
    pid: Pid,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    commits: u64,
    replies: Vec<ReplyTo<CommitMark>>,
    is_swept: bool,
}

impl Waiters {
    pub(super) fn new(pid: Pid) -> Arc<Self> {
        let state = Mutex::default();
        Arc::new(Self { pid, state })
    }

    /// Answers with the server's mark as soon as that is not the one that the caller has `seen`.
    pub(super) fn add(
        self: &Arc<Self>,
        node: &LocalNode,
        seen: Option<CommitMark>,
        reply: ReplyTo<CommitMark>,
    ) {
        let mut state = self.state.lock();
        let mark = (self.pid, state.commits);
        if seen != Some(mark) {
            drop(state);
            return effects::immediately(|| reply.send(mark));
        }

        state.replies.push(reply);
        if !mem::replace(&mut state.is_swept, true) {
            drop(task::spawn_linked(
                node,
                self.pid,
                sweep(Arc::downgrade(self), node.clone()),
            ));
        }
    }

    /// Lets all callers read again, because the server commits or ends.
    pub(super) fn wake(&self) {
        let mut state = self.state.lock();
        state.commits += 1;
        let mark = (self.pid, state.commits);
        let replies = mem::take(&mut state.replies);
        drop(state);
        for reply in replies {
            effects::immediately(|| reply.send(mark));
        }
    }

    /// Tells all callers to pause, because their next read would stop another entity to make room.
    pub(super) fn dismiss(&self) {
        let replies = mem::take(&mut self.state.lock().replies);
        for reply in replies {
            effects::immediately(|| reply.fail(CallError::TooManyEntities));
        }
    }

    /// Forgets the callers that have gone away, and returns `true` if others are left.
    pub(super) fn has_callers(&self) -> bool {
        let replies = &mut self.state.lock().replies;
        replies.retain_mut(ReplyTo::has_caller);
        replies.shrink_to_fit();
        !replies.is_empty()
    }
}

/// Ends when no caller is left.
async fn sweep(waiters: Weak<Waiters>, node: LocalNode) {
    loop {
        tokio::select! {
            biased;
            () = node.until_draining() => {}
            () = node.sleep_or_rest(SWEEP_INTERVAL) => {}
        }
        let Some(waiters) = waiters.upgrade() else {
            return;
        };
        // A node that stops waits for its open calls.
        if node.is_draining() {
            waiters.wake();
        }

        waiters.has_callers();
        let mut state = waiters.state.lock();
        if state.replies.is_empty() {
            state.is_swept = false;
            return;
        }
    }
}
