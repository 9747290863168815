//! Jobs that work: their steps, their results, limits and cancellation.

use noex::job::JobError;
use noex::prelude::*;
use noex::testing::{crash_at_each_commit, delivered};
use noex_core::EventKind;
use tokio::time::{Instant, sleep};

use crate::lab::Function::{Abortable, Limited, Plain};
use crate::lab::{
    Act, LIMIT, Lab, LabClient, TIMEOUT, World, add_host, attempts, done, effects, events,
    final_results, laboratory, millis, results, secs, slow_step, step, store_of, submit,
    submit_all, world,
};

#[tokio::test(start_paused = true)]
async fn contract_c77_a_finished_step_never_runs_again_and_the_result_arrives_once() {
    let net = laboratory(0, &["b", "c"]).await;
    let script = vec![
        step("reserve"),
        Act::FailUntil("charge".into(), 2),
        step("ship"),
    ];
    let id = submit(&net, Plain, script).await;
    assert_eq!(final_results(&net).await, [done(id)]);
    assert_eq!(
        effects(id),
        ["reserve", "charge", "charge", "charge", "ship"]
    );
    let ids = world(|world| Vec::from_iter(world.effects.iter().map(|effect| effect.id)));
    assert!(ids[1] == ids[2] && ids[2] == ids[3] && ids[0] != ids[1] && ids[3] != ids[4]);
    let numbers = world(|world| Vec::from_iter(world.attempts.iter().map(|attempt| attempt.1)));
    assert_eq!(numbers, [1, 2, 3]);
}

#[tokio::test(start_paused = true)]
async fn a_job_begins_at_once_on_any_node_and_its_owner_goes_on_answering() {
    let net = laboratory(0, &["b", "c"]).await;
    sleep(secs(20)).await;
    for _queue in 0..8 {
        let id = submit(&net, Plain, vec![slow_step("ask", secs(10))]).await;
        sleep(millis(30)).await;
        assert_eq!(attempts(id).len(), 1);
    }
    let began = Instant::now();
    assert_eq!(results(&net).await, []);
    assert!(began.elapsed() < millis(50));
    assert_eq!(final_results(&net).await.len(), 8);
}

#[tokio::test(start_paused = true)]
async fn jobs_that_keep_storing_steps_delay_no_new_one() {
    let net = laboratory(0, &["b"]).await;
    let busy =
        |job: u64| (0..60).map(move |number| slow_step(&number.to_string(), millis(3 + job % 7)));
    submit_all(
        &net,
        Plain,
        Vec::from_iter((0..80).map(|job| busy(job).collect())),
    )
    .await;
    sleep(millis(100)).await;
    let ids = submit_all(&net, Plain, vec![Vec::new(); 8]).await;
    sleep(millis(40)).await;
    assert!(ids.iter().all(|id| attempts(*id).len() == 1));
}

#[tokio::test(start_paused = true)]
async fn a_job_is_only_stored_with_the_commit_of_its_owner() {
    let net = laboratory(0, &["b"]).await;
    let lab = Lab::of(0);
    net.run_on("a", lab.submit_and_fail()).await.unwrap_err();
    sleep(secs(5)).await;
    assert_eq!(world(|world| world.attempts.len()), 0);
}

#[tokio::test(start_paused = true)]
async fn steps_run_at_the_same_time_and_each_one_restarts_the_time_limit() {
    let net = laboratory(0, &["b"]).await;
    let almost = TIMEOUT - millis(100);
    let both = Act::Both("left".into(), "right".into());
    let script = vec![both, slow_step("1", almost), slow_step("2", almost)];
    let began = Instant::now();
    let id = submit(&net, Plain, script).await;
    assert_eq!(final_results(&net).await, [done(id)]);
    assert_eq!(effects(id), ["left", "right", "1", "2"]);
    assert!(began.elapsed() < 2 * TIMEOUT + secs(1));
}

#[tokio::test(start_paused = true)]
async fn an_outage_of_the_store_fails_no_attempt() {
    let net = laboratory(0, &["b"]).await;
    let id = submit(&net, Plain, vec![slow_step("1", secs(1)), step("2")]).await;
    sleep(millis(500)).await;
    net.cut_store("a");
    net.cut_store("b");
    sleep(3 * TIMEOUT).await;
    net.heal();
    assert_eq!(final_results(&net).await, [done(id)]);
    assert_eq!(attempts(id).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn contract_c77_a_limit_holds_in_the_cluster_and_the_oldest_job_is_first() {
    let net = laboratory(0, &["b", "c", "d"]).await;
    let mut ids = Vec::new();
    for round in 0..12 {
        let lab = Lab::of(round % 4);
        let submit = lab.submit(Limited, vec![vec![slow_step("charge", secs(1))]; 5]);
        ids.extend(net.run_on("a", submit).await.unwrap());
    }
    for host in ["b", "c", "d"] {
        net.stop(host).await;
        add_host(&net, host).await;
    }
    net.run_on("a", delivered()).await;
    let begun = world(|world| Vec::from_iter(world.attempts.iter().map(|attempt| attempt.0)));
    assert_eq!(begun, ids);
    assert_eq!(world(|world| world.limited_max), LIMIT);
}

#[tokio::test(start_paused = true)]
async fn a_delay_frees_the_place_of_a_job() {
    let net = laboratory(0, &["b"]).await;
    let waiting = submit_all(&net, Limited, vec![vec![Act::FailAfter(secs(100))]; LIMIT]).await;
    let id = submit(&net, Limited, Vec::new()).await;
    sleep(millis(200)).await;
    assert_eq!(results(&net).await, [done(id)]);
    assert_eq!(final_results(&net).await.len(), LIMIT + 1);
    let times = attempts(waiting[0]);
    assert!(
        (secs(100)..secs(126)).contains(&(times[1] - times[0])),
        "{times:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn more_jobs_than_fit_into_the_queues_all_end() {
    let net = laboratory(0, &["b"]).await;
    let began = Instant::now();
    submit_all(&net, Limited, vec![Vec::new(); 600]).await;
    sleep(secs(2)).await;
    assert_eq!(world(|world| world.attempts.len()), 600);
    assert_eq!(final_results(&net).await.len(), 600);
    assert!(began.elapsed() < secs(4), "{:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn only_a_job_that_has_not_begun_is_cancelled() {
    let net = laboratory(0, &["b", "c"]).await;
    let lab = Lab::of(0);
    let at_once = net.run_on("a", lab.submit_and_cancel()).await.unwrap();
    let mut scripts = vec![vec![Act::FailAfter(secs(8))]];
    scripts.extend(vec![vec![slow_step("charge", secs(5))]; LIMIT + 2]);
    let ids = submit_all(&net, Limited, scripts).await;
    sleep(millis(100)).await;
    let [failed, running, .., waiting, foreign] = ids[..] else {
        unreachable!()
    };
    for id in [failed, running, waiting, waiting] {
        net.run_on("a", lab.cancel(id)).await.unwrap();
    }
    let other = Lab::of(1);
    net.run_on("a", other.cancel(foreign)).await.unwrap();

    let mut all = final_results(&net).await;
    assert_eq!(all.len(), ids.len() + 1);
    all.retain(|(_, result)| result.is_err());
    let cancelled = [at_once, waiting].map(|id| (id, Err(JobError::Cancelled)));
    assert_eq!(all, cancelled);
    assert_eq!(
        events(&net, "b", EventKind::JobNotCancelled)
            + events(&net, "c", EventKind::JobNotCancelled),
        2
    );
    assert!(attempts(at_once).is_empty() && attempts(waiting).is_empty());
}

#[tokio::test(start_paused = true)]
async fn an_abortable_job_is_cancelled_while_it_runs_or_waits_for_a_retry() {
    let net = laboratory(0, &["b"]).await;
    let scripts = vec![
        vec![step("first"), Act::Hang],
        vec![Act::FailAfter(secs(100))],
    ];
    let ids = submit_all(&net, Abortable, scripts).await;
    sleep(secs(1)).await;
    let lab = Lab::of(0);
    for id in &ids {
        net.run_on("a", lab.cancel(*id)).await.unwrap();
        sleep(millis(100)).await;
        assert_eq!(
            results(&net).await.pop(),
            Some((*id, Err(JobError::Cancelled)))
        );
    }
    assert_eq!(final_results(&net).await.len(), 2);
    assert_eq!(world(|world| world.attempts.len()), 2);
}

#[tokio::test(start_paused = true)]
async fn a_job_outlives_its_owner_and_its_result_does_not_make_it_again() {
    let net = laboratory(0, &["b"]).await;
    let id = submit(
        &net,
        Plain,
        vec![slow_step("wait", secs(2)), step("refund")],
    )
    .await;
    let lab = Lab::of(0);
    net.run_on("a", lab.delete()).await.unwrap();
    net.run_on("a", delivered()).await;
    assert_eq!(effects(id), ["wait", "refund"]);
    assert!(store_of(&net).read::<Lab>(0).await.unwrap().is_none());
    assert_eq!(events(&net, "b", EventKind::JobResultDropped), 1);
}

#[tokio::test(start_paused = true)]
async fn an_owner_that_cancels_its_job_and_deletes_itself_causes_no_warning() {
    let net = laboratory(0, &["b"]).await;
    let id = submit(&net, Abortable, vec![slow_step("wait", secs(20))]).await;
    let lab = Lab::of(0);
    net.run_on("a", lab.cancel_and_delete(id)).await.unwrap();
    net.run_on("a", delivered()).await;
    assert!(store_of(&net).read::<Lab>(0).await.unwrap().is_none());
    assert_eq!(events(&net, "b", EventKind::JobResultDropped), 0);
}

#[tokio::test(start_paused = true)]
async fn a_stop_lets_short_attempts_end_and_interrupts_long_ones_without_a_warning() {
    for hosts in [&["b"][..], &["b", "c"]] {
        let net = laboratory(0, hosts).await;
        sleep(secs(20)).await;
        let short = submit_all(&net, Plain, vec![vec![slow_step("1", secs(2))]; 8]).await;
        let script = vec![step("1"), slow_step("2", secs(20))];
        let long = submit_all(&net, Plain, vec![script; 8]).await;
        sleep(millis(100)).await;
        let node = net.node("b");
        node.local().keep_events();
        tokio::join!(net.stop("b"), async {
            for _job in 0..10 {
                let lab = Lab::of(1);
                let submit = lab.submit(Plain, vec![Vec::new()]).timeout(millis(200));
                drop(net.run_on("a", submit).await);
                sleep(millis(100)).await;
            }
        });
        let usual = [
            EventKind::ChildrenClaimed,
            EventKind::SlotsMoved,
            EventKind::NodeUp,
        ];
        let mut warnings = node.local().events();
        warnings.retain(|event| !usual.contains(&event.kind));
        assert!(warnings.is_empty(), "{warnings:?}");
        add_host(&net, "b").await;
        assert_eq!(final_results(&net).await.len(), 16);
        assert!(short.iter().all(|id| effects(*id) == ["1"]));
        let long = Vec::from_iter(long.into_iter().map(effects));
        assert!(
            long.iter()
                .any(|steps| steps.starts_with(&["1", "2", "2"].map(String::from))),
            "{hosts:?}: {long:?}"
        );
        assert_eq!(events(&net, "b", EventKind::JobFailed), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_crash_a_job_goes_on_without_waiting_for_its_time_limit() {
    let net = laboratory(0, &["b"]).await;
    let id = submit(&net, Plain, vec![step("1"), slow_step("2", secs(1))]).await;
    sleep(millis(500)).await;
    net.kill("b");
    let killed = Instant::now();
    add_host(&net, "c").await;
    assert_eq!(final_results(&net).await, [done(id)]);
    assert_eq!(effects(id), ["1", "2", "2"]);
    assert!(killed.elapsed() < secs(7), "{:?}", killed.elapsed());
}

#[tokio::test(start_paused = true)]
async fn contract_c77_the_crash_test_finds_a_request_that_is_not_safe_to_repeat() {
    let host_all = async || {
        Lab::host(()).await.unwrap();
    };
    let repeated = std::cell::RefCell::new(std::collections::BTreeSet::new());
    crash_at_each_commit(host_all, async || {
        world(|world| *world = World::default());
        let script = vec![step("reserve"), step("charge"), step("ship")];
        let lab = Lab::of(0);
        let id = lab.submit(Plain, vec![script]).once().await.unwrap()[0];
        delivered().await;
        assert_eq!(lab.results().once().await, Ok(vec![done(id)]));
        let effects = effects(id);
        assert!(effects.len() <= 4, "{effects:?}");
        for pair in effects.windows(2).filter(|pair| pair[0] == pair[1]) {
            repeated.borrow_mut().insert(pair[0].clone());
        }
    })
    .await;
    assert_eq!(
        Vec::from_iter(repeated.take()),
        ["charge", "reserve", "ship"]
    );
}

#[tokio::test(start_paused = true)]
async fn queues_that_fail_to_start_are_reported_once_and_start_when_they_can() {
    let net = laboratory(0, &[]).await;
    let start = async { DistributedSupervisor::builder("noex.job:lab").start().await };
    let namesake = net.run_on("a", start).await.unwrap();
    net.run_on("a", Lab::host(())).await.unwrap();
    let id = submit(&net, Plain, vec![step("1")]).await;
    sleep(secs(30)).await;
    assert_eq!(events(&net, "a", EventKind::ChildFailed), 1);

    net.run_on("a", namesake.stop()).await.unwrap();
    assert_eq!(final_results(&net).await, [done(id)]);
}
