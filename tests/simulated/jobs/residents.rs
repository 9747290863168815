//! Queues that move while their attempts still run.

use std::time::Duration;

use noex::Share;
use noex::job::{JobError, JobId};
use noex::testing::TestCluster;
use noex_core::{EventKind, ExitReason};
use noex_testkit::{eventually_within, quick_or_thorough};
use tokio::time::{Instant, sleep};

use crate::agent::Function::{Answer, Local, Plain, Solo};
use crate::agent::Part::{Fail, Hang, Large, Many, Nested, Panic, Step};
use crate::agent::{
    Function, KEY_LIMIT, LIMIT_PER_NODE, Part, TIMEOUT, agency, all_of, ask, calls_of, cancel,
    deploy, drain, finish, nodes_of, record, remainder, runs_of,
};
use crate::lab::{events, millis, run_name, secs, store_of, until};

const LONG: Duration = secs(20);

/// Returns when the job has begun.
async fn begin(net: &TestCluster, function: Function, tenant: u32, parts: Vec<Part>) -> JobId {
    let id = ask(net, function, tenant, parts).await;
    until(|| calls_of(id) > 0).await;
    id
}

/// Drains a host, and waits until it has no queue, and this many residents.
async fn leave(net: &TestCluster, name: &str, residents: usize) {
    drain(net, name);
    let has_left = async || remainder(net, name).await == (0, residents);
    eventually_within(secs(2), "the queues have left", has_left).await;
}

/// Returns a cluster in which a job runs on "b", and its queue on "c".
async fn with_resident(function: Function, parts: Vec<Part>) -> (TestCluster, JobId) {
    let net = agency(0).await;
    let id = begin(&net, function, 0, parts).await;
    deploy(&net, "c").await;
    leave(&net, "b", 1).await;
    (net, id)
}

fn has_ended(id: JobId) -> bool {
    runs_of(id)[0].ended.is_some()
}

#[tokio::test(start_paused = true)]
async fn contract_c94_a_rolling_deployment_repeats_no_step_and_other_tenants_begin_meanwhile() {
    let net = agency(0).await;
    let mut answers = Vec::new();
    for (old, new) in [("b", "c"), ("c", "d"), ("d", "e")] {
        for _answer in 0..4 {
            let tenant = (answers.len() / KEY_LIMIT) as u32;
            answers.push(begin(&net, Answer, tenant, vec![Step(secs(8))]).await);
        }
        deploy(&net, new).await;

        let node = net.node(old);
        let questions = async {
            for tenant in 100..106 {
                let asked = Instant::now();
                let id = begin(&net, Answer, tenant, vec![Step(millis(10))]).await;
                assert!(asked.elapsed() < secs(2), "{:?}", asked.elapsed());
                assert_eq!(nodes_of(id), new);
                sleep(secs(1)).await;
            }
        };
        tokio::join!(node.finish_steps(secs(60)), questions);
        assert!(answers.iter().all(|id| has_ended(*id)));
        assert_eq!(events(&net, old, EventKind::UncleanStop), 0);
        net.stop(old).await;
    }

    let results = finish(&net).await;
    assert!(answers.iter().all(|id| results[id] == Ok(1)));
    assert_eq!(answers.iter().map(|id| calls_of(*id)).sum::<usize>(), 12);
}

#[tokio::test(start_paused = true)]
async fn idle_queues_move_to_a_successor_that_starts_while_the_only_host_finishes_a_step() {
    let net = agency(0).await;
    let long = begin(&net, Solo, 0, vec![Step(LONG)]).await;
    let successor = async {
        sleep(secs(2)).await;
        deploy(&net, "c").await;
        for function in [Answer, Plain, Local] {
            let asked = Instant::now();
            let id = begin(&net, function, 1, vec![Step(millis(10))]).await;
            assert!(asked.elapsed() < secs(2), "{:?}", asked.elapsed());
            assert_eq!(nodes_of(id), "c");
        }
        assert!(!has_ended(long));
    };
    let node = net.node("b");
    tokio::join!(node.finish_steps(secs(60)), successor);
    net.stop("b").await;

    assert_eq!(finish(&net).await[&long], Ok(1));
    assert_eq!(calls_of(long), 1);
}

#[tokio::test(start_paused = true)]
async fn contract_c94_the_limit_of_a_key_counts_its_residents_and_its_filed_jobs_keep_their_turns()
{
    let net = agency(0).await;
    let mut ids = Vec::new();
    for _job in 0..KEY_LIMIT + 2 {
        ids.push(ask(&net, Answer, 0, vec![Step(LONG)]).await);
    }
    deploy(&net, "c").await;
    leave(&net, "b", KEY_LIMIT).await;
    ids.push(ask(&net, Answer, 0, vec![Step(secs(1))]).await);

    assert_eq!(finish(&net).await.len(), ids.len());
    let nodes = String::from_iter(ids.iter().map(|id| nodes_of(*id)));
    assert_eq!(nodes, "bbbccc");
    assert!(ids.is_sorted_by_key(|id| runs_of(*id)[0].began));
}

#[tokio::test(start_paused = true)]
async fn contract_c94_a_limit_of_one_holds_in_a_split_and_the_step_is_kept() {
    let (net, first) = with_resident(Solo, vec![Step(LONG)]).await;
    let second = ask(&net, Solo, 0, vec![Step(secs(1))]).await;
    net.split(&["b"]);

    until(|| calls_of(second) == 1).await;
    assert!(runs_of(second)[0].began >= runs_of(first)[0].began + LONG);
    net.heal();
    assert_eq!(finish(&net).await, [(first, Ok(1)), (second, Ok(1))].into());
    assert_eq!(nodes_of(first), "b");
}

#[tokio::test(start_paused = true)]
async fn contract_c94_a_limit_of_one_lets_no_job_pass_between_the_steps_of_a_resident() {
    let (net, first) = with_resident(Solo, vec![Step(secs(5)), Step(secs(1))]).await;
    let second = ask(&net, Solo, 0, vec![Step(secs(1))]).await;
    assert_eq!(finish(&net).await.len(), 2);
    let runs = record(|record| record.runs.clone());
    assert_eq!(
        Vec::from_iter(runs.iter().map(|run| run.job)),
        [first, first, second]
    );
}

#[tokio::test(start_paused = true)]
async fn contract_c94_a_limit_of_one_holds_if_the_old_node_also_loses_the_store() {
    let (net, first) = with_resident(Solo, vec![Step(LONG)]).await;
    let second = ask(&net, Solo, 0, vec![Step(secs(1))]).await;
    net.split(&["b"]);
    net.cut_store("b");

    until(|| nodes_of(first) == "bc").await;
    net.heal();
    assert_eq!(finish(&net).await, [(first, Ok(1)), (second, Ok(1))].into());
    assert_eq!(remainder(&net, "b").await, (0, 0));
}

#[tokio::test(start_paused = true)]
async fn contract_c94_a_cancellation_reaches_a_resident() {
    let (net, id) = with_resident(Answer, vec![Hang]).await;
    let asked = Instant::now();
    cancel(&net, id).await;
    until(|| has_ended(id)).await;
    assert!(asked.elapsed() < secs(1), "{:?}", asked.elapsed());

    assert_eq!(finish(&net).await, [(id, Err(JobError::Cancelled))].into());
    assert_eq!(nodes_of(id), "b");
}

#[tokio::test(start_paused = true)]
async fn contract_c94_a_parked_resident_is_interrupted_and_keeps_its_steps() {
    // With 20 steps before them, those of the resident are in a series.
    for earlier in [0, 20] {
        let (net, id) = with_resident(Solo, vec![Many(earlier), Nested(10)]).await;
        let store = store_of(&net);
        let asked = Instant::now();
        let solo = all_of("solo");
        let interrupted = async {
            until(|| has_ended(id)).await;
            assert!(asked.elapsed() < secs(2), "{:?}", asked.elapsed());
        };
        assert_eq!(
            tokio::join!(store.park_messages(&solo), interrupted).0,
            Ok(1)
        );

        let next = begin(&net, Solo, 0, vec![Step(secs(1))]).await;
        until(|| has_ended(next)).await;
        assert_eq!(nodes_of(id), "b");
        assert_eq!(store.retry_messages(&solo).await, Ok(1));
        assert_eq!(finish(&net).await[&id], Ok(earlier + 1));
        assert_eq!(nodes_of(id), "bc");
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c94_a_discarded_resident_is_interrupted_and_leaves_no_row() {
    // With 14 steps before them, those of the resident begin a series.
    for earlier in quick_or_thorough(vec![14], vec![0, 14, 20]) {
        let (net, id) = with_resident(Solo, vec![Many(earlier), Nested(30)]).await;
        assert_eq!(
            store_of(&net).discard_messages(&all_of("solo")).await,
            Ok(1)
        );
        let discarded = Instant::now();
        let next = begin(&net, Solo, 0, vec![Step(secs(1))]).await;
        assert!(discarded.elapsed() < secs(2), "{:?}", discarded.elapsed());

        let told = Err(JobError::GaveUp("an operator has discarded it".into()));
        assert_eq!(finish(&net).await, [(id, told), (next, Ok(1))].into());
        assert_eq!(nodes_of(id), "b");
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c94_a_drain_and_a_later_stop_wait_for_residents() {
    let (net, id) = with_resident(Plain, vec![Step(LONG), Step(secs(1))]).await;
    sleep(LONG / 2).await;
    assert_eq!(remainder(&net, "b").await, (0, 1));

    net.node("b").finish_steps(secs(60)).await;
    assert!(runs_of(id)[0].began.elapsed() >= LONG);
    assert!(runs_of(id)[0].began.elapsed() < LONG + secs(1));
    assert_eq!(remainder(&net, "b").await, (0, 0));
    net.stop("b").await;

    assert_eq!(finish(&net).await[&id], Ok(2));
    assert_eq!((nodes_of(id), calls_of(id)), ("bc".into(), 2));
}

#[tokio::test(start_paused = true)]
async fn contract_c94_a_stop_gives_residents_the_time_of_its_handover_and_counts_no_failure() {
    let net = agency(0).await;
    deploy(&net, "c").await;
    leave(&net, "c", 0).await;
    let short = begin(&net, Plain, 0, vec![Step(secs(4))]).await;
    let failing = begin(&net, Plain, 0, vec![Fail(secs(4)), Step(LONG)]).await;
    let long = begin(&net, Plain, 0, vec![Step(LONG)]).await;
    net.node("c").set_share(Share::OFF);
    leave(&net, "b", 3).await;

    let asked = Instant::now();
    net.stop("b").await;
    assert!((secs(9)..secs(10)).contains(&asked.elapsed()));
    until(|| nodes_of(long) == "bc" && nodes_of(failing) == "bc").await;
    let list = async || {
        store_of(&net)
            .messages(&all_of("plain"), None)
            .await
            .unwrap()
    };
    // The short job has a queue of its own, which can be the last one to commit.
    eventually_within(secs(1), "the short job has ended", async || {
        list().await.len() < 3
    })
    .await;
    let errors = Vec::from_iter(list().await.into_iter().map(|job| job.error));
    assert_eq!(errors, [None, None]);

    assert_eq!(finish(&net).await.len(), 3);
    assert_eq!(nodes_of(short), "b");
}

#[tokio::test(start_paused = true)]
async fn contract_c94_if_the_old_node_dies_only_its_open_steps_begin_again() {
    let (net, id) = with_resident(Answer, vec![Many(20), Nested(10)]).await;
    let other = begin(&net, Answer, 0, vec![Step(LONG)]).await;
    until(|| calls_of(id) == 26).await;
    record(|record| record.excused.push(run_name(&net.node("b"))));
    net.kill("b");

    let killed = Instant::now();
    until(|| nodes_of(id) == "bc").await;
    assert!(killed.elapsed() < secs(5), "{:?}", killed.elapsed());
    assert_eq!(finish(&net).await, [(id, Ok(21)), (other, Ok(1))].into());
    assert_eq!((calls_of(id), calls_of(other)), (31 + 2, 1));
}

#[tokio::test(start_paused = true)]
async fn contract_c94_residents_outlast_further_moves_and_the_death_of_the_new_node() {
    let (net, id) = with_resident(Solo, vec![Many(20), Nested(25), Step(secs(1))]).await;
    let next = ask(&net, Solo, 0, vec![Step(secs(1))]).await;
    deploy(&net, "d").await;
    leave(&net, "c", 0).await;
    sleep(secs(2)).await;

    // The queue has to return to the node of its resident.
    net.stop("c").await;
    net.kill("d");
    assert_eq!(finish(&net).await, [(id, Ok(22)), (next, Ok(1))].into());
    assert_eq!((nodes_of(id), calls_of(id)), ("bb".into(), 47));
}

#[tokio::test(start_paused = true)]
async fn contract_c94_nodes_that_all_stop_at_once_keep_their_steps_and_wait_no_longer() {
    let (net, first) = with_resident(Answer, vec![Nested(10)]).await;
    let second = begin(&net, Answer, 0, vec![Large(secs(5), 200 << 10)]).await;
    net.node("b").set_share(Share::OFF);
    net.settle().await;

    let stop = async |name| {
        net.node(name).finish_steps(secs(60)).await;
        net.stop(name).await;
    };
    tokio::join!(stop("b"), stop("c"));
    assert!(runs_of(first)[0].began.elapsed() < secs(12));

    deploy(&net, "d").await;
    let results = finish(&net).await;
    assert_eq!(results, [(first, Ok(1)), (second, Ok(200 << 10))].into());
    assert_eq!(
        (nodes_of(first), nodes_of(second)),
        ("b".into(), "c".into())
    );
}

#[tokio::test(start_paused = true)]
async fn contract_c94_a_resident_that_fails_panics_or_hangs_is_retried_on_the_new_node() {
    for part in [Fail(secs(5)), Panic(secs(5)), Hang] {
        let time = if matches!(part, Hang) {
            TIMEOUT
        } else {
            secs(5)
        };
        let (net, id) = with_resident(Solo, vec![part]).await;
        assert_eq!(finish(&net).await[&id], Ok(1));

        let runs = runs_of(id);
        assert_eq!(nodes_of(id), "bc");
        assert!(runs[1].began > runs[0].began + time);
        assert_eq!(events(&net, "c", EventKind::JobFailed), 1);
        assert_eq!(remainder(&net, "b").await, (0, 0));
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c94_a_slow_store_that_loses_replies_only_delays_a_resident() {
    let (net, id) = with_resident(Solo, vec![Nested(20)]).await;
    let next = ask(&net, Solo, 0, vec![Step(secs(1))]).await;
    net.set_store_round_trip(millis(200));
    net.set_store_failure_rate(0.1);
    until(|| has_ended(id)).await;
    net.set_store_failure_rate(0.0);

    assert_eq!(finish(&net).await, [(id, Ok(1)), (next, Ok(1))].into());
    assert_eq!((nodes_of(id), calls_of(id)), ("b".into(), 21));
}

#[tokio::test(start_paused = true)]
async fn contract_c94_residents_take_no_place_of_the_new_node() {
    let net = agency(0).await;
    for _job in 0..LIMIT_PER_NODE {
        begin(&net, Local, 0, vec![Step(LONG)]).await;
    }
    deploy(&net, "c").await;
    leave(&net, "b", LIMIT_PER_NODE).await;

    // These go to all queues.
    let asked = Instant::now();
    for _job in 0..16 {
        begin(&net, Local, 0, vec![Step(millis(10))]).await;
    }
    assert!(asked.elapsed() < secs(2), "{:?}", asked.elapsed());
    assert_eq!(finish(&net).await.len(), LIMIT_PER_NODE + 16);
}

#[tokio::test(start_paused = true)]
async fn a_queue_that_is_killed_at_any_moment_of_leaving_frees_its_places() {
    let net = agency(0).await;
    deploy(&net, "c").await;
    net.set_store_round_trip(millis(20));
    // It is asked after 100 ms, and then makes some requests.
    for moment in quick_or_thorough(8..10, 4..13) {
        net.node("b").set_share(Share::OFF);
        leave(&net, "c", 0).await;
        let id = begin(&net, Solo, 0, vec![Nested(2)]).await;
        let node = net.node("b");
        let queue = node.registry().whereis("noex.job:agent/solo/0").unwrap();
        let process = node.local().process_summary(queue);
        assert!(process.is_some(), "it runs on this node");

        net.node("c").set_share(Share::OFF);
        drain(&net, "b");
        sleep(millis(20 * moment)).await;
        node.local().end_process(queue, ExitReason::Killed);
        assert_eq!(finish(&net).await[&id], Ok(1));
    }
}
