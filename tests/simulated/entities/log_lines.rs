//! What a program with its own `fmt` subscriber sees: one line for each cause, and no forged lines.

use futures_util::future::join_all;
use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use noex_core::{EventKind, report};
use test_servers::lists::{events, host, lists, secs};
use test_servers::log::{Log, field};
use tokio::time::sleep;

struct Cart;

#[noex::server(entity)]
impl Cart {
    fn init(_key: String) -> Self {
        Self
    }

    #[cast]
    fn fail(&mut self, reason: String) -> Flow {
        Flow::Stop(ExitReason::error(reason))
    }

    #[call]
    fn ping(&self) {}
}

async fn carts() -> TestCluster {
    let net = cluster(1).await;
    net.run_on("a", Cart::host(()).start()).await.unwrap();
    sleep(secs(1)).await;
    net
}

/// Makes the carts below `count` fail, and waits until they have.
async fn fail(net: &TestCluster, count: u32, reason: impl Fn(u32) -> String) {
    let fail = async |number| {
        let cart = Cart::of(word(number));
        cart.fail(reason(number)).unwrap();
        cart.ping().await.unwrap();
    };
    net.run_on("a", join_all((0..count).map(fail))).await;
}

/// Returns a different word without digits for each number.
fn word(number: u32) -> String {
    let digits = number.to_string().into_bytes().into_iter();
    digits.map(|it| char::from(it - b'0' + b'q')).collect()
}

#[tokio::test(start_paused = true)]
async fn contract_c74_one_cause_is_one_line_and_one_count_and_hides_no_other_cause() {
    let ((log, _guard), net) = (Log::start(), carts().await);
    fail(&net, 200, |it| format!("no {:?} in row {it}", word(it))).await;
    fail(&net, 1, |_| "disk full".into()).await;
    assert_eq!(log.counts("in row"), [1]);
    assert_eq!(log.counts("disk full"), [1]);
    assert_eq!(events(&net, "a", EventKind::EntityFailed), 201);

    sleep(secs(12)).await;
    assert_eq!(log.counts("in row"), [1, 199]);
    assert_eq!(log.counts("disk full"), [1]);

    // A cause that was away for a minute is new again.
    sleep(secs(61)).await;
    fail(&net, 1, |_| "no \"q\" in row 0".into()).await;
    assert_eq!(log.counts("in row"), [1, 199, 1]);
}

#[tokio::test(start_paused = true)]
async fn a_cause_that_lasts_has_one_line_a_minute_and_the_rest_when_the_node_stops() {
    let ((log, _guard), net) = (Log::start(), carts().await);
    for _ in 0..100 {
        fail(&net, 1, |_| "disk full".into()).await;
        sleep(secs(1)).await;
    }
    assert_eq!(log.counts("disk full").len(), 3);
    net.stop("a").await;
    assert_eq!(log.counts("disk full").iter().sum::<u64>(), 100);
}

#[tokio::test(start_paused = true)]
async fn contract_c74_reasons_that_all_differ_share_a_line_and_are_all_counted() {
    let ((log, _guard), net) = (Log::start(), carts().await);
    fail(&net, 200, |it| format!("token x{}", word(it))).await;
    sleep(secs(12)).await;
    let counts = log.counts("entity_failed");
    assert_eq!((counts.len(), counts.iter().sum()), (10, 200_u64));
    assert_eq!(log.counts("mixed_causes=true"), [191]);
}

#[tokio::test(start_paused = true)]
async fn the_subjects_with_their_own_lines_are_limited_but_each_lost_state_is_named() {
    let ((log, _guard), net) = (Log::start(), cluster(1).await);
    let node = net.node("a").local().clone();
    for child in 0..200_u32 {
        report!(warn, node, EventKind::ChildFailed, child, "failed");
        report!(warn, node, EventKind::StateLost, key = child, "lost");
    }
    sleep(secs(12)).await;
    let counts = log.counts("child_failed");
    assert_eq!((counts.len(), counts.iter().sum()), (66, 200_u64));
    assert_eq!(log.counts("state_lost"), [1; 200]);
}

#[tokio::test(start_paused = true)]
async fn keys_that_only_the_log_records_are_not_folded() {
    let ((log, _guard), net) = (Log::start(), cluster(1).await);
    let node = net.node("a").local().clone();
    for key in 0..3_u32 {
        report!(error, node, EventKind::StateNotStored, key, "not stored");
        report!(
            warn,
            node,
            EventKind::ViewFailed,
            #[unfolded]
            key,
            "refused"
        );
        report!(warn, node, EventKind::ViewFailed, key, "left out");
    }
    sleep(secs(12)).await;
    assert_eq!(log.counts("not stored"), [1; 3]);
    assert_eq!(log.counts("refused"), [1; 3]);
    assert_eq!(log.counts("left out"), [1, 2]);
}

#[tokio::test(start_paused = true)]
async fn the_statements_of_a_migration_end_each_line_and_are_not_changed() {
    let ((log, _guard), net) = (Log::start(), cluster(1).await);
    let node = net.node("a").local().clone();
    let error = "a\nb";
    let sql = r#"SET a = "My shop"; DO $$ 'b\c' $$;"#.repeat(99);
    for _ in 0..2 {
        report!(warn, node, EventKind::StoreNotMigrated, %error, "run it"; %sql);
    }
    let end = format!(" event=store_not_migrated sql={sql}");
    let lines = log.lines("run it");
    assert_eq!(lines.iter().filter(|it| it.ends_with(&end)).count(), 2);
}

#[tokio::test(start_paused = true)]
async fn panics_at_different_places_are_different_causes_and_numbers_add_up() {
    let ((log, _guard), net) = (Log::start(), cluster(1).await);
    let node = net.node("a").local().clone();
    for line in [7, 7, 7, 8] {
        let reason = format!("panicked at src/a.rs:{line}:1: no");
        let dropped = 5_u64;
        report!(warn, node, EventKind::EntityFailed, reason, dropped, "bad");
    }
    sleep(secs(12)).await;
    assert_eq!(log.counts("a.rs:8"), [1]);
    assert_eq!(log.counts("a.rs:7"), [1, 2]);
    assert_eq!(field(&log.lines("repeated=2")[0], "dropped"), Some(10));
}

#[tokio::test(start_paused = true)]
async fn the_slots_that_a_node_takes_over_are_added_up() {
    let ((log, _guard), net) = (Log::start(), lists(&["a"]).await);
    host(&net, "b").await;
    sleep(secs(200)).await;
    let lines = log.lines("took over slots");
    let slots = lines.iter().filter_map(|line| field(line, "slots"));
    assert!(lines.len() <= 3, "{lines:#?}");
    assert_eq!(slots.sum::<u64>(), 512, "{lines:#?}");
}

#[tokio::test(start_paused = true)]
async fn contract_c74_names_and_reasons_forge_no_line_in_a_subscriber_of_the_program() {
    const BAD: &str = "a\nERROR forged\r\u{1b}[2J\u{9b}\u{2028}\u{202e}";
    let ((log, _guard), net) = (Log::start(), carts().await);
    let start = async {
        Cart::of(BAD.to_owned()).fail(BAD.into()).unwrap();
        let task = || ChildSpec::task(BAD, || async {});
        let spread = DistributedSupervisor::builder(BAD).child(task());
        spread.start().await.unwrap();
        let named = || Agent::start(|| ()).name(Global(BAD));
        let twins = [BAD.to_owned(), format!("{BAD}2")].map(|id| ChildSpec::new(id, named));
        let [first, second] = twins;
        let local = Supervisor::builder().child(first).child(second);
        local.start().await.unwrap();
    };
    net.run_on("a", start).await;
    sleep(secs(5)).await;
    for words in ["entity failed", "starting children", "child has ended"] {
        assert!(log.lines(words)[0].contains(r"a\nERROR forged"), "{words}");
    }
    assert!(log.lines("child stands by")[0].contains(r"a\nERROR forged"));
    for line in log.lines("") {
        let is_forged = line.starts_with("ERROR");
        assert!(!is_forged && line.is_ascii() && !line.contains(['\r', '\u{1b}']));
    }
}

#[test]
fn the_error_of_a_failed_start_is_not_clipped() {
    let (log, _guard) = Log::start();
    let statements = "CREATE TABLE t (); ".repeat(500);
    report!(error, EventKind::ProgramFailed, "run {statements}GRANT");
    assert_eq!(log.lines("(); GRANT").len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_huge_reason_is_clipped() {
    let ((log, _guard), net) = (Log::start(), carts().await);
    fail(&net, 1, |_| "é".repeat(50_000)).await;
    let [line] = log.lines("éé").try_into().unwrap();
    assert!(line.len() < 5_000, "{}", line.len());
    assert!(line.contains("more bytes)") && line.contains("event=entity_failed"));
}
