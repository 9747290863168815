//! `RemoteWatch`: tells a reference whether its server on another node has ended.

use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use noex_core::node::Ended;
use noex_core::{LocalNode, Pid};
use parking_lot::Mutex;

/// Monitors a process of another node, from the first time that a program asks whether it has
/// ended.
#[derive(Default)]
pub(crate) struct RemoteWatch(Mutex<Option<Box<Ended>>>);

impl RemoteWatch {
    pub(crate) fn has_ended(&self, node: &LocalNode, pid: Pid) -> bool {
        let mut watch = self.0.lock();
        let ended = watch.get_or_insert_with(|| Box::new(node.ended(pid)));
        // Without this, a task that has used up its budget would not see the exit.
        let mut polled = tokio::task::unconstrained(&mut **ended);
        match Pin::new(&mut polled).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(reason) => {
                **ended = Ended::known(reason);
                true
            }
            Poll::Pending => false,
        }
    }
}
