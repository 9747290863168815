//! Timers, idle time-outs, continuations and hibernation.

use std::any::Any;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use noex_core::mailbox::{Incoming, Info};
use noex_core::process::SpawnOptions;
use noex_core::{ExitReason, LocalNode, NodeLocal, ReplyTo, TimerRef};
use noex_gen_server::{Context, Flow, GenServer, ServerRef};
use noex_testkit::memory::{id, soon};
use parking_lot::Mutex;
use tokio::time::{Instant, advance, sleep};

type Log = Arc<Mutex<Vec<String>>>;
type Step = Box<dyn FnOnce(&mut Doer, &Context<Doer>) + Send>;

const SECOND: Duration = Duration::from_secs(1);

/// Runs the steps that it receives, and records all other messages.
struct Doer {
    log: Log,
    began: Instant,
    timer: Option<TimerRef>,
    /// How long the handler of the next step takes.
    busy: Duration,
}

impl Doer {
    fn note(&self, what: &str) {
        let at = self.began.elapsed().as_secs_f32().round();
        self.log.lock().push(format!("{at} {what}"));
    }
}

impl GenServer for Doer {
    type Args = Log;
    type Call = NodeLocal<(Step, ReplyTo<()>)>;
    type Cast = String;

    async fn init(log: Log, cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        cx.continue_with("begun");
        Ok(Self {
            log,
            began: Instant::now(),
            timer: None,
            busy: Duration::ZERO,
        })
    }

    async fn handle_call(&mut self, call: Self::Call, cx: &mut Context<Self>) -> Flow {
        let NodeLocal((step, reply)) = call;
        step(self, cx);
        reply.send(());
        sleep(std::mem::take(&mut self.busy)).await;
        Flow::Continue
    }

    async fn handle_cast(&mut self, text: String, _cx: &mut Context<Self>) -> Flow {
        self.note(&text);
        Flow::Continue
    }

    async fn handle_info(&mut self, info: Info, _cx: &mut Context<Self>) -> Flow {
        match info {
            Info::Other(value) => self.note(value.downcast_ref::<&str>().unwrap()),
            other => self.note(&format!("{other:?}")),
        }
        Flow::Continue
    }

    async fn handle_continue(
        &mut self,
        value: Box<dyn Any + Send>,
        cx: &mut Context<Self>,
    ) -> Flow {
        let word = *value.downcast_ref::<&str>().unwrap();
        self.note(&format!("continue {word}"));
        match word {
            "again" => cx.continue_with("last"),
            "stop" => return Flow::Stop(ExitReason::Shutdown),
            _ => {}
        }
        Flow::Continue
    }
}

async fn doer() -> (LocalNode, ServerRef<Doer>, Log) {
    let node = LocalNode::start(id(1));
    let log = Log::default();
    let server = Doer::start(Arc::clone(&log)).on(&node).await.unwrap();
    (node, server, log)
}

async fn tell(
    server: &ServerRef<Doer>,
    step: impl FnOnce(&mut Doer, &Context<Doer>) + Send + 'static,
) {
    let step: Step = Box::new(step);
    let told = server.call(|reply| NodeLocal((step, reply)));
    told.await.unwrap();
}

/// Removes all entries from the log, and returns them.
fn news(log: &Log) -> Vec<String> {
    std::mem::take(&mut *log.lock())
}

#[tokio::test(start_paused = true)]
async fn timers_deliver_casts_and_infos_in_the_order_of_their_times() {
    let (_node, server, log) = doer().await;
    tell(&server, |_, cx| {
        cx.send_after(2 * SECOND, "info");
        cx.cast_after(SECOND, "cast".into());
    })
    .await;
    sleep(3 * SECOND).await;
    assert_eq!(news(&log), ["0 continue begun", "1 cast", "2 info"]);
}

#[tokio::test(start_paused = true)]
async fn an_expired_timer_is_queued_while_the_server_is_busy() {
    let (_node, server, log) = doer().await;
    tell(&server, |doer, cx| {
        cx.cast_after(SECOND, "timer".into());
        doer.busy = 5 * SECOND;
    })
    .await;
    server.cast("before".into()).unwrap();
    sleep(2 * SECOND).await;
    server.cast("after".into()).unwrap();
    sleep(4 * SECOND).await;
    assert_eq!(news(&log)[1..], ["5 before", "5 timer", "5 after"]);
}

#[tokio::test(start_paused = true)]
async fn a_timer_that_is_cancelled_after_it_expired_delivers_nothing() {
    let (_node, server, log) = doer().await;
    tell(&server, |doer, cx| {
        doer.timer = Some(cx.cast_after(SECOND, "timer".into()));
        doer.busy = 2 * SECOND;
    })
    .await;
    tell(&server, |doer, cx| {
        let timer = doer.timer.unwrap();
        assert_eq!(cx.read_timer(timer), Some(Duration::ZERO));
        assert_eq!(cx.cancel_timer(timer), Some(Duration::ZERO));
        assert_eq!(cx.cancel_timer(timer), None);
    })
    .await;
    sleep(SECOND).await;
    assert_eq!(news(&log)[1..], [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn cancelling_a_timer_returns_the_time_that_was_left() {
    let (_node, server, log) = doer().await;
    tell(&server, |doer, cx| {
        doer.timer = Some(cx.send_after(3 * SECOND, "timer"));
    })
    .await;
    advance(SECOND).await;
    tell(&server, |doer, cx| {
        let timer = doer.timer.unwrap();
        assert_eq!(cx.read_timer(timer), Some(2 * SECOND));
        assert_eq!(cx.cancel_timer(timer), Some(2 * SECOND));
        assert_eq!(cx.read_timer(timer), None);
    })
    .await;
    sleep(5 * SECOND).await;
    assert_eq!(news(&log)[1..], [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn an_interval_timer_repeats_until_it_is_cancelled_and_skips_missed_ticks() {
    let (_node, server, log) = doer().await;
    tell(&server, |doer, cx| {
        let mut beat = 0;
        doer.timer = Some(cx.cast_interval(SECOND, move || {
            beat += 1;
            format!("beat {beat}")
        }));
    })
    .await;
    sleep(SECOND * 5 / 2).await;
    tell(&server, |doer, _| doer.busy = 3 * SECOND).await;
    sleep(4 * SECOND).await;
    assert_eq!(
        news(&log)[1..],
        ["1 beat 1", "2 beat 2", "6 beat 3", "6 beat 4"]
    );
    tell(&server, |doer, cx| {
        assert!(cx.cancel_timer(doer.timer.unwrap()).is_some());
    })
    .await;
    sleep(5 * SECOND).await;
    assert_eq!(news(&log), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn the_timers_of_a_server_and_their_messages_are_dropped_when_it_ends() {
    struct Held(Arc<()>);
    let (node, server, _log) = doer().await;
    let held = Arc::new(());
    let other = node.spawn::<(), _, _>(SpawnOptions::default(), |mut mailbox| async move {
        let Incoming::Info(info) = mailbox.recv().await else {
            return ExitReason::error("not an info");
        };
        ExitReason::error(format!("{info:?}"))
    });
    let one = Held(Arc::clone(&held));
    let two = Held(Arc::clone(&held));
    let to = other.pid();
    tell(&server, move |_, cx| {
        let _name_the_field = &one.0;
        cx.send_after(SECOND, one);
        cx.send_after_to(to, SECOND, two);
    })
    .await;
    assert_eq!(Arc::strong_count(&held), 3);
    server.stop().await.unwrap();
    assert_eq!(Arc::strong_count(&held), 1);
    sleep(2 * SECOND).await;
    assert!(
        node.is_alive(other.pid()),
        "the other process must not receive a message"
    );
}

#[tokio::test(start_paused = true)]
async fn a_timer_reaches_another_process() {
    let (node, server, _log) = doer().await;
    let other = node.spawn::<(), _, _>(SpawnOptions::default(), |mut mailbox| async move {
        match mailbox.recv().await {
            Incoming::Info(info) if matches!(&*info, Info::Other(it) if it.is::<u8>()) => {
                ExitReason::Shutdown
            }
            other => ExitReason::error(format!("{other:?}")),
        }
    });
    let to = other.pid();
    let ended = node.ended(other.pid());
    tell(&server, move |_, cx| {
        cx.send_after_to(to, SECOND, 1_u8);
    })
    .await;
    assert_eq!(soon("the timer expires", ended).await, ExitReason::Shutdown);
}

#[tokio::test(start_paused = true)]
async fn an_idle_server_is_notified_once_and_again_after_another_message() {
    let (_node, server, log) = doer().await;
    tell(&server, |_, cx| cx.set_idle_timeout(Some(2 * SECOND))).await;
    sleep(SECOND).await;
    server.cast("one".into()).unwrap();
    sleep(9 * SECOND).await;
    assert_eq!(news(&log)[1..], ["1 one", "3 Idle"]);
    server.cast("two".into()).unwrap();
    sleep(4 * SECOND).await;
    assert_eq!(news(&log), ["10 two", "12 Idle"]);
    tell(&server, |_, cx| cx.set_idle_timeout(None)).await;
    sleep(4 * SECOND).await;
    assert_eq!(news(&log), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn continuations_are_handled_before_the_next_message() {
    let (node, server, log) = doer().await;
    let ended = node.ended(server.pid());
    tell(&server, |doer, cx| {
        cx.continue_with("again");
        cx.continue_with("two");
        cx.hibernate();
        doer.busy = SECOND;
    })
    .await;
    server.cast("cast".into()).unwrap();
    tell(&server, |_, cx| cx.continue_with("stop")).await;
    assert_eq!(soon("the server stops", ended).await, ExitReason::Shutdown);
    let expected = [
        "0 continue begun",
        "1 continue again",
        "1 continue two",
        "1 continue last",
        "1 cast",
        "1 continue stop",
    ];
    assert_eq!(news(&log), expected);
}

#[tokio::test(start_paused = true)]
async fn timers_without_a_delay_are_queued_without_waking_another_task() {
    let (_node, server, log) = doer().await;
    tell(&server, |doer, cx| {
        cx.cast_after(Duration::ZERO, "cast".into());
        cx.send_after(Duration::ZERO, "info");
        let queued = cx.node().process_info(cx.pid()).unwrap().mailbox.len;
        doer.note(&format!("{queued} queued"));
    })
    .await;
    sleep(SECOND).await;
    assert_eq!(news(&log)[1..], ["0 2 queued", "0 cast", "0 info"]);
}

#[tokio::test(start_paused = true)]
async fn a_timer_without_a_delay_can_be_cancelled_and_gets_behind_a_full_mailbox() {
    let node = LocalNode::start(id(1));
    let log = Log::default();
    let start = Doer::start(Arc::clone(&log)).mailbox_capacity(NonZeroUsize::MIN);
    let server = start.on(&node).await.unwrap();
    let this = server.clone();
    tell(&server, move |_, cx| {
        this.cast("queued".into()).unwrap();
        this.cast("refused".into()).unwrap_err();
        let cancelled = cx.cast_after(Duration::ZERO, "cancelled".into());
        cx.cast_after(Duration::ZERO, "timer".into());
        assert_eq!(cx.read_timer(cancelled), Some(Duration::ZERO));
        assert_eq!(cx.cancel_timer(cancelled), Some(Duration::ZERO));
        assert_eq!(cx.cancel_timer(cancelled), None);
    })
    .await;
    sleep(SECOND).await;
    assert_eq!(news(&log)[1..], ["0 queued", "0 timer"]);
}

#[tokio::test]
async fn a_timer_without_a_delay_does_not_overtake_one_that_is_overdue() {
    let (_node, server, log) = doer().await;
    tell(&server, |_, cx| {
        let first = cx.cast_after(Duration::from_micros(10), "first".into());
        while cx.read_timer(first) != Some(Duration::ZERO) {}
        cx.cast_after(Duration::ZERO, "second".into());
    })
    .await;
    let handled = async {
        while log.lock().len() < 3 {
            tokio::task::yield_now().await;
        }
    };
    soon("both timers fire", handled).await;
    let news = news(&log);
    assert!(news[1].ends_with("first"), "{news:?}");
}

/// Casts to itself for ever, and counts the casts.
struct Restless(u64);

impl GenServer for Restless {
    type Args = ();
    type Call = ReplyTo<u64>;
    type Cast = ();

    async fn init((): (), cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        cx.cast_after(Duration::ZERO, ());
        Ok(Self(0))
    }

    async fn handle_call(&mut self, reply: ReplyTo<u64>, _cx: &mut Context<Self>) -> Flow {
        reply.send(self.0);
        Flow::Continue
    }

    async fn handle_cast(&mut self, (): (), cx: &mut Context<Self>) -> Flow {
        self.0 += 1;
        assert!(self.0 < 100_000, "the caller has had no turn");
        cx.cast_after(Duration::ZERO, ());
        Flow::Continue
    }
}

#[tokio::test(start_paused = true)]
async fn an_endless_chain_of_timers_without_a_delay_lets_other_tasks_run() {
    let node = LocalNode::start(id(1));
    let server = Restless::start(()).on(&node).await.unwrap();
    let earlier = server.call(|reply| reply).await.unwrap();
    assert!(server.call(|reply| reply).await.unwrap() > earlier);
    server.stop().await.unwrap();
}
