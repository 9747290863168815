//! `Node::set_default`.

use std::thread;

use noex::SetDefaultError;
use noex::prelude::*;
use noex_testkit::{TIMEOUT, block_on, block_until};
use tokio::runtime::{Builder, Handle};

use crate::support::{
    Witness, WitnessClient, alone, current, current_thread, multi_thread, pid_of,
};

#[test]
fn contract_c100_the_default_node_serves_other_runtimes_and_threads_and_runs_their_servers() {
    let _alone = alone();
    let own = multi_thread();
    let node = Node::start_local_on(own.handle());
    let worker = current_thread();
    let start = async || Witness::start(()).name("witness").await;
    assert_eq!(worker.block_on(start()).err(), Some(StartError::NoNode));
    assert_eq!(current(), None);

    node.set_default().unwrap();
    worker.block_on(start()).unwrap();
    let task = worker.block_on(async { noex::spawn(async { Handle::current().id() }).await });
    assert_eq!(task.unwrap(), own.handle().id());
    let blocking = worker.block_on(worker.spawn_blocking(current));
    assert_eq!(blocking.unwrap(), Some(pid_of(&node)));

    drop(worker);
    let plain = thread::spawn(|| block_on(Witness::at("witness").runtimes()));
    assert_eq!(plain.join().unwrap(), Ok([own.handle().id(); 2]));
}

#[test]
fn the_default_node_is_the_last_choice() {
    let _alone = alone();
    let runtime = current_thread();
    let default = Node::start_local_on(runtime.handle());
    default.set_default().unwrap();
    let other = multi_thread();
    let on_other = || other.block_on(async { [current(), current()] });

    let private = Node::start_private_on(other.handle());
    assert_eq!(on_other(), [Some(pid_of(&default)); 2]);
    let within = block_on(private.within(async { current() }));
    assert_eq!(within, Some(pid_of(&private)));

    let first = Node::start_local_on(other.handle());
    assert_eq!(on_other(), [Some(pid_of(&first)); 2]);
    let _second = Node::start_local_on(other.handle());
    assert_eq!(on_other(), [None; 2], "the runtime is ambiguous");
    assert_eq!(current(), Some(pid_of(&default)));
}

#[test]
fn another_node_can_only_be_the_default_after_the_first_has_stopped() {
    let _alone = alone();
    let runtime = multi_thread();
    let first = Node::start_local_on(runtime.handle());
    let second = Node::start_local_on(runtime.handle());
    assert_eq!([first.set_default(), first.set_default()], [Ok(()); 2]);
    assert_eq!(second.set_default(), Err(SetDefaultError::Taken));
    assert_eq!(current(), Some(pid_of(&first)));

    block_on(first.stop());
    assert_eq!(current(), None);
    assert_eq!(first.set_default(), Err(SetDefaultError::Stopped));
    second.set_default().unwrap();
    assert_eq!(current(), Some(pid_of(&second)));
}

#[test]
fn a_dropped_node_is_no_longer_the_default_even_if_a_reference_keeps_it_in_memory() {
    let _alone = alone();
    let runtime = multi_thread();
    let node = Node::start_local_on(runtime.handle());
    node.set_default().unwrap();
    let witness = block_on(Witness::start(())).unwrap();
    let weak = node.local().downgrade();

    drop(node);
    assert_eq!(current(), None);
    let next = Node::start_local_on(runtime.handle());
    assert_eq!(next.set_default(), Ok(()));
    drop(witness);
    block_until(TIMEOUT, "the node is freed", || weak.upgrade().is_none());
}

#[test]
fn neither_a_private_node_nor_that_of_a_test_can_be_the_default() {
    let _alone = alone();
    let mut builder = Builder::new_current_thread();
    let runtime = builder.enable_all().start_paused(true).build().unwrap();
    runtime.block_on(async {
        let private = Node::start_private().await;
        assert_eq!(private.set_default(), Err(SetDefaultError::Private));
        let cluster = noex::testing::cluster(1).await;
        let refusal = cluster.node("a").set_default();
        assert_eq!(refusal, Err(SetDefaultError::TestCluster));
    });
    assert_eq!(current(), None);
}
