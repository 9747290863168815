//! Messages that do not create their entity.

use noex::prelude::*;
use noex::store::Store;
use noex::testing::{TestCluster, crash_at_each_commit, delivered};
use noex_core::EventKind;
use test_servers::lists::{events, millis};
use tokio::time::sleep;

use super::desk::{Desk, DeskClient, INITS, PANICS, Tray, office, received, runs, send, stored};

async fn offer(net: &TestCluster, to: u64, all: impl IntoIterator<Item = u64>) {
    let desk = Desk::of(1);
    let call = desk.offer(to, all.into_iter().collect());
    net.run_on("a", call).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn contract_c78_a_late_message_with_if_exists_does_not_make_a_deleted_entity_again() {
    let net = office(&["b"]).await;
    send(&net, 1, 2, [7]).await;
    let desk = Desk::of(1);
    net.run_on("a", desk.offer_and_evict(2)).await.unwrap();
    net.run_on("a", delivered()).await;
    assert_eq!(stored(&net, 2).await, None);
    assert_eq!((runs(), INITS.take()), (vec![7, 1], vec![1, 2]));
    for kind in [EventKind::MessageFailed, EventKind::JobResultDropped] {
        assert_eq!(events(&net, "b", kind), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c78_messages_with_if_exists_are_handled_after_one_that_creates_the_entity() {
    let net = office(&["b"]).await;
    offer(&net, 2, [1, 2, 0, 3, 4]).await;
    assert_eq!(received(&net, 2).await, [0, 3, 4]);
}

#[tokio::test(start_paused = true)]
async fn no_message_with_if_exists_is_dropped_if_the_creating_one_is_on_a_later_page() {
    let net = office(&["b"]).await;
    let store = Store::of(&net.node("a")).unwrap();
    // The lane of this message sorts after those of the desks.
    let first = store.deliver(Tray::of("in"), |to| to.put());
    net.run_on("a", first).await.unwrap();
    for key in 0..300 {
        let desk = Desk::of(key);
        net.run_on("a", desk.offer_to_tray()).await.unwrap();
    }
    net.run_on("b", Tray::host(())).await.unwrap();
    net.run_on("a", delivered()).await;
    assert_eq!(store.read::<Tray>("in").await.unwrap().unwrap().0, 301);
}

#[tokio::test(start_paused = true)]
async fn many_pages_of_messages_with_if_exists_are_dropped_without_waiting_for_scans() {
    let net = office(&["b"]).await;
    offer(&net, 2, (1..2_000).chain([0, 5])).await;
    sleep(millis(900)).await;
    assert_eq!(stored(&net, 2).await, Some(vec![0, 5]));
}

#[tokio::test(start_paused = true)]
async fn a_message_with_if_exists_that_has_failed_does_not_make_its_entity_again() {
    let net = office(&["b"]).await;
    PANICS.set(Some(1));
    offer(&net, 2, [0, 1, 2]).await;
    sleep(millis(500)).await;
    assert_eq!(events(&net, "b", EventKind::MessageFailed), 1);
    PANICS.set(None);
    let desk = Desk::of(3);
    let evict = desk.evict(2, vec![], vec![]);
    net.run_on("a", evict).await.unwrap();
    net.run_on("a", delivered()).await;
    assert_eq!((stored(&net, 2).await, runs()), (None, vec![0, 1]));
}

#[tokio::test(start_paused = true)]
async fn no_crash_lets_a_message_with_if_exists_create_its_entity_or_get_lost() {
    let host = async || {
        Desk::host(()).await.unwrap();
    };
    crash_at_each_commit(host, async || {
        let desk = Desk::of(1);
        desk.offer(2, vec![1, 2]).once().await.unwrap();
        desk.offer(3, vec![1, 0, 2]).once().await.unwrap();
        delivered().await;
        assert_eq!(Desk::of(2).notes().once().if_exists().await, Ok(None));
        assert_eq!(Desk::of(3).notes().once().await, Ok(vec![0, 2]));
    })
    .await;
}
