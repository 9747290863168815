//! Tests of the reply cell, most of them on one thread. They also run under miri.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::channel;
use std::sync::{Arc, OnceLock};
use std::task::{Poll, Wake, Waker};
use std::thread;
use std::time::Duration;

use super::{
    CallStatus, Expiry, Generation, Handle, LocalReplier, Outcome, Replier, ReplyCell,
    ReplyReceiver, TimeoutInfo,
};
use crate::call::tests::alone;
use crate::call::{CallError, pool};
use crate::codec::Payload;

struct Call<R> {
    cell: &'static ReplyCell,
    generation: Generation,
    waiting: ReplyReceiver<R>,
    handle: Handle<R>,
}

fn open<R: Send + 'static>(caller: Waker) -> Call<R> {
    let cell = pool::take();
    let timeout_info = TimeoutInfo::new(1, Duration::from_secs(5));
    let (waiting, handle, generation) = cell.open_sides(timeout_info, None, caller);
    Call {
        cell,
        generation,
        waiting,
        handle,
    }
}

fn own<R>(handle: &mut Handle<R>) -> LocalReplier {
    match handle.take_own() {
        Some(Replier::Local(replier)) => replier,
        _ => panic!("the call is from this node"),
    }
}

/// Checks that the cell was recycled: the next call on this thread gets it.
fn assert_free(cell: &'static ReplyCell, generation: Generation) {
    let next = open::<()>(Waker::noop().clone());
    assert!(std::ptr::eq(next.cell, cell));
    assert_eq!(next.generation.number(), generation.number() + 1);
    let Call {
        waiting,
        mut handle,
        ..
    } = next;
    drop(waiting);
    drop(own(&mut handle));
}

/// A waker that counts how often it is woken.
#[derive(Default)]
struct Count(AtomicUsize);

impl Wake for Count {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

fn arrives<R: Clone + PartialEq + std::fmt::Debug + Send + 'static>(reply: &R) {
    let count = Arc::new(Count::default());
    let mut call = open::<R>(Waker::from(Arc::clone(&count)));
    let caller = Waker::from(Arc::clone(&count));
    assert_eq!(call.waiting.poll(&caller), Poll::Pending);
    assert!(call.handle.reply(reply.clone()).is_none());
    assert_eq!(count.0.load(Ordering::Relaxed), 1);
    let outcome = Poll::Ready(Outcome::Reply(reply.clone()));
    assert_eq!(call.waiting.poll(&caller), outcome);
    assert_eq!(call.cell.status(call.generation), CallStatus::Ended);
    assert_free(call.cell, call.generation);
}

#[derive(Debug, Clone, Copy, PartialEq)]
#[repr(align(64))]
struct Aligned(u8);

#[test]
fn a_reply_of_any_size_arrives_unchanged() {
    let _alone = alone();
    arrives(&());
    arrives(&7_u8);
    arrives(&[7_u64; 7]);
    arrives(&[7_u64; 8]);
    arrives(&u128::MAX);
    arrives(&Aligned(7));
    arrives(&String::from("a reply on the heap"));
    arrives(&Some(Box::new(7)));
}

#[test]
fn encoded_replies_and_errors_are_told_apart() {
    let _alone = alone();
    let mut call = open::<u64>(Waker::noop().clone());
    own(&mut call.handle).reply_encoded(Payload::copy_from_slice(b"reply"));
    let outcome = Outcome::Encoded(Payload::copy_from_slice(b"reply"));
    assert_eq!(call.waiting.poll(Waker::noop()), Poll::Ready(outcome));
    assert_free(call.cell, call.generation);
    let mut call = open::<u64>(Waker::noop().clone());
    own(&mut call.handle).fail(CallError::Full);
    let outcome = Outcome::Failed(CallError::Full);
    assert_eq!(call.waiting.poll(Waker::noop()), Poll::Ready(outcome));
    assert_free(call.cell, call.generation);
}

#[test]
fn an_expired_call_is_over_when_both_sides_are_done() {
    let _alone = alone();
    let reply = Arc::new(());
    let count = Arc::new(Count::default());
    let mut call = open::<Arc<()>>(Waker::from(Arc::clone(&count)));
    assert_eq!(call.cell.waiting(), Some(call.generation));
    assert!(call.cell.expire(call.generation));
    assert_eq!(count.0.load(Ordering::Relaxed), 1);
    assert_eq!(call.cell.status(call.generation), CallStatus::Expired);
    assert!(!call.cell.expire(call.generation), "it is settled");
    assert_eq!(
        call.waiting.poll(Waker::noop()),
        Poll::Ready(Outcome::Expired)
    );
    assert_eq!(call.cell.status(call.generation), CallStatus::Expired);
    assert!(call.handle.reply(Arc::clone(&reply)).is_none());
    assert_eq!(Arc::strong_count(&reply), 1);
    assert_free(call.cell, call.generation);
    assert_eq!(Arc::strong_count(&count), 1);
}

#[test]
fn a_reply_to_an_expired_call_arrives_if_its_caller_has_not_polled() {
    let _alone = alone();
    let mut call = open::<u64>(Waker::noop().clone());
    assert!(call.cell.expire(call.generation));
    assert!(call.handle.reply(7).is_none());
    let outcome = Outcome::Reply(7);
    assert_eq!(call.waiting.poll(Waker::noop()), Poll::Ready(outcome));
    assert_free(call.cell, call.generation);
}

#[test]
fn an_unwanted_reply_is_dropped() {
    let _alone = alone();
    let reply = Arc::new(());
    let count = Arc::new(Count::default());
    let mut call = open::<Arc<()>>(Waker::from(Arc::clone(&count)));
    drop(call.waiting);
    assert_eq!(Arc::strong_count(&count), 1);
    assert_eq!(call.cell.status(call.generation), CallStatus::Cancelled);
    assert!(call.handle.reply(Arc::clone(&reply)).is_none());
    assert_eq!(Arc::strong_count(&reply), 1);
    assert_free(call.cell, call.generation);
}

#[test]
fn a_reply_that_its_caller_does_not_take_is_dropped() {
    let _alone = alone();
    let reply = Arc::new(());
    let mut call = open::<Arc<()>>(Waker::noop().clone());
    assert!(call.handle.reply(Arc::clone(&reply)).is_none());
    drop(call.waiting);
    assert_eq!(Arc::strong_count(&reply), 1);
    assert_free(call.cell, call.generation);
}

#[test]
fn the_waker_of_the_last_poll_is_woken() {
    let _alone = alone();
    let [first, second] = [(); 2].map(|()| Arc::new(Count::default()));
    let mut call = open::<u64>(Waker::from(Arc::clone(&first)));
    let caller = Waker::from(Arc::clone(&second));
    assert_eq!(call.waiting.poll(&caller), Poll::Pending);
    assert_eq!(Arc::strong_count(&first), 1);
    assert!(call.handle.reply(7).is_none());
    let woken = [first, second].map(|count| count.0.load(Ordering::Relaxed));
    assert_eq!(woken, [0, 1]);
    assert!(call.waiting.poll(&caller).is_ready());
    assert_free(call.cell, call.generation);
}

#[test]
fn a_deadline_is_only_set_for_the_current_call_of_a_cell() {
    let _alone = alone();
    let mut call = open::<u64>(Waker::noop().clone());
    let before = Generation::new(call.generation.number().wrapping_sub(1) & (u64::MAX >> 1));
    assert_eq!(
        call.cell.start(before, 7),
        Expiry::NotStarted(call.generation)
    );
    assert!(!call.cell.expire(before));
    assert_eq!(call.cell.start(call.generation, 7), Expiry::At(7));
    assert_eq!(call.cell.start(call.generation, 9), Expiry::At(7));
    assert_eq!(call.cell.expiry(), Expiry::At(7));
    assert!(call.cell.timeout_info().is_of(1) && !call.cell.timeout_info().is_of(2));
    assert_eq!(call.cell.timeout_info().wait(), Duration::from_secs(5));
    drop(own(&mut call.handle));
}

/// Runs a closure when it is dropped.
struct OnDrop(Option<Box<dyn FnOnce() + Send + Sync>>);

impl Drop for OnDrop {
    fn drop(&mut self) {
        if let Some(work) = self.0.take() {
            work();
        }
    }
}

impl Wake for OnDrop {
    fn wake(self: Arc<Self>) {}
}

fn on_drop(work: impl FnOnce() + Send + Sync + 'static) -> OnDrop {
    OnDrop(Some(Box::new(work)))
}

/// Makes a call and answers it. The tests run this inside a waker or a destructor.
fn call_and_reply() {
    let mut call = open::<u64>(Waker::noop().clone());
    assert!(call.handle.reply(7).is_none());
    let outcome = Outcome::Reply(7);
    assert_eq!(call.waiting.poll(Waker::noop()), Poll::Ready(outcome));
}

#[test]
fn wakers_and_destructors_can_make_calls() {
    let _alone = alone();
    let mut call = open::<OnDrop>(Waker::noop().clone());
    drop(call.waiting);
    assert!(call.handle.reply(on_drop(call_and_reply)).is_none());
    let waker = Waker::from(Arc::new(on_drop(call_and_reply)));
    let mut call = open::<u64>(waker);
    assert!(call.waiting.poll(Waker::noop()).is_pending());
    assert!(call.handle.reply(7).is_none());
    assert!(call.waiting.poll(Waker::noop()).is_ready());
    let mut call = open::<u64>(Waker::from(Arc::new(on_drop(call_and_reply))));
    drop(call.waiting);
    drop(own(&mut call.handle));
    assert_free(call.cell, call.generation);
}

#[test]
fn a_destructor_that_panics_leaves_the_cell_free() {
    let _alone = alone();
    let panics = || on_drop(|| panic!("panic in a test's drop"));
    let mut call = open::<OnDrop>(Waker::noop().clone());
    drop(call.waiting);
    let replied = catch_unwind(AssertUnwindSafe(|| call.handle.reply(panics())));
    assert!(replied.is_err());
    assert_free(call.cell, call.generation);
    let mut call = open::<u64>(Waker::from(Arc::new(panics())));
    let Call { waiting, .. } = call;
    assert!(catch_unwind(AssertUnwindSafe(|| drop(waiting))).is_err());
    drop(own(&mut call.handle));
    assert_free(call.cell, call.generation);
}

/// A waker that unparks a thread.
struct Unpark(OnceLock<thread::Thread>);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.get().expect("it is set first").unpark();
    }
}

#[test]
fn the_caller_a_server_and_a_sweep_race_on_three_threads() {
    let _alone = alone();
    let rounds = if cfg!(miri) { 60 } else { 30_000 };
    let reply = Arc::new(());
    let (to_server, calls) = channel::<(Handle<Arc<()>>, Arc<()>)>();
    let (to_sweep, sights) = channel::<(&'static ReplyCell, Generation)>();
    let server = thread::spawn(move || {
        for (mut handle, reply) in calls {
            assert!(handle.reply(reply).is_none());
        }
    });
    let sweep = thread::spawn(move || {
        for (cell, generation) in sights {
            cell.expire(generation);
        }
    });
    let [one, other] = [(); 2].map(|()| {
        let unpark = Unpark(OnceLock::new());
        assert!(unpark.0.set(thread::current()).is_ok());
        Waker::from(Arc::new(unpark))
    });
    for round in 0..rounds {
        let mut call = open::<Arc<()>>(one.clone());
        if round % 2 == 0 {
            to_sweep.send((call.cell, call.generation)).unwrap();
        }
        to_server.send((call.handle, Arc::clone(&reply))).unwrap();
        let caller = if round % 3 == 0 { &other } else { &one };
        if round % 5 == 0 {
            continue;
        }
        while call.waiting.poll(caller).is_pending() {
            thread::park();
        }
    }
    drop((to_server, to_sweep));
    server.join().unwrap();
    sweep.join().unwrap();
    assert_eq!(Arc::strong_count(&reply), 1);
}
