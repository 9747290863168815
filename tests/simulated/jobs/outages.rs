//! Jobs while their provider is down or slow, or while a release can't decode them.

use std::collections::BTreeSet;
use std::time::Duration;

use noex::job::JobError;
use noex::testing::TestCluster;
use noex_core::EventKind;
use tokio::time::{Instant, sleep};

use crate::lab::Function::{Hasty, Limited, Patient, Plain, Thrice};
use crate::lab::{
    Act, HASTE, LIMIT, Occupant, PATIENCE, PATIENT_LIMIT, TIMEOUT, add_host, all_of, attempts,
    done, effects, events, final_results, given_up, laboratory, lines, millis, parked, results,
    secs, slow_step, step, store_of, submit, submit_all, until, world,
};

#[tokio::test(start_paused = true)]
#[ignore = "takes long: simulates hours"]
async fn contract_c82_with_a_deadline_jobs_outlast_an_outage_of_80_minutes() {
    let net = laboratory(0, &["b"]).await;
    world(|world| world.is_provider_down = true);
    let script = vec![step("reserve"), Act::Charge];
    let ids = submit_all(&net, Patient, vec![script.clone(); 5]).await;
    submit(&net, Plain, script).await;
    sleep(Duration::from_mins(80)).await;

    world(|world| world.is_provider_down = false);
    let results = BTreeSet::from_iter(final_results(&net).await.into_iter().map(|(id, result)| {
        assert_eq!(result, done(id).1);
        id
    }));
    assert_eq!(results, BTreeSet::from_iter(ids));
    assert_eq!(
        parked(&net).await.len(),
        1,
        "only the job without a deadline"
    );
}

#[tokio::test(start_paused = true)]
#[ignore = "takes long: simulates hours"]
async fn contract_c82_an_owner_gets_a_result_when_the_time_of_its_job_is_over() {
    let net = laboratory(0, &["b"]).await;
    world(|world| world.is_provider_down = true);
    submit(&net, Patient, vec![Act::Charge]).await;
    sleep(PATIENCE - secs(2)).await;
    assert_eq!(results(&net).await, []);

    sleep(secs(4)).await;
    let cause = r#"step "charge": the provider is down"#;
    assert_eq!(given_up(&results(&net).await), [cause]);
    assert_eq!(store_of(&net).backlog().await, Ok(Vec::new()));
}

#[tokio::test(start_paused = true)]
async fn the_deadline_ends_the_jobs_that_wait_for_a_place_and_no_running_one() {
    let net = laboratory(0, &["b"]).await;
    let long = Vec::from_iter((0..5).map(|number| slow_step(&number.to_string(), secs(20))));
    submit_all(&net, Hasty, vec![long; 40]).await;
    sleep(HASTE + secs(3)).await;
    let ended = results(&net).await;
    assert_eq!(
        given_up(&ended),
        ["it could not begin within its `give_up_after`"; 38]
    );

    let all = final_results(&net).await;
    assert!(all.len() == 40 && all[38..].iter().all(|(_, result)| result.is_ok()));
}

#[tokio::test(start_paused = true)]
async fn contract_c82_with_a_deadline_a_size_limit_and_a_discard_give_a_result() {
    let net = laboratory(0, &["b"]).await;
    let store = store_of(&net);
    let too_large = vec![vec![Act::LargeStep(2 << 20)], vec![Act::Return(2 << 20)]];
    submit_all(&net, Patient, too_large).await;
    assert_eq!(given_up(&final_results(&net).await).len(), 2);

    // They wait for a retry, run, and wait for a place.
    submit(&net, Patient, vec![Act::FailAfter(secs(600))]).await;
    let hung = submit_all(&net, Patient, vec![vec![Act::Hang]; 300]).await;
    sleep(secs(2)).await;
    let one = all_of("patient").job(hung[299]);
    assert_eq!(store.park_messages(&one).await, Ok(1));
    let parked = store.parked("noex.job:lab.patient", None).await.unwrap();
    assert_eq!(store.discard(&parked[0]).await, Ok(true));
    until(|| events(&net, "b", EventKind::JobFailed) == 4).await;
    assert_eq!(store.discard_messages(&all_of("patient")).await, Ok(300));

    let results = final_results(&net).await;
    assert_eq!(
        given_up(&results)[2..],
        ["an operator has discarded it"; 301]
    );
    assert_eq!(store.backlog().await, Ok(Vec::new()));
}

#[tokio::test(start_paused = true)]
async fn contract_c82_jobs_that_are_told_to_slow_down_all_finish() {
    let net = laboratory(0, &["b"]).await;
    submit_all(&net, Plain, vec![vec![Act::Throttled]; 300]).await;
    let results = final_results(&net).await;
    assert!(results.len() == 300 && results.iter().all(|(_, result)| result.is_ok()));

    let mut second = world(|world| world.attempts.clone());
    second.retain(|(_, number, _)| *number == 2);
    assert!(second[second.len() - 1].2 - second[0].2 > millis(900));
    assert!(world(|world| world
        .attempts
        .iter()
        .any(|attempt| attempt.1 > 20)));
}

#[tokio::test(start_paused = true)]
#[ignore = "takes long: simulates hours"]
async fn contract_c82_a_job_that_a_release_can_not_decode_goes_on_after_the_roll_back() {
    let net = laboratory(0, &["b"]).await;
    let script = vec![
        step("charge"),
        Act::Versioned,
        Act::FailAfter(secs(5)),
        step("ship"),
    ];
    let mut ids = Vec::new();
    for function in [Thrice, Hasty, Plain] {
        ids.push(submit(&net, function, script.clone()).await);
    }
    sleep(secs(1)).await;

    world(|world| world.is_release_bad = true);
    sleep(Duration::from_mins(90)).await;
    assert_eq!(results(&net).await, []);
    assert!(lines(&net, "b", EventKind::BadMessage)[0].contains("roll-back"));

    world(|world| world.is_release_bad = false);
    let results = final_results(&net).await;
    for id in ids {
        assert!(results.contains(&done(id)), "{results:?}");
        assert_eq!(effects(id), ["charge", "ship"]);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c82_a_retry_keeps_its_place_before_a_thousand_younger_jobs() {
    // After a stop, the next queue has only the store to learn of the retry.
    for is_replaced in [false, true] {
        let net = laboratory(0, &["b"]).await;
        let id = submit(&net, Limited, vec![step("1"), Act::FailAfter(secs(8))]).await;
        for _batch in 0..4 {
            submit_all(&net, Limited, vec![vec![slow_step("1", secs(1))]; 250]).await;
        }
        if is_replaced {
            net.stop("b").await;
            add_host(&net, "b").await;
        }
        until(|| attempts(id).len() == 2).await;
        let times = attempts(id);
        assert!(times[1] - times[0] < secs(12), "{times:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c82_retries_take_half_of_the_places_while_new_jobs_wait_and_all_otherwise() {
    let net = laboratory(0, &["b"]).await;
    // More than a page of jobs fail at once, and then hang in each attempt.
    let hanging = vec![Act::FailAfter(secs(5)), Act::Hang];
    submit_all(&net, Patient, vec![hanging; 600]).await;
    sleep(secs(20)).await;
    assert_eq!(world(|world| world.count(Patient)), PATIENT_LIMIT);

    let began = Instant::now();
    let ids = submit_all(&net, Patient, vec![vec![slow_step("1", secs(1))]; 20]).await;
    until(|| ids.iter().all(|id| effects(*id) == ["1"])).await;
    assert!(began.elapsed() < TIMEOUT);
    let last = world(|world| world.company.last().unwrap().1.clone());
    assert_eq!(
        last.iter().filter(|other| other.attempt > 1).count(),
        PATIENT_LIMIT / 2
    );
}

#[tokio::test(start_paused = true)]
#[ignore = "takes long: a thousand jobs"]
async fn the_jobs_that_an_operator_retries_begin_at_a_hundred_a_second() {
    let net = laboratory(0, &["b"]).await;
    let store = store_of(&net);
    submit_all(&net, Plain, vec![vec![Act::FailAfter(secs(600))]; 1_000]).await;
    sleep(secs(2)).await;
    assert_eq!(store.park_messages(&all_of("plain")).await, Ok(1_000));
    world(|world| world.attempts.clear());

    assert_eq!(store.retry_messages(&all_of("plain")).await, Ok(1_000));
    assert_eq!(final_results(&net).await.len(), 1_000);
    let times = world(|world| Vec::from_iter(world.attempts.iter().map(|attempt| attempt.2)));
    assert!(times[250] - times[0] > secs(1));
    assert!((secs(8)..secs(11)).contains(&(times[999] - times[0])));
}

#[tokio::test(start_paused = true)]
async fn contract_c82_pauses_of_the_store_restart_no_step_under_a_limit() {
    let net = laboratory(0, &["b", "c"]).await;
    let ids = submit_all(
        &net,
        Limited,
        vec![vec![slow_step("long", secs(29))]; LIMIT],
    )
    .await;
    sleep(millis(100)).await;

    // The last pause outlasts the time limit of the step.
    for pause in [6, 6, 6, 40] {
        for node in ["a", "b", "c"] {
            net.cut_store(node);
        }
        sleep(secs(pause)).await;
        net.heal();
        sleep(secs(2)).await;
    }
    assert_eq!(final_results(&net).await.len(), LIMIT);
    assert!(ids.iter().all(|id| attempts(*id).len() == 1));
}

/// Fills the places of the limited function with long steps. Returns the node that runs them.
async fn fill_places(net: &TestCluster) -> String {
    sleep(secs(2)).await;
    let script = vec![slow_step("long", secs(29))];
    submit_all(net, Limited, vec![script; LIMIT]).await;
    until(|| world(|world| world.count(Limited)) == LIMIT).await;
    world(|world| world.places[0].node[..1].to_owned())
}

#[tokio::test(start_paused = true)]
async fn contract_c86_a_node_without_the_store_and_its_peers_drops_its_limited_attempts() {
    // In the second case, the node is not alone, but on the smaller side.
    for (hosts, company) in [(&["b", "c"][..], None), (&["b", "c", "d", "e"], Some("a"))] {
        let net = laboratory(0, hosts).await;
        let runner = fill_places(&net).await;
        let side = Vec::from_iter(company.into_iter().chain([&*runner]));
        net.split(&side);
        for node in side {
            net.cut_store(node);
        }

        let is_elsewhere = |place: &Occupant| !place.node.starts_with(&runner);
        until(|| world(|world| world.places.iter().any(is_elsewhere))).await;
        sleep(millis(100)).await;
        assert_eq!(world(|world| world.count(Limited)), LIMIT, "{hosts:?}");
        net.heal();
        sleep(secs(5)).await;
        assert_eq!(final_results(&net).await.len(), LIMIT);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c86_an_outage_of_the_store_drops_no_attempt_of_a_node_that_keeps_its_peers() {
    // One of three nodes crashes, both others leave, and there is no other node with a lease.
    for case in 0..3 {
        let net = laboratory(0, &["b", "c"]).await;
        let runner = fill_places(&net).await;
        let other = if runner == "b" { "c" } else { "b" };
        if case == 2 {
            net.kill("a");
            net.kill(other);
            sleep(secs(6)).await;
        } else {
            net.cut_store("a");
            net.cut_store(other);
        }
        net.cut_store(&runner);
        if case == 0 {
            net.kill(other);
        } else if case == 1 {
            tokio::join!(net.stop("a"), net.stop(other));
        }
        sleep(secs(10)).await;
        assert_eq!(world(|world| world.count(Limited)), LIMIT, "{case}");
        assert_eq!(world(|world| world.attempts.len()), LIMIT, "{case}");
    }
}

#[tokio::test(start_paused = true)]
async fn lost_leases_are_no_crashes_and_each_is_one_line() {
    let net = laboratory(0, &["b"]).await;
    let id = submit(&net, Limited, vec![Act::HangUntil(5)]).await;
    for attempt in 1..=5 {
        until(|| attempts(id).len() == attempt).await;
        sleep(secs(6)).await;
        net.cut_store("b");
        sleep(secs(8)).await;
        net.heal();
    }
    assert_eq!(final_results(&net).await, [done(id)]);

    assert_eq!(events(&net, "b", EventKind::JobFailed), 0);
    assert_eq!(lines(&net, "b", EventKind::LeaseLost).len(), 5);
    assert_eq!(lines(&net, "b", EventKind::ChildBacksOff), [""; 0]);
    assert!(events(&net, "b", EventKind::ChildBacksOff) > 6);
}

#[tokio::test(start_paused = true)]
async fn a_crash_is_one_line_and_each_of_its_jobs_counts() {
    let net = laboratory(0, &["b"]).await;
    submit_all(&net, Limited, vec![vec![slow_step("1", secs(5))]; LIMIT]).await;
    sleep(secs(1)).await;
    net.kill("b");
    add_host(&net, "c").await;
    let results = final_results(&net).await;
    assert!(
        !results
            .iter()
            .any(|(_, result)| matches!(result, Err(JobError::GaveUp(_))))
    );

    let lines = lines(&net, "c", EventKind::JobFailed);
    assert!(
        matches!(&lines[..], [line] if line.contains("count=3")),
        "{lines:?}"
    );
    assert_eq!(events(&net, "c", EventKind::JobFailed), 3);
}

#[tokio::test(start_paused = true)]
async fn a_partition_is_one_line_about_jobs() {
    let net = laboratory(0, &["b", "c"]).await;
    sleep(secs(30)).await;
    net.split(&["b"]);
    sleep(secs(30)).await;
    net.heal();
    sleep(secs(5)).await;

    let mut lines = lines(&net, "b", EventKind::NameConflict);
    assert!(
        !lines.iter().any(|line| line.contains("noex.job")),
        "{lines:?}"
    );
    lines.retain(|line| line.contains("jobs"));
    assert_eq!(lines.len(), 1, "{lines:?}");
    assert!(events(&net, "b", EventKind::NameConflict) > 8);
}

#[tokio::test(start_paused = true)]
#[ignore = "takes long: 10,200 jobs"]
async fn jobs_that_wait_for_their_limit_are_no_backlog_of_messages() {
    let net = laboratory(0, &["b"]).await;
    for _batch in 0..2 {
        submit_all(&net, Limited, vec![vec![Act::Hang]; 5_100]).await;
    }
    sleep(secs(50)).await;
    assert_eq!(events(&net, "a", EventKind::MessageBacklog), 0);

    net.stop("b").await;
    sleep(secs(20)).await;
    assert_eq!(events(&net, "a", EventKind::MessageBacklog), 1);
}
