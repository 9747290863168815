//! Odd ids, and ids, arguments and lists that are too large.

use futures_util::future::join_all;
use noex::prelude::*;
use noex::supervisor::StartChildError;
use test_servers::lists::secs;
use tokio::time::{Instant, sleep};

use super::feed::{alive, copies_of};
use super::fleet::{
    CALLER, ESTABLISHED, FAILOVER, Fleet, HOSTS, Storage, ids, simulate, supervisor,
};

const NAME_BYTES_MAX: usize = 255;

/// A list has room for about 260 children with these arguments.
fn large_url() -> String {
    "x".repeat(16_000)
}

/// Tries to start `count` large children concurrently, and returns the ids that were accepted.
async fn fill(fleet: &Fleet, node: &str, count: usize) -> Vec<String> {
    let start = async |number: String| {
        let id = format!("{node}{number}");
        match fleet.start_on(node, &id, &large_url()).await {
            Ok(_) => Some(id),
            Err(StartChildError::MaxChildren(_)) => None,
            Err(error) => panic!("{id}: {error}"),
        }
    };
    let outcomes = join_all(ids(count).into_iter().map(start)).await;
    outcomes.into_iter().flatten().collect()
}

#[test]
fn contract_c97_any_text_is_an_id() {
    simulate(async {
        let longest = "x".repeat(NAME_BYTES_MAX - "feeds/".len());
        let mut ids = [
            " ",
            "/",
            "a",
            "A",
            "a/",
            "a/b",
            "../a",
            "a\0b",
            "a\nb",
            "%",
            "7",
            "007",
            "žluť🦀",
            "<b>",
            "';--",
            "coordinator",
            &longest,
        ];
        ids.sort_unstable();
        let fleet = Fleet::new(Storage::Shared).await;
        for id in ids {
            fleet.start(id).await.unwrap();
        }
        fleet.deploy(&HOSTS).await;
        join_all(HOSTS.map(|host| fleet.net.stop(host))).await;
        fleet.join("d").await;
        sleep(secs(5)).await;
        for (index, id) in ids.iter().enumerate() {
            fleet.assert_runs(&ids[index..]).await;
            fleet.terminate(id).await.unwrap();
        }
    });
}

#[test]
fn contract_c97_an_id_or_arguments_over_the_limit_are_refused_immediately() {
    simulate(async {
        let fleet = Fleet::new(Storage::None).await;
        let began = Instant::now();
        let too_long = "x".repeat(NAME_BYTES_MAX + 1 - "feeds/".len());
        for id in [
            String::new(),
            too_long,
            "ž".repeat(125),
            "x".repeat(1 << 20),
        ] {
            let outcome = fleet.start_on(CALLER, &id, "url").await;
            assert_eq!(
                outcome,
                Err(StartChildError::Start(StartError::InvalidName))
            );
        }
        let outcome = fleet
            .start_on(CALLER, "acme", &"x".repeat(16 * 1024 + 1))
            .await;
        assert!(
            matches!(
                outcome,
                Err(StartChildError::Call(CallError::TooLarge { .. }))
            ),
            "{outcome:?}"
        );
        assert!(began.elapsed() < secs(1));
        fleet.assert_runs(&[""; 0]).await;
    });
}

#[test]
fn contract_c97_a_full_list_refuses_starts_and_survives_a_full_restart() {
    simulate(async {
        let fleet = Fleet::with(Storage::Shared, &["a"], supervisor()).await;
        let ids = fill(&fleet, "a", 270).await;
        assert!((255..=262).contains(&ids.len()), "{}", ids.len());
        let began = Instant::now();
        let outcome = fleet.start_on(CALLER, "more", &large_url()).await;
        assert_eq!(outcome, Err(StartChildError::MaxChildren(ids.len())));
        assert!(began.elapsed() < secs(1));

        fleet.deploy(&["a"]).await;
        sleep(ESTABLISHED).await;
        assert_eq!(alive().len(), ids.len());
        assert_eq!(fleet.listed().await, ids);
        assert_eq!(copies_of("more"), []);
        fleet.terminate(&ids[0]).await.unwrap();
        fleet.start_on(CALLER, "more", &large_url()).await.unwrap();
    });
}

#[test]
fn contract_c97_a_merge_over_the_limit_drops_nothing_and_allows_terminations() {
    simulate(async {
        let fleet = Fleet::with(Storage::None, &["a", "b"], supervisor()).await;
        fleet.net.split(&["a"]);
        sleep(FAILOVER).await;
        let ids = [fill(&fleet, "a", 140).await, fill(&fleet, "b", 140).await].concat();
        fleet.net.heal();
        sleep(ESTABLISHED).await;
        fleet.deploy(&["a"]).await;
        sleep(secs(2)).await;
        assert_eq!(alive().len(), 280);
        assert_eq!(fleet.listed().await, ids);
        let outcome = fleet.start("more").await;
        assert!(
            matches!(outcome, Err(StartChildError::MaxChildren(_))),
            "{outcome:?}"
        );

        for id in &ids[..30] {
            fleet.terminate(id).await.unwrap();
        }
        fleet.start("more").await.unwrap();
        assert_eq!(alive().len(), 251);
    });
}
