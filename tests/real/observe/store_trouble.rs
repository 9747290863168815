//! `noex status` names the store when it is the cause of waiting servers or of silent timers.

use std::time::Duration;

use noex::job::Every;
use noex::prelude::*;
use noex_core::EventKind;
use noex_testkit::PostgresServer;
use rustix::process::Signal;
use test_stores::wait::{TIMEOUT, eventually};
use tokio::task::{block_in_place, spawn_blocking};
use tokio::time::sleep;

use crate::observe::dashboard::TOKEN;
use crate::shares::operator::Operator;
use crate::stores::host::start_caller;

#[derive(Serialize, Deserialize)]
struct Meter {
    ticks: u64,
}

#[noex::server(entity, durable, protocol = "meter")]
impl Meter {
    const fn init(_key: u32) -> Self {
        Self { ticks: 0 }
    }

    #[call]
    fn begin(&self, cx: &mut Context<Self>) {
        let every = Every::period(Duration::from_secs(1)).unwrap();
        cx.repeat("tick", every).tick();
    }

    #[cast]
    async fn tick(&mut self, cx: &mut Context<Self>) {
        self.ticks += 1;
        cx.commit(self).await;
    }

    #[cast]
    async fn hang(&self) {
        std::future::pending::<()>().await;
    }

    #[call]
    const fn ticks(&self) -> u64 {
        self.ticks
    }
}

async fn ticks(key: u32) -> u64 {
    Meter::of(key).ticks().timeout(TIMEOUT).await.unwrap()
}

async fn start(database: &PostgresServer) -> (Node, Operator) {
    let node = start_caller().await;
    node.open_store(&database.url()).await.unwrap();
    Meter::host(()).await.unwrap();
    let address = "127.0.0.1:0".parse().unwrap();
    let observer = node.observer().await;
    let address = observer.listen_with_token(address, TOKEN.parse().unwrap());
    let port = address.unwrap().port();
    (node, Operator { port, token: TOKEN })
}

/// Waits until the output of `noex status` is as wanted, and returns it.
async fn status_when(operator: Operator, what: &str, is_wanted: impl Fn(&str) -> bool) -> String {
    let mut text = String::new();
    eventually(what, async || {
        // Each attempt starts a process, and a node only reports once a second.
        sleep(Duration::from_millis(500)).await;
        (_, text) = spawn_blocking(move || operator.run("status"))
            .await
            .unwrap();
        eprintln!("{text}");
        is_wanted(&text)
    })
    .await;
    text
}

async fn status_with(operator: Operator, part: &str) -> String {
    status_when(operator, part, |text| text.contains(part)).await
}

/// Needs no store, so it counts as stuck during an outage too.
struct Lamp;

#[noex::server]
impl Lamp {
    const fn init() -> Self {
        Self
    }

    #[cast]
    async fn jam(&self) {
        std::future::pending::<()>().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "takes long, and needs PostgreSQL"]
async fn entities_that_wait_for_a_locked_or_frozen_store_are_not_stuck() {
    let mut database = PostgresServer::new().await;
    let (_node, operator) = start(&database).await;
    for key in 0..4 {
        assert_eq!(ticks(key).await, 0);
    }
    Meter::of(0).hang().unwrap();
    status_with(operator, "meter/0 is stuck").await;

    let locker = database.client().await;
    locker
        .batch_execute("BEGIN; LOCK noex_state")
        .await
        .unwrap();
    Meter::of(1).tick().unwrap();
    let has_noticed = |text: &str| text.contains("The store is") || text.contains("meter/1");
    let text = status_when(operator, "the lock shows", has_noticed).await;
    assert!(!text.contains("meter/1"), "{text}");
    locker.batch_execute("COMMIT").await.unwrap();
    assert_eq!(ticks(1).await, 1);

    database.freeze().await;
    for key in 1..4 {
        Meter::of(key).tick().unwrap();
    }
    let text = status_with(operator, "The store is unavailable").await;
    assert!(text.contains("distributed children are paused"), "{text}");
    // Once the lamp is listed, the entities have waited for long enough to be listed too.
    let lamp = Lamp::start(()).name("lamp").await.unwrap();
    lamp.jam().unwrap();
    let text = status_with(operator, "lamp is stuck").await;
    assert!(text.contains("meter/0 is stuck"), "{text}");
    assert_eq!(text.matches("is stuck").count(), 2, "{text}");

    // PostgreSQL waits for the logins that the node has begun, so the node must keep running.
    block_in_place(|| database.stop(Signal::QUIT));
    database.start(&[]).await;
    assert_eq!(ticks(2).await, 1);
}

/// Replaces the clock that new sessions read with one that the table `shift` moves.
const MOVABLE_CLOCK: &str = "
    CREATE TABLE shift AS SELECT interval '0' AS ahead;
    CREATE FUNCTION public.clock_timestamp() RETURNS timestamptz LANGUAGE sql
        AS 'SELECT pg_catalog.clock_timestamp() + ahead FROM public.shift';
    ALTER DATABASE postgres SET search_path = public, pg_catalog";

#[tokio::test]
#[ignore = "takes long, and needs PostgreSQL"]
async fn a_timer_that_is_silent_after_the_database_clock_was_ahead_is_explained() {
    let database = PostgresServer::new().await;
    database.execute(MOVABLE_CLOCK).await;
    let (node, operator) = start(&database).await;
    Meter::of(0).begin().timeout(TIMEOUT).await.unwrap();

    database.execute("UPDATE shift SET ahead = '8 hours'").await;
    let far = "noex_message WHERE due / 1e3 > extract(epoch FROM now() + interval '7 hours')";
    eventually("the timer fires by the wrong clock", async || {
        database.count(far).await == 1
    })
    .await;
    assert_eq!(node.local().event_count(EventKind::ClockSkew), 0);
    database.execute("UPDATE shift SET ahead = '0'").await;

    let text = status_with(operator, "Timers may be late").await;
    assert!(text.contains("By up to 28"), "{text}");
    assert!(text.contains("clock of the store was set back"), "{text}");

    // The advice works.
    let before = ticks(0).await;
    Meter::of(0).begin().timeout(TIMEOUT).await.unwrap();
    eventually("the timer fires again", async || {
        ticks(0).await > before + 1
    })
    .await;
}
