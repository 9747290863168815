//! The guards of `Node::enter`.

use std::cell::RefCell;
use std::pin::pin;
use std::task::{Context, Waker};
use std::thread;

use noex::prelude::*;
use noex::process::{EnterGuard, current_pid};
use noex_testkit::block_on;
use tokio::task::yield_now;

use crate::support::{alone, current, current_thread, multi_thread, pid_of};

#[test]
fn the_newest_remaining_guard_counts_in_every_order_of_drops() {
    let _alone = alone();
    let runtime = current_thread();
    let nodes = [(); 2].map(|()| Node::start_private_on(runtime.handle()));
    // The digits of these numbers choose the four nodes, and the guards to drop.
    for choice in 0..16_usize {
        for mut order in 0..24 {
            let entered = (0..4).map(|index| &nodes[(choice >> index) & 1]);
            let mut guards = Vec::from_iter(entered.map(|node| (pid_of(node), node.enter())));
            for left in (1..=4).rev() {
                drop(guards.remove(order % left));
                order /= left;
                assert_eq!(current(), guards.last().map(|(pid, _)| *pid));
            }
        }
    }
}

#[test]
fn a_forgotten_guard_keeps_its_node_entered() {
    let _alone = alone();
    let runtime = current_thread();
    let [first, second] = [(); 2].map(|()| Node::start_private_on(runtime.handle()));
    let expected = Some(pid_of(&first));
    let forgetful = thread::spawn(move || {
        let _leaked = Box::leak(Box::new(first.enter()));
        drop(second.enter());
        current()
    });
    assert_eq!(forgetful.join().unwrap(), expected);
}

#[test]
fn a_guard_inside_of_within_stays_with_its_future() {
    let _alone = alone();
    let runtime = current_thread();
    let [outer, inner] = [(); 2].map(|()| Node::start_private_on(runtime.handle()));
    let mut future = pin!(outer.within(async {
        let guard = inner.enter();
        yield_now().await;
        let entered = current();
        drop(guard);
        [entered, current()]
    }));

    let polled = future
        .as_mut()
        .poll(&mut Context::from_waker(Waker::noop()));
    assert!(polled.is_pending());
    assert_eq!(current(), None);
    assert_eq!(block_on(future), [&inner, &outer].map(pid_of).map(Some));
    assert_eq!(current(), None);
}

#[test]
fn a_guard_can_be_dropped_inside_of_another_scope() {
    let _alone = alone();
    let runtime = current_thread();
    let [outer, inner] = [(); 2].map(|()| Node::start_private_on(runtime.handle()));
    let guard = outer.enter();
    let after_drop = block_on(inner.within(async {
        drop(guard);
        current()
    }));
    assert_eq!([after_drop, current()], [Some(pid_of(&inner)), None]);
}

thread_local! {
    static KEPT: RefCell<Option<EnterGuard>> = const { RefCell::new(None) };
}

#[test]
fn a_server_is_itself_again_after_a_handler_has_kept_a_guard() {
    let _alone = alone();
    let runtime = current_thread();
    let node = Node::start_local_on(runtime.handle());
    let other = Node::start_private_on(runtime.handle());
    runtime.block_on(async {
        let keeper = Agent::start(|| ()).await.unwrap();
        let dropper = Agent::start(|| ()).await.unwrap();
        let entered = other.clone();
        let keep = move |(): &()| KEPT.set(Some(entered.enter()));
        Agent::get(&keeper, keep).await.unwrap();
        assert_eq!(current(), Some(pid_of(&node)));

        let look = |(): &()| (current_pid(), current());
        let expected = |pid| Ok((Some(pid), Some(pid_of(&node))));
        assert_eq!(Agent::get(&keeper, look).await, expected(keeper.pid()));
        let drop_and_look = move |state: &()| {
            KEPT.set(None);
            look(state)
        };
        let seen = Agent::get(&dropper, drop_and_look).await;
        assert_eq!(seen, expected(dropper.pid()));
    });
}

#[test]
fn a_server_is_itself_again_after_its_guards_were_dropped_out_of_order() {
    let _alone = alone();
    let runtime = multi_thread();
    let [own, other] = [(); 2].map(|()| Node::start_private_on(runtime.handle()));
    let agent = block_on(Agent::start(|| ()).on(&own)).unwrap();
    let seen = Agent::get(&agent, move |(): &()| {
        let first = other.enter();
        let second = other.enter();
        drop(first);
        let is_entered = current() == Some(pid_of(&other));
        drop(second);
        (is_entered, current_pid())
    });
    assert_eq!(block_on(seen), Ok((true, Some(agent.pid()))));
}
