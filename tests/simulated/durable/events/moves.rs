//! Servers with events move to another node, or stop.

use std::time::Duration;

use noex::prelude::*;
use noex::testing::TestCluster;
use test_servers::lists::{millis, secs};
use test_servers::log::Log;
use tokio::time::{Instant, sleep};

use super::feeds::{Kind, Movable, MovableClient};
use super::source;

/// Replaces the host "a" by "b". Returns how long that has taken.
async fn deploy(net: &TestCluster, kind: Kind) -> Duration {
    let began = Instant::now();
    kind.host(net, "b").await;
    net.stop("a").await;
    began.elapsed()
}

#[tokio::test(start_paused = true)]
async fn contract_c105_a_busy_feed_moves_and_handles_each_record_once() {
    for kind in Kind::WITH_STATE {
        let net = kind.running().await;
        source::with(|source| source.handler_time = millis(10));
        source::publish(300);

        let time = deploy(&net, kind).await;
        assert!(time < secs(2), "{kind:?}: {time:?}");
        sleep(secs(5)).await;
        assert_eq!(source::starts(), 2, "{kind:?}");
        assert_eq!(source::with(|source| source.handled), 300, "{kind:?}");
        assert_eq!(net.run_on("c", kind.position()).await, Ok(300));
    }
}

#[tokio::test(start_paused = true)]
async fn what_the_wait_has_changed_moves_with_the_state() {
    let net = Kind::Movable.running().await;
    let feed = Movable::of(0);
    let before = net.run_on("c", feed.waits()).await.unwrap();
    deploy(&net, Kind::Movable).await;
    assert!(net.run_on("c", feed.waits()).await.unwrap() > before);
}

#[tokio::test(start_paused = true)]
async fn contract_c105_events_bring_the_reply_for_which_a_move_waits() {
    for kind in [Kind::Stored, Kind::Movable]
        .into_iter()
        .chain(Kind::CHILDREN)
    {
        let (log, _guard) = Log::start();
        let net = kind.running().await;
        let call = net.run_on("c", kind.next_number());
        let deployment = async {
            sleep(millis(200)).await;
            deploy(&net, kind).await
        };
        let records = async {
            sleep(millis(1_500)).await;
            source::with(|source| source.handler_time = millis(10));
            source::publish(1_000);
        };
        let (number, time, ()) = tokio::join!(call, deployment, records);

        assert_eq!(number, Ok(1), "{kind:?}");
        assert!(time > secs(1) && time < secs(2), "{kind:?}: {time:?}");
        assert_eq!(log.lines("must leave its node"), [""; 0]);
    }
}

const SLOW_EVENT: Duration = Duration::from_millis(300);

/// Returns how long the last host takes to stop, with a backlog of casts and so many slow `events`.
async fn stop_time(kind: Kind, events: u64) -> Duration {
    let net = kind.running().await;
    source::with(|source| source.handler_time = SLOW_EVENT);
    source::publish(events);
    net.run_on("a", async { (0..900).for_each(|_| kind.nap()) })
        .await;
    let began = Instant::now();
    net.stop("a").await;
    began.elapsed()
}

#[tokio::test(start_paused = true)]
async fn contract_c105_slow_events_do_not_prolong_a_stop() {
    for kind in Kind::WITH_STATE {
        let quiet = stop_time(kind, 0).await;
        let busy = stop_time(kind, 1_000).await;
        // One event is running, one comes before the backlog, and two before the request to stop.
        assert!(
            busy < quiet + 5 * SLOW_EVENT,
            "{kind:?}: {busy:?}, {quiet:?}"
        );
    }
}
