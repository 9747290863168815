//! Runtimes, and a server, for the tests of this program.

use noex::prelude::*;
use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::{Builder, Handle, Id, Runtime};

/// Each test holds this guard, so that it does not see the default node of another test.
pub(crate) fn alone() -> MutexGuard<'static, ()> {
    static TEST: Mutex<()> = Mutex::new(());
    TEST.lock()
}

pub(crate) fn multi_thread() -> Runtime {
    let mut builder = Builder::new_multi_thread();
    builder.worker_threads(2).enable_all().build().unwrap()
}

pub(crate) fn current_thread() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}

/// Identifies a node. All local nodes have the same ID.
pub(crate) fn pid_of(node: &Node) -> Pid {
    node.local().pid()
}

/// Returns the pid of the current node, on which the two lookups must agree.
pub(crate) fn current() -> Option<Pid> {
    let node = noex_core::LocalNode::current().map(|node| node.pid());
    let sender = noex_core::LocalNode::current_sender().map(|node| node.pid());
    assert_eq!(node, sender);
    node
}

/// Remembers the runtime of its `init`.
pub(crate) struct Witness(Id);

#[noex::server(local)]
impl Witness {
    fn init() -> Self {
        Self(Handle::current().id())
    }

    /// Returns the runtimes of `init` and of this handler.
    #[call]
    pub(crate) fn runtimes(&self) -> [Id; 2] {
        [self.0, Handle::current().id()]
    }
}
