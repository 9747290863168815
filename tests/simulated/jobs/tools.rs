//! What an operator sees of jobs in code, and does with them.

use noex::job::JobId;
use noex::store::{MessageFilter, MessageStatus, Store, WaitingMessage};
use noex_core::EventKind;
use noex_durable::Operator;
use noex_durable::backend::{Key, encode_key};
use tokio::time::sleep;

use crate::lab::Function::{Limited, Plain};
use crate::lab::{
    Act, LIMIT, all_of, attempts, done, final_results, given_up, laboratory, millis, secs,
};
use crate::lab::{events, slow_step, step, store_of, submit, submit_all, until, world};

async fn listed(store: &Store, filter: MessageFilter) -> Vec<WaitingMessage> {
    store.messages(&filter, None).await.unwrap()
}

fn ids_of(listed: &[WaitingMessage]) -> Vec<JobId> {
    listed
        .iter()
        .map(|row| row.job.as_ref().unwrap().id)
        .collect()
}

#[tokio::test(start_paused = true)]
async fn contract_c77_jobs_are_counted_and_listed_with_their_status_steps_and_error() {
    let net = laboratory(0, &["b"]).await;
    let store = store_of(&net);
    let failed = submit(&net, Limited, vec![step("1"), Act::FailAfter(secs(60))]).await;
    let parked = submit(&net, Limited, vec![Act::Return(2 << 20)]).await;
    let hung = submit_all(&net, Limited, vec![vec![Act::Hang]; 300]).await;
    sleep(secs(2)).await;
    let backlog = &store.backlog().await.unwrap()[0];
    assert_eq!((backlog.waiting, backlog.running), (301, LIMIT as u64));
    assert_eq!((backlog.retried, backlog.parked), (1, 1));

    let all = || MessageFilter::jobs("lab", "limited");
    assert_eq!(ids_of(&listed(&store, all().parked()).await), [parked]);
    assert_eq!(ids_of(&listed(&store, all().retried()).await), [failed]);
    let running = listed(&store, all().running()).await;
    assert_eq!(ids_of(&running), hung[..LIMIT]);
    assert_eq!(
        (running[0].status, running[0].failures),
        (MessageStatus::Running, 0)
    );
    let last = listed(&store, all().job(hung[299])).await;
    assert_eq!(last[0].status, MessageStatus::Waiting);
    assert_eq!(
        store.messages(&all().job(hung[299]), last.last()).await,
        Ok(Vec::new())
    );

    let row = listed(&store, all().job(failed)).await.remove(0);
    assert_eq!(row.source.to_string(), "lab 0");
    assert!(
        row.cast.starts_with(r#"{"Limited": {"script": "#),
        "{row:?}"
    );
    assert_eq!(row.error.as_deref(), Some("busy"));
    let job = row.job.unwrap();
    assert_eq!(
        (job.attempt, job.steps),
        (1, vec![("1".into(), "null".into())])
    );
}

#[tokio::test(start_paused = true)]
async fn a_job_is_found_by_its_id_in_each_queue() {
    let net = laboratory(0, &["b"]).await;
    let store = store_of(&net);
    let ids = submit_all(&net, Plain, vec![vec![Act::Hang]; 16]).await;
    sleep(secs(2)).await;
    for id in ids {
        assert_eq!(ids_of(&listed(&store, all_of("plain").job(id)).await), [id]);
        assert_eq!(listed(&store, all_of("limited").job(id)).await, []);
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_that_was_listed_before_it_began_can_be_discarded() {
    let net = laboratory(0, &["b"]).await;
    let store = store_of(&net);
    submit_all(&net, Limited, vec![vec![slow_step("1", secs(1))]; LIMIT]).await;
    let id = submit(&net, Limited, vec![Act::Hang]).await;
    let row = listed(&store, all_of("limited").job(id)).await.remove(0);
    assert_eq!(row.status, MessageStatus::Waiting);
    sleep(secs(3)).await;
    assert_eq!(attempts(id).len(), 1);
    assert_eq!(
        store.discard_messages(&MessageFilter::only(&row)).await,
        Ok(1)
    );
    let results = final_results(&net).await;
    assert_eq!((results.len(), given_up(&results).len()), (LIMIT + 1, 1));
}

#[tokio::test(start_paused = true)]
async fn a_job_that_is_started_during_a_discard_stays() {
    let net = laboratory(0, &["b"]).await;
    let store = store_of(&net);
    submit(&net, Plain, vec![Act::Hang]).await;
    sleep(millis(100)).await;
    let later = async {
        sleep(secs(1)).await;
        submit(&net, Plain, vec![slow_step("1", secs(20))]).await
    };
    let all = all_of("plain");
    let (discarded, later) = tokio::join!(store.discard_messages(&all), later);
    assert_eq!(discarded, Ok(1));
    let results = final_results(&net).await;
    assert_eq!(given_up(&results).len(), 1);
    assert_eq!(results[1..], [done(later)]);
}

#[tokio::test(start_paused = true)]
async fn jobs_that_are_selected_by_their_status_are_parked_or_discarded_and_counted() {
    let net = laboratory(0, &["b"]).await;
    let store = store_of(&net);
    let all = || all_of("limited");
    let failing = vec![vec![Act::FailAfter(secs(600))]; 2];

    let mut parked = submit_all(&net, Limited, failing.clone()).await;
    sleep(secs(2)).await;
    assert_eq!(store.park_messages(&all().retried()).await, Ok(2));
    submit_all(&net, Limited, failing).await;
    sleep(secs(2)).await;
    assert_eq!(store.discard_messages(&all().retried()).await, Ok(2));
    // The queue removes the rows when it tells the owner.
    sleep(secs(2)).await;
    assert_eq!(ids_of(&listed(&store, all()).await), parked);

    // The jobs that take the places of the selected ones stay.
    let hung = submit_all(&net, Limited, vec![vec![Act::Hang]; 3 * LIMIT]).await;
    sleep(secs(2)).await;
    let running = all().running();
    assert_eq!(store.park_messages(&running).await, Ok(LIMIT as u64));
    assert_eq!(store.discard_messages(&running).await, Ok(LIMIT as u64));
    assert_eq!(ids_of(&listed(&store, running).await), hung[2 * LIMIT..]);
    parked.splice(..0, hung[..LIMIT].iter().copied());
    assert_eq!(ids_of(&listed(&store, all().parked()).await), parked);
}

#[tokio::test(start_paused = true)]
async fn no_job_that_keeps_failing_escapes_being_parked() {
    for (function, name, count, delay) in [
        (Plain, "plain", 300, secs(1)),
        (Plain, "plain", 10, secs(0)),
        (Limited, "limited", 30, secs(0)),
    ] {
        let net = laboratory(0, &["b"]).await;
        let scripts = (0..count).map(|time| vec![Act::KeepFailing(millis(20 + time), delay)]);
        submit_all(&net, function, scripts.collect()).await;
        sleep(secs(3)).await;

        assert_eq!(store_of(&net).park_messages(&all_of(name)).await, Ok(count));
        world(|world| world.attempts.clear());
        sleep(secs(10)).await;
        assert_eq!(world(|world| world.attempts.len()), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c86_jobs_that_fail_while_their_owner_is_deleted_are_not_logged_as_parked() {
    let net = laboratory(0, &["b"]).await;
    let store = store_of(&net);
    let scripts = vec![vec![Act::KeepFailing(millis(300), secs(0))]; 5];
    submit_all(&net, Plain, scripts).await;
    sleep(millis(100)).await;

    let owner = Key {
        kind: "lab".into(),
        key: encode_key(&0).unwrap(),
    };
    let mut operator = Operator::on_node(&store).unwrap();
    // The simulated store has no removal of summaries, which is the last step.
    let _outcome = net.run_on("a", operator.delete(&owner)).await;
    assert_eq!(listed(&store, all_of("plain")).await.len(), 0);
    assert_eq!(events(&net, "b", EventKind::JobParked), 0);
}

#[tokio::test(start_paused = true)]
async fn contract_c84_a_retry_now_ends_the_delays_of_one_group_and_keeps_the_failures() {
    let net = laboratory(0, &["b"]).await;
    let store = store_of(&net);
    let failing = submit_all(&net, Plain, vec![vec![Act::FailUntil("1".into(), 99)]; 2]).await;
    let other = submit(&net, Plain, vec![Act::FailAfter(secs(3_600))]).await;
    until(|| failing.iter().all(|id| attempts(*id).len() == 6)).await;
    sleep(secs(1)).await;
    let error = listed(&store, all_of("plain").job(failing[0]))
        .await
        .remove(0)
        .error;
    let group = all_of("plain").error(&error.unwrap());

    assert_eq!(store.retry_messages_now(&group).await, Ok(2));
    sleep(secs(5)).await;
    assert!(failing.iter().all(|id| attempts(*id).len() == 7));
    assert!(
        listed(&store, group)
            .await
            .iter()
            .all(|job| job.failures == 7)
    );
    assert_eq!(attempts(other).len(), 1);
}
