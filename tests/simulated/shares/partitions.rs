//! Canaries that don't count when the sides of a network partition are compared.

use std::sync::Arc;

use noex::prelude::*;
use noex_placement::entity::PlacedSlots;
use tokio::time::sleep;

use crate::servers::{ClerkClient, Match, MatchClient};
use crate::shop::{CALLER, Shop, host_singleton, secs};

/// A durable entity. These tests don't use `Account`, because its job queues would make them slow.
#[derive(Serialize, Deserialize)]
struct Safe(u64);

#[noex::server(entity, durable, protocol = "safe")]
impl Safe {
    const fn init(_key: u64) -> Self {
        Self(0)
    }

    #[call]
    const fn cents(&self) -> u64 {
        self.0
    }
}

/// Starts the nodes of both sides, splits the network, and checks that the `winners` serve durable
/// entities during the split, and keep their other entities and the singleton after it.
///
/// A node whose name begins with `c` is a canary that does not count. One with `o` announces nothing,
/// like an older release. The losers start first, so they would win a tie.
async fn check_split(seed: u64, winners: &[&str], losers: &[&str]) {
    let shop = Shop::with_slots(seed, vec![0, 256, 512, 768]).await;
    shop.net.stop(CALLER).await;
    for name in losers.iter().chain(winners) {
        join(&shop, name).await;
    }
    sleep(secs(15)).await;

    shop.net.split(winners);
    sleep(secs(40)).await;
    let mut before = Vec::new();
    for key in &shop.keys {
        let cents = shop.net.run_on(winners[0], Safe::of(*key).cents()).await;
        assert_eq!(cents, Ok(0));
        let play = async |name: &str| shop.net.run_on(name, Match::of(*key).play()).await.unwrap();
        play(losers[0]).await;
        play(winners[0]).await;
        before.push(play(winners[0]).await);
    }
    let safe = Safe::of(shop.keys[0]);
    assert!(shop.net.run_on(losers[0], safe.cents()).await.is_err());

    shop.net.heal();
    sleep(secs(10)).await;
    for (key, mut expected) in shop.keys.iter().zip(before) {
        expected.count += 1;
        let game = Match::of(*key);
        assert_eq!(shop.net.run_on(losers[0], game.play()).await, Ok(expected));
    }
    for name in losers.iter().chain(winners) {
        let clerk = shop
            .net
            .run_on(name, Global("clerk").serve())
            .await
            .unwrap();
        assert!(winners.contains(&&*clerk.node), "{clerk:?}");
    }
}

async fn join(shop: &Shop, name: &str) {
    let node = Box::pin(shop.net.start(name)).await;
    node.local()
        .extend(Arc::new(PlacedSlots(shop.slots.clone())));
    if name.starts_with('c') {
        node.registry().set_counted(false);
        shop.set(name, "0%");
    } else if !name.starts_with('o') {
        node.registry().set_counted(true);
    }
    Box::pin(shop.net.open_store(name)).await.unwrap();
    let host = async {
        Safe::host(()).await.unwrap();
        Match::host(()).await.unwrap();
        host_singleton().await;
    };
    Box::pin(shop.net.run_on(name, host)).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c92_three_canaries_lose_a_split_against_two_ordinary_nodes() {
    check_split(1, &["a", "b"], &["c1", "c2", "c3"]).await;
}

#[tokio::test(start_paused = true)]
async fn canaries_do_not_help_the_ordinary_node_on_their_side() {
    check_split(2, &["a", "b"], &["d", "c1", "c2"]).await;
}

#[tokio::test(start_paused = true)]
async fn the_larger_side_wins_among_canaries() {
    check_split(3, &["c1", "c2"], &["c3"]).await;
}

#[tokio::test(start_paused = true)]
async fn canaries_count_beside_a_node_of_an_older_release() {
    check_split(4, &["o", "c1", "c2"], &["a", "b"]).await;
}
