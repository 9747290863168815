//! Pauses that outlast their jobs. `NOEX_TEST_SEEDS=0..10000` runs more schedules.

use noex::job::{JobError, JobId};
use noex::prelude::*;
use noex::store::MessageFilter;
use noex::testing::TestCluster;
use noex_durable::Operator;
use noex_durable::backend::auxiliary_tables::MessageList;
use noex_durable::backend::{Key, RowKind, encode_key};
use noex_testkit::{quick_or_thorough, seeds};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::{Instant, sleep};

use crate::chat::{
    Chat, ChatClient, KIND, Release, Work, beginnings, control, deploy, finish, results, runs,
    service, submit, submit_to, taking, until_no_rows,
};
use crate::lab::{millis, run_seed, secs, store_of, until};

const LONG: Work = taking(secs(100));

#[tokio::test(start_paused = true)]
async fn contract_c83_a_paused_job_that_a_deployment_has_interrupted_gives_up() {
    for (release, is_for_key) in [
        (Release::Hasty, true),
        (Release::Hasty, false),
        (Release::HastyPlain, false),
    ] {
        let net = service(0, release).await;
        submit(&net, 1, 1, LONG).await;
        until(|| runs().len() == 1).await;
        let paused = if is_for_key {
            control(&net).key(1)
        } else {
            control(&net)
        };
        paused.pause().await.unwrap();
        net.stop("b").await;
        deploy(&net, "b", release).await;

        until_no_rows(&net).await;
        assert!(matches!(
            final_results(&net).await[..],
            [(_, Err(JobError::GaveUp(_)))]
        ));
        assert_eq!(runs().len(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_that_is_owed_an_attempt_waits_for_its_rate_but_gives_up_in_a_later_pause() {
    let net = service(0, Release::Hasty).await;
    control(&net).set_limit(2).await.unwrap();
    submit(&net, 1, 2, taking(secs(30))).await;
    until(|| runs().len() == 2).await;
    net.stop("b").await;
    control(&net).set_rate("1/h").await.unwrap();
    deploy(&net, "b", Release::Hasty).await;
    until(|| runs().get(2).is_some_and(|run| run.ended.is_some())).await;
    assert!(results(&net).await.iter().all(|(_, result)| result.is_ok()));

    control(&net).key(1).pause().await.unwrap();
    until_no_rows(&net).await;
    assert!(matches!(
        final_results(&net).await[1],
        (_, Err(JobError::GaveUp(_)))
    ));
}

#[tokio::test(start_paused = true)]
async fn contract_c83_a_gradual_resume_spreads_out_the_jobs_also_on_a_node_that_starts_later() {
    let empty = taking(millis(0));
    for (release, is_stopped) in [(Release::Unlimited, false), (Release::Wide, true)] {
        let net = service(0, release).await;
        control(&net).pause().await.unwrap();
        submit(&net, 1, 240, empty).await;
        if is_stopped {
            net.stop("b").await;
        }
        control(&net).resume_gradually().await.unwrap();
        if is_stopped {
            deploy(&net, "b", release).await;
        }
        assert_eq!(finish(&net).await, 240);

        let times = beginnings(1);
        assert!(
            times
                .windows(40)
                .all(|some| some[39] - some[0] >= millis(250))
        );
        assert!(
            times[239] - times[0] < secs(4),
            "{:?}",
            times[239] - times[0]
        );

        // Later jobs are not slowed down.
        submit_to(&net, 0, (0..80).map(|tenant| (tenant, empty)).collect()).await;
        assert_eq!(finish(&net).await, 320);
        assert!(runs()[319].began - runs()[240].began < millis(100));
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "takes long: thousands of jobs"]
async fn the_jobs_that_pile_up_during_a_gradual_resume_follow_without_a_burst() {
    let empty = taking(millis(0));
    for release in [Release::Unlimited, Release::Wide] {
        let net = service(0, release).await;
        control(&net).pause().await.unwrap();
        submit(&net, 1, 240, empty).await;
        control(&net).resume_gradually().await.unwrap();
        until(|| runs().len() >= 100).await;
        submit(&net, 1, 900, empty).await;
        assert_eq!(finish(&net).await, 1_140);

        let times = beginnings(1);
        let shortest = times.windows(100).map(|some| some[99] - some[0]).min();
        let about_200_a_second = millis(400)..millis(700);
        assert!(
            about_200_a_second.contains(&shortest.unwrap()),
            "{shortest:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_restart_continues_a_gradual_resume_after_the_jobs_of_the_pause() {
    let empty = taking(millis(0));
    for release in [Release::Unlimited, Release::Wide] {
        let net = service(0, release).await;
        control(&net).pause().await.unwrap();
        submit(&net, 1, 80, empty).await;
        control(&net).resume_gradually().await.unwrap();
        until(|| runs().len() >= 30).await;
        submit(&net, 1, 320, empty).await;
        until(|| runs().len() >= 200).await;
        net.stop("b").await;
        assert!(runs().len() < 300);
        deploy(&net, "b", release).await;
        assert_eq!(finish(&net).await, 400);

        let times = beginnings(1);
        let shortest = times.windows(80).map(|some| some[79] - some[0]).min();
        assert!(shortest.unwrap() >= millis(400), "{shortest:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_gradual_resume_spreads_out_the_backlog_of_a_key_but_not_its_next_one() {
    let empty = taking(millis(0));
    let net = service(0, Release::Keyed).await;
    control(&net).pause().await.unwrap();
    submit(&net, 1, 150, empty).await;
    control(&net).resume_gradually().await.unwrap();
    assert_eq!(finish(&net).await, 150);

    control(&net).key(1).pause().await.unwrap();
    submit(&net, 1, 150, empty).await;
    control(&net).key(1).resume().await.unwrap();
    assert_eq!(finish(&net).await, 300);

    let times = beginnings(1);
    let first = times[149] - times[0];
    let next = times[299] - times[150];
    assert!(first > secs(1) && next < secs(1), "{first:?}, {next:?}");
}

#[tokio::test(start_paused = true)]
async fn a_deletion_removes_the_tickets_of_its_owner_while_no_queue_runs() {
    let net = service(0, Release::Keyed).await;
    control(&net).key(1).pause().await.unwrap();
    for owner in [0, 1] {
        submit_to(&net, owner, vec![(1, taking(secs(1))); 3]).await;
    }
    // The commit that begins this job has filed the others at the latest.
    submit(&net, 2, 1, LONG).await;
    until(|| runs().len() == 1).await;
    net.stop("b").await;

    let store = store_of(&net);
    let owner = Key {
        kind: "chat".into(),
        key: encode_key(&0_u64).unwrap(),
    };
    // The simulated store has no removal of summaries, which is the last step.
    let _outcome = Operator::on_node(&store).unwrap().delete(&owner).await;
    let list = MessageList {
        kind: KIND.into(),
        is_parked_only: false,
        after: None,
    };
    let mut rows = store
        .backend()
        .auxiliary()
        .list_messages(&list)
        .await
        .unwrap();
    rows.retain(|(_, row)| row.id.kind() == RowKind::Ticket);
    assert_eq!(rows.len(), 3);

    deploy(&net, "b", Release::Keyed).await;
    control(&net).key(1).resume().await.unwrap();
    assert_eq!(final_results(&net).await.len(), 3);
    until_no_rows(&net).await;
}

#[test]
fn contract_c83_random_paused_jobs_have_one_result_and_leave_no_row() {
    seeds(quick_or_thorough(0..4, 0..40)).for_each(|seed| run_seed(seed, run));
}

async fn run(seed: u64) {
    let mut rng = StdRng::seed_from_u64(seed);
    let net = service(seed, Release::Hasty).await;
    control(&net).set_limit(4).await.unwrap();
    let jobs = (0..20).map(|_| {
        let time = millis(rng.random_range(0..8_000));
        let failures = rng.random_range(0..3);
        (rng.random_range(0..3), Work { time, failures })
    });
    let mut ids = submit_to(&net, 0, jobs.collect()).await;
    until(|| !runs().is_empty()).await;
    let paused = match rng.random_range(0..4) {
        3 => control(&net),
        tenant => control(&net).key(tenant),
    };
    paused.pause().await.unwrap();

    let store = store_of(&net);
    for _event in 0..5 {
        sleep(millis(rng.random_range(0..2_000))).await;
        let id = ids[rng.random_range(0..ids.len())];
        let job = MessageFilter::new(KIND).job(id);
        let event = rng.random_range(0..6);
        println!("event {event} for {id}");
        match event {
            0 => {
                let chat = Chat::of(0);
                let cancel = chat.cancel(id).once().timeout(secs(120));
                net.run_on("a", cancel).await.unwrap();
            }
            1 => _ = store.discard_messages(&job).await.unwrap(),
            2 => {
                store.park_messages(&job).await.unwrap();
                store.retry_messages(&job).await.unwrap();
            }
            3 => {
                net.kill("b");
                deploy(&net, "b", Release::Hasty).await;
            }
            _ => {
                net.stop("b").await;
                let release = if event == 4 {
                    Release::Hasty
                } else {
                    Release::HastyPlain
                };
                deploy(&net, "b", release).await;
            }
        }
    }

    let mut ended = Vec::from_iter(final_results(&net).await.into_iter().map(|(id, _)| id));
    ended.sort();
    ids.sort();
    assert_eq!(ended, ids);
    until_no_rows(&net).await;
}

/// Waits until no job is left, paused or not, and the owners have the results.
async fn final_results(net: &TestCluster) -> Vec<(JobId, Result<(), JobError>)> {
    let deadline = Instant::now() + secs(60);
    for kind in [KIND, "chat"] {
        while store_of(net)
            .count_messages(&MessageFilter::new(kind))
            .await
            != Ok(0)
        {
            assert!(Instant::now() < deadline, "some jobs never end");
            sleep(secs(1)).await;
        }
    }
    results(net).await
}
