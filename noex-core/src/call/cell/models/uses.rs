//! Models of a cell that is reused while other threads still look at the previous call.

use std::sync::Arc;
use std::task::Waker;

use loom::thread::spawn;

use super::call::{Call, OTHER, OWNER, Reply, join, timeout_info, wait};
use crate::call::cell::{CallStatus, Expiry, Generation, Handle, Outcome, ReplyReceiver};
use crate::call::pool;

/// Completes `call`, and starts a second call in the same cell, as if from another node. Returns
/// the receiver, the handle and the generation of the second call.
fn use_again(
    call: &Call,
    (mut waiting, mut handle): (ReplyReceiver<Reply>, Handle<Reply>),
    at: Option<u64>,
) -> (ReplyReceiver<Reply>, Handle<Reply>, Generation) {
    handle.reply(Arc::clone(&call.reply));
    drop(wait(&mut waiting, &call.task));
    let caller = Waker::from(Arc::clone(&call.task));
    let cell = pool::take();
    assert!(std::ptr::eq(cell, call.cell), "it is recycled");
    cell.open_sides(timeout_info(OTHER), at, caller)
}

/// Answers the second call, and checks that the other thread has not affected it.
fn finish(call: Call, sides: (ReplyReceiver<Reply>, Handle<Reply>)) {
    let (mut waiting, mut handle) = sides;
    handle.reply(Arc::clone(&call.reply));
    assert!(matches!(wait(&mut waiting, &call.task), Outcome::Reply(_)));
    call.is_over();
}

#[test]
fn loom_a_sweep_sets_the_deadlines_of_its_own_calls_only() {
    loom::model(|| {
        let (call, waiting, handle) = Call::open();
        let cell = call.cell;
        let first = call.generation;
        let at = Expiry::At(7);
        let threads = [spawn(move || {
            if let Some(generation) = cell.waiting()
                && cell.timeout_info().is_of(OWNER)
                && cell.start(generation, 7) == at
            {
                // `start` succeeded, so the cell still belonged to the first call. The second call
                // overwrites the deadline later. This test does not check the final deadline,
                // because loom may return the old value.
                assert_eq!(generation, first);
            }
        })];
        let (waiting, handle, second) = use_again(&call, (waiting, handle), None);
        assert_ne!(first, second);
        join(threads);
        finish(call, (waiting, handle));
    });
}

#[test]
fn loom_a_sweep_expires_its_own_calls_only() {
    loom::model(|| {
        let (call, waiting, handle) = Call::open();
        let cell = call.cell;
        let threads = [spawn(move || {
            if let Some(generation) = cell.waiting()
                && cell.timeout_info().is_of(OWNER)
            {
                cell.expire(generation);
            }
        })];
        // If `expire` has pinned the cell, it recycles the cell later, so the next call may get
        // another cell.
        let mut sides = (waiting, handle);
        sides.1.reply(Arc::clone(&call.reply));
        drop(wait(&mut sides.0, &call.task));
        let other = pool::take();
        let caller = Waker::from(Arc::clone(&call.task));
        let (waiting, handle, generation) = other.open_sides(timeout_info(OTHER), None, caller);
        join(threads);
        assert_eq!(other.status(generation), CallStatus::Waiting);
        let mut sides = (waiting, handle);
        sides.1.reply(Arc::clone(&call.reply));
        drop(wait(&mut sides.0, &call.task));
        assert!((1..=2).contains(&pool::forget_all()));
    });
}

#[test]
fn loom_a_guard_sees_the_deadline_of_its_own_call_only() {
    loom::model(|| {
        let (call, waiting, handle) = Call::open();
        let cell = call.cell;
        let generation = call.generation;
        let threads = [spawn(move || {
            let expiry = cell.expiry();
            let timeout_info = cell.timeout_info();
            if cell.status(generation) == CallStatus::Waiting {
                assert_eq!(expiry, Expiry::NotStarted(generation));
                assert!(timeout_info.is_of(OWNER));
            }
        })];
        let (waiting, handle, _) = use_again(&call, (waiting, handle), Some(7));
        join(threads);
        finish(call, (waiting, handle));
    });
}

#[test]
fn loom_a_call_expires_while_a_sweep_sets_its_deadline() {
    loom::model(|| {
        let (call, mut waiting, handle) = Call::open();
        let cell = call.cell;
        let generation = call.generation;
        let threads = [
            spawn(move || assert_eq!(cell.start(generation, 7), Expiry::At(7))),
            call.expire(),
        ];
        assert_eq!(wait(&mut waiting, &call.task), Outcome::Expired);
        join(threads);
        assert_eq!(cell.expiry(), Expiry::At(7));
        join([call.reply(handle)]);
        call.is_over();
    });
}
