//! How a server shares its time between its own events and its mailbox.

use std::future::pending;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use noex::gen_server::{HasEvents, OwnEvents};
use noex::prelude::*;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep};

const MILLISECOND: Duration = Duration::from_millis(1);

/// Always has a frame, from its first message until it is closed.
struct Session {
    is_open: bool,
    /// An `e` for each event, and an `m` for each message.
    journal: String,
}

#[noex::server]
impl Session {
    const fn init() -> Self {
        Self {
            is_open: false,
            journal: String::new(),
        }
    }

    #[next(then = handle_frame, mailbox_first)]
    async fn next_frame(&mut self) {
        if !self.is_open {
            pending::<()>().await;
        }
    }

    fn handle_frame(&mut self, (): ()) {
        self.journal.push('e');
    }

    #[cast]
    fn send(&mut self) {
        self.is_open = true;
        self.journal.push('m');
    }

    #[call]
    fn close(&mut self) -> String {
        self.is_open = false;
        std::mem::take(&mut self.journal)
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c105_a_mailbox_that_comes_first_overtakes_events_but_does_not_starve_them() {
    let _node = Node::start_local().await;
    let session = Session::start(()).await.unwrap();
    for _ in 0..20 {
        session.send().unwrap();
    }
    assert_eq!(session.close().await.unwrap(), "m".repeat(20));

    for _ in 0..1_000 {
        session.send().unwrap();
    }
    let journal = session.close().await.unwrap();
    let runs = Vec::from_iter(journal.split('e').map(str::len));
    assert!(runs.iter().all(|run| *run <= 32), "{journal}");
    assert_eq!(runs.len(), 32, "{journal}");
}

/// Counts its frames. It is written without the macro.
struct Counter {
    frames: mpsc::Receiver<()>,
    count: usize,
}

impl GenServer for Counter {
    type Args = mpsc::Receiver<()>;
    type Call = ReplyTo<usize>;
    type Cast = ();

    const OWN_EVENTS: Option<OwnEvents<Self>> = Some(OwnEvents::of::<()>());

    async fn init(frames: Self::Args, _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(Self { frames, count: 0 })
    }

    async fn handle_call(&mut self, reply: ReplyTo<usize>, _cx: &mut Context<Self>) -> Flow {
        reply.send(self.count);
        Flow::Continue
    }
}

impl HasEvents<()> for Counter {
    const MAILBOX_FIRST: bool = true;

    async fn next_event(&mut self) {
        self.frames.recv().await.unwrap();
    }

    async fn handle_event(&mut self, (): (), _cx: &mut Context<Self>) -> Flow {
        self.count += 1;
        Flow::Continue
    }
}

#[tokio::test(start_paused = true)]
async fn a_hand_written_server_can_put_its_mailbox_first() {
    let _node = Node::start_local().await;
    let (tx, frames) = mpsc::channel(19);
    let counter = Counter::start(frames).await.unwrap();
    // Messages that came while there was no event don't count as a run.
    for round in 0..40 {
        for _ in 0..19 {
            tx.try_send(()).unwrap();
        }
        assert_eq!(counter.call(|reply| reply).await, Ok(round * 19));
        sleep(MILLISECOND).await;
    }
}

/// How the handler of an event spends its 20 ms.
#[derive(Debug, Clone, Copy)]
enum Work {
    Waiting,
    Computing,
}

/// Always has a slow event, from its first message until its token is cancelled.
struct Slow {
    work: Work,
    token: watch::Receiver<bool>,
    messages: watch::Sender<u32>,
    events: u32,
}

#[noex::server]
impl Slow {
    const fn init(work: Work, token: watch::Receiver<bool>, messages: watch::Sender<u32>) -> Self {
        Self {
            work,
            token,
            messages,
            events: 0,
        }
    }

    #[next(then = handle_event)]
    async fn is_cancelled(&mut self) -> bool {
        if *self.messages.borrow() == 0 {
            pending::<()>().await;
        }
        *self.token.borrow()
    }

    async fn handle_event(&mut self, is_cancelled: bool) -> Flow {
        if is_cancelled {
            return Flow::Stop(ExitReason::Normal);
        }
        self.events += 1;
        match self.work {
            Work::Waiting => sleep(20 * MILLISECOND).await,
            // The first poll moves the clock, so the handler never waits.
            Work::Computing => _ = tokio::time::advance(20 * MILLISECOND).now_or_never(),
        }
        Flow::Continue
    }

    #[cast]
    async fn note(&mut self, time: Duration) {
        self.messages.send_modify(|count| *count += 1);
        if !time.is_zero() {
            sleep(time).await;
        }
    }

    #[call]
    const fn events(&self) -> u32 {
        self.events
    }
}

async fn slow(work: Work) -> (ServerRef<Slow>, watch::Sender<bool>, watch::Receiver<u32>) {
    let (token, cancelled) = watch::channel(false);
    let (counter, messages) = watch::channel(0);
    let server = Slow::start((work, cancelled, counter)).await.unwrap();
    (server, token, messages)
}

#[tokio::test(start_paused = true)]
async fn contract_c105_messages_keep_up_beside_slow_events() {
    let _node = Node::start_local().await;
    for work in [Work::Waiting, Work::Computing] {
        let (server, _token, _messages) = slow(work).await;
        let begin = Instant::now();
        let casts = async {
            let mut interval = tokio::time::interval(5 * MILLISECOND);
            for _ in 0..6_000 {
                interval.tick().await;
                server.note(Duration::ZERO).unwrap();
            }
        };
        let call = async |number: u32| {
            tokio::time::sleep_until(begin + number * 500 * MILLISECOND).await;
            server.events().timeout(200 * MILLISECOND).await
        };
        let ((), answers) = tokio::join!(casts, join_all((1..=60).map(call)));

        assert!(answers.iter().all(Result::is_ok), "{work:?}: {answers:?}");
        assert!(server.events().await.unwrap() >= 1_400, "{work:?}");
        server.stop().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c105_a_backlog_gets_half_of_the_time_and_a_token_overtakes_it() {
    let _node = Node::start_local().await;
    for work in [Work::Waiting, Work::Computing] {
        let (server, token, messages) = slow(work).await;
        for _ in 0..5_000 {
            server.note(2 * MILLISECOND).unwrap();
        }
        sleep(2_010 * MILLISECOND).await;
        let before = *messages.borrow();
        assert!((450..=550).contains(&before), "{work:?}: {before}");

        token.send_replace(true);
        assert_eq!(server.ended().await, ExitReason::Normal);
        let after = *messages.borrow();
        assert!(after - before <= 10, "{work:?}: {before}, {after}");
    }
}
