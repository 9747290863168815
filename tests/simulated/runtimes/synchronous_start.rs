//! `Node::start_local_on` and `Node::start_private_on`.

use noex::prelude::*;
use noex_testkit::block_on;
use tokio::runtime::Handle;
use tokio::task::coop::{consume_budget, has_budget_remaining};

use crate::support::{
    Witness, WitnessClient, alone, current, current_thread, multi_thread, pid_of,
};

#[test]
fn a_node_that_a_plain_thread_starts_belongs_to_the_named_runtime() {
    let _alone = alone();
    let runtime = multi_thread();
    let node = Node::start_local_on(runtime.handle());
    assert_eq!(current(), None);
    assert_eq!(runtime.block_on(async { current() }), Some(pid_of(&node)));

    let witness = block_on(Witness::start(()).name(Global("witness")).on(&node)).unwrap();
    assert_eq!(block_on(witness.runtimes()), Ok([runtime.handle().id(); 2]));
}

#[test]
fn a_task_without_budget_can_start_a_node_on_its_own_single_thread() {
    let _alone = alone();
    current_thread().block_on(async {
        while has_budget_remaining() {
            consume_budget().await;
        }
        let _node = Node::start_local_on(&Handle::current());
        Witness::start(()).name(Global("witness")).await.unwrap();
        assert!(Witness::at(Global("witness")).runtimes().await.is_ok());
    });
}

/// Starts this many servers, each in the `init` of the one before. Each also starts a node.
struct Nest;

#[noex::server(local)]
impl Nest {
    async fn init(depth: u32) -> Result<Self, StartError> {
        let library = Node::start_private_on(&Handle::current());
        Witness::start(()).on(&library).await?;
        if depth > 0 {
            Self::start(depth - 1).await?;
        }
        Ok(Self)
    }
}

#[test]
fn an_init_can_start_a_private_node_at_any_depth() {
    let _alone = alone();
    current_thread().block_on(async {
        let node = Node::start_local().await;
        assert_eq!(Nest::start(10).await.err(), None);
        assert_eq!(current(), Some(pid_of(&node)));
    });
}
