//! The example `gateway`.

#[path = "../../../examples/gateway/exchange.rs"]
#[expect(dead_code, reason = "only the gateway calls `addr`")]
mod exchange;

use std::io::{BufRead, BufReader};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, TryRecvError};

use noex_testkit::PostgresServer;
use serde_json::{Value, json};

use self::exchange::{Exchange, FEEDS, RUN, SYMBOLS};
use crate::examples::support::{Example, node_command, poll};

// The exchange runs on the worker, while the test blocks its own thread.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs PostgreSQL"]
async fn contract_c105_the_gateway_handles_each_trade_once_through_deployments_and_kills() {
    let postgres = PostgresServer::new().await;
    let exchange = Exchange::new(1);
    let addr = Arc::clone(&exchange).listen().await.unwrap();
    let start = |name: &str, seeds: &[Example]| {
        let mut command = node_command("gateway", name, seeds);
        command.env("NOEX_STORE", postgres.url());
        Example::serve(command.env("EXCHANGE_ADDR", addr.to_string()))
    };
    let mut nodes = Vec::new();
    for name in ["a", "b", "c"] {
        nodes.push(start(name, &nodes));
    }
    wait_for(&exchange.acknowledged, 1);

    // A rolling restart.
    let mut orders = 0;
    for name in ["d", "e", "f"] {
        let mut old = nodes.remove(0);
        let new = with_traffic(&exchange, &nodes, &mut orders, || {
            old.terminate();
            old.wait_for_success();
            let new = start(name, &nodes);
            wait_for(&exchange.acknowledged, load(&exchange.trades) + 5);
            new
        });
        nodes.push(new);
    }

    // The node with the most feeds crashes.
    nodes.sort_by_key(|node| node.logged("subscribed").len());
    let mut victim = nodes.pop().unwrap();
    let viewers = watch_all(&nodes[0]);
    with_traffic(&exchange, &nodes, &mut orders, || {
        victim.kill();
        wait_for(&exchange.acknowledged, load(&exchange.trades) + 5);
    });
    assert_eq!(check_books(&exchange, viewers), orders);

    // The others crash after they have read trades that they can't store. If they have
    // acknowledged those trades, the exchange doesn't repeat them.
    let session = postgres.client().await;
    let lock = "BEGIN; LOCK TABLE noex_state IN EXCLUSIVE MODE";
    session.batch_execute(lock).await.unwrap();
    let trades = exchange.trades.fetch_add(40, Ordering::Relaxed) + 40;
    wait_for(&exchange.sent, trades);
    nodes.iter_mut().for_each(Example::kill);
    session.batch_execute("ROLLBACK").await.unwrap();
    let node = start("g", &[]);
    assert_eq!(check_books(&exchange, watch_all(&node)), orders);

    let order = json!({ "limit": 0, "size": 1 }).to_string();
    assert_eq!(node.ask("POST /books/S32/orders", &order).0, 404);
    assert_eq!(node.ask("GET /books/S32", "").0, 404);
}

/// Waits until the counter of each feed has reached `goal`.
fn wait_for(counters: &[AtomicU64; FEEDS], goal: u64) {
    for counter in counters {
        poll(|| (load(counter) >= goal).then_some(()));
    }
}

/// Places and counts orders while `action` runs. None may fail, and the next trade fills each one.
/// Each feed gets a trade for each order, so a slow machine builds up no backlog.
fn with_traffic<T>(
    exchange: &Exchange,
    nodes: &[Example],
    count: &mut u64,
    action: impl FnOnce() -> T,
) -> T {
    let order = json!({ "limit": 0, "size": 1 }).to_string();
    std::thread::scope(|scope| {
        let (_running, stopped) = mpsc::channel::<()>();
        scope.spawn(move || {
            for node in nodes.iter().cycle() {
                exchange.trades.fetch_add(1, Ordering::Relaxed);
                let request = format!("POST /books/S{}/orders", *count % SYMBOLS);
                assert_eq!(node.ask(&request, &order).0, 200);
                *count += 1;
                if stopped.try_recv() == Err(TryRecvError::Disconnected) {
                    break;
                }
            }
        });
        action()
    })
}

fn watch_all(node: &Example) -> Vec<TcpStream> {
    let watch = |number| node.send(&format!("GET /books/S{number}"), "");
    (0..SYMBOLS).map(watch).collect()
}

/// Gives each book a few more trades, checks that it has got all of them once and in order, and
/// returns what the books have sold.
fn check_books(exchange: &Exchange, viewers: Vec<TcpStream>) -> u64 {
    let rounds = load(&exchange.trades).div_ceil(SYMBOLS * RUN) + 1;
    let last_price = rounds * RUN;
    exchange
        .trades
        .store(last_price * SYMBOLS, Ordering::Relaxed);
    let mut sold = 0;
    for viewer in viewers {
        let mut lines = BufReader::new(viewer).lines();
        sold += loop {
            let line = lines.next().expect("the stream continues").unwrap();
            let Some(summary) = line.strip_prefix("data: ") else {
                continue;
            };
            let summary: Value = serde_json::from_str(summary).unwrap();
            let mut is_complete = true;
            for feed in 0..FEEDS {
                let ticker = &summary["tickers"][feed.to_string()];
                assert_eq!(ticker["volume"], ticker["price"], "lost or repeated");
                assert_eq!(ticker["upticks"], ticker["price"], "reordered");
                is_complete &= ticker["price"] == last_price;
            }
            if is_complete {
                break summary["sold"].as_u64().unwrap();
            }
        };
    }
    sold
}

fn load(counter: &AtomicU64) -> u64 {
    counter.load(Ordering::Relaxed)
}
