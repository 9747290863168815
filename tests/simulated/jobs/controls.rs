//! An operator pauses a function or a key, and changes its limits.

use noex::store::{JobScope, StoreError};
use noex_core::EventKind;
use noex_registry::Registry;
use tokio::time::sleep;

use crate::chat::{
    KEY_LIMIT, KIND, Release, Work, beginnings, control, deploy, finish, runs, service, submit,
    taking,
};
use crate::lab::{events, millis, secs, store_of, until};

const LONG: Work = taking(secs(100));

#[tokio::test(start_paused = true)]
async fn contract_c83_a_pause_holds_on_all_nodes_and_outlasts_a_deployment() {
    let net = service(0, Release::Unlimited).await;
    deploy(&net, "c", Release::Unlimited).await;
    let failing = Work {
        failures: 5,
        ..taking(millis(10))
    };
    submit(&net, 1, 16, failing).await;
    submit(&net, 1, 1, taking(secs(3))).await;
    control(&net).pause().await.unwrap();

    let attempts = runs().len();
    submit(&net, 2, 100, taking(millis(10))).await;
    sleep(secs(10)).await;
    assert!(runs().iter().all(|run| run.ended.is_some()));
    net.stop("b").await;
    net.kill("c");
    deploy(&net, "d", Release::Unlimited).await;
    sleep(secs(60)).await;
    assert_eq!(runs().len(), attempts);

    control(&net).resume().await.unwrap();
    sleep(millis(2_100)).await;
    assert_eq!(beginnings(2).len(), 100);
    assert_eq!(finish(&net).await, 117);
}

#[tokio::test(start_paused = true)]
async fn contract_c83_one_key_can_be_paused_and_get_its_own_limit_and_rate() {
    let net = service(0, Release::Keyed).await;
    let control = control(&net);
    control.set_limit(100).await.unwrap();
    control.key(2).set_limit(5).await.unwrap();
    control.key(3).set_rate("1/h").await.unwrap();
    control.key(1).pause().await.unwrap();
    for tenant in 1..=4 {
        submit(&net, tenant, 10, LONG).await;
    }
    let begun = || [1, 2, 3, 4].map(|tenant| beginnings(tenant).len());
    sleep(secs(5)).await;
    assert_eq!(begun(), [0, 5, 1, KEY_LIMIT]);

    control.each_key().set_limit(3).await.unwrap();
    control.key(1).resume().await.unwrap();
    control.key(3).reset().await.unwrap();
    sleep(secs(3)).await;
    assert_eq!(begun(), [3, 5, 3, 3]);

    let settings = store_of(&net).job_settings().await.unwrap();
    assert!(settings.iter().all(|setting| setting.kind == KIND));
    let limits = settings.into_iter().map(|set| (set.scope, set.limit));
    let expected = [
        (JobScope::Function, Some(100)),
        (JobScope::EachKey, Some(3)),
        (JobScope::Key("2".into()), Some(5)),
    ];
    assert_eq!(Vec::from_iter(limits), expected);
}

#[tokio::test(start_paused = true)]
async fn changes_at_the_same_time_are_all_stored() {
    let net = service(0, Release::Keyed).await;
    let limit = async |tenant: u32| control(&net).key(tenant).set_limit(7).await;
    let outcomes = futures_util::future::join_all((0..20).map(limit)).await;
    assert_eq!(outcomes, vec![Ok(()); 20]);
    assert_eq!(store_of(&net).job_settings().await.unwrap().len(), 20);
}

#[tokio::test(start_paused = true)]
async fn a_change_that_does_not_fit_the_function_is_refused_with_its_cause() {
    let assert_refused = |outcome: Result<(), StoreError>, hint: &str| match outcome {
        Err(StoreError::Refused(cause)) => assert!(cause.contains(hint), "{cause}"),
        other => panic!("{other:?} instead of {hint:?}"),
    };
    let net = service(0, Release::Keyed).await;
    let other = store_of(&net).job_control("chat", "thinc");
    assert_refused(other.pause().await, "no node has hosted");
    assert_refused(control(&net).key("17").pause().await, "a whole number");
    assert_refused(control(&net).key("17").resume().await, "a whole number");
    assert_refused(control(&net).set_limit(0).await, "pause it instead");
    assert_refused(control(&net).set_rate("5/day").await, "`s`, `min` and `h`");
    assert_refused(control(&net).each_key().pause().await, "a limit or a rate");
    assert_refused(
        control(&net).key(17).resume_gradually().await,
        "a whole function",
    );
    control(&net).key(17).pause().await.unwrap();

    net.stop("b").await;
    deploy(&net, "b", Release::Unlimited).await;
    sleep(secs(5)).await;
    assert_refused(control(&net).set_limit(3).await, "can only be paused");
    assert_refused(control(&net).key(18).pause().await, "it has no keys");

    // The setting from the last release is shown until it is removed.
    assert_eq!(store_of(&net).job_settings().await.unwrap().len(), 1);
    control(&net).key(17).resume().await.unwrap();
    assert_eq!(store_of(&net).job_settings().await, Ok(Vec::new()));
}

#[tokio::test(start_paused = true)]
async fn a_queue_whose_process_is_suspended_begins_no_job() {
    let net = service(0, Release::Limited).await;
    submit(&net, 1, 1, LONG).await;
    until(|| runs().len() == 1).await;
    let node = net.node("b");
    let registry = Registry::of(node.local()).unwrap();
    let queue = registry.whereis("noex.job:chat/think/0").unwrap();

    assert!(node.local().suspend(queue));
    sleep(secs(1)).await;
    submit(&net, 1, 1, LONG).await;
    sleep(secs(10)).await;
    assert_eq!(runs().len(), 1);

    assert!(node.local().resume(queue));
    until(|| runs().len() == 2).await;
}

#[tokio::test(start_paused = true)]
async fn after_another_per_the_pause_of_an_old_key_is_reported() {
    let net = service(0, Release::Keyed).await;
    control(&net).key(7).pause().await.unwrap();
    submit(&net, 7, 100, taking(millis(10))).await;
    sleep(secs(2)).await;
    net.stop("b").await;
    deploy(&net, "b", Release::ByOwner).await;
    until(|| events(&net, "b", EventKind::BadSetting) > 0).await;
    control(&net).key(7).resume().await.unwrap();
    assert_eq!(finish(&net).await, 100);
    assert_eq!(events(&net, "b", EventKind::BadSetting), 1);
}

#[tokio::test(start_paused = true)]
async fn a_limit_for_each_node_that_holds_for_the_whole_cluster_is_reported() {
    let net = service(0, Release::Wide).await;
    let warnings = || events(&net, "b", EventKind::BadSetting);
    until(|| warnings() == 1).await;

    // A pause returns when the queue goes by the new controls.
    control(&net).set_limit(1).await.unwrap();
    control(&net).key(9).pause().await.unwrap();
    submit(&net, 1, 2, LONG).await;
    until(|| runs().len() == 1).await;
    assert_eq!(warnings(), 1);
    control(&net).set_limit(800).await.unwrap();
    until(|| runs().len() == 2).await;
    assert_eq!(warnings(), 2);
}
