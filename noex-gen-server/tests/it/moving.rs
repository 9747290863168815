//! Calls by name to a server that ends before it handles the call.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use noex_core::process::Process;
use noex_core::{CallError, LocalNode, Pid};
use noex_gen_server::{Address, Dest, GenServer, HolderChange, Request};
use noex_testkit::memory::{Net, on};

use crate::server::{Ask, Probe};

/// A name that resolves to the process `ended` at first, and to `next` once a call has waited for
/// the next holder.
struct Moving {
    node: LocalNode,
    ended: Arc<Process<Request<Probe>>>,
    next: Pid,
    has_moved: Arc<AtomicBool>,
}

impl Dest<Probe> for Moving {
    fn resolve(&self) -> Result<Address<Probe>, CallError> {
        if self.has_moved.load(Ordering::Relaxed) {
            Address::of_pid(self.node.clone(), self.next)
        } else {
            Ok(Address::Local(Arc::clone(&self.ended)))
        }
    }

    fn can_move(&self) -> bool {
        true
    }

    fn holder_change(&self, error: &CallError, refused_by: Option<Pid>) -> Option<HolderChange> {
        assert_eq!(*error, CallError::NoProcess);
        assert_eq!(refused_by, Some(self.ended.pid()));
        let has_moved = Arc::clone(&self.has_moved);
        Some(Box::pin(async move {
            tokio::task::yield_now().await;
            has_moved.store(true, Ordering::Relaxed);
        }))
    }
}

#[tokio::test]
async fn a_call_that_finds_a_closed_mailbox_goes_to_the_next_holder_on_any_node() {
    let (_net, nodes) = Net::of(2);
    for next in &nodes {
        let (first, _) = Probe::on(&nodes[0]).await;
        let (second, _) = Probe::on(next).await;
        let ended = nodes[0].find(first.pid()).unwrap();
        first.stop().await.unwrap();
        let name = Moving {
            node: nodes[0].clone(),
            ended,
            next: second.pid(),
            has_moved: Arc::default(),
        };
        let sum = on(&nodes[0], async { Probe::call(name, Ask::Sum).await }).await;
        assert_eq!(sum, Ok(0));
    }
}
