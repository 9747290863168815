//! What the owner of a discarded job is told.

use noex::prelude::*;
use noex::testing::delivered;
use tokio::time::sleep;

use crate::lab::Function::{Patient, Plain};
use crate::lab::{
    Act, Lab, LabClient, all_of, effects, final_results, given_up, laboratory, secs, store_of,
    submit, submit_all, until, until_empty,
};

const KIND: &str = "noex.job:lab.plain";

#[tokio::test(start_paused = true)]
async fn contract_c103_the_owner_of_a_discarded_job_gets_an_error() {
    let net = laboratory(0, &["b"]).await;
    let scripts = vec![vec![Act::Hang], vec![Act::Return(3 << 20)]];
    submit_all(&net, Plain, scripts).await;
    sleep(secs(1)).await;

    let discarded = store_of(&net).discard_messages(&all_of("plain")).await;
    assert_eq!(discarded, Ok(2));
    let results = final_results(&net).await;
    assert_eq!(given_up(&results), ["an operator has discarded it"; 2]);
    until_empty(&net, KIND).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c103_a_silent_discard_tells_no_owner_and_leaves_no_row() {
    let net = laboratory(0, &["b"]).await;
    let long = submit(&net, Plain, vec![Act::Loop(300), Act::Hang]).await;
    submit(&net, Patient, vec![Act::Hang]).await;
    until(|| effects(long).len() == 300).await;

    let store = store_of(&net);
    for function in ["plain", "patient"] {
        let discarded = store.discard_messages_silently(&all_of(function)).await;
        assert_eq!(discarded, Ok(1));
    }
    assert_eq!(final_results(&net).await, []);
    until_empty(&net, KIND).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c103_a_discard_does_not_create_a_deleted_owner_again() {
    let net = laboratory(0, &["b"]).await;
    submit(&net, Plain, vec![Act::Hang]).await;
    net.run_on("a", Lab::of(0).delete()).await.unwrap();

    let store = store_of(&net);
    assert_eq!(store.discard_messages(&all_of("plain")).await, Ok(1));
    net.run_on("a", delivered()).await;
    assert!(store.read::<Lab>(0_u64).await.unwrap().is_none());
}

#[tokio::test(start_paused = true)]
async fn the_owner_of_a_discarded_job_is_told_during_a_pause() {
    let net = laboratory(0, &["b"]).await;
    let store = store_of(&net);
    store.job_control("lab", "plain").pause().await.unwrap();
    submit(&net, Plain, vec![Act::Hang]).await;

    assert_eq!(store.discard_messages(&all_of("plain")).await, Ok(1));
    assert_eq!(given_up(&final_results(&net).await).len(), 1);
}
