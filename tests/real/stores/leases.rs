//! Tests when a node keeps its lease, and when other nodes take its servers over.

use std::io;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use noex_testkit::{PostgresServer, free_port, postgres_url, run};
use rustix::process::Signal;
use test_stores::wait::eventually;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep};

use crate::stores::bank::Bank;

/// Starts the nodes "a" and "b". The account 1 runs on "a", and has a balance of 100.
async fn two_nodes(urls: [&str; 2]) -> Bank {
    let mut bank = Bank::new("entity");
    bank.start("a", urls[0]).await;
    assert_eq!(bank.add("a", 100).await, "100 on a");
    bank.start("b", urls[1]).await;
    assert_eq!(bank.add("b", 0).await, "100 on a");
    bank
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c65_a_busy_node_keeps_its_lease_and_a_blocked_one_gives_it_up() {
    let server = PostgresServer::new().await;
    let mut bank = two_nodes([&server.url(), &server.url()]).await;
    let busy = bank.order("a", [1, 1, 4]);
    bank.logs("a", "handler is busy").await;
    let queued = bank.order("b", [1, 1, 0]);
    assert_eq!(bank.answer(busy).await, "101 on a");
    assert_eq!(bank.answer(queued).await, "102 on a");
    assert!(!bank.log("a").contains("lease_lost"));

    bank.order("a", [1, 1, 3_600]);
    bank.logs("a", "the lease in the store is not renewed")
        .await;
    assert_eq!(bank.balance("b").await, "102 on b");
}

#[tokio::test]
#[ignore = "needs PostgreSQL and faketime"]
async fn contract_c86_a_node_whose_clocks_hide_its_suspension_does_not_answer_from_an_old_state() {
    let server = PostgresServer::new().await;
    let millis = Arc::new(AtomicU64::new(0));
    let url = postgres_url(slow_proxy(server.port, Arc::clone(&millis)).await);
    let mut bank = Bank::new("entity");
    let offset = bank.group.folder().join("offset");
    std::fs::write(&offset, "+0").unwrap();
    let library = run(Command::new("faketime").args(["-m", "now", "printenv", "LD_PRELOAD"]));

    // This shifts the monotonic clock and the wall clock. noex reads the boot clock without libc.
    let port = free_port();
    let a = bank
        .command("a", &url)
        .port(port)
        .advertise(port)
        .variable("LD_PRELOAD", library.trim())
        .variable("FAKETIME_TIMESTAMP_FILE", offset.display())
        .variable("FAKETIME_NO_CACHE", 1)
        .variable("DONT_FAKE_MONOTONIC", 0);
    let b = bank.command("b", &server.url()).seed_ports([port]);
    let interval = Duration::from_secs(1);
    let started = bank.spawn("a", port, a.heartbeat_interval(interval));
    bank.answer(started).await;
    assert_eq!(bank.add("a", 1).await, "1 on a");
    let port = free_port();
    let b = b.port(port).advertise(port).heartbeat_interval(interval);
    let started = bank.spawn("b", port, b);
    bank.answer(started).await;
    assert_eq!(bank.add("b", 0).await, "1 on a");

    bank.signal("a", Signal::STOP);
    let stopped = Instant::now();
    assert_eq!(bank.balance("b").await, "1 on b");
    assert_eq!(bank.add("b", 5).await, "6 on b");

    // The node handles the read before the store can tell it that its lease is gone.
    millis.store(200, Ordering::Relaxed);
    let read = bank.order("a", [1, 0, 0]);
    let hidden = stopped.elapsed().as_secs_f64() - 0.05;
    std::fs::write(&offset, format!("-{hidden:.3}")).unwrap();
    bank.signal("a", Signal::CONT);
    let answer = bank.answer(read).await;
    assert!(!answer.starts_with("1 on"), "{answer}");
    assert!(bank.balance("a").await.starts_with("6 on"));
    assert!(bank.log("a").contains("node_paused"));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c65_a_crashed_node_is_replaced_although_the_database_is_slow() {
    let server = PostgresServer::new().await;
    let millis = Arc::new(AtomicU64::new(0));
    let url = postgres_url(slow_proxy(server.port, Arc::clone(&millis)).await);
    let mut bank = two_nodes([&url, &url]).await;
    millis.store(1_100, Ordering::Relaxed);
    assert_eq!(bank.add("b", 1).await, "101 on a");
    millis.store(1_400, Ordering::Relaxed);
    assert_eq!(bank.add("b", 1).await, "102 on a");
    bank.kill("a");
    assert_eq!(bank.balance("b").await, "102 on b");
    assert!(!bank.log("b").contains("lease_lost"));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_node_starts_and_reconnects_although_the_database_is_slow() {
    let server = PostgresServer::new().await;
    let millis = Arc::new(AtomicU64::new(0));
    let url = postgres_url(slow_proxy(server.port, Arc::clone(&millis)).await);
    let mut bank = Bank::new("entity");
    bank.start("a", &url).await;
    assert_eq!(bank.add("a", 100).await, "100 on a");
    millis.store(1_100, Ordering::Relaxed);
    let disconnect = "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity \
                      WHERE application_name = 'noex'";
    server.execute(disconnect).await;

    let reconnect = async {
        bank.logs("a", "store available again").await;
        assert_eq!(bank.add("a", 1).await, "101 on a");
        assert!(!bank.log("a").contains("lease_lost"));
    };
    let start = async {
        let store = noex_store::open(&url).await.unwrap();
        store.begin_lease().await.unwrap();
    };
    tokio::join!(reconnect, start);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c65_a_node_that_can_not_write_gives_its_items_up_only_if_another_can() {
    let server = PostgresServer::new().await;
    noex_store::open(&server.url()).await.unwrap();
    let roles = "CREATE ROLE a LOGIN PASSWORD 'test'; CREATE ROLE b LOGIN PASSWORD 'test';
        GRANT ALL ON noex_store, noex_lease, noex_state TO a, b";
    server.execute(roles).await;
    let url = |role| format!("postgres://{role}:test@127.0.0.1:{}/postgres", server.port);
    let mut bank = two_nodes([&url("a"), &url("b")]).await;

    server
        .execute("REVOKE INSERT ON noex_state FROM a, b")
        .await;
    let waiting = bank.order("b", [1, 1, 0]);
    bank.logs("b", "store_unavailable").await;
    // Let the outage last longer than a node needs to give up: twelve renewals of both nodes.
    let beats = "noex_lease, generate_series(1, beat % 1000000)";
    let before = server.count(beats).await;
    eventually("the outage has lasted", async || {
        sleep(Duration::from_millis(500)).await;
        server.count(beats).await >= before + 24
    })
    .await;
    server.execute("GRANT INSERT ON noex_state TO a, b").await;
    assert_eq!(bank.answer(waiting).await, "101 on a");
    assert!(!(bank.log("a") + &bank.log("b")).contains("lease_lost"));

    server.execute("REVOKE INSERT ON noex_state FROM a").await;
    assert!(bank.add("b", 1).await.starts_with("failed"));
    assert_eq!(bank.balance("b").await, "101 on b");

    // The node takes items again when it can write.
    server.execute("GRANT INSERT ON noex_state TO a").await;
    bank.kill("b");
    assert_eq!(bank.balance("a").await, "101 on a");
}

/// Starts a proxy that delays each request to `server` by `millis`, and returns its port.
async fn slow_proxy(server: u16, millis: Arc<AtomicU64>) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(forward_slowly(client, server, Arc::clone(&millis)));
        }
    });
    port
}

async fn forward_slowly(
    mut client: TcpStream,
    port: u16,
    millis: Arc<AtomicU64>,
) -> io::Result<()> {
    let mut server = TcpStream::connect(("127.0.0.1", port)).await?;
    let ((mut requests, mut to_client), (mut answers, mut to_server)) =
        (client.split(), server.split());
    let delay_requests = async {
        let mut buffer = vec![0; 1 << 16];
        while let size @ 1.. = requests.read(&mut buffer).await? {
            sleep(Duration::from_millis(millis.load(Ordering::Relaxed))).await;
            to_server.write_all(&buffer[..size]).await?;
        }
        Ok(())
    };
    tokio::select! {
        ended = delay_requests => ended,
        ended = copy(&mut answers, &mut to_client) => ended.map(drop),
    }
}
