//! Calls and casts that wait for room in a mailbox, or in the queue of a pool.

use std::future::poll_fn;
use std::num::NonZeroUsize;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Wake, Waker};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use noex::CastError;
use noex::prelude::*;
use noex::supervisor::PartitionSupervisor;
use parking_lot::Mutex;
use tokio::runtime::Builder;
use tokio::sync::oneshot;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

const ONE: NonZeroUsize = NonZeroUsize::MIN;
const SENDERS: usize = 2_000;

/// The senders whose messages were handled.
type Served = Arc<Mutex<Vec<usize>>>;

#[noex::protocol(local)]
trait Serve {
    #[call]
    fn serve(&self, sender: usize);

    #[cast]
    fn note(&self, sender: usize);
}

struct Desk(Served);

#[noex::server(local, implements(Serve))]
impl Desk {
    const fn init(served: Served) -> Self {
        Self(served)
    }

    #[call]
    fn serve(&self, sender: usize) {
        self.0.lock().push(sender);
    }

    #[cast]
    fn note(&self, sender: usize) {
        self.0.lock().push(sender);
    }

    /// Waits until the other end of `gate` is dropped.
    #[cast]
    async fn pause(&self, gate: oneshot::Receiver<()>) {
        gate.await.unwrap_err();
    }
}

async fn desk() -> (ServerRef<Desk>, Served) {
    let served = Served::default();
    let start = Desk::start(Arc::clone(&served)).name("desk");
    (start.mailbox_capacity(ONE).await.unwrap(), served)
}

/// Fills the mailbox with a cast from the sender 0. The server continues when the result is dropped.
async fn fill(desk: &ServerRef<Desk>) -> oneshot::Sender<()> {
    let (open, gate) = oneshot::channel();
    desk.pause(gate).unwrap();
    noex::cast_wait(desk).note(0).await.unwrap();
    open
}

/// Lets each sender send three messages, one after the other. Checks that the senders take turns, and
/// that their tasks are only polled a few times for each message.
async fn assert_served_in_turn<F>(
    served: &Served,
    send: impl Fn(usize) -> F + Clone + Send + 'static,
) where
    F: Future<Output = ()> + Send,
{
    served.lock().clear();
    let polls = Arc::new(AtomicUsize::new(0));
    let tasks = (0..SENDERS).map(|sender| {
        let polls = Arc::clone(&polls);
        let send = send.clone();
        Task::spawn_unlinked(async move {
            let mut sending = pin!(async move {
                for _ in 0..3 {
                    send(sender).await;
                }
            });
            poll_fn(|cx| {
                polls.fetch_add(1, Ordering::Relaxed);
                sending.as_mut().poll(cx)
            })
            .await;
        })
    });
    for ended in join_all(Vec::from_iter(tasks)).await {
        ended.unwrap();
    }
    sleep(Duration::from_secs(1)).await;

    let polls = polls.load(Ordering::Relaxed);
    assert!(polls <= 3 * SENDERS * 3, "{polls}");
    // The first senders find room, and can begin to wait again before the last ones begin at all.
    let served = served.lock();
    assert_eq!(served.len(), 3 * SENDERS);
    let waited = served.iter().copied().filter(|sender| *sender >= 200);
    assert!(waited.eq((0..3).flat_map(|_| 200..SENDERS)), "{served:?}");
}

#[tokio::test(start_paused = true)]
async fn calls_that_wait_for_room_are_served_in_order_at_a_constant_cost() {
    let _node = Node::start_local().await;
    let (desk, served) = desk().await;
    let by_reference = move |sender| {
        let desk = desk.clone();
        async move { desk.serve(sender).await.unwrap() }
    };
    assert_served_in_turn(&served, by_reference).await;
    let by_protocol = async |sender| ServeRef::at("desk").serve(sender).await.unwrap();
    assert_served_in_turn(&served, by_protocol).await;
}

#[tokio::test(start_paused = true)]
async fn casts_that_wait_for_room_are_served_in_order_at_a_constant_cost() {
    let _node = Node::start_local().await;
    let (desk, served) = desk().await;
    let by_reference = move |sender| {
        let desk = desk.clone();
        async move { noex::cast_wait(&desk).note(sender).await.unwrap() }
    };
    assert_served_in_turn(&served, by_reference).await;
    let by_name = async |sender| {
        let cast = Desk::cast_wait("desk", DeskCast::Note { sender });
        cast.await.unwrap();
    };
    assert_served_in_turn(&served, by_name).await;
}

#[tokio::test(start_paused = true)]
async fn senders_that_wait_for_a_pool_are_served_in_order_at_a_constant_cost() {
    let _node = Node::start_local().await;
    let served = Served::default();
    let shared = Arc::clone(&served);
    let pool = PartitionSupervisor::new("desks").partitions(ONE);
    let pool = pool.queue_capacity(ONE);
    let worker = move |_| Desk::start(Arc::clone(&shared)).mailbox_capacity(ONE);
    let _supervisor = pool.builder(worker).start().await.unwrap();

    let queue = ServeRef::at(pool.next_free());
    let call = move |sender| {
        let queue = queue.clone();
        async move { queue.serve(sender).await.unwrap() }
    };
    assert_served_in_turn(&served, call).await;

    let any = ServeRef::at(pool.any());
    let cast = move |sender| {
        let any = any.clone();
        async move { noex::cast_wait(&any).note(sender).await.unwrap() }
    };
    assert_served_in_turn(&served, cast).await;
}

#[derive(Default)]
struct Wakes(AtomicUsize);

impl Wake for Wakes {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

#[tokio::test(start_paused = true)]
async fn cancelling_senders_wakes_no_other_unless_a_place_was_theirs() {
    let _node = Node::start_local().await;
    let (desk, served) = desk().await;
    let open = fill(&desk).await;
    let wakes = Arc::new(Wakes::default());
    let waker = Waker::from(Arc::clone(&wakes));
    let mut cx = std::task::Context::from_waker(&waker);
    let cast = |sender| desk.cast_wait(DeskCast::Note { sender });
    let mut casts = Vec::from_iter((1..=SENDERS).map(cast));
    for cast in &mut casts {
        assert!(cast.poll_unpin(&mut cx).is_pending());
    }

    casts.truncate(2);
    assert_eq!(wakes.0.load(Ordering::Relaxed), 0);
    drop(open);
    while served.lock().is_empty() {
        yield_now().await;
    }
    assert_eq!(wakes.0.load(Ordering::Relaxed), 1);
    drop(casts.remove(0));
    assert_eq!(wakes.0.load(Ordering::Relaxed), 2);
    assert!(matches!(casts.remove(0).now_or_never(), Some(Ok(()))));
}

#[tokio::test(start_paused = true)]
async fn senders_that_are_not_polled_any_more_only_delay_the_others() {
    let _node = Node::start_local().await;
    let (desk, served) = desk().await;
    let open = fill(&desk).await;
    let cast = |sender| desk.cast_wait(DeskCast::Note { sender });
    let mut parked = Vec::from_iter((1..SENDERS).map(cast));
    for cast in &mut parked {
        assert!(cast.now_or_never().is_none());
    }

    drop(open);
    let began = Instant::now();
    desk.serve(SENDERS).await.unwrap();
    assert!(began.elapsed() < Duration::from_millis(50));
    assert_eq!(*served.lock(), [0, SENDERS]);

    for cast in parked {
        cast.await.unwrap();
    }
    desk.serve(0).await.unwrap();
    assert!(served.lock()[2..=SENDERS] == Vec::from_iter(1..SENDERS));
}

#[tokio::test(start_paused = true)]
async fn senders_that_are_not_polled_among_others_only_cause_one_delay() {
    let _node = Node::start_local().await;
    let (desk, served) = desk().await;
    let open = fill(&desk).await;
    let cast = |sender| desk.cast_wait(DeskCast::Note { sender });
    let mut parked = Vec::new();
    let mut polled = Vec::new();
    for sender in 1..=500 {
        for casts in [&mut parked, &mut polled] {
            let mut waiting = cast(sender);
            assert!((&mut waiting).now_or_never().is_none());
            casts.push(waiting);
        }
    }

    drop(open);
    let began = Instant::now();
    assert!(join_all(polled).await.iter().all(Result::is_ok));
    assert!(began.elapsed() < Duration::from_millis(50));
    desk.serve(501).await.unwrap();
    assert!(*served.lock() == Vec::from_iter(0..=501));
}

#[tokio::test]
async fn a_cast_waits_for_room_on_a_runtime_without_timers() {
    let _node = Node::start_local().await;
    let (desk, served) = desk().await;
    let open = fill(&desk).await;
    let sender = desk.clone();
    let send = async move {
        let cast = |number| sender.cast_wait(DeskCast::Note { sender: number });
        let late = cast(1).timeout(Duration::from_millis(1)).await;
        assert!(matches!(late, Err(CastError::Full(_))));

        let mut waiting = cast(2).timeout(noex_testkit::TIMEOUT);
        assert!((&mut waiting).now_or_never().is_none());
        drop(open);
        waiting.await.unwrap();
    };
    let run = || {
        Builder::new_current_thread()
            .build()
            .unwrap()
            .block_on(send);
    };
    tokio::task::spawn_blocking(run).await.unwrap();

    desk.serve(3).await.unwrap();
    assert_eq!(*served.lock(), [0, 2, 3]);
}
