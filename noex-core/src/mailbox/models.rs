//! Loom models of the mailbox: they explore all interleavings of senders, the receiver and others.
//!
//! Tasks are woken by the mailbox only, so a lost wake-up leaves a receiver or a sender waiting
//! forever, which loom reports.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::task::{Context, Wake, Waker};

use loom::sync::Notify;
use loom::thread::{self, spawn};

use super::{Batch, EXIT, Incoming, Mailbox, Overflow, PushError, SUSPENDED};
use crate::exit::ExitReason;

/// A task that blocks its thread until it is woken.
struct Task(Notify);

impl Wake for Task {
    fn wake(self: Arc<Self>) {
        self.0.notify();
    }
}

fn task() -> (Arc<Task>, Waker) {
    let task = Arc::new(Task(Notify::new()));
    (Arc::clone(&task), Waker::from(task))
}

/// A marker `Arc`, and the number of the message. Senders clone the marker for each message. If
/// every message is dropped exactly once, one reference to the marker is left at the end of the
/// model.
type Message = (Arc<()>, usize);

type Shared = Arc<Mailbox<Message>>;

fn mailbox(capacity: usize) -> (Shared, Arc<()>) {
    let capacity = NonZeroUsize::new(capacity).unwrap();
    let mailbox = Mailbox::new(capacity, Overflow::Refuse);
    (Arc::new(mailbox), Arc::new(()))
}

/// The part of a process that reads the mailbox.
struct Reader {
    mailbox: Shared,
    batch: Batch<Message>,
    task: Arc<Task>,
    waker: Waker,
}

impl Reader {
    fn new(mailbox: &Shared) -> Self {
        let (task, waker) = task();
        mailbox.as_any().bind_task(&waker);
        Self {
            mailbox: Arc::clone(mailbox),
            batch: Batch::new(),
            task,
            waker,
        }
    }

    /// Receives a message as the `Receiver` of a process does. Returns `None` if there is a control
    /// request.
    fn next(&mut self) -> Option<Message> {
        loop {
            if self.mailbox.header().control_flags() != 0 {
                return None;
            }
            let mut place = self.batch.pop_front();
            if place.is_some() {
                self.mailbox.as_any().update_batch_len(self.batch.len());
            } else {
                let cx = Context::from_waker(&self.waker);
                let mailbox = &self.mailbox;
                let batch = &mut self.batch;
                if mailbox.header().is_still_empty(&cx)
                    || mailbox.poll_recv(&mut place, batch, &cx).is_pending()
                {
                    self.task.0.wait();
                    continue;
                }
            }
            match place {
                Some(Incoming::Message(message)) => return Some(message),
                other => panic!("only messages were pushed, not {other:?}"),
            }
        }
    }
}

/// Pushes `count` messages from another thread.
fn sender(mailbox: &Shared, mark: &Arc<()>, count: usize) -> thread::JoinHandle<()> {
    let mailbox = Arc::clone(mailbox);
    let mark = Arc::clone(mark);
    spawn(move || {
        for number in 0..count {
            mailbox.push((Arc::clone(&mark), number)).unwrap();
        }
    })
}

/// Pushes one message from another thread, and waits for room if necessary.
fn patient_sender(mailbox: &Shared, mark: &Arc<()>, number: usize) -> thread::JoinHandle<bool> {
    let mailbox = Arc::clone(mailbox);
    let mark = Arc::clone(mark);
    spawn(move || {
        let (task, waker) = task();
        let mut message = (mark, number);
        let mut claim = None;
        loop {
            match mailbox.push_in_turn(
                crate::inspect::MessageKind::Message,
                message,
                claim.as_ref(),
            ) {
                Ok(()) => return true,
                Err(PushError::Closed(_)) => return false,
                Err(PushError::Full(back)) => message = back,
            }
            mailbox.as_any().wait_for_room(&mut claim, &waker, None);
            task.0.wait();
        }
    })
}

#[test]
fn loom_a_push_wakes_a_receiver_that_waits() {
    loom::model(|| {
        let (mailbox, mark) = mailbox(4);
        let mut reader = Reader::new(&mailbox);
        let pushing = sender(&mailbox, &mark, 2);
        for number in 0..2 {
            assert_eq!(reader.next().map(|message| message.1), Some(number));
        }
        pushing.join().unwrap();
        assert!(mailbox.is_empty());
        assert_eq!(mailbox.handled(), 2);
    });
}

#[test]
fn loom_a_message_that_is_pushed_while_the_mailbox_closes_is_dropped_once() {
    loom::model(|| {
        let (mailbox, mark) = mailbox(4);
        let queue = Arc::clone(&mailbox);
        let message = (Arc::clone(&mark), 0);
        let pushing = spawn(move || match queue.push(message) {
            Ok(()) => true,
            Err(PushError::Closed(_)) => false,
            Err(PushError::Full(_)) => panic!("there is room"),
        });
        let left = mailbox.close();
        let taken = pushing.join().unwrap();
        assert_eq!(Arc::strong_count(&mark), 1 + usize::from(taken));
        drop(left);
        assert_eq!(Arc::strong_count(&mark), 1, "dropped once");
        assert!(mailbox.is_closed() && mailbox.is_empty());
    });
}

#[test]
fn loom_a_request_to_exit_wakes_a_receiver_that_waits() {
    bounded(3, || {
        let (mailbox, mark) = mailbox(4);
        let mut reader = Reader::new(&mailbox);
        let queue = Arc::clone(&mailbox);
        let pushing = sender(&mailbox, &mark, 1);
        let killing = spawn(move || {
            queue.as_any().request_exit(ExitReason::Killed);
            queue.as_any().request_exit(ExitReason::Normal);
        });
        // The message is received before the exit request, or not at all.
        let first = reader.next();
        assert!(first.is_none() || reader.next().is_none());
        assert_eq!(mailbox.header().control_flags(), EXIT);
        assert_eq!(mailbox.as_any().take_exit(), Some(ExitReason::Killed));
        killing.join().unwrap();
        pushing.join().unwrap();
        drop((first, mailbox.close(), reader));
        assert_eq!(Arc::strong_count(&mark), 1);
    });
}

#[test]
fn loom_a_receiver_with_its_own_waker_is_woken_despite_control_requests() {
    loom::model(|| {
        let (mailbox, mark) = mailbox(4);
        let mut reader = Reader::new(&mailbox);
        // Bind a task whose waker differs from the reader's. The reader is then only polled again
        // if its own waker is woken.
        let (_task, waker) = task();
        mailbox.as_any().bind_task(&waker);
        mailbox.as_any().suspend();
        let queue = Arc::clone(&mailbox);
        let pushing = sender(&mailbox, &mark, 1);
        let resuming = spawn(move || assert!(queue.as_any().resume()));
        let cx = Context::from_waker(&reader.waker);
        let mut place = None;
        if mailbox
            .poll_recv(&mut place, &mut reader.batch, &cx)
            .is_pending()
        {
            // The push or `resume` wakes the reader, which then polls again.
            reader.task.0.wait();
            resuming.join().unwrap();
            assert_eq!(mailbox.header().control_flags() & SUSPENDED, 0);
            assert!(reader.next().is_some());
        } else {
            resuming.join().unwrap();
        }
        pushing.join().unwrap();
        drop((place, reader));
        assert_eq!(Arc::strong_count(&mark), 1);
    });
}

#[test]
fn loom_room_wakes_a_sender_that_waits_for_it() {
    loom::model(|| {
        let (mailbox, mark) = mailbox(1);
        let mut reader = Reader::new(&mailbox);
        mailbox.push((Arc::clone(&mark), 0)).unwrap();
        let waiting = patient_sender(&mailbox, &mark, 1);
        for number in 0..2 {
            assert_eq!(reader.next().map(|message| message.1), Some(number));
        }
        assert!(waiting.join().unwrap());
    });
}

#[test]
fn loom_room_wakes_each_of_two_senders_that_wait_for_it() {
    bounded(2, || {
        let (mailbox, mark) = mailbox(1);
        let mut reader = Reader::new(&mailbox);
        mailbox.push((Arc::clone(&mark), 0)).unwrap();
        let waiting = [1, 2].map(|number| patient_sender(&mailbox, &mark, number));
        let mut sum = 0;
        for _ in 0..3 {
            sum += reader.next().unwrap().1;
        }
        assert_eq!(sum, 3);
        assert!(waiting.map(|waiting| waiting.join().unwrap()) == [true; 2]);
    });
}

#[test]
fn loom_a_cancelled_sender_passes_its_place_to_the_next() {
    bounded(3, || {
        let (mailbox, mark) = mailbox(1);
        let mut reader = Reader::new(&mailbox);
        mailbox.push((Arc::clone(&mark), 0)).unwrap();
        let mut claim = None;
        let first = mailbox.as_any();
        first.wait_for_room(&mut claim, Waker::noop(), None);
        let waiting = patient_sender(&mailbox, &mark, 1);
        let cancelling = spawn(move || drop(claim));
        for number in 0..2 {
            assert_eq!(reader.next().map(|message| message.1), Some(number));
        }
        assert!(waiting.join().unwrap());
        cancelling.join().unwrap();
    });
}

#[test]
fn loom_a_sender_that_waits_is_woken_while_a_batch_is_handled() {
    loom::model(|| {
        let (mailbox, mark) = mailbox(2);
        let mut reader = Reader::new(&mailbox);
        for number in 0..2 {
            mailbox.push((Arc::clone(&mark), number)).unwrap();
        }
        assert!(reader.next().is_some());
        let waiting = patient_sender(&mailbox, &mark, 2);
        for number in 1..3 {
            assert_eq!(reader.next().map(|message| message.1), Some(number));
        }
        assert!(waiting.join().unwrap());
    });
}

#[test]
fn loom_a_sender_that_waits_is_woken_after_a_cancelled_selective_receive() {
    loom::model(|| {
        let (mailbox, mark) = mailbox(1);
        let mut reader = Reader::new(&mailbox);
        mailbox.push((Arc::clone(&mark), 0)).unwrap();
        // Do what `recv_matching` does if no message matches and its future is then dropped.
        let cx = Context::from_waker(&reader.waker);
        assert!(mailbox.poll_more(&mut reader.batch, &cx).is_ready());
        assert!(mailbox.poll_more(&mut reader.batch, &cx).is_pending());
        let waiting = patient_sender(&mailbox, &mark, 1);
        for number in 0..2 {
            assert_eq!(reader.next().map(|message| message.1), Some(number));
        }
        assert!(waiting.join().unwrap());
    });
}

#[test]
fn loom_a_sender_that_waits_learns_that_the_mailbox_closed() {
    loom::model(|| {
        let (mailbox, mark) = mailbox(1);
        mailbox.push((Arc::clone(&mark), 0)).unwrap();
        let waiting = patient_sender(&mailbox, &mark, 1);
        drop(mailbox.close());
        assert!(!waiting.join().unwrap());
        assert_eq!(Arc::strong_count(&mark), 1);
    });
}

#[test]
fn loom_the_messages_of_each_sender_stay_in_order() {
    bounded(2, || {
        let (mailbox, mark) = mailbox(8);
        let mut reader = Reader::new(&mailbox);
        let other = Arc::new(());
        let pushing = [sender(&mailbox, &mark, 2), sender(&mailbox, &other, 2)];
        let mut next = [0, 0];
        for _ in 0..4 {
            let (from, number) = reader.next().unwrap();
            let next = &mut next[usize::from(Arc::ptr_eq(&from, &other))];
            assert_eq!(number, *next);
            *next += 1;
        }
        for pushing in pushing {
            pushing.join().unwrap();
        }
        assert_eq!([mark, other].map(|mark| Arc::strong_count(&mark)), [1, 1]);
    });
}

/// Checks a model that is too large for an exhaustive search, with a limit on the number of
/// preemptions.
fn bounded(preemptions: usize, model: impl Fn() + Sync + Send + 'static) {
    let mut builder = loom::model::Builder::new();
    builder.preemption_bound = builder.preemption_bound.or(Some(preemptions));
    builder.check(model);
}

#[test]
fn loom_the_count_of_handled_messages_is_right_while_a_batch_is_taken() {
    loom::model(|| {
        let (mailbox, mark) = mailbox(4);
        for number in 0..3 {
            mailbox.push((Arc::clone(&mark), number)).unwrap();
        }
        let watched = Arc::clone(&mailbox);
        let looking = spawn(move || [watched.handled(), watched.handled()]);
        let mut reader = Reader::new(&mailbox);
        for number in 0..3 {
            assert_eq!(reader.next().map(|message| message.1), Some(number));
        }
        let [before, after] = looking.join().unwrap();
        assert!(before <= after && after <= 3, "{before}, {after}");
    });
}
