//! Models of one call: the caller, the handle, and expiry.

use std::sync::Arc;
use std::task::Waker;

use loom::thread::spawn;

use super::call::{Call, bounded, join, node, own, task, wait};
use crate::call::cell::Outcome;
use crate::call::{CallEdge, CallError};
use crate::id::Creation;

#[test]
fn loom_a_reply_races_with_its_caller() {
    loom::model(|| {
        let (call, mut waiting, handle) = Call::open();
        let threads = [call.reply(handle)];
        let outcome = wait(&mut waiting, &call.task);
        assert!(matches!(outcome, Outcome::Reply(_)));
        drop(outcome);
        join(threads);
        call.is_over();
    });
}

#[test]
fn loom_a_reply_races_with_a_cancellation() {
    loom::model(|| {
        let (call, waiting, handle) = Call::open();
        let threads = [call.reply(handle)];
        drop(waiting);
        join(threads);
        call.is_over();
    });
}

#[test]
fn loom_a_reply_races_with_a_poll_and_a_cancellation() {
    loom::model(|| {
        let (call, mut waiting, handle) = Call::open();
        let threads = [call.reply(handle)];
        let polled = waiting.poll(&Waker::from(Arc::clone(&call.task)));
        drop((polled, waiting));
        join(threads);
        call.is_over();
    });
}

#[test]
fn loom_a_reply_races_with_an_expiry_and_the_caller() {
    loom::model(|| {
        let (call, mut waiting, handle) = Call::open();
        let threads = [call.reply(handle), call.expire()];
        let outcome = wait(&mut waiting, &call.task);
        assert!(matches!(outcome, Outcome::Reply(_) | Outcome::Expired));
        drop(outcome);
        join(threads);
        call.is_over();
    });
}

#[test]
fn loom_a_reply_races_with_an_expiry_and_a_cancellation() {
    loom::model(|| {
        let (call, waiting, handle) = Call::open();
        let threads = [call.reply(handle), call.expire()];
        drop(waiting);
        join(threads);
        call.is_over();
    });
}

#[test]
fn loom_two_threads_expire_the_same_call() {
    loom::model(|| {
        let (call, mut waiting, handle) = Call::open();
        let threads = [call.expire(), call.expire()];
        assert_eq!(wait(&mut waiting, &call.task), Outcome::Expired);
        join(threads);
        join([call.reply(handle)]);
        call.is_over();
    });
}

#[test]
fn loom_an_expired_call_reports_its_expiry_if_its_handle_is_dropped() {
    loom::model(|| {
        let (call, mut waiting, mut handle) = Call::open();
        // Act like a server that finds an expired call and drops its handle.
        let cell = call.cell;
        let generation = call.generation;
        let server = spawn(move || {
            cell.expire(generation);
            drop(own(&mut handle));
        });
        assert_eq!(wait(&mut waiting, &call.task), Outcome::Expired);
        join([server]);
        call.is_over();
    });
}

#[test]
fn loom_a_reply_races_with_a_change_of_the_waker() {
    loom::model(|| {
        let (call, mut waiting, handle) = Call::open();
        let threads = [call.reply(handle)];
        let other = task();
        let outcome = wait(&mut waiting, &other);
        assert!(matches!(outcome, Outcome::Reply(_)));
        drop(outcome);
        join(threads);
        assert_eq!(Arc::strong_count(&other), 1);
        call.is_over();
    });
}

#[test]
fn loom_an_expiry_races_with_a_change_of_the_waker() {
    loom::model(|| {
        let (call, mut waiting, handle) = Call::open();
        let threads = [call.expire()];
        let other = task();
        assert_eq!(wait(&mut waiting, &other), Outcome::Expired);
        join(threads);
        join([call.reply(handle)]);
        assert_eq!(Arc::strong_count(&other), 1);
        call.is_over();
    });
}

#[test]
fn loom_a_deadlock_races_with_a_change_of_the_waker() {
    loom::model(|| {
        let (call, mut waiting, handle) = Call::open();
        let cell = call.cell;
        let generation = call.generation;
        let fail = move || cell.fail_deadlocked(generation, CallEdge::none());
        let threads = [spawn(fail)];
        let deadlock = Outcome::Failed(CallError::Deadlock);
        assert_eq!(wait(&mut waiting, &task()), deadlock);
        join(threads);
        join([call.reply(handle)]);
        call.is_over();
    });
}

#[test]
fn loom_a_reply_races_with_an_expiry_and_a_change_of_the_waker() {
    bounded(3, || {
        let (call, mut waiting, handle) = Call::open();
        let threads = [call.reply(handle), call.expire()];
        let other = task();
        drop(wait(&mut waiting, &other));
        join(threads);
        assert_eq!(Arc::strong_count(&other), 1);
        call.is_over();
    });
}

#[test]
fn loom_a_dropped_handle_races_with_its_caller() {
    loom::model(|| {
        let (call, mut waiting, mut handle) = Call::open();
        let threads = [spawn(move || drop(own(&mut handle)))];
        let dropped = Outcome::Failed(CallError::ReplyDropped);
        assert_eq!(wait(&mut waiting, &call.task), dropped);
        join(threads);
        call.is_over();
    });
}

#[test]
fn loom_a_dropped_handle_races_with_a_cancellation() {
    loom::model(|| {
        let (call, waiting, mut handle) = Call::open();
        let threads = [spawn(move || drop(own(&mut handle)))];
        drop(waiting);
        join(threads);
        call.is_over();
    });
}

#[test]
fn loom_a_handle_that_leaves_its_node_races_with_a_cancellation() {
    loom::model(|| {
        let (_runtime, node) = node();
        let (call, waiting, mut handle) = Call::open();
        let here = node.clone();
        let threads = [spawn(move || {
            here.open_call(own(&mut handle), Creation::random());
        })];
        drop(waiting);
        join(threads);
        assert_eq!(node.pending_calls(), 0);
        call.is_over();
    });
}

#[test]
fn loom_a_handle_that_leaves_its_node_races_with_an_expiry() {
    loom::model(|| {
        let (_runtime, node) = node();
        let (call, mut waiting, mut handle) = Call::open();
        let here = node.clone();
        let threads = [
            call.expire(),
            spawn(move || {
                here.open_call(own(&mut handle), Creation::random());
            }),
        ];
        assert_eq!(wait(&mut waiting, &call.task), Outcome::Expired);
        join(threads);
        assert_eq!(node.pending_calls(), 0);
        call.is_over();
    });
}
