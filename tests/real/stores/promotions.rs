//! Tests with promotions that the timelines don't put in order, or that hold no commits.

use std::fs;

use noex::prelude::*;
use noex_testkit::{Cut, PostgresPair, PostgresServer, Replication, cli, free_port};
use rustix::process::Signal;
use test_stores::wait::eventually;

use crate::observe::dashboard::TOKEN;
use crate::stores::bank::Bank;
use crate::stores::copies::{STARTED, add_to_all};
use crate::stores::two_primaries::{CONTENTS, FORMER, SECOND, catch_up, settle, url_of};

const NEWER: &str = "event=newer_primary";

/// Starts the node "a" at `url`, and sets each balance to 1. Returns its HTTP address too.
pub(super) async fn production(url: &str) -> (Bank, String) {
    let mut bank = Bank::new("entity");
    let port = free_port();
    let http = format!("127.0.0.1:{}", free_port());
    let node = bank.command("a", url).port(port).advertise(port);
    let node = node.variable("NOEX_HTTP_TOKEN", TOKEN);
    let started = bank.spawn("a", port, node.variable("NOEX_HTTP", &http));
    assert_eq!(bank.answer(started).await, STARTED);
    add_to_all(&mut bank, &["a"], 1).await;
    (bank, http)
}

/// Waits until `noex status` shows `text`, and returns its exit code and its output.
pub(super) async fn status_with(http: &str, text: &str) -> (Option<i32>, String) {
    let mut status = (None, String::new());
    eventually(text, async || {
        let output = cli()
            .args(["status", http])
            .env("NOEX_HTTP_TOKEN", TOKEN)
            .output()
            .unwrap();
        let shown = String::from_utf8(output.stdout).unwrap();
        status = (output.status.code(), shown);
        status.1.contains(text)
    })
    .await;
    status
}

async fn promote(server: &PostgresServer) {
    server.execute("SELECT pg_promote()").await;
}

/// Lets the node "a" fail over from A to B, and then to C, which has never followed B and so gets the
/// timeline 2. B is promoted this many times. Returns B, which is down, and C.
async fn fail_over_twice(promotions_of_b: usize) -> (Bank, PostgresServer, PostgresServer) {
    let mut first = PostgresServer::new().await;
    let (mut b, c) = tokio::join!(
        PostgresServer::standby(first.port, free_port()),
        PostgresServer::standby(first.port, free_port())
    );
    let (mut bank, _) = production(&url_of(&[first.port, b.port, c.port])).await;
    catch_up(&b, &first).await;
    catch_up(&c, &first).await;

    first.stop(Signal::QUIT);
    promote(&b).await;
    for _ in 1..promotions_of_b {
        b.stop(Signal::INT);
        fs::write(b.folder().join("standby.signal"), "").unwrap();
        b.start(&[]).await;
        promote(&b).await;
    }
    settle(&mut bank, "a", &b).await;

    b.stop(Signal::QUIT);
    promote(&c).await;
    settle(&mut bank, "a", &c).await;
    add_to_all(&mut bank, &["a"], 2).await;
    (bank, b, c)
}

/// Stops `current` until the node "a" has refused `former`, and checks that the node then returns.
async fn assert_node_waits(bank: &mut Bank, former: &PostgresServer, current: &mut PostgresServer) {
    let contents = former.psql(CONTENTS);
    current.stop(Signal::INT);
    bank.logs("a", &format!(":{} {FORMER}", former.port)).await;
    current.start(&[]).await;
    assert_eq!(bank.balance("a").await, "2 on a");
    assert_eq!(former.psql(CONTENTS), contents);
    for event in [NEWER, "event=wrong_store"] {
        assert!(!bank.log("a").contains(event), "{event}");
    }
}

/// Like a point-in-time restore, the copy is in recovery, but gets no renewal of the node.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c103_a_promoted_copy_that_has_not_followed_raises_the_alarm_but_holds_nothing() {
    let pair = PostgresPair::start(Replication::Asynchronous).await;
    noex_store::open(&pair.primary.url()).await.unwrap();
    catch_up(&pair.standby, &pair.primary).await;
    pair.proxy.cut(Cut::All);
    let (mut bank, http) = production(&pair.url()).await;
    pair.promote().await;
    let promoted = pair.standby.psql(CONTENTS);

    bank.logs("a", NEWER).await;
    let (code, shown) = status_with(&http, "▲ Another database server was promoted").await;
    let label = format!(":{} (no node uses it, promoted last)", pair.standby.port);
    assert!(code == Some(0) && shown.contains(&label), "{shown}");
    add_to_all(&mut bank, &["a"], 2).await;
    assert_eq!(pair.standby.psql(CONTENTS), promoted);
    for text in ["wrong_store", "holding commits"] {
        assert!(!bank.log("a").contains(text), "{text}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c65_a_node_does_not_return_to_a_former_primary_with_the_same_timeline() {
    let (mut bank, mut b, mut c) = fail_over_twice(1).await;
    b.start(&[]).await;
    assert_node_waits(&mut bank, &b, &mut c).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c65_a_node_follows_a_standby_to_a_lower_timeline_and_stays_there() {
    let (mut bank, mut b, mut c) = fail_over_twice(2).await;
    b.start(&[]).await;
    bank.logs("a", SECOND).await;
    let label = format!(":{} (nodes use it, promoted last)", c.port);
    assert!(bank.log("a").contains(&label));
    assert_node_waits(&mut bank, &b, &mut c).await;
}

/// Both ports lead to the same data directory, one at a time.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_shared_disk_is_followed_back_even_after_the_lease_has_expired() {
    let mut server = PostgresServer::new().await;
    let ports = [server.port, free_port()];
    let store = noex_store::open(&url_of(&ports)).await.unwrap();
    store.begin_lease().await.unwrap();
    for (host, has_expired) in [(1, false), (0, false), (1, true)] {
        if has_expired {
            server.execute("DELETE FROM noex_lease").await;
        }
        server.stop(Signal::INT);
        server.port = ports[host];
        server.start(&[]).await;
        eventually("a lease begins", async || store.begin_lease().await.is_ok()).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_former_primary_that_was_only_read_only_is_not_taken_for_a_standby() {
    const READ_ONLY: &str = "--default_transaction_read_only=on";
    let mut pair = PostgresPair::start(Replication::Asynchronous).await;
    noex_store::open(&pair.url()).await.unwrap();
    catch_up(&pair.standby, &pair.primary).await;
    pair.primary.stop(Signal::QUIT);
    pair.promote().await;
    pair.primary.start(&[READ_ONLY]).await;
    let store = noex_store::open(&pair.url()).await.unwrap();
    let lease = store.begin_lease().await.unwrap();
    let fails_with = async |text: &str| {
        let error = store.renew(lease, &[]).await.unwrap_err();
        error.to_string().contains(text)
    };

    pair.standby.stop(Signal::INT);
    eventually("the host is asked", async || {
        fails_with("allow writes").await
    })
    .await;
    pair.primary.stop(Signal::INT);
    pair.primary.start(&[]).await;
    eventually("the host is refused", async || fails_with(FORMER).await).await;
}

/// The port stands for a DNS name that is pointed at one server after the other.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn after_a_switch_is_taken_back_old_and_new_nodes_say_to_stop_all_nodes() {
    let mut pair = PostgresPair::start(Replication::Asynchronous).await;
    let url = pair.primary.url();
    let (mut bank, http) = production(&url).await;
    catch_up(&pair.standby, &pair.primary).await;
    pair.primary.stop(Signal::QUIT);
    pair.promote().await;
    pair.standby.stop(Signal::INT);
    pair.standby.port = pair.primary.port;
    pair.standby.start(&[]).await;
    settle(&mut bank, "a", &pair.standby).await;

    pair.standby.stop(Signal::INT);
    pair.primary.start(&[]).await;
    bank.logs("a", FORMER).await;
    assert_eq!(bank.start("b", &url).await, STARTED);
    bank.logs("b", "does not use the server that is there now")
        .await;
    let (_, shown) = status_with(&http, "stop all nodes first").await;
    for text in [shown, bank.log("a"), bank.log("b")] {
        for words in ["former primary", "snapshot", "blue/green", "stop all nodes"] {
            assert!(text.contains(words), "{words}: {text}");
        }
    }

    bank.kill("a");
    assert_eq!(bank.balance("b").await, "1 on b");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_timeline_is_read_three_times_before_a_single_warning() {
    let server = PostgresServer::new().await;
    let only_the_third_call_works = "
        CREATE SEQUENCE calls;
        ALTER FUNCTION pg_control_system RENAME TO original;
        CREATE FUNCTION pg_catalog.pg_control_system() RETURNS TABLE (system_identifier bigint) AS $$
        BEGIN
            IF nextval('calls') <> 3 THEN RAISE 'wrong checksum' USING ERRCODE = 'XX000'; END IF;
            RETURN QUERY SELECT control.system_identifier FROM original() control;
        END $$ LANGUAGE plpgsql";
    server.execute(only_the_third_call_works).await;
    let node = Node::start_local().await;
    node.local().keep_events();
    node.open_store(&server.url()).await.unwrap();
    let warnings = || {
        let events = node.local().events();
        let is_warning = |text: &str| text.contains("protection against a former primary is off");
        events
            .iter()
            .filter(|event| is_warning(&event.text))
            .count()
    };
    assert_eq!(server.count("calls WHERE last_value = 3").await, 1);
    assert_eq!(warnings(), 0);

    let disconnect = "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity \
        WHERE application_name = 'noex'";
    let leases = || server.psql("SELECT array_agg((id, beat) ORDER BY id) FROM noex_lease");
    for _reconnect in 0..2 {
        server.execute(disconnect).await;
        let before = leases();
        eventually("the lease is renewed", async || leases() != before).await;
        assert_eq!(warnings(), 1);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_full_read_replica_is_named_with_the_way_to_end_the_wait() {
    let mut pair = PostgresPair::start(Replication::Asynchronous).await;
    let user = "CREATE USER ann PASSWORD 'sesame'; GRANT ALL ON SCHEMA public TO ann";
    pair.primary.execute(user).await;
    let as_ann = |url: String| url.replace("admin", "ann:sesame");
    let crashed = noex_store::open(&as_ann(pair.primary.url())).await.unwrap();
    crashed.begin_lease().await.unwrap();
    catch_up(&pair.standby, &pair.primary).await;
    pair.standby.stop(Signal::INT);
    let one_free = [
        "--max_connections=100",
        "--superuser_reserved_connections=99",
    ];
    pair.standby.start(&one_free).await;
    let _reader = pair.standby.client().await;

    let mut bank = Bank::new("entity");
    let node = bank.command("a", &as_ann(pair.url()));
    bank.spawn("a", 0, node);
    bank.logs(
        "a",
        "remove this host from the address, which ends the wait",
    )
    .await;
    bank.kill("a");
    assert_eq!(bank.start("b", &as_ann(pair.primary.url())).await, STARTED);
}
