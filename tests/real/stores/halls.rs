//! Herds and lost leases, on nodes with four threads each.

use std::time::Duration;

use futures_util::future::try_join_all;
use noex::prelude::*;
use noex_testkit::{PostgresServer, eventually_within, quick_or_thorough};
use rustix::process::Signal;
use test_stores::hall::{Hall, HallClient, Work};
use test_stores::wait::{TIMEOUT, eventually};
use tokio::time::sleep;

use crate::stores::host::{Host, start_caller};

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs PostgreSQL"]
async fn contract_c90_a_call_passes_the_herd_of_four_processes() {
    let database = PostgresServer::new().await;
    let url = database.url();
    let node = start_caller().await;
    let clients: usize = quick_or_thorough(30, 150);
    let variables = [("TEST_HALLS", clients.to_string())];
    let _hosts = ["a", "b", "c", "d"].map(|name| Host::start(name, &node, &url, &variables));
    let hall = Hall::of((Work::Nothing, 0));
    eventually("all clients are listed", async || {
        let counts = hall.counts().await;
        counts.is_ok_and(|(_, listed)| listed == 4 * clients)
    })
    .await;

    let time = Duration::from_millis(50);
    hall.set_snapshot_time(time).once().await.unwrap();
    hall.stop().await.unwrap();
    let mut before = 0;
    let mut longest = 0;
    eventually_within(2 * TIMEOUT, "all clients are back", async || {
        let (snapshots, listed) = hall.counts().timeout(TIMEOUT).await.unwrap();
        // The count begins again if the hall moves.
        longest = snapshots.saturating_sub(before).max(longest);
        before = snapshots;
        listed == 4 * clients
    })
    .await;

    println!("measured: at most {longest} snapshots between two calls");
    // The hall goes on between a reply and the next call.
    assert!(longest <= 4 * 8 + 8, "{longest}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs PostgreSQL"]
async fn contract_c89_tasks_streams_and_listeners_continue_after_pauses_of_their_process() {
    let database = PostgresServer::new().await;
    let url = database.url();
    let node = start_caller().await;
    let store = node.open_store(&url).await.unwrap();
    let variables = [("TEST_HALLS", "0".to_owned())];
    let [paused, _other] = ["a", "b"].map(|name| Host::start(name, &node, &url, &variables));

    let mut keys = Vec::new();
    for work in [Work::Task, Work::Stream, Work::Listener] {
        keys.extend((0..quick_or_thorough(8, 24)).map(|number| (work, number)));
    }
    // These are the only messages that the halls get.
    let open = |key: (Work, u32)| async move { Hall::of(key).counts().await };
    eventually("the halls have started", async || {
        try_join_all(keys.iter().copied().map(open)).await.is_ok()
    })
    .await;
    let ticks = async || {
        let halls = try_join_all(keys.iter().map(|key| store.read::<Hall>(key))).await;
        Vec::from_iter(halls.unwrap().into_iter().map(|hall| hall.unwrap().ticks))
    };

    for pauses in 1..=quick_or_thorough(1, 3) {
        paused.process().signal(Signal::STOP);
        sleep(Duration::from_secs(5)).await;
        paused.process().signal(Signal::CONT);
        eventually("the lease is lost", async || {
            paused.process().log().lines_with(&["lease_lost"]).len() >= pauses
        })
        .await;

        let before = ticks().await;
        eventually("all halls tick", async || {
            Group("halls").publish(&1_u8);
            sleep(Duration::from_millis(200)).await;
            let after = ticks().await;
            let mut pairs = after.iter().zip(&before);
            pairs.all(|(after, before)| *after >= before + 5)
        })
        .await;
    }
}
