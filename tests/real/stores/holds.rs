//! Tests in which a standby is promoted while the primary keeps running.

use std::sync::atomic::{AtomicBool, Ordering};

use noex::job::{Failure, Job};
use noex::prelude::*;
use noex_core::EventKind;
use noex_testkit::{PgBouncer, PostgresPair, PostgresServer, Replication, cli, free_port};
use rustix::process::Signal;
use test_stores::wait::{TIMEOUT, eventually};
use tokio::sync::Semaphore;

use crate::stores::bank::Bank;
use crate::stores::copies::{STARTED, add_to_all};
use crate::stores::promotions::{production, status_with};
use crate::stores::two_primaries::{catch_up, url_of};

const HOLDING: &str = "holding commits and new job steps";

const STATES: &str = "SELECT sum(version) FROM noex_state WHERE kind = 'bank'";

static HAS_BEGUN: AtomicBool = AtomicBool::new(false);
static MAY_SHIP: Semaphore = Semaphore::const_new(0);
static HAS_SHIPPED: AtomicBool = AtomicBool::new(false);

#[derive(Serialize, Deserialize)]
struct Parcel;

#[noex::server(entity, durable, protocol = "parcel")]
impl Parcel {
    const fn init(_key: u64) -> Self {
        Self
    }

    #[call]
    fn order(&mut self, cx: &mut Context<Self>) {
        cx.job().ship();
    }

    #[job(timeout = TIMEOUT)]
    async fn ship(job: Job<Self>) -> Result<(), Failure> {
        HAS_BEGUN.store(true, Ordering::SeqCst);
        let _permit = MAY_SHIP.acquire().await;
        let ship = async |_id| {
            HAS_SHIPPED.store(true, Ordering::SeqCst);
            Ok::<(), Failure>(())
        };
        job.step("ship", ship).await
    }
}

async fn wait_for_rows(server: &PostgresServer, rows: &str) {
    eventually(rows, async || server.count(rows).await > 0).await;
}

/// Waits until a lease on `server` has been renewed this many times. Two renewals take a second.
async fn renewals(server: &PostgresServer, count: u32) {
    let before = server.psql("SELECT max(beat) FROM noex_lease");
    let renewed = format!("noex_lease WHERE beat >= {before} + {count}");
    wait_for_rows(server, &renewed).await;
}

/// Waits until a node knows that the standby follows the primary, and then promotes the standby.
async fn promote_watched(pair: &PostgresPair) {
    // Behind a pooler, each statement of the node ends with a `COMMIT`.
    let watching = "pg_stat_activity WHERE pid <> pg_backend_pid() \
        AND (query LIKE '%beat FROM%noex_lease%' OR query = 'COMMIT')";
    // A check fails until the standby has the tables.
    catch_up(&pair.standby, &pair.primary).await;
    wait_for_rows(&pair.standby, watching).await;
    // That query may be a failed check. The next one has to precede a renewal, and the standby has
    // to replay that renewal.
    renewals(&pair.primary, 3).await;
    catch_up(&pair.standby, &pair.primary).await;
    pair.promote().await;
}

/// Runs `noex store keep-primary`, and returns its exit code.
pub(super) fn keep_primary(url: &str) -> Option<i32> {
    let output = cli().args(["store", "keep-primary", url]).output().unwrap();
    output.status.code()
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c103_all_nodes_hold_their_commits_after_a_promotion_until_an_operator_decides() {
    let mut pair = PostgresPair::start(Replication::Asynchronous).await;
    let url = pair.url();
    let (mut bank, http) = production(&url).await;
    // For "b", the standby is down.
    let without_standby = url_of(&[pair.primary.port, free_port()]);
    assert_eq!(bank.start("b", &without_standby).await, STARTED);
    add_to_all(&mut bank, &["a", "b"], 2).await;
    assert_eq!(keep_primary(&url), Some(1));

    promote_watched(&pair).await;
    for node in ["a", "b"] {
        bank.logs(node, HOLDING).await;
    }
    let states = pair.primary.psql(STATES);
    let orders = Vec::from_iter((0..20).map(|key| bank.order("a", [key, 1, 0])));
    let (code, shown) = status_with(&http, "commits are held").await;
    assert_eq!(code, Some(1));
    assert!(shown.contains("noex store keep-primary"), "{shown}");

    // This node has never seen the standby in recovery.
    let port = free_port();
    let late = bank.command("c", &url).port(port).advertise(port);
    let started = bank.spawn("c", port, late.seed_ports([bank.port("a")]));
    bank.logs("c", HOLDING).await;

    // The row is this old after the primary has stalled.
    let age = "UPDATE noex_state SET data = int8send(0::bigint) || substr(data, 9) \
        WHERE position('promotion/' IN key) = 2";
    pair.primary.execute(age).await;
    renewals(&pair.primary, 12).await;
    assert_eq!(pair.primary.psql(STATES), states);

    assert_eq!(keep_primary(&url), Some(0));
    for order in orders {
        let answer = bank.answer(order).await;
        assert!(answer.starts_with("3 on"), "{answer}");
    }
    assert_eq!(bank.answer(started).await, STARTED);

    let holds = |bank: &Bank, node| bank.log(node).matches(HOLDING).count();
    let before = ["a", "b", "c"].map(|node| holds(&bank, node));
    pair.standby.stop(Signal::INT);
    pair.standby.start(&[]).await;
    assert_eq!(bank.start("d", &url).await, STARTED);
    renewals(&pair.primary, 8).await;
    add_to_all(&mut bank, &["a", "b", "c", "d"], 4).await;
    assert_eq!(["a", "b", "c"].map(|node| holds(&bank, node)), before);
    assert_eq!(holds(&bank, "d"), 0);
    for node in ["a", "b", "c"] {
        assert!(!bank.log(node).contains("lease_lost"), "{node}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c103_a_held_commit_is_not_answered_if_the_old_primary_stops() {
    let mut pair = PostgresPair::start(Replication::Asynchronous).await;
    let (mut bank, _) = production(&pair.url()).await;
    promote_watched(&pair).await;
    bank.logs("a", HOLDING).await;
    let order = bank.order("a", [1, 100, 0]);
    bank.logs("a", "commits are held").await;

    pair.primary.stop(Signal::INT);
    let answer = bank.answer(order).await;
    assert!(answer.starts_with("failed"), "{answer}");
    assert_eq!(bank.balance("a").await, "1 on a");
    add_to_all(&mut bank, &["a"], 2).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c103_a_hold_ends_when_a_drill_uses_the_promoted_standby() {
    let pair = PostgresPair::start(Replication::Asynchronous).await;
    let (mut bank, _) = production(&pair.url()).await;
    promote_watched(&pair).await;
    bank.logs("a", HOLDING).await;

    bank.has_seeds = false;
    assert_eq!(bank.start("x", &pair.standby.url()).await, STARTED);
    add_to_all(&mut bank, &["a"], 2).await;
    let dismissed = "noex_state WHERE position('promotion/' IN key) = 2 AND data = ''";
    assert_eq!(pair.primary.count(dismissed).await, 1);
}

#[tokio::test]
#[ignore = "needs PostgreSQL and PgBouncer"]
async fn contract_c103_no_step_begins_behind_poolers_until_the_promoted_standby_stops() {
    let mut pair = PostgresPair::start(Replication::Asynchronous).await;
    let first = PgBouncer::start(&pair.primary, 4).await;
    let second = PgBouncer::start(&pair.standby, 4).await;
    let node = Node::start_local().await;
    node.local().keep_events();
    let url = url_of(&[first.port, second.port]);
    node.open_store(&url).await.unwrap();
    let order = async {
        let host = Parcel::host(()).await.unwrap();
        Parcel::of(1_u64).order().timeout(TIMEOUT).await.unwrap();
        host
    };
    let _host = noex_core::task::within(node.local(), order).await;
    eventually("the job runs", async || HAS_BEGUN.load(Ordering::SeqCst)).await;

    promote_watched(&pair).await;
    eventually("the node holds", async || {
        let events = node.local().events();
        events
            .iter()
            .any(|event| event.kind == EventKind::NewerPrimary && event.text.contains(HOLDING))
    })
    .await;
    MAY_SHIP.add_permits(1);
    renewals(&pair.primary, 2).await;
    assert!(!HAS_SHIPPED.load(Ordering::SeqCst));

    pair.standby.stop(Signal::INT);
    eventually("the step runs", async || HAS_SHIPPED.load(Ordering::SeqCst)).await;
}
