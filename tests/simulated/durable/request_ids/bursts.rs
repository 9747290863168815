//! Calls with an id whose receipts are read while they wait in the mailbox.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use futures_util::future::join_all;
use noex::prelude::*;
use noex::testing::{Fate, Interceptor};
use noex_core::EventKind;
use noex_durable::backend::{Commit, is_state};
use noex_testkit::quick_or_thorough;
use test_servers::lists::{events, millis, secs};
use tokio::time::sleep;

use super::till::{Till, TillClient, tills};

/// Loses the next batch with a state, if this is `true`.
struct LosesBatch(bool);

impl Interceptor for LosesBatch {
    fn sent(&mut self, _node: &str, batch: &[Commit]) -> Fate {
        let has_state = batch.iter().any(|commit| is_state(&commit.row.key.kind));
        if has_state && mem::take(&mut self.0) {
            Fate::Lost
        } else {
            Fate::Usual
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_repeat_that_was_looked_up_with_its_first_call_is_not_executed() {
    let net = tills(&["a"]).await;
    let till = Till::of(1);
    let calls = async {
        // The till is asleep in the first round, and runs in the second.
        for coins in [1, 13] {
            let add = || till.add(1).id(&("add", coins));
            let slow = till.add_in_steps(secs(1)).id(&("slow", coins));
            let replies = tokio::join!(biased; add(), slow, add());
            assert_eq!(replies, (Ok(coins), Ok(coins + 11), Ok(coins)));
        }
    };
    net.run_on("a", calls).await;
    assert_eq!(events(&net, "a", EventKind::StateNotStored), 0);
}

#[tokio::test(start_paused = true)]
async fn a_repeat_is_not_looked_up_while_its_first_call_is_unconfirmed() {
    let net = tills(&["a"]).await;
    let till = Till::of(1);
    net.run_on("a", till.coins()).await.unwrap();
    net.intercept_commits(LosesBatch(true));
    let later = async {
        sleep(millis(50)).await;
        tokio::join!(biased; till.add_in_steps(secs(1)).id("slow"), till.add(1).id("add"))
    };
    let calls = async { tokio::join!(biased; till.add(1).id("add"), later) };
    assert_eq!(net.run_on("a", calls).await, (Ok(1), (Ok(12), Ok(1))));
    assert_eq!(events(&net, "a", EventKind::StateNotStored), 0);
}

#[tokio::test(start_paused = true)]
async fn each_id_of_a_burst_counts_once_while_its_host_stops_or_is_killed() {
    for round in quick_or_thorough(0..2, 0..6) {
        let net = tills(&["a", "b"]).await;
        let till = Till::of(1);
        let host = net.run_on("z", till.node()).await.unwrap();
        let add = async |number: u64| {
            sleep(millis(number / 5)).await;
            let id = number % 10;
            (id, till.add(1).id(&id).timeout(secs(60)).await.unwrap())
        };
        let fault = async {
            sleep(millis(2 * round)).await;
            if round % 2 == 0 {
                net.kill(&host);
            } else {
                net.stop(&host).await;
            }
        };
        let (replies, ()) = tokio::join!(net.run_on("z", join_all((0..30).map(add))), fault);
        let mut first = BTreeMap::new();
        for (id, reply) in replies {
            assert_eq!(*first.entry(id).or_insert(reply), reply, "round {round}");
        }
        let counts: BTreeSet<u64> = first.into_values().collect();
        assert_eq!(counts, (1..=10).collect(), "round {round}");
        assert_eq!(net.run_on("z", till.coins().once()).await, Ok(10));
    }
}
