//! The hourly attempts of parked jobs.

use std::time::Duration;

use noex::job::JobId;
use noex::store::MessageStatus;
use noex::testing::TestCluster;
use noex_core::EventKind;
use tokio::time::{sleep, sleep_until};

use crate::lab::Function::Plain;
use crate::lab::{
    Act, TIMEOUT, all_of, attempts, done, effects, events, final_results, given_up, laboratory,
    millis, parked, results, secs, step, store_of, submit, submit_all, world,
};

const DOWN: &str = r#"step "charge": the provider is down"#;

const fn minutes(count: u64) -> Duration {
    Duration::from_mins(count)
}

/// Skips the back-offs, which take long to simulate. The failures still count.
async fn until_parked(net: &TestCluster) {
    let retried = all_of("plain").retried();
    loop {
        sleep(millis(500)).await;
        let backlog = store_of(net).backlog().await.unwrap();
        if backlog[0].waiting == 0 {
            return;
        }
        store_of(net).retry_messages_now(&retried).await.unwrap();
    }
}

/// Returns this many jobs, which an outage has parked.
async fn outage(count: usize) -> (TestCluster, Vec<JobId>) {
    let net = laboratory(0, &["b"]).await;
    world(|world| world.is_provider_down = true);
    let ids = submit_all(&net, Plain, vec![vec![step("first"), Act::Charge]; count]).await;
    until_parked(&net).await;
    assert_eq!(parked(&net).await, vec![DOWN; count]);
    (net, ids)
}

/// Returns a parked job in its first trial, which hangs.
async fn in_trial() -> (TestCluster, JobId) {
    let net = laboratory(0, &["b"]).await;
    let id = submit(&net, Plain, vec![Act::PanicUntil(20), Act::HangUntil(22)]).await;
    until_parked(&net).await;
    while attempts(id).len() < 21 {
        sleep(secs(10)).await;
    }
    assert!(attempts(id)[20] - attempts(id)[19] >= minutes(45));
    (net, id)
}

#[tokio::test(start_paused = true)]
async fn contract_c103_parked_jobs_finish_by_themselves_after_the_outage() {
    let (net, ids) = outage(4).await;
    sleep(minutes(25)).await;
    let backlog = &store_of(&net).backlog().await.unwrap()[0];
    assert_eq!((backlog.parked, backlog.waiting), (4, 0));

    world(|world| world.is_provider_down = false);
    sleep(minutes(50)).await;
    let results = results(&net).await;
    let mut delays = Vec::new();
    for id in ids {
        assert!(results.contains(&done(id)), "{results:?}");
        assert_eq!(effects(id).iter().filter(|it| *it == "first").count(), 1);
        let times = attempts(id);
        delays.push((times[20] - times[19]).as_secs());
    }
    delays.sort_unstable();
    assert!(delays[0] >= 45 * 60 && delays[3] <= 75 * 60, "{delays:?}");
    assert!(delays[3] - delays[0] > 60, "{delays:?}");
}

#[tokio::test(start_paused = true)]
async fn contract_c103_the_trials_of_a_job_end_before_its_step_ids_expire() {
    let (net, ids) = outage(1).await;
    let first = attempts(ids[0])[0];
    sleep_until(first + Duration::from_hours(24)).await;

    let times = attempts(ids[0]);
    let hours = (times[times.len() - 1] - first).as_secs() / 3_600;
    assert!((21..23).contains(&hours), "{hours}");
    assert!((38..51).contains(&times.len()), "{}", times.len());
    assert_eq!(parked(&net).await, [DOWN]);
    // One line says that its trials begin, and one that they have ended.
    assert_eq!(events(&net, "b", EventKind::JobParked), 2);
}

#[tokio::test(start_paused = true)]
async fn contract_c103_a_job_that_is_parked_by_an_operator_or_for_its_size_has_no_trial() {
    let (net, ids) = outage(2).await;
    let large = submit(&net, Plain, vec![Act::Return(3 << 20)]).await;
    let store = store_of(&net);
    let job = |index: usize| all_of("plain").job(ids[index]);
    assert_eq!(store.park_messages(&job(0)).await, Ok(1));
    assert_eq!(store.retry_messages(&job(1)).await, Ok(1));
    assert_eq!(store.park_messages(&job(1)).await, Ok(1));

    let counts = || [ids[0], ids[1], large].map(|id| attempts(id).len());
    let before = counts();
    sleep(Duration::from_hours(3)).await;
    assert_eq!(counts(), before);
    assert_eq!(parked(&net).await.len(), 3);
    let by_error = all_of("plain").error(DOWN);
    assert_eq!(store.count_messages(&by_error).await, Ok(2));
}

#[tokio::test(start_paused = true)]
async fn contract_c103_a_job_stays_parked_during_its_trial_and_can_be_discarded() {
    let (net, id) = in_trial().await;
    let store = store_of(&net);
    let backlog = &store.backlog().await.unwrap()[0];
    assert_eq!((backlog.parked, backlog.waiting), (1, 0));
    let filter = all_of("plain").parked();
    let listed = store.messages(&filter, None).await.unwrap();
    assert_eq!(listed[0].status, MessageStatus::Parked);

    assert_eq!(store.discard_messages(&filter).await, Ok(1));
    sleep(Duration::from_hours(2)).await;
    let results = final_results(&net).await;
    assert_eq!(given_up(&results), ["an operator has discarded it"]);
    assert_eq!(attempts(id).len(), 21);
}

#[tokio::test(start_paused = true)]
async fn contract_c103_parking_a_job_during_its_trial_ends_its_trials() {
    let (net, id) = in_trial().await;
    assert_eq!(store_of(&net).park_messages(&all_of("plain")).await, Ok(1));
    sleep(Duration::from_hours(2)).await;
    assert_eq!(attempts(id).len(), 21);
    assert_eq!(parked(&net).await.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn contract_c103_a_retry_during_a_trial_runs_no_second_attempt_beside_it() {
    let (net, id) = in_trial().await;
    assert_eq!(store_of(&net).retry_messages(&all_of("plain")).await, Ok(1));
    sleep(minutes(160)).await;
    assert_eq!(final_results(&net).await, [done(id)]);
    let times = attempts(id);
    assert!(times[21] - times[20] >= TIMEOUT);
}

#[tokio::test(start_paused = true)]
async fn a_job_that_was_listed_before_its_trial_began_can_be_discarded() {
    let net = laboratory(0, &["b"]).await;
    let id = submit(&net, Plain, vec![Act::PanicUntil(20), Act::Hang]).await;
    until_parked(&net).await;
    let store = store_of(&net);
    let listed = store.parked("noex.job:lab.plain", None).await.unwrap();
    while attempts(id).len() < 21 {
        sleep(secs(10)).await;
    }
    assert_eq!(store.discard(&listed[0]).await, Ok(true));
    assert_eq!(store.discard(&listed[0]).await, Ok(false));
}
