//! Deployments that change or remove `per` while a key is paused.

use noex::job::JobError;
use noex::store::JobScope;
use noex::testing::TestCluster;
use tokio::time::sleep;

use crate::chat::{
    Release, Work, beginnings, control, deploy, finish, results, service, submit, taking,
    until_no_rows,
};
use crate::lab::{millis, secs, store_of, until};

const SHORT: Work = taking(millis(10));

/// Replaces the release, and gives the new one time to run what it can.
async fn replace(net: &TestCluster, release: Release) {
    net.stop("b").await;
    deploy(net, "b", release).await;
    sleep(secs(15)).await;
}

/// Returns a service in which 20 jobs wait under the paused key 7.
async fn with_paused_jobs(release: Release) -> TestCluster {
    let net = service(0, release).await;
    control(&net).key(7).pause().await.unwrap();
    submit(&net, 7, 20, SHORT).await;
    sleep(secs(2)).await;
    net
}

#[tokio::test(start_paused = true)]
async fn contract_c102_the_jobs_of_a_paused_key_stay_when_per_is_removed_or_changed() {
    for release in [Release::Unlimited, Release::Limited, Release::ByOwner] {
        let net = with_paused_jobs(Release::Keyed).await;
        // The jobs of another key wait too, but not because of a pause of that key.
        control(&net).pause().await.unwrap();
        submit(&net, 1, 10, SHORT).await;
        replace(&net, release).await;
        control(&net).resume().await.unwrap();
        submit(&net, 2, 10, SHORT).await;
        sleep(secs(15)).await;
        let counts = [1, 2, 7].map(|tenant| beginnings(tenant).len());
        assert_eq!(counts, [10, 10, 0], "{release:?}");

        let settings = store_of(&net).job_settings().await.unwrap();
        assert_eq!(settings[0].scope, JobScope::Key("7".into()));
        control(&net).key(7).resume().await.unwrap();
        assert_eq!(finish(&net).await, 40, "{release:?}");
        until_no_rows(&net).await;
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c102_paused_jobs_stay_through_further_deployments_and_a_rollback() {
    let net = with_paused_jobs(Release::Keyed).await;
    for release in [Release::Unlimited, Release::ByOwner, Release::Keyed] {
        replace(&net, release).await;
        assert_eq!(beginnings(7), [], "{release:?}");
    }
    control(&net).key(7).resume().await.unwrap();
    assert_eq!(finish(&net).await, 20);
    until_no_rows(&net).await;
}

#[tokio::test(start_paused = true)]
async fn the_jobs_of_a_paused_key_stay_although_their_queue_has_never_read_them() {
    let net = with_paused_jobs(Release::Keyed).await;
    net.set_store_read_time(millis(500));
    submit(&net, 7, 5, SHORT).await;
    net.kill("b");
    net.set_store_read_time(millis(1));
    deploy(&net, "c", Release::Limited).await;
    sleep(secs(40)).await;
    assert_eq!(beginnings(7), []);

    control(&net).key(7).resume().await.unwrap();
    assert_eq!(finish(&net).await, 25);
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_job_of_a_paused_key_stays_too_and_a_new_one_runs() {
    let net = service(0, Release::Keyed).await;
    submit(&net, 7, 1, taking(secs(100))).await;
    until(|| beginnings(7).len() == 1).await;
    control(&net).key(7).pause().await.unwrap();
    net.kill("b");
    deploy(&net, "c", Release::Limited).await;
    sleep(secs(40)).await;
    assert_eq!(beginnings(7).len(), 1);

    submit(&net, 7, 1, SHORT).await;
    until(|| beginnings(7).len() == 2).await;
    control(&net).key(7).resume().await.unwrap();
    until(|| beginnings(7).len() == 3).await;
}

#[tokio::test(start_paused = true)]
async fn a_job_under_the_paused_key_of_a_removed_per_still_gives_up() {
    let net = with_paused_jobs(Release::Hasty).await;
    replace(&net, Release::HastyPlain).await;
    assert_eq!(finish(&net).await, 0);
    let results = results(&net).await;
    let given_up = results
        .iter()
        .filter(|(_, result)| matches!(result, Err(JobError::GaveUp(_))));
    assert_eq!(given_up.count(), 20);
    assert_eq!(beginnings(7), []);
}
