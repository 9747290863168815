//! Three versions of a program are deployed node by node, under load.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;
use noex_testkit::PostgresServer;
use test_stores::wait::{TIMEOUT, eventually};
use test_stores::wallet::{ThirdWallet, Wallet, WalletClient};
use tokio::task::JoinHandle;
use tokio::time::sleep;

use crate::stores::host::{Host, start_caller};

/// The wallets that get deposits all the time. The first one is the child.
const BUSY: u32 = 16;

/// The wallets that get one deposit under the first version, and are then only read.
const IDLE: std::ops::Range<u32> = 100..140;

/// The wallets that get one deposit under the first version, and never start again.
const UNUSED: std::ops::Range<u32> = 200..210;

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs PostgreSQL"]
async fn contract_c81_a_state_changes_its_type_and_goes_back_without_a_failed_call() {
    let node = start_caller().await;
    let database = PostgresServer::new().await;
    let url = database.url();
    let mut names = (0..).map(|it| format!("n{it}"));
    let mut start = |version: u8| {
        let variables = [("TEST_WALLET", version.to_string())];
        Host::start(&names.next().unwrap(), &node, &url, &variables)
    };
    let mut hosts = Vec::from([1; 3].map(&mut start));
    drop(Global("bank/reserve").wait_for_holder().await);
    for key in IDLE.chain(UNUSED) {
        Wallet::of(key)
            .deposit(key.into())
            .timeout(TIMEOUT)
            .await
            .unwrap();
    }
    for key in UNUSED {
        Wallet::of(key).stop().await.unwrap();
    }
    let load = Load::start();
    let used = u64::from(BUSY) + IDLE.len() as u64;
    let unused = UNUSED.len() as u64;
    for (version, format) in [(2, 0), (1, 0), (2, 0), (3, 1)] {
        for _ in 0..hosts.len() {
            hosts.remove(0).terminate().await;
            hosts.push(start(version));
            load.served().await;
        }
        let read = |key: u32| async move { Wallet::of(key).cents().timeout(TIMEOUT).await };
        let expected = IDLE.map(|key| Ok(u64::from(key)));
        assert_eq!(join_all(IDLE.map(read)).await, Vec::from_iter(expected));
        let rows = format!("noex_state WHERE kind = 'wallet' AND format = {format}");
        let count = if format == 0 { used + unused } else { used };
        assert_eq!(database.count(&rows).await, count.cast_signed());
    }
    let store = node.open_store(&url).await.unwrap();
    let refreshed = store.refresh::<ThirdWallet>().await.unwrap();
    assert_eq!((refreshed.rewritten, refreshed.unchanged), (unused, used));
    load.served().await;
    load.stop().await;
    let report = store.check::<ThirdWallet>().await.unwrap();
    assert_eq!(report.formats, [(1, used + unused)].into());
    assert_eq!((report.failed, report.dropping, report.named), (0, 0, 1));
    for key in UNUSED {
        let cents = Wallet::of(key).cents().timeout(TIMEOUT).await;
        assert_eq!(cents, Ok(key.into()));
    }
}

/// One caller for each busy wallet. Each of them checks every answer.
struct Load {
    callers: Vec<(Arc<AtomicU64>, JoinHandle<()>)>,
    is_done: Arc<AtomicBool>,
}

impl Load {
    fn start() -> Self {
        let is_done = Arc::new(AtomicBool::new(false));
        let caller = |key| {
            let rounds = Arc::new(AtomicU64::new(0));
            let is_done = Arc::clone(&is_done);
            let own = Arc::clone(&rounds);
            let reserve = Wallet::at(Global("bank/reserve"));
            let task = match key {
                0 => tokio::spawn(call(reserve, own, is_done)),
                _ => tokio::spawn(call(Wallet::of(key), own, is_done)),
            };
            (rounds, task)
        };
        let callers = (0..BUSY).map(caller).collect();
        Self { callers, is_done }
    }

    /// Waits until each wallet has answered some more calls.
    async fn served(&self) {
        for (rounds, task) in &self.callers {
            assert!(
                !task.is_finished(),
                "a caller has failed after {rounds:?} rounds"
            );
        }
        let now = || self.callers.iter().map(|it| it.0.load(Ordering::Relaxed));
        let before = Vec::from_iter(now());
        let is_served = async || now().zip(&before).all(|(now, before)| now > before + 2);
        eventually("all wallets are served", is_served).await;
    }

    async fn stop(self) {
        self.is_done.store(true, Ordering::Relaxed);
        let mut calls = 0;
        for (rounds, task) in self.callers {
            task.await.unwrap();
            calls += 2 * rounds.load(Ordering::Relaxed);
        }
        println!("measured: {calls} calls");
    }
}

async fn call(wallet: impl WalletClient, rounds: Arc<AtomicU64>, is_done: Arc<AtomicBool>) {
    let mut cents = 0;
    while !is_done.load(Ordering::Relaxed) {
        wallet.tip(1).unwrap();
        cents += 38;
        assert_eq!(wallet.deposit(37).timeout(TIMEOUT).await, Ok(cents));
        assert_eq!(wallet.cents().timeout(TIMEOUT).await, Ok(cents));
        rounds.fetch_add(1, Ordering::Relaxed);
        sleep(Duration::from_millis(50)).await;
    }
}
