//! The names that a dynamic child has besides its own.

use futures_util::future::join_all;
use noex::prelude::*;
use noex::supervisor::StartChildError;
use test_servers::lists::{millis, secs};

use super::aborts::running;
use super::feed::{Feed, FeedClient};
use super::fleet::{CALLER, Fleet, HOSTS, Storage, child, feeds, simulate, supervisor};

/// Returns a child that answers under its id: directly, or with a worker if the id says so.
pub(super) fn named(id: &str, url: String) -> ChildSpec {
    let name = Global(id.to_owned());
    let args = (id.to_owned(), url);
    let worker = ChildSpec::new(id, move || Feed::start(args.clone()).name(name.clone()));
    if !id.starts_with("tree") {
        return worker;
    }
    ChildSpec::supervisor(id, move || {
        Supervisor::builder().child(worker.clone()).start()
    })
}

#[test]
fn contract_c97_a_child_answers_under_all_its_names_as_soon_as_it_has_started() {
    simulate(async {
        let program = DistributedSupervisor::dynamic("feeds", named);
        let fleet = Fleet::with(Storage::None, &HOSTS, program).await;
        fleet.net.set_delay(millis(0)..=millis(80));
        for round in 0..5 {
            for node in ["a", "b", "c", CALLER] {
                for kind in ["alias", "tree"] {
                    let id = format!("{kind} {node}{round}");
                    // The starting node gets the names before the reply anyway, so ask all nodes.
                    let answers_everywhere = async || {
                        let calls = ["a", "b", "c", CALLER]
                            .map(|from| fleet.net.run_on(from, async { Global(&id).url().await }));
                        for reply in join_all(calls).await {
                            assert_eq!(reply, Ok(id.clone()));
                        }
                    };
                    fleet.start_on(node, &id, &id).await.unwrap();
                    answers_everywhere().await;

                    let feeds = feeds();
                    fleet
                        .net
                        .run_on(node, feeds.restart_child(&id))
                        .await
                        .unwrap();
                    answers_everywhere().await;
                }
            }
        }
    });
}

#[test]
fn a_child_that_answers_calls_counts_as_running_while_a_node_is_slow_to_learn_its_names() {
    for is_restarted in [false, true] {
        simulate(async {
            let fleet = Fleet::with(Storage::None, &["a"], supervisor()).await;
            fleet.net.set_detection_time(secs(4));
            let first = fleet.start("one").await.unwrap();

            fleet.net.freeze(CALLER, secs(2));
            let crash_and_call = async {
                child("one").crash().unwrap();
                child("one").url().await.unwrap();
            };
            fleet.net.run_on("a", crash_and_call).await;
            let second = running("one").unwrap().pid;
            assert_ne!(second, first);

            if is_restarted {
                let feeds = feeds();
                let third = fleet.net.run_on("a", feeds.restart_child("one")).await;
                assert_ne!(third.unwrap(), second);
            } else {
                let again = fleet.start_on("a", "one", "").await;
                assert_eq!(again, Err(StartChildError::AlreadyStarted(second)));
            }
        });
    }
}
