//! Messages that only wait for a moment, and wake-ups that are dropped, cause no warning.

use noex::prelude::*;
use noex_core::{EventKind, Target};
use noex_gen_server::durable::wake_up;
use test_servers::lists::{events, millis, secs};
use tokio::time::sleep;

use super::desk::{Desk, DeskClient, INIT_TIME, Tray, office, send};
use crate::one_node::{Purse, PurseClient};

#[tokio::test(start_paused = true)]
async fn a_type_that_is_hosted_a_little_later_is_not_reported() {
    let net = office(&["b"]).await;
    net.run_on("a", Desk::of(1).fill_tray()).await.unwrap();
    sleep(secs(20)).await;
    net.run_on("a", Tray::host(()).min_hosts(2)).await.unwrap();
    sleep(secs(60)).await;
    assert_eq!(events(&net, "b", EventKind::EntityUnavailable), 0);
}

#[tokio::test(start_paused = true)]
async fn the_wake_ups_of_a_node_that_stops_are_no_dropped_casts() {
    let net = office(&["b"]).await;
    send(&net, 1, 1, [0]).await;
    // The wake-ups wait in the mailbox of a receiver that has not started when the node stops.
    INIT_TIME.set(secs(100));
    for number in 0..3 {
        send(&net, 1, 2, [number]).await;
    }
    let node = net.node("b");
    net.stop("a").await;
    net.stop("b").await;
    assert_eq!(node.local().event_count(EventKind::EntityUnavailable), 0);
}

#[tokio::test(start_paused = true)]
async fn wake_ups_take_one_place_in_a_mailbox_and_are_no_dead_letters() {
    let net = office(&["b"]).await;
    let purse = net.run_on("b", Purse::start(0).name("p")).await.unwrap();
    let busy = async { purse.pay(Some("p".into())) };
    net.run_on("b", busy).await.unwrap();
    sleep(millis(10)).await;
    let wake = async || {
        for _ in 0..100 {
            let target = Target::Process(purse.pid());
            let node = net.node("a");
            node.local().send_message(&target, wake_up()).unwrap();
        }
        sleep(millis(100)).await;
    };
    wake().await;
    let node = net.node("b");
    let info = node.local().process_info(purse.pid()).unwrap();
    assert_eq!(info.mailbox.len, 1);
    node.local().end_process(purse.pid(), ExitReason::Killed);
    wake().await;
    assert_eq!(node.local().dead_letters(), 0);
}
