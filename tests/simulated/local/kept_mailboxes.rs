//! Mailboxes that outlive their process, with each kind of address and of server.

use std::num::NonZeroUsize;
use std::time::Duration;

use noex::CastError;
use noex::prelude::*;
use noex::state_machine::{Event, GenStateMachine, StateContext, Transition};
use noex::supervisor::{PartitionSupervisor, RestartDelay, SupervisorBuilder};
use noex::testing::cluster;
use tokio::sync::mpsc;
use tokio::task::{JoinSet, yield_now};
use tokio::time::sleep;

use crate::recipients::{Sink, SinkRef};

const SECOND: Duration = Duration::from_secs(1);

fn keeping() -> SupervisorBuilder {
    let builder = Supervisor::builder();
    builder.intensity(usize::MAX, SECOND)
}

fn delayed() -> SupervisorBuilder {
    keeping().restart_delay(RestartDelay {
        first: SECOND,
        max: SECOND,
    })
}

/// Reports each number, and fails at 0.
struct Checker(mpsc::Sender<u32>);

#[noex::server(local, implements(Sink<u32>))]
impl Checker {
    fn init(report: mpsc::Sender<u32>) -> Self {
        Self(report)
    }

    #[cast]
    fn put(&mut self, item: u32) -> anyhow::Result<()> {
        anyhow::ensure!(item != 0, "a bad item");
        Ok(self.0.try_send(item)?)
    }

    #[call]
    fn take(&mut self) -> Vec<u32> {
        Vec::new()
    }
}

/// Sends `item` in one of eight ways.
async fn send(way: u32, pool: &PartitionSupervisor, item: u32) {
    let named = Checker::at(pool.of(&0));
    let sink = match way {
        0..6 => SinkRef::at("checkers.0"),
        _ => SinkRef::at(pool.clone()),
    };
    match way {
        0 => {
            while let Err(error) = named.put(item) {
                assert!(matches!(error, CastError::Full(_)), "{error}");
                yield_now().await;
            }
        }
        1 | 6 => {
            while let Err(error) = sink.put(item) {
                assert!(matches!(error, CastError::Full(_)), "{error}");
                yield_now().await;
            }
        }
        2 | 3 => noex::cast_wait(&named).put(item).await.unwrap(),
        _ => noex::cast_wait(&sink).put(item).await.unwrap(),
    }
    match way {
        3 => assert!(named.take().await.unwrap().is_empty()),
        5 | 6 => assert!(sink.take().await.unwrap().is_empty()),
        _ => {}
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn contract_c89_senders_that_race_with_restarts_lose_nothing_and_keep_their_order() {
    const WAYS: u32 = 8;
    const COUNT: u32 = 200;
    let _node = Node::start_local().await;
    for capacity in [2, 1_000] {
        let (report, mut reported) = mpsc::channel((WAYS * COUNT) as usize);
        let capacity = NonZeroUsize::new(capacity).unwrap();
        let pool = PartitionSupervisor::new("checkers").partitions(NonZeroUsize::MIN);
        let builder =
            pool.builder(move |_| Checker::start(report.clone()).mailbox_capacity(capacity));
        let builder = builder.intensity(usize::MAX, SECOND);
        let supervisor = builder.start().await.unwrap();

        let mut senders = JoinSet::new();
        for way in 0..WAYS {
            let pool = pool.clone();
            senders.spawn(async move {
                for number in 1..=COUNT {
                    send(way, &pool, number * WAYS + way).await;
                    if number.is_multiple_of(10) {
                        send(way, &pool, 0).await;
                    }
                }
            });
        }
        senders.join_all().await;
        supervisor.stop().timeout(30 * SECOND).await.unwrap();

        let mut seen = vec![Vec::new(); WAYS as usize];
        while let Ok(item) = reported.try_recv() {
            seen[(item % WAYS) as usize].push(item / WAYS);
        }
        for (way, numbers) in seen.iter().enumerate() {
            assert_eq!(*numbers, Vec::from_iter(1..=COUNT), "way {way}");
        }
    }
}

/// Panics at 0.
#[derive(Default, Serialize, Deserialize)]
struct Ledger(Vec<u32>);

#[noex::server(durable, protocol = "ledger")]
impl Ledger {
    fn init() -> Self {
        Self::default()
    }

    #[cast]
    fn book(&mut self, number: u32) {
        assert_ne!(number, 0);
        self.0.push(number);
    }

    #[call]
    fn booked(&self) -> Vec<u32> {
        self.0.clone()
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c89_a_durable_child_keeps_the_messages_of_another_node() {
    let net = cluster(2).await;
    let _store = net.open_store("a").await.unwrap();
    let child = ChildSpec::new("ledger", || Ledger::start(()).name("ledger"));
    net.run_on("a", delayed().child(child).start())
        .await
        .unwrap();

    let host = net.node("a").id().clone();
    net.run_on("b", async {
        let ledger = Ledger::at(("ledger", &host));
        for number in [1, 0, 2] {
            ledger.book(number).unwrap();
        }
        let later = async {
            sleep(SECOND / 2).await;
            ledger.book(3).unwrap();
        };
        let (waited, ()) = tokio::join!(ledger.booked(), later);
        assert_eq!(waited.unwrap(), [1, 2]);
        assert_eq!(ledger.booked().await.unwrap(), [1, 2, 3]);
    })
    .await;
}

/// Panics at 0.
struct Drive(Vec<u32>);

#[noex::server(blocking)]
impl Drive {
    fn init() -> Self {
        Self(Vec::new())
    }

    #[cast]
    fn write(&mut self, number: u32) {
        assert_ne!(number, 0);
        self.0.push(number);
    }

    #[call]
    fn written(&self) -> Vec<u32> {
        self.0.clone()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c89_a_blocking_child_keeps_its_mailbox() {
    let _node = Node::start_local().await;
    let child = ChildSpec::new("drive", || Drive::start(()).name("drive"));
    keeping().child(child).start().await.unwrap();
    let drive = Drive::at("drive");
    for number in [1, 0, 2, 3] {
        drive.write(number).unwrap();
    }
    assert_eq!(drive.written().await.unwrap(), [2, 3]);
}

/// Its state is the last number. Panics at 0.
struct Dial;

impl GenStateMachine for Dial {
    type Args = ();
    type State = u32;
    type Call = ReplyTo<u32>;
    type Cast = u32;

    async fn init((): (), _cx: &mut StateContext<Self>) -> Result<(Self, u32), ExitReason> {
        Ok((Self, 0))
    }

    async fn handle_event(
        &mut self,
        state: &u32,
        event: Event<Self>,
        _cx: &mut StateContext<Self>,
    ) -> Transition<Self> {
        match event {
            Event::Cast(number) => {
                assert_ne!(number, 0);
                Transition::to(number)
            }
            Event::Call(reply) => {
                reply.send(*state);
                Transition::keep()
            }
            _ => Transition::keep(),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_state_machine_keeps_its_mailbox() {
    type Server = noex::state_machine::StateMachine<Dial>;
    let _node = Node::start_local().await;
    let child = ChildSpec::new("dial", || Dial::start(()).name("dial"));
    delayed().child(child).start().await.unwrap();
    for number in [0, 7] {
        Server::cast("dial", number).unwrap();
    }
    assert_eq!(Server::call("dial", |reply| reply).await, Ok(7));
}

#[tokio::test(start_paused = true)]
async fn a_pool_prefers_a_running_worker_to_one_that_waits_for_its_restart() {
    let _node = Node::start_local().await;
    let (report, mut reported) = mpsc::channel(8);
    let pool = PartitionSupervisor::new("checkers").partitions(2.try_into().unwrap());
    let builder = pool.builder(move |_| Checker::start(report.clone()));
    let delay = RestartDelay {
        first: 60 * SECOND,
        max: 60 * SECOND,
    };
    builder.restart_delay(delay).start().await.unwrap();

    Checker::at("checkers.0").put(0).unwrap();
    sleep(SECOND).await;
    let sink = SinkRef::<u32>::at(pool);
    for number in 1..=4 {
        sink.put(number).unwrap();
    }
    sleep(SECOND).await;
    let mut numbers = Vec::new();
    reported.recv_many(&mut numbers, 8).await;
    assert_eq!(numbers, [1, 2, 3, 4]);
}
