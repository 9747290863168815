//! Named timers.

use noex::prelude::*;
use noex::store::Store;
use noex_durable::backend::{Commit, Row};
use test_servers::lists::{millis, running, secs};
use tokio::time::{Instant, sleep};

use super::desk::{
    COMMITS, Desk, DeskClient, INITS, NOTE_TIME, RUNS, join, office, received, remind, runs, stored,
};

#[tokio::test(start_paused = true)]
async fn contract_c68_timers_ring_once_and_on_time_and_their_entity_sleeps_in_between() {
    let net = office(&["b"]).await;
    let began = Instant::now();
    let delays = [0, 300, 3_000, 60_000];
    for delay in delays.into_iter().rev() {
        remind(&net, &delay.to_string(), millis(delay), delay).await;
    }
    sleep(secs(30)).await;
    assert_eq!(running(&net, "b"), 0);
    sleep(secs(40)).await;
    assert_eq!(stored(&net, 0).await.unwrap(), delays);
    for run in RUNS.take() {
        let late = (run.at - began).checked_sub(millis(run.number));
        assert!(late.is_some_and(|it| it < millis(150)), "{run:?} {late:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_timer_is_replaced_or_removed_by_its_name() {
    let net = office(&["b"]).await;
    remind(&net, "replaced", millis(500), 1).await;
    remind(&net, "removed", millis(500), 2).await;
    remind(&net, "replaced", secs(10), 3).await;
    for name in ["removed", "unknown"] {
        let desk = Desk::of(0);
        let call = desk.forget(name.into(), secs(0));
        net.run_on("a", call).await.unwrap();
    }
    sleep(secs(9)).await;
    assert!(runs().is_empty());
    sleep(secs(2)).await;
    assert_eq!(received(&net, 0).await, [3]);
}

#[tokio::test(start_paused = true)]
async fn contract_c68_a_timer_that_is_removed_after_it_was_read_does_not_ring() {
    let net = office(&["b"]).await;
    NOTE_TIME.set(secs(1));
    for (name, after, number) in [("1", 100, 1), ("2", 300, 2), ("3", 400, 3)] {
        remind(&net, name, millis(after), number).await;
    }
    // The second page has the timers 2 and 3.
    sleep(millis(1_500)).await;
    assert_eq!(runs(), [1, 2]);
    let desk = Desk::of(0);
    let call = desk.forget("3".into(), secs(0));
    net.run_on("a", call).await.unwrap();
    sleep(secs(3)).await;
    assert_eq!(received(&net, 0).await, [1, 2]);
}

#[tokio::test(start_paused = true)]
async fn a_timer_can_set_itself_again() {
    let net = office(&["b"]).await;
    for (key, period) in [(1, 0), (2, 100), (3, 7_000)] {
        let count = async { Desk::of(key).count(5, Some(millis(period))).is_ok() };
        assert!(net.run_on("a", count).await);
        sleep(millis(5 * period + 300)).await;
        assert_eq!(stored(&net, key).await.unwrap(), [5, 4, 3, 2, 1, 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c68_a_deleted_state_takes_its_timers_along() {
    let net = office(&["b"]).await;
    remind(&net, "late", secs(60), 1).await;
    // The process that deletes the state knows nothing of the timer.
    sleep(secs(10)).await;
    assert!(net.run_on("a", async { Desk::of(0).clear().is_ok() }).await);
    sleep(secs(1)).await;
    net.run_on("a", Desk::of(0).notes()).await.unwrap();
    sleep(secs(60)).await;
    assert_eq!(received(&net, 0).await, [0; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_deletion_by_a_program_without_casts_removes_the_timers() {
    let net = office(&["b"]).await;
    remind(&net, "late", secs(20), 1).await;
    sleep(secs(10)).await;
    let Row { key, version, .. } = COMMITS.take().pop().unwrap().row;
    let store = Store::of(&net.node("a")).unwrap();
    let lease = store.backend().begin_lease().await.unwrap();
    let deletion = [Commit::from(Row::deleted(key, version.next()))].into();
    assert_eq!(store.backend().write(lease, deletion).await, Ok(vec![]));
    sleep(secs(15)).await;
    assert_eq!(store.backlog().await.unwrap(), []);
    assert_eq!((stored(&net, 0).await, INITS.take()), (None, vec![0]));
}

#[tokio::test(start_paused = true)]
async fn a_timer_outlives_all_hosts() {
    let net = office(&["b"]).await;
    remind(&net, "soon", secs(1), 1).await;
    net.kill("b");
    sleep(secs(30)).await;
    join(&net, "c", usize::MAX).await;
    assert_eq!(received(&net, 0).await, [1]);
}
