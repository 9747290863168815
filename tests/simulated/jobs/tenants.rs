//! Turns, limits for each key, and rates.

use std::collections::BTreeSet;
use std::time::Duration;

use noex::job::JobError;
use noex::prelude::*;
use noex::store::MessageFilter;
use tokio::time::{Instant, sleep};

use crate::chat::{
    Chat, ChatClient, KEY_LIMIT, KIND, LIMIT, Release, Run, Work, beginnings, control, deploy,
    finish, results, runs, service, submit, submit_to, taking, until_no_rows,
};
use crate::lab::{millis, secs, store_of, until};

const SECOND: Work = taking(secs(1));
const EMPTY: Work = taking(Duration::ZERO);

fn gaps(times: &[Instant]) -> Vec<Duration> {
    times.windows(2).map(|pair| pair[1] - pair[0]).collect()
}

fn most_at_once(counts: impl Fn(&Run) -> usize) -> usize {
    runs().iter().map(counts).max().unwrap() + 1
}

#[tokio::test(start_paused = true)]
async fn contract_c83_the_only_job_of_a_tenant_does_not_wait_behind_an_import() {
    let net = service(0, Release::Turns).await;
    let import = submit(&net, 1, 600, SECOND).await;
    sleep(millis(2_500)).await;

    let asked = Instant::now();
    submit(&net, 2, 1, SECOND).await;
    until(|| !beginnings(2).is_empty()).await;
    assert!(asked.elapsed() < millis(1_100), "{:?}", asked.elapsed());

    // One tenant alone gets all places, and its oldest job is first.
    assert_eq!(finish(&net).await, 601);
    assert_eq!(most_at_once(|run| run.company.len()), LIMIT);
    let own = runs().into_iter().filter(|run| run.tenant == 1);
    let begun = Vec::from_iter(own.map(|run| (run.began, run.job)));
    let began = |job| begun.iter().find(|(_, other)| other == job).unwrap().0;
    assert!(import.iter().map(began).is_sorted());
    until_no_rows(&net).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c83_a_limit_for_each_key_keeps_places_free_for_others() {
    let net = service(0, Release::Keyed).await;
    submit(&net, 1, 50, taking(secs(10))).await;
    sleep(secs(3)).await;
    assert_eq!(beginnings(1).len(), KEY_LIMIT);

    let asked = Instant::now();
    submit(&net, 2, 1, SECOND).await;
    until(|| !beginnings(2).is_empty()).await;
    assert!(asked.elapsed() < millis(100));
}

#[tokio::test(start_paused = true)]
async fn owners_can_be_the_keys() {
    let net = service(0, Release::ByOwner).await;
    for owner in [0, 1] {
        submit_to(
            &net,
            owner,
            (0..10).map(|tenant| (tenant, SECOND)).collect(),
        )
        .await;
    }
    assert_eq!(finish(&net).await, 20);
    assert_eq!(most_at_once(|run| run.company.len()), 2 * KEY_LIMIT);
}

#[tokio::test(start_paused = true)]
async fn contract_c83_slow_jobs_of_one_key_do_not_take_the_places_of_fast_ones() {
    let net = service(0, Release::Turns).await;
    let jobs = [(1, taking(secs(30))), (2, taking(millis(500)))].repeat(60);
    submit_to(&net, 0, jobs).await;
    sleep(secs(9)).await;
    assert_eq!(beginnings(1).len(), LIMIT / 2);
    assert!(beginnings(2).len() > 45, "{}", beginnings(2).len());
}

#[tokio::test(start_paused = true)]
async fn under_a_rate_a_key_with_slow_jobs_gets_its_turns_too() {
    let net = service(0, Release::Turns).await;
    control(&net).set_limit(100).await.unwrap();
    control(&net).set_rate("2/s").await.unwrap();
    sleep(secs(1)).await;
    submit_to(&net, 0, [(1, taking(secs(60))), (2, EMPTY)].repeat(30)).await;
    until(|| runs().len() == 20).await;
    assert_eq!(beginnings(1).len(), 10);
}

#[tokio::test(start_paused = true)]
async fn contract_c83_a_rate_spaces_attempts_evenly_and_retries_count() {
    let net = service(0, Release::Paced).await;
    let failing = Work {
        failures: 1,
        ..EMPTY
    };
    submit(&net, 1, 40, failing).await;
    assert_eq!(finish(&net).await, 40);

    let times = beginnings(1);
    assert_eq!(times.len(), 80);
    let even = millis(90)..=millis(110);
    assert!(
        gaps(&times[..70]).iter().all(|gap| even.contains(gap)),
        "{:?}",
        gaps(&times)
    );
}

#[tokio::test(start_paused = true)]
async fn contract_c83_a_job_begins_as_soon_as_the_rate_of_its_key_allows() {
    let net = service(0, Release::Keyed).await;
    control(&net).each_key().set_rate("3/s").await.unwrap();
    sleep(secs(1)).await;
    submit(&net, 1, 10, EMPTY).await;
    assert_eq!(finish(&net).await, 10);
    for gap in gaps(&beginnings(1)) {
        assert!((millis(300)..millis(370)).contains(&gap), "{gap:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "takes long: 1,200 jobs"]
async fn contract_c83_the_rate_of_a_key_holds_while_it_has_no_jobs_and_delays_no_other() {
    let net = service(0, Release::Keyed).await;
    control(&net).each_key().set_rate("6/min").await.unwrap();
    sleep(secs(1)).await;

    // These are more keys than a queue keeps in memory.
    let one_each = Vec::from_iter((0..600).map(|tenant| (tenant, EMPTY)));
    let asked = Instant::now();
    submit_to(&net, 0, one_each.clone()).await;
    assert_eq!(finish(&net).await, 600);
    assert!(asked.elapsed() < secs(5));

    submit_to(&net, 0, one_each).await;
    assert_eq!(finish(&net).await, 1_200);
    let runs = runs();
    for (first, tenant) in runs[..600].iter().map(|run| (run.began, run.tenant)) {
        let second = runs[600..].iter().find(|run| run.tenant == tenant).unwrap();
        let gap = second.began - first;
        assert!((millis(9_950)..secs(11)).contains(&gap), "{gap:?}");
    }
    until_no_rows(&net).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "takes long: 1,400 jobs"]
async fn contract_c83_more_keys_than_fit_into_memory_take_turns_through_a_crash() {
    let net = service(0, Release::Turns).await;
    let work = taking(millis(50));
    submit_to(
        &net,
        0,
        (0..700).flat_map(|tenant| [(tenant, work); 2]).collect(),
    )
    .await;
    until(|| runs().len() >= 300).await;
    net.kill("b");
    deploy(&net, "b", Release::Turns).await;
    assert_eq!(finish(&net).await, 1_400);

    // The crash loses the order of the keys in memory, so these can get a second turn early.
    let first_round = BTreeSet::from_iter(runs()[..1_020].iter().map(|run| run.tenant));
    assert_eq!(first_round.len(), 700);
    until_no_rows(&net).await;
}

#[tokio::test(start_paused = true)]
async fn retries_of_a_key_keep_their_place_and_alternate_with_its_new_jobs() {
    let net = service(0, Release::Turns).await;
    control(&net).each_key().set_limit(1).await.unwrap();
    sleep(secs(1)).await;
    submit(
        &net,
        1,
        5,
        Work {
            failures: 1,
            ..EMPTY
        },
    )
    .await;
    submit(&net, 1, 20, taking(secs(2))).await;
    assert_eq!(finish(&net).await, 25);

    let attempts = Vec::from_iter(runs().iter().map(|run| run.attempt));
    assert_eq!(attempts[5..15], [1, 2].repeat(5));
}

#[tokio::test(start_paused = true)]
async fn a_filed_job_can_be_cancelled_parked_retried_and_discarded() {
    let net = service(0, Release::Keyed).await;
    let jobs = submit(&net, 1, 6, taking(secs(20))).await;
    sleep(secs(1)).await;
    let store = store_of(&net);
    let all = MessageFilter::new(KIND);
    assert_eq!(store.count_messages(&all).await, Ok(6));
    assert_eq!(store.backlog().await.unwrap()[0].waiting, 6);

    net.run_on("a", Chat::of(0).cancel(jobs[2])).await.unwrap();
    assert_eq!(
        store.discard_messages(&all.clone().job(jobs[3])).await,
        Ok(1)
    );
    assert_eq!(store.park_messages(&all.clone().job(jobs[4])).await, Ok(1));
    assert_eq!(finish(&net).await, 3);
    assert!(
        results(&net)
            .await
            .contains(&(jobs[2], Err(JobError::Cancelled)))
    );

    assert_eq!(store.retry_messages(&all).await, Ok(1));
    assert_eq!(finish(&net).await, 4);
    let begun = Vec::from_iter(runs().iter().map(|run| run.job));
    assert_eq!(begun, [0, 1, 5, 4].map(|index| jobs[index]));
    until_no_rows(&net).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c83_the_time_of_a_job_also_ends_while_it_is_filed_or_paused() {
    let net = service(0, Release::Hasty).await;
    control(&net).key(2).pause().await.unwrap();
    // The audit of tickets also ends such jobs, but it would reach so many too late.
    submit(&net, 1, 900, taking(secs(100))).await;
    submit(&net, 2, 5, EMPTY).await;
    sleep(secs(19)).await;
    assert_eq!(results(&net).await, []);

    sleep(secs(5)).await;
    let results = results(&net).await;
    assert_eq!(results.len(), 904);
    assert!(
        results
            .iter()
            .all(|(_, result)| matches!(result, Err(JobError::GaveUp(_))))
    );

    control(&net).key(2).resume().await.unwrap();
    assert_eq!(finish(&net).await, 1);
    until_no_rows(&net).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c83_adding_changing_and_removing_per_strands_no_job() {
    use Release::{ByOwner, Keyed, Limited, Unlimited};
    for releases in [
        [Unlimited, Keyed, ByOwner],
        [Keyed, Limited, Keyed],
        [ByOwner, Keyed, Unlimited],
    ] {
        let net = service(0, releases[0]).await;
        control(&net).pause().await.unwrap();
        for (round, release) in releases.into_iter().enumerate() {
            net.stop("b").await;
            deploy(&net, "b", release).await;
            submit_to(&net, 0, (0..90).map(|job| (job % 3, SECOND)).collect()).await;
            if round == 1 {
                control(&net).resume().await.unwrap();
            }
            sleep(secs(4)).await;
        }
        assert_eq!(finish(&net).await, 270, "{releases:?}");
        assert_eq!(runs().len(), 270);
        until_no_rows(&net).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_filed_retry_whose_time_has_ended_without_a_node_gets_its_last_attempt() {
    let net = service(0, Release::Hasty).await;
    // The job of this key keeps the queue from seeing that no ticket is left.
    control(&net).key(2).pause().await.unwrap();
    submit(
        &net,
        1,
        1,
        Work {
            failures: 1,
            ..EMPTY
        },
    )
    .await;
    submit(&net, 3, 1, taking(secs(5))).await;
    sleep(secs(2)).await;
    net.stop("b").await;
    sleep(secs(25)).await;

    deploy(&net, "b", Release::Hasty).await;
    submit(&net, 2, 1, EMPTY).await;
    sleep(secs(12)).await;
    assert_eq!(beginnings(1).len(), 2);
}

#[tokio::test(start_paused = true)]
async fn contract_c83_the_discarded_jobs_of_one_key_delay_no_other() {
    let net = service(0, Release::Turns).await;
    control(&net).key(1).pause().await.unwrap();
    submit(&net, 1, 1_500, EMPTY).await;
    sleep(secs(2)).await;
    let all = MessageFilter::new(KIND);
    assert_eq!(store_of(&net).discard_messages(&all).await, Ok(1_500));

    // Each commit removes some of their tickets, and must also begin a job.
    control(&net).set_limit(1).await.unwrap();
    control(&net).pause().await.unwrap();
    control(&net).key(1).resume().await.unwrap();
    submit(&net, 1, 1, EMPTY).await;
    submit(&net, 2, 10, EMPTY).await;
    control(&net).resume().await.unwrap();
    assert_eq!(finish(&net).await, 11);
    assert_eq!(runs()[10].tenant, 1);
    until_no_rows(&net).await;
}

#[tokio::test(start_paused = true)]
async fn retries_that_are_always_due_leave_beginnings_to_new_jobs() {
    // The rate is the bottleneck, or else the places that the other keys leave.
    for release in [Release::Paced, Release::Turns] {
        let net = service(0, release).await;
        let (time, others) = match release {
            Release::Paced => (Duration::ZERO, 0),
            _ => (secs(2), LIMIT as u32 - 1),
        };
        submit_to(
            &net,
            0,
            (0..others)
                .map(|key| (10 + key, taking(secs(500))))
                .collect(),
        )
        .await;
        let count = if others == 0 { 50 } else { 5 };
        submit(&net, 1, count, Work { time, failures: 9 }).await;
        until(|| beginnings(1).len() > 2 * count + 2).await;

        let before = runs().len();
        let new = submit(&net, 1, 1, EMPTY).await[0];
        until(|| runs().iter().any(|run| run.job == new)).await;
        let passed = runs()[before..]
            .iter()
            .take_while(|run| run.job != new)
            .count();
        assert!(passed <= 2, "{passed} in {release:?}");
    }
}

/// A queue that kept asking for places would never let the paused clock advance.
#[tokio::test(start_paused = true)]
async fn a_queue_with_a_limit_for_each_node_rests_while_its_keys_can_not_run() {
    let net = service(0, Release::Wide).await;
    submit(&net, 1, 6, SECOND).await;
    assert_eq!(finish(&net).await, 6);
    assert_eq!(most_at_once(|run| run.company.len()), KEY_LIMIT);
}

#[tokio::test(start_paused = true)]
async fn contract_c83_the_retries_of_many_keys_leave_places_to_the_new_jobs_of_another() {
    let net = service(0, Release::Turns).await;
    let hanging = Work {
        time: secs(3),
        failures: 9,
    };
    submit_to(&net, 0, (1..=40).map(|tenant| (tenant, hanging)).collect()).await;
    until(|| runs().iter().filter(|run| run.attempt == 1).count() == 40).await;

    let asked = Instant::now();
    submit(&net, 0, 20, EMPTY).await;
    until(|| beginnings(0).len() == 20).await;
    assert!(
        asked.elapsed() < hanging.time + secs(1),
        "{:?}",
        asked.elapsed()
    );

    // Without new jobs, retries get all places.
    let is_running_retry = |run: &&Run| run.attempt > 1 && run.ended.is_none();
    until(|| runs().iter().filter(is_running_retry).count() == LIMIT).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c83_the_ended_jobs_of_a_paused_key_leave_no_row() {
    let net = service(0, Release::Keyed).await;
    control(&net).key(1).pause().await.unwrap();
    let jobs = submit(&net, 1, 2, EMPTY).await;
    let discarded = MessageFilter::new(KIND).job(jobs[0]);
    assert_eq!(store_of(&net).discard_messages(&discarded).await, Ok(1));
    net.run_on("a", Chat::of(0).cancel(jobs[1])).await.unwrap();
    until_no_rows(&net).await;
}
