//! Mailboxes: capacity, order and exit requests.

use std::future::{Future, poll_fn};
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use noex_core::call::ReplyFuture;
use noex_core::inspect::MessageKind;
use noex_core::mailbox::{Incoming, Info, Overflow, PushError};
use noex_core::process::{Process, Receiver, SpawnOptions};
use noex_core::{CallError, Creation, ExitReason, LocalNode, ReplyTo, Signal, Target};
use noex_testkit::memory::{id, soon, until};
use tokio::sync::oneshot;

/// Longer than any test takes.
const LONG: Duration = Duration::from_secs(30);

#[derive(Default)]
struct Count(AtomicUsize);

impl Wake for Count {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Ordering::SeqCst);
    }
}

#[tokio::test]
async fn senders_that_are_not_polled_do_not_use_up_the_wake_ups_of_others() {
    let node = LocalNode::start(id(1));
    let (go, gone) = oneshot::channel::<()>();
    let process = node.spawn(
        SpawnOptions::default().capacity(NonZeroUsize::MIN),
        |mut mailbox| async move {
            gone.await.unwrap();
            loop {
                let Incoming::Message(_) = mailbox.recv().await else {
                    return ExitReason::Normal;
                };
            }
        },
    );
    process.mailbox().push(0_u32).unwrap();
    let wakes: Vec<Arc<Count>> = (0..5).map(|_| Arc::default()).collect();
    let mut claims: [_; 5] = Default::default();
    for (wake, claim) in wakes.iter().zip(&mut claims) {
        let waker = Waker::from(Arc::clone(wake));
        let pushed =
            process.poll_push(MessageKind::Message, 1, claim, &Context::from_waker(&waker));
        assert!(matches!(pushed, Err(PushError::Full(1))));
    }
    go.send(()).unwrap();
    let last = wakes.last().unwrap();
    until("the last sender is woken", || {
        last.0.load(Ordering::SeqCst) > 0
    })
    .await;
}

#[tokio::test]
async fn the_last_free_place_is_kept_for_senders_that_wait_until_each_claim_is_dropped() {
    let node = LocalNode::start(id(1));
    let options = SpawnOptions::default().capacity(NonZeroUsize::new(2).unwrap());
    let spawn = || node.spawn::<u32, _, _>(options, async |_mailbox| std::future::pending().await);

    let process = spawn();
    let mailbox = process.mailbox();
    let _claim = mailbox.claim_room();
    drop(mailbox.claim_room());
    mailbox.push(1).unwrap();
    assert!(mailbox.is_last_place_claimed());
    assert!(matches!(mailbox.push(2), Err(PushError::Full(2))));
    assert!(matches!(
        mailbox.push_with(MessageKind::Message, || 2),
        Err(PushError::Full(2))
    ));
    let cx = Context::from_waker(Waker::noop());
    process
        .poll_push(MessageKind::Message, 3, &mut None, &cx)
        .unwrap();
    let refused = process.poll_push(MessageKind::Message, 4, &mut None, &cx);
    assert!(matches!(refused, Err(PushError::Full(4))));

    let process = spawn();
    drop(process.mailbox().claim_room());
    process
        .mailbox()
        .push_with(MessageKind::Message, || 1)
        .unwrap();
    process
        .mailbox()
        .push_with(MessageKind::Message, || 2)
        .unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_claim_holds_back_no_message_to_an_idle_process_or_from_the_process_itself() {
    let node = LocalNode::start(id(1));
    let (give, given) = oneshot::channel::<Arc<Process<u32>>>();
    let (report, reported) = oneshot::channel();
    let options = SpawnOptions::default().capacity(NonZeroUsize::MIN);
    let process = node.spawn(options, async |mut mailbox| {
        mailbox.recv().await;
        let itself = given.await.unwrap();
        report.send(itself.mailbox().push(3).is_ok()).unwrap();
        std::future::pending().await
    });
    let _claim = process.mailbox().claim_room();

    // The paused clock only advances when the process waits.
    tokio::time::sleep(LONG).await;
    process.mailbox().push(1).unwrap();
    tokio::time::sleep(LONG).await;
    assert!(matches!(process.mailbox().push(2), Err(PushError::Full(2))));

    assert!(give.send(Arc::clone(&process)).is_ok());
    assert!(reported.await.unwrap());
}

#[tokio::test]
async fn a_signal_to_a_name_on_an_earlier_run_of_the_node_is_dropped() {
    let node = LocalNode::start(id(1));
    let former = Creation::from_bits(1);
    let process = node.spawn::<(), _, _>(SpawnOptions::default(), |_mailbox| async {
        std::future::pending().await
    });
    node.register("news", process.pid()).unwrap();
    let flood = |to, text: &'static str| {
        let name = "news".into();
        let payload = text.into();
        let signal = Signal::Flood {
            from: former,
            payload,
        };
        node.deliver(former, &Target::Named { node: to, name }, signal);
    };
    flood(former, "to an earlier run");
    assert_eq!((process.mailbox().len(), node.dead_letters()), (0, 1));
    flood(node.creation(), "to this run");
    assert_eq!((process.mailbox().len(), node.dead_letters()), (1, 1));
}

#[tokio::test]
async fn unread_floods_are_bounded_and_counted() {
    let node = LocalNode::start(id(1));
    let process = node.spawn::<(), _, _>(SpawnOptions::default(), |_mailbox| async {
        std::future::pending().await
    });
    let to = Target::Process(process.pid());
    let from = node.creation();
    for _ in 0..20 {
        let payload = vec![0; 1 << 20].into();
        node.deliver(from, &to, Signal::Flood { from, payload });
    }
    assert_eq!(process.mailbox().len(), 8);
    assert_eq!(node.dead_letters(), 12);
}

/// Sends `Signal::Flood` messages of 1 MiB each to `process` until its mailbox is full. Returns how
/// many were accepted.
fn fill<M>(node: &LocalNode, process: &Process<M>) -> usize {
    let to = Target::Process(process.pid());
    let from = node.creation();
    let dropped = node.dead_letters();
    let accepted = |_: &_| {
        let payload = vec![0; 1 << 20].into();
        node.deliver(from, &to, Signal::Flood { from, payload });
        node.dead_letters() == dropped
    };
    (0..20).take_while(accepted).count()
}

#[tokio::test]
async fn a_mailbox_that_drops_the_oldest_counts_the_bytes_that_stay_in_it() {
    let node = LocalNode::start(id(1));
    let (go, gone) = oneshot::channel::<()>();
    let options = SpawnOptions::default().overflow(Overflow::DropOldest);
    let process = node.spawn::<(), _, _>(options, |mut mailbox| async move {
        gone.await.unwrap();
        mailbox.recv().await;
        std::future::pending().await
    });
    assert_eq!(fill(&node, &process), 8);
    go.send(()).unwrap();
    until("it takes one", || process.mailbox().len() == 7).await;
    assert_eq!(fill(&node, &process), 1);
}

#[tokio::test]
async fn bytes_that_a_selective_receive_skips_are_counted_until_they_are_handled() {
    let node = LocalNode::start(id(1));
    let (go, gone) = oneshot::channel::<()>();
    // Use a small mailbox, because its reported length is always exact.
    let options = SpawnOptions::default().capacity(NonZeroUsize::new(32).unwrap());
    let process = node.spawn(options, |mut mailbox| async move {
        let is_message = |incoming: &Incoming<()>| matches!(incoming, Incoming::Message(()));
        mailbox.recv_matching(is_message).await;
        gone.await.unwrap();
        mailbox.recv_matching(|_| true).await;
        loop {
            mailbox.recv().await;
        }
    });
    assert_eq!(fill(&node, &process), 8);
    process.mailbox().push(()).unwrap();
    until("it takes the message", || process.mailbox().len() == 8).await;
    assert_eq!(fill(&node, &process), 0);
    go.send(()).unwrap();
    until("it takes the floods", || process.mailbox().is_empty()).await;
    assert_eq!(fill(&node, &process), 8);
}

#[tokio::test]
async fn a_flood_that_is_posted_to_a_process_leaves_room_after_it_was_handled() {
    let node = LocalNode::start(id(1));
    let process = node.spawn::<(), _, _>(SpawnOptions::default(), |mut mailbox| async move {
        loop {
            mailbox.recv().await;
        }
    });
    let from = node.creation();
    let payload = vec![0; 1 << 20].into();
    assert!(node.post(process.pid(), Info::Flood { from, payload }));
    until("it takes the flood", || process.mailbox().is_empty()).await;
    assert_eq!(fill(&node, &process), 8);
}

#[tokio::test]
async fn the_mailbox_of_a_process_that_ended_is_empty() {
    let node = LocalNode::start(id(1));
    let process = node.spawn(SpawnOptions::default(), |mut mailbox| async move {
        drop(mailbox.recv().await);
        ExitReason::Normal
    });
    for number in 0..3_u32 {
        process.mailbox().push(number).unwrap();
    }
    assert_eq!(node.ended(process.pid()).await, ExitReason::Normal);
    assert_eq!(process.mailbox().len(), 0);
    assert!(process.mailbox().is_closed());
    assert!(matches!(
        process.mailbox().push(4),
        Err(PushError::Closed(4))
    ));
}

#[tokio::test]
async fn a_full_mailbox_hands_the_message_back_and_takes_it_later() {
    let node = LocalNode::start(id(1));
    let (go, gone) = oneshot::channel::<()>();
    let process = node.spawn(
        SpawnOptions::default().capacity(NonZeroUsize::MIN.saturating_add(1)),
        |mut mailbox| async move {
            gone.await.unwrap();
            let mut sum = 0_u32;
            while sum < 6 {
                if let Incoming::Message(number) = mailbox.recv().await {
                    sum += number;
                }
            }
            ExitReason::error(sum)
        },
    );
    process.mailbox().push(1).unwrap();
    process.mailbox().push(2).unwrap();
    assert!(matches!(process.mailbox().push(3), Err(PushError::Full(3))));
    go.send(()).unwrap();
    until("there is room", || process.mailbox().is_empty()).await;
    process.mailbox().push(3).unwrap();
    assert_eq!(node.ended(process.pid()).await, ExitReason::error(6));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_message_is_lost_between_two_threads() {
    let node = LocalNode::start(id(1));
    let process = node.spawn(SpawnOptions::default(), |mut mailbox| async move {
        let mut next = 0_u32;
        while next < 50_000 {
            if let Incoming::Message(number) = mailbox.recv().await {
                assert_eq!(number, next);
                next += 1;
            }
        }
        ExitReason::Normal
    });
    let ended = node.ended(process.pid());
    for number in 0..50_000_u32 {
        process.mailbox().push(number).unwrap();
        if number.is_multiple_of(64) {
            tokio::task::yield_now().await;
        }
    }
    let ended = soon("all messages arrive", ended).await;
    assert_eq!(ended, ExitReason::Normal);
}

#[tokio::test]
async fn one_busy_process_does_not_starve_another() {
    let node = LocalNode::start(id(1));
    let busy = node.spawn(SpawnOptions::default(), |mut mailbox| async move {
        let own = Arc::clone(mailbox.process());
        loop {
            if let Incoming::Message(()) = mailbox.recv().await {
                own.mailbox().push(()).unwrap();
            }
        }
    });
    busy.mailbox().push(()).unwrap();
    let other = node.spawn(SpawnOptions::default(), |mut mailbox| async move {
        drop::<Incoming<()>>(mailbox.recv().await);
        ExitReason::Normal
    });
    other.mailbox().push(()).unwrap();
    let ended = soon("the other process runs", node.ended(other.pid())).await;
    assert_eq!(ended, ExitReason::Normal);
    node.exit(node.pid(), busy.pid(), ExitReason::Killed)
        .unwrap();
    let ended = soon("a busy process exits", node.ended(busy.pid())).await;
    assert_eq!(ended, ExitReason::Killed);
}

/// Lets all other tasks run once.
async fn other_tasks() {
    let mut waited = false;
    poll_fn(|cx| {
        if std::mem::replace(&mut waited, true) {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

fn block_for(node: &LocalNode, time: Duration) {
    let end = node.uptime() + time;
    while node.uptime() < end {}
}

/// Sends a message to itself, and takes 1 ms to handle it, again and again.
async fn handle_slowly(
    mut mailbox: Receiver<()>,
    selective: bool,
    handled: Arc<AtomicUsize>,
) -> ExitReason {
    loop {
        mailbox.process().mailbox().push(()).unwrap();
        match selective {
            true => mailbox.recv_matching(|_| true).await,
            false => mailbox.recv().await,
        };
        block_for(mailbox.node(), Duration::from_millis(1));
        handled.fetch_add(1, Ordering::Relaxed);
    }
}

#[tokio::test]
async fn slow_handlers_let_other_tasks_run_when_messages_come_one_at_a_time() {
    for selective in [false, true] {
        let node = LocalNode::start(id(1));
        let handled = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&handled);
        let slow = node.spawn(SpawnOptions::default(), move |mailbox| {
            handle_slowly(mailbox, selective, count)
        });
        let other = node.spawn::<(), _, _>(SpawnOptions::default(), |_mailbox| async move {
            for _ in 0..4 {
                let before = handled.load(Ordering::Relaxed);
                other_tasks().await;
                let handled = handled.load(Ordering::Relaxed) - before;
                assert!(handled <= 3, "{handled} messages in one turn");
            }
            ExitReason::Normal
        });
        assert_eq!(node.ended(other.pid()).await, ExitReason::Normal);
        let own = node.pid();
        node.exit(own, slow.pid(), ExitReason::Killed).unwrap();
    }
}

#[tokio::test]
async fn a_handler_that_waits_begins_a_new_time_slice() {
    let node = LocalNode::start(id(1));
    let polls = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&polls);
    let process = node.spawn(SpawnOptions::default(), |mut mailbox| {
        let mut run = Box::pin(async move {
            for _ in 0..10 {
                drop::<Incoming<()>>(mailbox.recv().await);
                block_for(mailbox.node(), Duration::from_micros(300));
                other_tasks().await;
            }
            ExitReason::Normal
        });
        poll_fn(move |cx| {
            count.fetch_add(1, Ordering::Relaxed);
            run.as_mut().poll(cx)
        })
    });
    for _ in 0..10 {
        process.mailbox().push(()).unwrap();
    }
    assert_eq!(node.ended(process.pid()).await, ExitReason::Normal);
    assert_eq!(polls.load(Ordering::Relaxed), 11);
}

/// A process that receives nothing until it is told to, and then records the numbers in its
/// mailbox.
fn held_up(options: SpawnOptions) -> (LocalNode, Arc<Process<Ask>>, oneshot::Sender<()>) {
    let node = LocalNode::start(id(1));
    let (go, gone) = oneshot::channel::<()>();
    let process = node.spawn(options, |mut mailbox| async move {
        gone.await.unwrap();
        let mut seen = Vec::new();
        loop {
            match mailbox.recv().await {
                Incoming::Message(Ask { number, reply }) => {
                    seen.push(number);
                    if let Some(reply) = reply {
                        reply.send(seen.clone());
                    }
                }
                _ => return ExitReason::Normal,
            }
        }
    });
    (node, process, go)
}

struct Ask {
    number: u32,
    reply: Option<ReplyTo<Vec<u32>>>,
}

const fn tell(number: u32) -> Ask {
    Ask {
        number,
        reply: None,
    }
}

#[tokio::test]
async fn a_mailbox_that_drops_the_oldest_keeps_the_newest_and_tells_callers() {
    let two = NonZeroUsize::new(2).unwrap();
    let options = SpawnOptions::default().capacity(two);
    let (node, process, go) = held_up(options.overflow(Overflow::DropOldest));
    let (dropped, reply, _guard) = ReplyFuture::new(&node, LONG, Waker::noop());
    let reply = Some(reply);
    process.mailbox().push(Ask { number: 0, reply }).unwrap();
    for number in 1..=3 {
        process.mailbox().push(tell(number)).unwrap();
    }
    assert_eq!(dropped.await, Err(CallError::Full));
    assert_eq!(
        (process.mailbox().len(), process.mailbox().dropped()),
        (2, 2)
    );
    go.send(()).unwrap();
    let (seen, reply, _guard) = ReplyFuture::new(&node, LONG, Waker::noop());
    until("there is room", || process.mailbox().is_empty()).await;
    let reply = Some(reply);
    process.mailbox().push(Ask { number: 4, reply }).unwrap();
    assert_eq!(seen.await, Ok(vec![2, 3, 4]));
    assert_eq!(process.mailbox().high_water(), 2);
}

#[tokio::test]
async fn messages_that_a_selective_receive_skips_are_received_next_in_order() {
    let node = LocalNode::start(id(1));
    let (done, seen) = oneshot::channel();
    let process = node.spawn(SpawnOptions::default(), |mut mailbox| async move {
        let mut numbers = Vec::new();
        let even = |incoming: &Incoming<u32>| {
            matches!(incoming, Incoming::Message(number) if number % 2 == 0)
        };
        for _ in 0..2 {
            if let Incoming::Message(number) = mailbox.recv_matching(even).await {
                numbers.push(number);
            }
        }
        for _ in 0..3 {
            if let Incoming::Message(number) = mailbox.recv().await {
                numbers.push(number);
            }
        }
        done.send(numbers).unwrap();
        ExitReason::Normal
    });
    for number in [1, 3, 4, 5] {
        process.mailbox().push(number).unwrap();
    }
    // The last matching message arrives while the process waits for it.
    until("it waits for another", || process.mailbox().handled() == 1).await;
    process.mailbox().push(6).unwrap();
    assert_eq!(soon("the numbers", seen).await.unwrap(), [4, 6, 1, 3, 5]);
}
