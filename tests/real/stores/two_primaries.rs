//! Tests with a former primary that accepts writes again, beside the promoted standby.

use std::net::SocketAddr;

use noex_testkit::{
    Cut, PgBouncer, PostgresPair, PostgresServer, Proxy, Replication, cli, free_port,
};
use rustix::process::Signal;
use test_stores::wait::eventually;

use crate::cli::parked_tools::send;
use crate::stores::bank::{Bank, Order};
use crate::stores::copies::{STARTED, add_to_all};

const AMBIGUOUS: &str = "several servers accept writes to this store";
pub(super) const SECOND: &str = "a second server accepts writes";
pub(super) const FORMER: &str = "is a former primary";

/// Changes whenever a node begins or renews a lease, or stores anything.
pub(super) const CONTENTS: &str = "SELECT (SELECT array_agg((id, beat) ORDER BY id) FROM noex_lease), \
    (SELECT sum(version) FROM noex_state)";

pub(super) fn url_of(ports: &[u16]) -> String {
    let hosts = Vec::from_iter(ports.iter().map(|port| format!("127.0.0.1:{port}")));
    format!("postgres://admin@{}/postgres", hosts.join(","))
}

/// Starts the node "a" at `url`. Each account then has the balance 1, also on the standby.
async fn production(pair: &PostgresPair, url: &str) -> Bank {
    let mut bank = Bank::new("entity");
    bank.has_seeds = false;
    assert_eq!(bank.start("a", url).await, STARTED);
    add_to_all(&mut bank, &["a"], 1).await;
    catch_up(&pair.standby, &pair.primary).await;
    bank
}

pub(super) async fn catch_up(standby: &PostgresServer, primary: &PostgresServer) {
    let position = primary.psql("SELECT pg_current_wal_lsn()");
    let position = position.trim();
    let replayed = format!("pg_last_wal_replay_lsn() replayed WHERE replayed >= '{position}'");
    eventually("the standby has caught up", async || {
        standby.count(&replayed).await == 1
    })
    .await;
}

/// Crashes the primary, and promotes the standby.
async fn fail_over(pair: &mut PostgresPair) {
    pair.primary.stop(Signal::QUIT);
    pair.promote().await;
}

/// Waits until a node renews its lease on `server`, and then until `node` answers. A failover can
/// end the lease of a node, and its servers with it.
pub(super) async fn settle(bank: &mut Bank, node: &'static str, server: &PostgresServer) {
    const BEAT: &str = "SELECT coalesce(sum(beat), 0) FROM noex_lease";
    for _renewal in 0..2 {
        let before = server.psql(BEAT);
        eventually("a lease is renewed", async || server.psql(BEAT) != before).await;
    }
    bank.balance(node).await;
}

fn spawn(bank: &mut Bank, name: &'static str, url: &str) -> Order {
    let node = bank.command(name, url);
    bank.spawn(name, 0, node)
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c65_neither_a_new_nor_a_running_node_writes_to_a_former_primary() {
    let mut pair = PostgresPair::start(Replication::Asynchronous).await;
    let url = pair.url();
    let mut bank = production(&pair, &url).await;
    fail_over(&mut pair).await;
    settle(&mut bank, "a", &pair.standby).await;
    add_to_all(&mut bank, &["a"], 2).await;

    pair.primary.start(&[]).await;
    let former = pair.primary.psql(CONTENTS);
    bank.logs("a", SECOND).await;
    assert_eq!(bank.start("b", &url).await, STARTED);
    add_to_all(&mut bank, &["b", "a"], 3).await;

    // Only "a" has seen the failover. Now the former primary is the only server that answers.
    pair.standby.stop(Signal::INT);
    for node in ["a", "b"] {
        bank.logs(node, FORMER).await;
    }
    pair.standby.start(&[]).await;
    settle(&mut bank, "b", &pair.standby).await;
    assert!(bank.balance("a").await.starts_with("3 on"));
    assert_eq!(pair.primary.psql(CONTENTS), former);
    assert!(!bank.log("a").contains("wrong_store"));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c65_a_node_waits_and_a_tool_fails_while_no_primary_is_in_use() {
    let mut pair = PostgresPair::start(Replication::Asynchronous).await;
    let url = pair.url();
    let mut bank = production(&pair, &url).await;
    bank.kill("a");
    fail_over(&mut pair).await;
    pair.primary.start(&[]).await;
    let former = pair.primary.psql(CONTENTS);

    let started = spawn(&mut bank, "b", &url);
    let http = SocketAddr::from(([127, 0, 0, 1], free_port()));
    let probed = bank.command("c", &url).variable("NOEX_HTTP", http);
    bank.spawn("c", 0, probed);
    let promoted = format!(":{} (no node uses it, promoted last)", pair.standby.port);
    for text in [AMBIGUOUS, &promoted, "stop the server that is no longer"] {
        bank.logs("b", text).await;
    }
    let mut tool = cli();
    let output = tool.args(["store", "list", &url]).output().unwrap();
    assert!(!output.status.success());
    assert!(String::from_utf8_lossy(&output.stderr).contains(AMBIGUOUS));
    bank.logs("c", AMBIGUOUS).await;
    let readiness = send(http, "GET /readyz", "", "").await;
    assert_eq!(readiness, (503, "starting\n".into()));
    assert_eq!(send(http, "GET /livez", "", "").await.0, 200);
    bank.stop("c").await;

    // The node remembers the promoted server while that restarts.
    pair.standby.stop(Signal::INT);
    bank.logs("b", "was promoted later, but can't be used now")
        .await;
    pair.standby.start(&[]).await;
    assert_eq!(pair.primary.psql(CONTENTS), former);

    pair.primary.stop(Signal::INT);
    assert_eq!(bank.answer(started).await, STARTED);
    add_to_all(&mut bank, &["b"], 2).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn production_stays_on_its_primary_beside_a_drill_on_its_promoted_standby() {
    let pair = PostgresPair::start(Replication::Asynchronous).await;
    let url = pair.url();
    let mut bank = production(&pair, &url).await;
    pair.promote().await;
    assert_eq!(bank.start("x", &pair.standby.url()).await, STARTED);
    bank.logs("a", "nodes write to two primaries").await;

    let disconnect = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity \
        WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()";
    // The outage is long enough for "a" to ask both servers, and only the drill renews a lease.
    bank.signal("a", Signal::STOP);
    pair.primary.execute(disconnect).await;
    for _second in 0..7 {
        settle(&mut bank, "x", &pair.standby).await;
    }
    bank.signal("a", Signal::CONT);
    settle(&mut bank, "a", &pair.primary).await;
    add_to_all(&mut bank, &["a"], 2).await;

    let started = spawn(&mut bank, "b", &url);
    bank.logs("b", "(nodes use it) and").await;
    bank.stop("x").await;
    assert_eq!(bank.answer(started).await, STARTED);
    add_to_all(&mut bank, &["b", "a"], 3).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_node_that_has_missed_the_failover_follows_the_others() {
    let mut pair = PostgresPair::start(Replication::Asynchronous).await;
    let url = pair.url();
    let mut bank = production(&pair, &url).await;
    bank.signal("a", Signal::STOP);
    fail_over(&mut pair).await;
    assert_eq!(bank.start("b", &url).await, STARTED);
    add_to_all(&mut bank, &["b"], 2).await;
    pair.primary.start(&[]).await;
    let former = pair.primary.psql(CONTENTS);

    bank.signal("a", Signal::CONT);
    bank.logs("a", "event=lease_lost").await;
    assert!(bank.balance("a").await.starts_with("2 on"));
    assert_eq!(pair.primary.psql(CONTENTS), former);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_node_that_starts_while_the_primary_is_silent_leaves_the_former_one_later() {
    let mut pair = PostgresPair::start(Replication::Asynchronous).await;
    let mut bank = production(&pair, &pair.url()).await;
    fail_over(&mut pair).await;
    settle(&mut bank, "a", &pair.standby).await;
    add_to_all(&mut bank, &["a"], 2).await;
    pair.primary.start(&[]).await;

    let proxy = Proxy::start(pair.standby.port).await;
    proxy.cut(Cut::All);
    let url = url_of(&[pair.primary.port, proxy.port]);
    let http = SocketAddr::from(([127, 0, 0, 1], free_port()));
    let node = bank.command("b", &url).variable("NOEX_HTTP", http);
    let started = bank.spawn("b", 0, node);
    assert_eq!(bank.answer(started).await, STARTED);
    assert!(bank.log("b").contains("a database host can't be examined"));
    proxy.cut(Cut::Nothing);
    bank.logs("b", "moving to the current primary").await;
    eventually("the alert has its metric", async || {
        let (_, metrics) = send(http, "GET /metrics", "", "").await;
        let is_counted = |line: &str| line.contains("wrong_store") && !line.ends_with(" 0");
        metrics.lines().any(is_counted)
    })
    .await;
    eventually("the node has the current states", async || {
        bank.balance("b").await.starts_with("2 on")
    })
    .await;

    let former = pair.primary.psql(CONTENTS);
    add_to_all(&mut bank, &["a", "b"], 3).await;
    assert_eq!(pair.primary.psql(CONTENTS), former);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_node_waits_for_a_free_connection_instead_of_taking_an_unused_server() {
    let mut pair = PostgresPair::start(Replication::Asynchronous).await;
    let user = "CREATE USER ann PASSWORD 'sesame'; GRANT ALL ON SCHEMA public TO ann";
    pair.primary.execute(user).await;
    let url = pair.url().replace("admin", "ann:sesame");
    let mut bank = production(&pair, &url).await;
    fail_over(&mut pair).await;
    settle(&mut bank, "a", &pair.standby).await;
    pair.primary.start(&[]).await;
    let former = pair.primary.psql(CONTENTS);

    pair.standby
        .execute("ALTER USER ann CONNECTION LIMIT 0")
        .await;
    let started = spawn(&mut bank, "b", &url);
    bank.logs("b", "has no free connection").await;
    pair.standby
        .execute("ALTER USER ann CONNECTION LIMIT -1")
        .await;
    assert_eq!(bank.answer(started).await, STARTED);
    add_to_all(&mut bank, &["b", "a"], 2).await;
    assert_eq!(pair.primary.psql(CONTENTS), former);
}

#[tokio::test]
#[ignore = "needs PostgreSQL and PgBouncer"]
async fn a_full_host_does_not_hold_up_a_start_after_a_graceful_stop() {
    let server = PostgresServer::new().await;
    let pooler = PgBouncer::with_settings(&server, 4, "max_db_client_connections = 1").await;
    let _only_client = pooler.client().await;
    let url = url_of(&[pooler.port, server.port]);
    let mut bank = Bank::new("entity");
    for node in ["a", "b"] {
        assert_eq!(bank.start(node, &url).await, STARTED);
        assert!(bank.log(node).contains("client connections exceeded"));
        bank.stop(node).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_node_follows_a_failover_back_to_the_rebuilt_first_host() {
    let mut pair = PostgresPair::start(Replication::Asynchronous).await;
    let mut bank = production(&pair, &pair.url()).await;
    fail_over(&mut pair).await;
    settle(&mut bank, "a", &pair.standby).await;
    add_to_all(&mut bank, &["a"], 2).await;

    let rebuilt = PostgresServer::standby(pair.standby.port, pair.primary.port).await;
    catch_up(&rebuilt, &pair.standby).await;
    pair.standby.stop(Signal::QUIT);
    rebuilt.execute("SELECT pg_promote()").await;
    settle(&mut bank, "a", &rebuilt).await;
    add_to_all(&mut bank, &["a"], 3).await;
}

/// The port stands for a DNS name or a proxy that is pointed at one server after the other.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_node_does_not_follow_a_single_host_back_to_the_former_primary() {
    let mut pair = PostgresPair::start(Replication::Asynchronous).await;
    let mut bank = production(&pair, &pair.primary.url()).await;
    fail_over(&mut pair).await;
    pair.standby.stop(Signal::INT);
    pair.standby.port = pair.primary.port;
    pair.standby.start(&[]).await;
    settle(&mut bank, "a", &pair.standby).await;
    add_to_all(&mut bank, &["a"], 2).await;

    pair.standby.stop(Signal::INT);
    pair.primary.start(&[]).await;
    bank.logs("a", FORMER).await;
    pair.primary.stop(Signal::INT);
    pair.standby.start(&[]).await;
    assert_eq!(bank.balance("a").await, "2 on a");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn no_store_is_created_on_a_former_primary_that_is_older_than_the_store() {
    let mut pair = PostgresPair::start(Replication::Asynchronous).await;
    fail_over(&mut pair).await;
    let first = noex_store::open(&pair.url()).await.unwrap();
    pair.primary.start(&[]).await;
    let second = noex_store::open(&pair.url()).await.unwrap();
    assert_eq!(second.id(), first.id());
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn two_addresses_of_a_server_that_hides_its_timeline_are_no_conflict() {
    let server = PostgresServer::new().await;
    let user = "CREATE USER ann PASSWORD 'sesame'; GRANT ALL ON SCHEMA public TO ann;
        REVOKE EXECUTE ON FUNCTION pg_control_system FROM PUBLIC";
    server.execute(user).await;
    let proxy = Proxy::start(server.port).await;
    let url = url_of(&[free_port(), proxy.port, server.port]).replace("admin", "ann:sesame");
    let first = noex_store::open(&url).await.unwrap();
    let second = noex_store::open(&url).await.unwrap();
    assert_eq!(second.id(), first.id());

    let lease = second.begin_lease().await.unwrap();
    drop(proxy);
    eventually("the lease is renewed", async || {
        second.renew(lease, &[]).await.is_ok()
    })
    .await;
}
