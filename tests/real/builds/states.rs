//! The new build changes a key, a state or the path of a server.

use noex_testkit::{NodeGroup, PostgresServer, block_until};
use test_stores::wait::TIMEOUT;

use super::both_stores::on_both_stores;
use super::build::Build::{New, Old};
use super::build::{Build, Run, assert_has};
use crate::cli::program::noex;

on_both_stores! {
    fn contract_c102_a_build_that_swaps_the_fields_of_its_key_does_not_start() = swapped_key;
    fn contract_c102_a_build_with_another_type_of_key_does_not_start() = text_key;
    fn contract_c102_a_build_that_renames_a_field_does_not_start() = renamed_field;
    fn contract_c102_another_executable_with_the_same_protocol_does_not_start() = other_program;
    fn contract_c102_a_refused_build_starts_when_its_shape_is_accepted() = accepted_shape;
    fn contract_c102_the_old_build_keeps_a_field_of_the_new_one() = added_field;
    fn contract_c102_a_moved_server_keeps_its_state_under_the_printed_name() = moved_server;
    fn contract_c102_the_old_build_does_not_read_a_migrated_state() = migrated_state;
}

async fn swapped_key(url: &str) {
    let parts = ["`tenant` has moved", "user", "restore the key type"];
    assert_never_starts("swapped-key", url, &parts).await;
}

async fn text_key(url: &str) {
    let parts = ["another type", "tenant", "text", "restore the key type"];
    assert_never_starts("text-key", url, &parts).await;
}

async fn renamed_field(url: &str) {
    let parts = [
        "lost `euros` and gained `credit`",
        r#"#[serde(rename = "euros")]"#,
        r#"removed = ["euros"]"#,
        "format = 1",
    ];
    assert_never_starts("renamed", url, &parts).await;
}

async fn other_program(url: &str) {
    let parts = ["`euros`", "`logins`", "choose another `protocol`"];
    assert_never_starts("other-program", url, &parts).await;
}

async fn accepted_shape(url: &str) {
    store_euros(url);
    let log = New.refusal("renamed", url);
    let (_, rest) = log
        .split_once("noex store shapes STORE account --accept ")
        .unwrap();
    let id = &rest[..16];
    noex(&["store", "shapes", url, "account", "--accept", id])
        .await
        .unwrap();

    New.refusal("swapped-key", url);
    assert_eq!(
        once(New, "renamed", url, "add 3 3 7"),
        "Renamed { credit: 7 }"
    );
    let listed = shapes(url).await;
    assert_eq!(listed.lines().count(), 2, "{listed}");
    assert_has(listed.lines().last().unwrap(), &[id, "credit"]);
    assert_old_build_has_its_euros(url);
}

async fn added_field(url: &str) {
    store_euros(url);
    let added = once(New, "bonus", url, "add 1 2 50");
    assert_eq!(added, "WithBonus { euros: 500, bonus: 50 }");

    assert_eq!(
        once(Old, "account", url, "add 1 2 1"),
        "Account { euros: 501 }"
    );
    let kept = once(New, "bonus", url, "add 1 2 0");
    assert_eq!(kept, "WithBonus { euros: 501, bonus: 50 }");
    assert_eq!(shapes(url).await.lines().count(), 2);
}

async fn moved_server(url: &str) {
    let log = Old.refusal("unnamed", url);
    let (_, rest) = log
        .split_once("fn protocol() -> &'static str { \"")
        .unwrap();
    let (name, _) = rest.split_once('"').unwrap();
    // This is the default, under which a program without the check has stored its states.
    assert_eq!(name, "test_old_build::invoices::Unnamed");
    let mut old = Old.start(name, url);
    assert_eq!([(); 3].map(|()| old.ask("next")), ["1", "2", "3"]);
    old.stop();

    assert_has(&New.refusal("unnamed", url), &["must define its protocol"]);
    assert_eq!(once(New, name, url, "next"), "4");
    assert_has(&shapes(url).await, &[name, "last"]);
}

async fn migrated_state(url: &str) {
    store_euros(url);
    assert_eq!(
        once(New, "cents", url, "add 2 1 0"),
        "InCents { cents: 1200 }"
    );
    assert_has(&shapes(url).await, &["format 1", "from format 0"]);

    let old = Old.start("account", url);
    let error = old.try_ask("read 2 1").unwrap_err();
    assert_has(&error, &["has format 1, but this program has format 0"]);
    assert_eq!(old.ask("read 1 2"), "Some(Account { euros: 500 })");
}

/// Only one process can open a file.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c102_a_running_old_build_keeps_the_field_of_a_canary() {
    let server = PostgresServer::new().await;
    let url = server.url();
    let mut group = NodeGroup::default();
    let old = Run::new(group.spawn(Old.command("account", &url)));
    old.ask("add 0 0 1");

    let mut refused = group.spawn(New.command("renamed", &url));
    assert_eq!(refused.wait_within(TIMEOUT).code(), Some(1));
    assert_eq!(old.ask("add 0 0 1"), "Account { euros: 2 }");

    let mut canary = Run::new(group.spawn(New.command("bonus", &url)));
    let mut user = 0;
    block_until(TIMEOUT, "the canary hosts an account", || {
        user += 1;
        old.ask(&format!("add 1 {user} 50")).contains("bonus: 50")
    });
    canary.stop();
    assert_eq!(old.ask(&format!("add 1 {user} 1")), "Account { euros: 1 }");

    let new = Run::new(group.spawn(New.command("bonus", &url)));
    let kept = new.ask(&format!("read 1 {user}"));
    assert_eq!(kept, "Some(WithBonus { euros: 1, bonus: 50 })");
}

/// Checks that the new build is refused with these `parts`, and that it leaves no trace.
async fn assert_never_starts(argument: &str, url: &str, parts: &[&str]) {
    store_euros(url);
    let before = shapes(url).await;
    assert_eq!(before.lines().count(), 1, "{before}");
    assert_has(&before, &["account", "tenant", "user", "euros"]);

    let log = New.refusal(argument, url);
    assert_has(&log, &["would misread the stored states of `account`"]);
    assert_has(&log, parts);
    assert_eq!(shapes(url).await, before);
    assert_old_build_has_its_euros(url);
}

fn store_euros(url: &str) {
    let mut old = Old.start("account", url);
    old.ask("add 1 2 500");
    old.ask("add 2 1 12");
    old.stop();
}

fn assert_old_build_has_its_euros(url: &str) {
    let old = Old.start("account", url);
    assert_eq!(old.ask("add 1 2 0"), "Account { euros: 500 }");
    assert_eq!(old.ask("add 2 1 0"), "Account { euros: 12 }");
}

/// Runs a build for one command.
fn once(build: Build, argument: &str, url: &str, command: &str) -> String {
    let mut run = build.start(argument, url);
    let answer = run.ask(command);
    run.stop();
    answer
}

async fn shapes(url: &str) -> String {
    noex(&["store", "shapes", url]).await.unwrap()
}
