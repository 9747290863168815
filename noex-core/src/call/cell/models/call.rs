//! `Call`: a call in a model, with everything that is needed to check its result.

use std::sync::Arc;
use std::task::{Poll, Wake, Waker};
use std::time::Duration;

use loom::sync::Notify;
use loom::thread::{self, spawn, yield_now};

use crate::call::cell::{
    CallStatus, Generation, Handle, LocalReplier, Outcome, Replier, ReplyCell, ReplyReceiver,
    TimeoutInfo,
};
use crate::call::{CallEdge, pool};
use crate::id::NodeId;
use crate::node::LocalNode;

/// The ids of the `Deadlines` of the node that makes the call, and of another node.
pub(super) const OWNER: u32 = 1;
pub(super) const OTHER: u32 = 2;

/// A task that blocks its thread until it is woken.
pub(super) struct Task(pub(super) Notify);

impl Wake for Task {
    fn wake(self: Arc<Self>) {
        self.0.notify();
    }
}

pub(super) fn task() -> Arc<Task> {
    Arc::new(Task(Notify::new()))
}

/// A reply whose reference count tracks its clones. If each clone is dropped exactly once, one
/// reference is left at the end of the model.
pub(super) type Reply = Arc<()>;

/// A call in a model, with everything that is needed to check its result.
pub(super) struct Call {
    pub(super) cell: &'static ReplyCell,
    pub(super) generation: Generation,
    pub(super) task: Arc<Task>,
    pub(super) reply: Reply,
}

impl Call {
    pub(super) fn open() -> (Self, ReplyReceiver<Reply>, Handle<Reply>) {
        pool::forget_all();
        let cell = pool::take();
        let task = task();
        let caller = Waker::from(Arc::clone(&task));
        cell.edge().set(CallEdge::none());
        let (waiting, handle, generation) = cell.open_sides(timeout_info(OWNER), None, caller);
        let call = Self {
            cell,
            generation,
            task,
            reply: Arc::new(()),
        };
        (call, waiting, handle)
    }

    /// Answers the call from another thread.
    pub(super) fn reply(&self, mut handle: Handle<Reply>) -> thread::JoinHandle<()> {
        let reply = Arc::clone(&self.reply);
        spawn(move || assert!(handle.reply(reply).is_none(), "the caller is on this node"))
    }

    /// Times the call out from another thread, as the deadline sweep or a server would.
    pub(super) fn expire(&self) -> thread::JoinHandle<()> {
        let cell = self.cell;
        let generation = self.generation;
        spawn(move || {
            cell.expire(generation);
        })
    }

    pub(super) fn is_over(self) {
        assert_eq!(self.cell.status(self.generation), CallStatus::Ended);
        assert_eq!(pool::forget_all(), 1, "recycled once");
        assert_eq!(Arc::strong_count(&self.reply), 1, "dropped once");
        assert_eq!(Arc::strong_count(&self.task), 1, "its wakers are dropped");
    }
}

pub(super) fn timeout_info(owner: u32) -> TimeoutInfo {
    TimeoutInfo::new(owner, Duration::from_secs(5))
}

/// Polls for the outcome whenever the task is woken.
pub(super) fn wait(waiting: &mut ReplyReceiver<Reply>, task: &Arc<Task>) -> Outcome<Reply> {
    let caller = Waker::from(Arc::clone(task));
    loop {
        if let Poll::Ready(outcome) = waiting.poll(&caller) {
            return outcome;
        }
        task.0.wait();
        yield_now();
    }
}

pub(super) fn own(handle: &mut Handle<Reply>) -> LocalReplier {
    match handle.take_own() {
        Some(Replier::Local(replier)) => replier,
        _ => panic!("the call is from this node"),
    }
}

/// Checks a model that is too large for an exhaustive search, with a limit on the number of
/// preemptions.
pub(super) fn bounded(preemptions: usize, model: impl Fn() + Sync + Send + 'static) {
    let mut builder = loom::model::Builder::new();
    builder.preemption_bound = builder.preemption_bound.or(Some(preemptions));
    builder.check(model);
}

pub(super) fn join<const N: usize>(threads: [thread::JoinHandle<()>; N]) {
    for thread in threads {
        thread.join().unwrap();
    }
}

/// A node in a runtime that is never polled.
pub(super) fn node() -> (tokio::runtime::Runtime, LocalNode) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .build()
        .unwrap();
    let entered = runtime.enter();
    let node = LocalNode::start(NodeId::new("model", "127.0.0.1", 1).unwrap());
    drop(entered);
    (runtime, node)
}
