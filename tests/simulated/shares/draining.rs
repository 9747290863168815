//! What leaves a node that gets a share, and what stays.

use std::time::Duration;

use noex::prelude::*;
use noex_placement::lacks_ordinary_nodes;
use tokio::time::sleep;

use crate::room::{Guest, Room, RoomClient};
use crate::servers::{
    Account, AccountClient, Clerk, ClerkClient, Match, MatchClient, STEPS, Worker, WorkerClient,
    seen,
};
use crate::shop::{Shop, host_singleton, secs};

#[tokio::test(start_paused = true)]
async fn contract_c92_a_match_stays_until_it_ends_and_new_ones_start_elsewhere() {
    let shop = Shop::new(1).await;
    shop.join("a", "off", Match::host(())).await;
    let game = Match::of(shop.keys[0]);
    assert_eq!(shop.call(game.play()).await, Ok(seen("a", 1)));

    shop.join("b", "off", Match::host(())).await;
    shop.set("a", "0%");
    sleep(secs(30)).await;
    assert_eq!(shop.call(game.play()).await, Ok(seen("a", 2)));
    for key in &shop.keys[1..] {
        assert_eq!(shop.call(Match::of(*key).play()).await, Ok(seen("b", 1)));
    }
    assert_eq!(shop.holding("a", "entity:match").await.residents, 1);

    shop.call(game.stop()).await.unwrap();
    assert_eq!(shop.call(game.play()).await, Ok(seen("b", 1)));
    assert_eq!(shop.holding("a", "entity:match").await.residents, 0);
}

#[tokio::test(start_paused = true)]
async fn contract_c92_a_client_follows_its_room_and_never_seems_to_leave() {
    let shop = Shop::new(1).await;
    shop.join("a", "off", Room::host(())).await;
    shop.join("b", "0%", Room::host(())).await;
    let guest = shop.call(Guest::enter(shop.keys[0])).await;
    for (share, held) in [("1%", 1), ("0%", 0)] {
        shop.set("b", share);
        shop.until_held("entity:room", &[("b", held)]).await;
        shop.call(guest.check(false)).await;
    }
    let room = shop.call(Room::of(shop.keys[0]).state()).await.unwrap();
    assert_eq!(room.people, [1; 3]);
}

#[tokio::test(start_paused = true)]
async fn contract_c92_a_job_leaves_after_its_running_step() {
    let shop = Shop::new(1).await;
    shop.join("a", "off", Account::host(())).await;
    let account = Account::of(shop.keys[0]);
    shop.call(account.order(secs(20))).await.unwrap();
    sleep(secs(2)).await;

    shop.join("b", "off", Account::host(())).await;
    shop.set("a", "100%");
    sleep(secs(40)).await;
    assert_eq!(STEPS.take().nodes, ["a", "b"]);
    assert_eq!(shop.call(account.totals()).await, Ok([1; 3]));
}

#[tokio::test(start_paused = true)]
async fn a_queue_that_no_longer_has_to_leave_begins_jobs_again() {
    for loses_heir in [false, true] {
        let shop = Shop::new(1).await;
        shop.join("a", "off", Account::host(())).await;
        let account = Account::of(shop.keys[0]);
        shop.call(account.order(secs(12))).await.unwrap();
        sleep(secs(1)).await;

        // With a slow store, the queue is still leaving when the reason for that goes away.
        shop.join("b", "off", Account::host(())).await;
        shop.net.set_store_write_time(Duration::from_millis(500));
        shop.set("a", "0%");
        sleep(Duration::from_millis(300)).await;
        let node = shop.net.node("a");
        let queue = node.registry().whereis("noex.job:account/ship/0").unwrap();
        assert_eq!(queue.creation(), node.local().creation());
        shop.net.set_store_write_time(Duration::ZERO);
        if loses_heir {
            shop.net.stop("b").await;
        } else {
            shop.set("a", "off");
        }
        shop.call(account.order(secs(0))).await.unwrap();
        sleep(secs(5)).await;
        assert_eq!(shop.call(account.totals()).await, Ok([2, 2, 1]));
        sleep(secs(22)).await;
        assert_eq!(shop.call(account.totals()).await, Ok([2; 3]));
        assert_eq!(STEPS.take().nodes.len(), 4);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c92_only_children_that_keep_their_states_leave() {
    // Such ids must not be taken for slots.
    let staff = || {
        DistributedSupervisor::builder("staff")
            .child(ChildSpec::new("0", || Worker::start(())))
            .child(ChildSpec::new("1", || Clerk::start(())))
            .start()
    };
    let [worker, clerk] = ["staff/0", "staff/1"].map(Global);
    let shop = Shop::new(1).await;
    shop.join("a", "off", staff()).await;
    shop.call(worker.wait_for_holder()).await.unwrap();
    assert_eq!(shop.call(worker.work()).await, Ok(seen("a", 1)));

    shop.join("b", "off", staff()).await;
    shop.set("a", "50%");
    shop.until_held("staff", &[("a", 1), ("b", 1)]).await;
    assert_eq!(shop.call(worker.work()).await, Ok(seen("b", 2)));
    assert_eq!(shop.call(clerk.serve()).await, Ok(seen("a", 1)));
    assert_eq!(shop.holding("a", "staff").await.staying, 1);
}

#[tokio::test(start_paused = true)]
async fn contract_c92_a_singleton_stays_and_then_prefers_an_ordinary_node() {
    let clerk = Global("clerk");
    for seed in 0..4 {
        let shop = Shop::new(seed).await;
        for (name, share) in [("a", "off"), ("b", "1%"), ("c", "0%"), ("d", "off")] {
            shop.join(name, share, host_singleton()).await;
            shop.net.settle().await;
        }
        shop.set("a", "0%");
        sleep(secs(1)).await;
        assert_eq!(shop.call(clerk.serve()).await, Ok(seen("a", 1)));

        shop.net.stop("a").await;
        assert_eq!(shop.call(clerk.serve()).await, Ok(seen("d", 1)));

        shop.net.stop("c").await;
        shop.net.stop("d").await;
        assert_eq!(shop.call(clerk.serve()).await, Ok(seen("b", 1)));
    }
}

#[tokio::test(start_paused = true)]
async fn a_share_that_is_set_without_the_store_applies_when_it_is_back() {
    let shop = Shop::new(1).await;
    shop.join("a", "off", Account::host(())).await;
    shop.join("b", "50%", Account::host(())).await;
    shop.until_held("entity:account", &[("b", 8)]).await;
    shop.net.cut_store("b");
    shop.until_held("entity:account", &[("b", 0)]).await;
    shop.set("b", "25%");
    shop.net.heal();
    shop.until_held("entity:account", &[("a", 12), ("b", 4)])
        .await;
}

#[tokio::test(start_paused = true)]
async fn a_node_lists_its_singletons_but_neither_slots_nor_children() {
    let shop = Shop::new(1).await;
    let host = async {
        Match::host(()).await.unwrap();
        let staff = DistributedSupervisor::builder("staff");
        let child = ChildSpec::new("0", || Clerk::start(()));
        staff.child(child).start().await.unwrap();
        host_singleton().await;
    };
    shop.join("a", "0%", host).await;
    shop.join("b", "0%", host_singleton()).await;
    shop.until_held("staff", &[("a", 1)]).await;
    let singletons = |name| shop.net.node(name).registry().singletons(9);
    assert_eq!(singletons("a").join(" "), "clerk");
    assert!(singletons("b").is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_node_knows_when_the_last_ordinary_host_gets_a_share() {
    let shop = Shop::new(1).await;
    shop.join("a", "off", Match::host(())).await;
    shop.join("b", "1%", Match::host(())).await;
    for (share, expected) in [("off", false), ("0%", true), ("off", false)] {
        shop.set("a", share);
        shop.net.settle().await;
        for name in ["a", "b"] {
            let lacks = lacks_ordinary_nodes(shop.net.node(name).local());
            assert_eq!(lacks, expected, "{name}, while a has {share}");
        }
    }
}
