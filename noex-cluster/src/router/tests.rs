//! Tests of the routes to members and their states.

use std::time::Duration;

use bytes::Bytes;
use noex_core::sorted::SortedSet;
use noex_core::{ExitReason, Pid};

use super::*;

const LIMITS: Limits = Limits {
    message_size_max: 100,
    queue_size_max: 1_000,
    memory_budget: 0,
    silence_max: Duration::ZERO,
};

fn router() -> (ClusterRouter, Creation, Target) {
    let own = Creation::from_bits(1);
    let peer = Creation::from_bits(2);
    let to = Target::Process(Pid::new(peer, 7));
    (ClusterRouter::new(own, LIMITS), peer, to)
}

fn stop() -> Signal {
    Signal::Stop {
        reason: ExitReason::Normal,
    }
}

#[tokio::test]
async fn the_first_signal_waits_for_a_session_which_is_asked_for_once() {
    let (router, peer, to) = router();
    router.up(peer);
    assert_eq!(router.route(&to, stop()), Ok(()));
    assert_eq!(router.route(&to, stop()), Ok(()));
    assert_eq!(router.wanted().await, peer);
    assert_eq!(*router.wanted.lock(), SortedSet::new());
    let waiting = router.queue_of(peer).unwrap();
    assert!(Arc::ptr_eq(&router.open(peer).unwrap(), &waiting));
}

#[tokio::test]
async fn no_session_is_requested_for_a_member_with_a_session() {
    let (router, peer, to) = router();
    router.up(peer);
    let queue = router.open(peer).unwrap();
    assert_eq!(router.route(&to, stop()), Ok(()));
    assert!(Arc::ptr_eq(&router.queue_of(peer).unwrap(), &queue));
    assert_eq!(*router.wanted.lock(), SortedSet::new());
}

#[test]
fn a_node_that_is_not_up_is_not_reached() {
    let (router, peer, to) = router();
    assert_eq!(router.route(&to, stop()), Err(RouteError::NoConnection));
    router.up(peer);
    router.remove(peer);
    assert_eq!(router.route(&to, stop()), Err(RouteError::NoConnection));
    assert!(router.open(peer).is_none());
    assert_eq!(router.lose(peer), None);
}

#[tokio::test]
async fn signals_are_refused_until_the_loss_of_a_session_was_handled() {
    let (router, peer, to) = router();
    router.up(peer);
    let lost = router.open(peer).unwrap();
    assert_eq!(router.lose(peer), Some(Loss::SessionClosed));
    assert_eq!(router.route(&to, stop()), Err(RouteError::NoConnection));
    assert_eq!(
        lost.push(&to, &stop()).map(drop),
        Err(RouteError::NoConnection)
    );
    router.loss_handled(peer);
    assert_eq!(router.route(&to, stop()), Ok(()));
    assert_eq!(router.wanted().await, peer);
    assert!(!Arc::ptr_eq(&router.queue_of(peer).unwrap(), &lost));
}

#[test]
fn a_signal_to_a_lost_peer_is_refused_without_the_write_lock() {
    let (router, peer, to) = router();
    router.up(peer);
    assert_eq!(router.lose(peer), Some(Loss::NeverConnected));

    let (tx, rx) = std::sync::mpsc::sync_channel(1);
    std::thread::scope(|scope| {
        let read_lock = router.routes.get(&peer).unwrap();
        scope.spawn(|| tx.send(router.route(&to, stop())).unwrap());
        let routed = rx.recv_timeout(noex_testkit::TIMEOUT);
        drop(read_lock);
        assert_eq!(routed, Ok(Err(RouteError::NoConnection)));
    });
}

#[tokio::test]
async fn a_session_is_opened_if_a_process_waits_for_the_peer() {
    let (router, peer, _) = router();
    assert_eq!(router.connect(peer), Err(RouteError::NoConnection));
    router.up(peer);
    assert_eq!(router.connect(peer), Ok(()));
    assert_eq!(router.wanted().await, peer);
    assert_eq!(router.lose(peer), Some(Loss::NeverConnected));
    assert_eq!(router.connect(peer), Err(RouteError::NoConnection));
}

#[tokio::test]
async fn the_router_is_settled_when_no_signal_waits_for_a_session() {
    let (router, peer, to) = router();
    router.settled().await;
    router.up(peer);
    type Ending = fn(&ClusterRouter, Creation);
    let endings: [Ending; 3] = [
        |router, peer| drop(router.open(peer)),
        |router, peer| assert!(router.lose(peer).is_some()),
        |router, peer| router.remove(peer),
    ];
    for ending in endings {
        router.up(peer);
        router.route(&to, stop()).unwrap();
        let mut settled = std::pin::pin!(router.settled());
        let waits = tokio::time::timeout(std::time::Duration::ZERO, &mut settled).await;
        assert!(waits.is_err());
        ending(&router, peer);
        settled.await;
    }
}

#[tokio::test]
async fn signals_during_an_idle_close_wait_for_the_next_session() {
    let (router, peer, to) = router();
    router.up(peer);
    let former = router.open(peer).unwrap();
    router.close_idle(peer);
    assert_eq!(
        former.push(&to, &stop()).map(drop),
        Err(RouteError::NoConnection)
    );
    assert_eq!(router.route(&to, stop()), Ok(()));
    let waiting = router.queue_of(peer).unwrap();
    assert!(!Arc::ptr_eq(&waiting, &former));
    assert_eq!(
        *router.wanted.lock(),
        SortedSet::new(),
        "not before the session is closed"
    );
    router.idle_closed(peer);
    assert_eq!(router.wanted().await, peer);
    assert!(Arc::ptr_eq(&router.open(peer).unwrap(), &waiting));
}

#[tokio::test]
async fn the_first_signal_after_an_idle_close_opens_a_session() {
    let (router, peer, to) = router();
    router.up(peer);
    router.open(peer).unwrap();
    router.close_idle(peer);
    router.idle_closed(peer);
    assert_eq!(*router.wanted.lock(), SortedSet::new());
    assert_eq!(router.route(&to, stop()), Ok(()));
    assert_eq!(router.wanted().await, peer);
}

#[test]
fn a_queue_that_has_ended_refuses_signals_until_it_is_replaced() {
    let (router, peer, to) = router();
    router.up(peer);
    // End the queue while it is still in the route. Signals are refused until `close_idle` replaces
    // it.
    router.open(peer).unwrap().end();
    assert_eq!(router.route(&to, stop()), Err(RouteError::NoConnection));
    router.close_idle(peer);
    assert_eq!(router.route(&to, stop()), Ok(()));
}

#[test]
fn signals_are_dropped_if_a_session_is_lost_during_its_idle_close() {
    let (router, peer, to) = router();
    router.up(peer);
    router.open(peer).unwrap();
    router.close_idle(peer);
    router.route(&to, stop()).unwrap();
    let waiting = router.queue_of(peer).unwrap();
    assert_eq!(router.lose(peer), Some(Loss::SessionClosed));
    assert_eq!(
        waiting.push(&to, &stop()).map(drop),
        Err(RouteError::NoConnection)
    );
    // The session was lost, so this has no effect.
    router.idle_closed(peer);
    assert_eq!(router.route(&to, stop()), Err(RouteError::NoConnection));
}

#[test]
fn the_queue_of_a_member_without_a_session_has_the_first_window() {
    let (router, peer, to) = router();
    router.up(peer);
    let payload = Bytes::from_static(&[0; 100]);
    let message = Encoded::new(None, 0, None, Vec::new(), payload);
    let send = || router.route(&to, Signal::Message(message.clone()));
    let taken = std::iter::from_fn(|| send().ok()).count();
    assert!((9_000..10_000).contains(&taken), "{taken}");
    assert_eq!(send(), Err(RouteError::Full));
}

#[tokio::test]
async fn a_message_that_waits_for_credit_during_an_idle_close_uses_the_next_session() {
    let (router, peer, to) = router();
    router.up(peer);
    router.open(peer).unwrap();
    let mut message = Encoded::new(None, 0, Some(Duration::MAX), Vec::new(), Bytes::new());
    message.flow.can_wait = true;
    let send = |_| router.route_message(&to, message.clone()).unwrap();
    let waiting = (0..100_000).find_map(send).unwrap();
    router.close_idle(peer);
    router.idle_closed(peer);
    assert_eq!(*router.wanted.lock(), [peer].into());
    assert!(!waiting.withdraw());
}
