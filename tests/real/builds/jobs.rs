//! The new build changes a job or a message, and has no view and no log.

use noex_testkit::eventually;

use super::both_stores::on_both_stores;
use super::build::Build::{New, Old};
use super::build::{Run, assert_has};
use crate::cli::program::noex;

on_both_stores! {
    fn contract_c102_a_build_that_renames_a_finished_step_does_not_repeat_it() = renamed_step;
    fn contract_c102_the_old_build_leaves_a_message_with_a_new_argument() = added_argument;
    fn contract_c102_a_build_without_per_leaves_the_jobs_of_a_paused_key() = removed_per;
    fn contract_c102_a_build_without_the_view_and_the_log_deletes_both() = removed_view_and_log;
    fn contract_c102_a_chat_that_the_next_build_creates_again_gets_no_old_result() = erased_chat;
}

async fn renamed_step(url: &str) {
    let mut old = Old.start("customer", url);
    old.ask("order 1");
    old.until_contains("front checkout", "the gate is closed");
    old.stop();
    assert_eq!(old.effects("charge"), 1);

    let mut new = new_host(url);
    new.ask("open");
    let error = new.until_contains("front checkout", "renamed_steps");
    assert_has(&error, &[r#"renamed_steps = [("charge", "pay")]"#]);
    new.stop();
    assert_eq!(new.effects(""), 0);

    let old = Old.start("customer", url);
    old.ask("open");
    eventually("the job ends", async || old.ask("count checkout") == "0").await;
    assert_eq!([old.effects("charge"), old.effects("ship")], [0, 1]);
}

async fn added_argument(url: &str) {
    Old.start("customer", url).stop();
    new_host(url).stop();
    let mut client = New.start("customer", url);
    client.ask("deposit 1 100 50");
    client.ask("deposit 2 100 0");
    client.stop();

    let mut old = Old.start("customer", url);
    old.until("show 2", "[100] []");
    let error = old.until_contains("front messages", "`bonus`");
    assert!(error.starts_with("0 failures"), "{error}");
    assert_eq!(old.ask("show 1"), "[] []");
    old.stop();
    assert_eq!(noex(&["store", "parked", url]).await.unwrap(), "");

    let new = new_host(url);
    new.until("count messages", "0");
    assert_eq!(new.ask("show 1"), "[150] []");
}

async fn removed_per(url: &str) {
    // A running queue would only see the pause after a moment.
    let mut old = Old.start("customer", url);
    old.ask("pause 7");
    old.stop();
    let mut old = Old.start("customer", url);
    old.ask("notify 7 20");
    old.stop();
    assert_eq!(old.effects(""), 0);

    // The paused jobs are older, so they would run first.
    let mut new = new_host(url);
    new.ask("notify 2 5");
    eventually("the others run", async || new.effects("mail 2") == 5).await;
    new.until("count mail", "20");
    new.stop();
    assert_eq!(new.effects("mail 7"), 0);
    let settings = noex(&["store", "settings", url]).await.unwrap();
    assert_has(&settings, &["customer.mail", "7"]);

    let new = new_host(url);
    new.ask("resume 7");
    new.until("count mail", "0");
    assert_eq!(new.effects("mail 7"), 20);
}

async fn removed_view_and_log(url: &str) {
    let mut old = Old.start("customer", url);
    old.ask("register 1 Ann");
    old.ask("register 2 Bob");
    assert_eq!(old.ask("views"), r#""Ann" "Bob""#);
    old.stop();

    let mut new = new_host(url);
    new.ask("erase 1");
    new.stop();
    let listed = noex(&["store", "list", url]).await.unwrap();
    assert_eq!(listed.lines().count(), 1, "{listed}");

    let old = Old.start("customer", url);
    assert_eq!(old.ask("views"), r#""Bob""#);
    assert_eq!(old.ask("log 1"), "[]");
    assert_eq!(old.ask("log 2"), r#"[(1, "Bob")]"#);
}

async fn erased_chat(url: &str) {
    let mut old = Old.start("customer", url);
    old.ask("ask 1 secret");
    old.ask("ask 2 other");
    old.ask("erase 1");
    old.stop();

    let new = new_host(url);
    new.ask("ask 1 hello");
    new.ask("open");
    eventually("all results are handled", async || {
        new.ask("count think") == "0" && new.ask("count messages") == "0"
    })
    .await;
    assert_eq!(new.ask("show 1"), r#"[] ["hello"]"#);
    assert_eq!(new.ask("show 2"), r#"[] ["other"]"#);
}

fn new_host(url: &str) -> Run {
    let new = New.start("customer", url);
    new.ask("host");
    new
}
