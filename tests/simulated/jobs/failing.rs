//! Jobs that fail, hang, panic, abort the program or are too large, and what an operator does.

use std::time::Duration;

use noex::job::JobError;
use noex::prelude::*;
use noex::store::MessageFilter;
use noex::testing::{TestCluster, cluster};
use noex_core::EventKind;
use tokio::time::{Instant, advance, sleep};

use crate::lab::Function::{Limited, Plain, Thrice};
use crate::lab::{
    Act, LIMIT, Lab, LabClient, TIMEOUT, add_host, all_of, attempts, done, effects, events,
    final_results, given_up, laboratory, lines, millis, parked, results, secs, slow_step, step,
    store_of, submit, submit_all, world,
};

/// Checks that a job in each queue ends at once.
async fn others_work(net: &TestCluster) {
    let ids = submit_all(net, Plain, vec![vec![step("quick")]; 8]).await;
    sleep(millis(100)).await;
    let results = results(net).await;
    assert!(
        ids.iter().all(|id| results.contains(&done(*id))),
        "{results:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_job_that_keeps_failing_backs_off_is_parked_and_can_be_retried() {
    let net = laboratory(0, &["b"]).await;
    let id = submit(
        &net,
        Plain,
        vec![step("first"), Act::FailUntil("charge".into(), 20)],
    )
    .await;
    sleep(Duration::from_mins(65)).await;
    let times = attempts(id);
    assert_eq!(times.len(), 20);
    for (pair, most) in times
        .windows(2)
        .zip([1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300])
    {
        let range = secs(most) * 3 / 4..secs(most) + millis(50);
        assert!(range.contains(&(pair[1] - pair[0])), "{pair:?}");
    }
    assert_eq!(
        parked(&net).await,
        [r#"step "charge": the provider is down"#]
    );
    assert_eq!(events(&net, "b", EventKind::JobParked), 1);
    assert_eq!(store_of(&net).retry_messages(&all_of("plain")).await, Ok(1));
    assert_eq!(final_results(&net).await, [done(id)]);
    assert_eq!(
        effects(id).iter().filter(|step| *step == "first").count(),
        1
    );
}

#[tokio::test(start_paused = true)]
async fn contract_c77_a_job_that_fails_panics_or_hangs_gives_up_and_delays_no_other() {
    let net = laboratory(0, &["b"]).await;
    let bad = [
        Act::FailUntil("charge".into(), 99),
        Act::PanicUntil(99),
        Act::Hang,
    ];
    submit_all(&net, Plain, vec![vec![Act::Hang]; 100]).await;
    let ids = submit_all(&net, Thrice, bad.map(|act| vec![act]).into()).await;
    others_work(&net).await;
    sleep(3 * TIMEOUT + secs(4)).await;
    let results = results(&net).await;
    for (id, cause) in ids
        .into_iter()
        .zip(["is down", "on purpose", "no step within 30s"])
    {
        let own = Vec::from_iter(results.iter().filter(|(job, _)| *job == id));
        assert!(
            matches!(&own[..], [(_, Err(JobError::GaveUp(error)))] if error.contains(cause)),
            "{own:?}"
        );
        assert_eq!(attempts(id).len(), 3);
    }
}

#[tokio::test(start_paused = true)]
async fn a_stored_step_resets_the_count_of_attempts() {
    let net = laboratory(0, &["b"]).await;
    let script = (1..=5).map(|last| Act::FailUntil(format!("step {last}"), last));
    let id = submit(&net, Thrice, script.collect()).await;
    assert_eq!(final_results(&net).await, [done(id)]);
    assert_eq!(attempts(id).len(), 6);
}

#[tokio::test(start_paused = true)]
async fn after_a_step_has_failed_its_attempt_begins_no_other() {
    let net = laboratory(0, &["b"]).await;
    let id = submit(
        &net,
        Plain,
        vec![Act::IgnoreFailure("charge".into()), step("release")],
    )
    .await;
    assert_eq!(final_results(&net).await, [done(id)]);
    assert_eq!(effects(id), ["charge", "charge", "release"]);
}

#[tokio::test(start_paused = true)]
async fn a_loop_that_ignores_failed_steps_ends_at_its_time_limit() {
    let net = laboratory(0, &["b"]).await;
    let lab = Lab::of(0);
    let submit = net.run_on("a", lab.submit(Plain, vec![vec![Act::Insist]]));
    // The loop keeps the runtime busy, so the clock does not advance by itself.
    let clock = async {
        while world(|world| world.attempts.len()) < 2 {
            advance(millis(2)).await;
        }
    };
    let (ids, ()) = tokio::join!(submit, clock);
    assert_eq!(final_results(&net).await, [done(ids.unwrap()[0])]);
}

#[tokio::test(start_paused = true)]
async fn a_repeated_name_fails_each_attempt() {
    let net = laboratory(0, &["b"]).await;
    let id = submit(&net, Thrice, vec![step("charge"), step("charge")]).await;
    let results = final_results(&net).await;
    assert!(given_up(&results)[0].contains("used its name before"));
    assert_eq!(effects(id), ["charge"]);
}

#[tokio::test(start_paused = true)]
async fn contract_c77_too_large_a_step_or_result_parks_its_job_at_once() {
    let net = laboratory(0, &["b"]).await;
    let scripts = vec![
        vec![Act::LargeStep(2_047 << 10), Act::Return(255 << 10)],
        vec![Act::LargeStep(2 << 20), step("later")],
        vec![Act::Return(2 << 20)],
    ];
    let ids = submit_all(&net, Plain, scripts).await;
    let results = final_results(&net).await;
    assert!(matches!(&results[..], [(id, Ok(value))] if *id == ids[0] && value.len() == 255 << 10));
    let errors = parked(&net).await;
    assert!(
        errors.len() == 2 && errors.iter().all(|error| error.contains("2097152")),
        "{errors:?}"
    );
    assert_eq!(
        world(|world| (world.attempts.len(), world.effects.len())),
        (3, 0)
    );
    others_work(&net).await;
}

#[tokio::test(start_paused = true)]
async fn too_large_arguments_fail_the_call_and_store_nothing() {
    let net = laboratory(0, &["b"]).await;
    let lab = Lab::of(0);
    let submit = lab.submit(Plain, vec![Vec::new(), vec![step(&"n".repeat(2 << 20))]]);
    let error = net.run_on("a", submit).await.unwrap_err();
    let text = error.to_string();
    assert!(
        text.contains("the job `plain`") && text.contains("over the limit of 2097152"),
        "{text}"
    );
    assert_eq!(final_results(&net).await, []);
}

#[tokio::test(start_paused = true)]
async fn contract_c77_a_job_that_aborts_the_program_is_parked_and_no_other_one() {
    let net = laboratory(0, &["b"]).await;
    let healthy = submit_all(&net, Thrice, vec![vec![slow_step("long", secs(5))]; 6]).await;
    submit_all(&net, Plain, vec![vec![step("first"), Act::Abort]; 2]).await;
    let crashes = crash_at_each_abort(&net, secs(120)).await;
    assert!((5..=10).contains(&crashes), "{crashes}");
    let errors = parked(&net).await;
    assert!(
        errors.len() == 2 && errors[0].contains("crashed each time"),
        "{errors:?}"
    );
    let mut results = final_results(&net).await;
    results.sort_by_key(|(id, _)| healthy.iter().position(|known| known == id));
    assert_eq!(results, Vec::from_iter(healthy.into_iter().map(done)));
}

#[tokio::test(start_paused = true)]
#[ignore = "takes long: 300 jobs in five crashes"]
async fn the_neighbours_of_a_job_that_aborts_the_program_take_turns_in_groups() {
    let net = laboratory(0, &["b"]).await;
    let healthy = submit_all(&net, Thrice, vec![vec![slow_step("long", secs(5))]; 300]).await;
    submit(&net, Plain, vec![Act::Abort]).await;
    // One at a time, they would take 1,500 s.
    assert_eq!(crash_at_each_abort(&net, secs(400)).await, 5);
    assert_eq!(parked(&net).await.len(), 1);
    assert_eq!(results(&net).await.len(), healthy.len());
}

#[tokio::test(start_paused = true)]
async fn two_crashes_make_no_job_wait_for_another() {
    let net = laboratory(0, &["b"]).await;
    let ids = submit_all(&net, Plain, vec![vec![slow_step("long", secs(8))]; 5]).await;
    for attempt in 1..=3 {
        while attempts(ids[0]).len() < attempt {
            sleep(millis(20)).await;
        }
        sleep(secs(2)).await;
        if attempt < 3 {
            net.kill("b");
            add_host(&net, "b").await;
        }
    }
    sleep(secs(8)).await;
    assert_eq!(results(&net).await.len(), ids.len());
}

#[tokio::test(start_paused = true)]
async fn the_error_of_a_time_out_names_the_step() {
    let net = laboratory(0, &["b"]).await;
    submit(&net, Thrice, vec![step("ask"), slow_step("wait", secs(99))]).await;
    let results = final_results(&net).await;
    let Err(JobError::GaveUp(cause)) = &results[0].1 else {
        panic!("{results:?}");
    };
    assert!(cause.contains("wait") && !cause.contains("ask"), "{cause}");
}

/// Restarts each node on which a job aborts during this `time`, and returns how often it did.
async fn crash_at_each_abort(net: &TestCluster, time: Duration) -> u32 {
    let mut crashes = 0;
    let began = Instant::now();
    while began.elapsed() < time {
        sleep(millis(20)).await;
        if let Some(node) = world(|world| world.aborted.take()) {
            crashes += 1;
            net.kill(&node);
            add_host(net, &node).await;
        }
    }
    crashes
}

#[tokio::test(start_paused = true)]
async fn a_job_that_has_stood_still_for_longer_than_its_ids_last_is_parked() {
    let net = laboratory(0, &["b"]).await;
    let id = submit(&net, Plain, vec![Act::FailAfter(secs(60))]).await;
    sleep(secs(1)).await;
    net.set_clock_offset("b", Duration::from_hours(23));
    sleep(secs(3)).await;
    let errors = parked(&net).await;
    assert!(
        errors.len() == 1 && errors[0].contains("23 hours"),
        "{errors:?}"
    );
    assert_eq!(store_of(&net).retry_messages(&all_of("plain")).await, Ok(1));
    sleep(secs(2)).await;
    assert_eq!(results(&net).await, [done(id)]);
}

#[tokio::test(start_paused = true)]
async fn parking_ends_a_running_attempt_and_a_retry_goes_on_after_its_steps() {
    let net = laboratory(0, &["b"]).await;
    let script = vec![step("1"), slow_step("2", secs(20))];
    let ids = submit_all(&net, Limited, vec![script; LIMIT]).await;
    sleep(millis(100)).await;
    let store = store_of(&net);
    assert_eq!(
        store.park_messages(&all_of("limited")).await,
        Ok(LIMIT as u64)
    );
    assert_eq!(world(|world| world.count(Limited)), 0);
    assert_eq!(
        store.retry_messages(&all_of("limited")).await,
        Ok(LIMIT as u64)
    );
    assert_eq!(final_results(&net).await.len(), LIMIT);
    assert_eq!(effects(ids[0]), ["1", "2", "2"]);
}

#[tokio::test(start_paused = true)]
async fn discarding_the_jobs_of_one_owner_disturbs_no_other_job_in_their_queue() {
    let net = laboratory(0, &["b"]).await;
    // Each step writes the row again.
    let busy = Vec::from_iter((0..1_000).map(|number| slow_step(&number.to_string(), millis(17))));
    let other = Lab::of(1);
    let discarded = net
        .run_on("a", other.submit(Limited, vec![busy]))
        .await
        .unwrap()[0];
    let id = submit(&net, Limited, vec![slow_step("long", secs(25))]).await;
    sleep(millis(100)).await;
    let filter = all_of("limited").sender("lab", 1);
    assert_eq!(store_of(&net).discard_messages(&filter).await, Ok(1));
    assert_eq!(final_results(&net).await, [done(id)]);
    assert_eq!(attempts(id).len(), 1);
    assert!(effects(discarded).len() < 500);
    let told = net.run_on("a", other.results()).await.unwrap();
    assert_eq!(given_up(&told), ["an operator has discarded it"]);
}

mod old {
    use noex::prelude::*;

    #[derive(Serialize, Deserialize)]
    pub(super) struct Lab;

    #[noex::server(entity, durable, protocol = "lab")]
    impl Lab {
        fn init(_key: u64) -> Self {
            Self
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_jobs_of_a_function_that_no_node_has_wait_and_are_reported() {
    let net = laboratory(0, &["b"]).await;
    let script = vec![slow_step("charge", secs(25))];
    submit_all(&net, Limited, vec![script; 4 * LIMIT]).await;
    sleep(secs(70)).await;
    assert_eq!(events(&net, "a", EventKind::MessageWaits), 0);
    net.stop("b").await;
    net.start("c").await;
    net.open_store("c").await.unwrap();
    net.run_on("c", old::Lab::host(())).await.unwrap();
    sleep(secs(70)).await;
    assert!(events(&net, "a", EventKind::MessageWaits) > 0);
    net.stop("c").await;
    add_host(&net, "b").await;
    assert_eq!(final_results(&net).await.len(), 4 * LIMIT);
    assert_eq!(events(&net, "b", EventKind::JobFailed), 0);
}

mod unlimited {
    use noex::job::{Failure, Job};
    use noex::prelude::*;

    use crate::lab::{Script, TIMEOUT};

    #[derive(Serialize, Deserialize)]
    pub(super) struct Lab {
        results: Vec<()>,
    }

    #[noex::server(entity, durable, protocol = "lab")]
    impl Lab {
        fn init(_key: u64) -> Self {
            Self {
                results: Vec::new(),
            }
        }

        #[call]
        fn submit(&self, script: Script, cx: &mut Context<Self>) {
            for _job in 0..24 {
                cx.job().limited(script.clone());
            }
        }

        #[job(timeout = TIMEOUT)]
        async fn limited(script: Script, _job: Job<Self>) -> Result<(), Failure> {
            drop(script);
            std::future::pending().await
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_limit_that_a_deployment_adds_also_holds_for_the_jobs_from_before() {
    let net = cluster(2).await;
    net.open_store("a").await.unwrap();
    net.open_store("b").await.unwrap();
    net.run_on("b", unlimited::Lab::host(())).await.unwrap();
    let lab = unlimited::Lab::of(0);
    let submit = unlimited::LabClient::submit(&lab, vec![slow_step("charge", secs(1))]);
    net.run_on("b", submit).await.unwrap();
    sleep(secs(1)).await;
    net.stop("b").await;
    add_host(&net, "b").await;
    assert_eq!(final_results(&net).await.len(), 24);
    assert_eq!(world(|world| world.limited_max), LIMIT);
}

mod with_text {
    use noex::job::{Failure, Job, JobError};
    use noex::prelude::*;

    use crate::lab::TIMEOUT;

    #[derive(Serialize, Deserialize)]
    pub(super) struct Door {
        error: Option<JobError>,
    }

    #[noex::server(entity, durable, protocol = "door")]
    impl Door {
        fn init(_key: u64) -> Self {
            Self { error: None }
        }

        #[call]
        fn submit(&self, code: String, cx: &mut Context<Self>) {
            cx.job().unlock(code);
        }

        #[job(timeout = TIMEOUT)]
        async fn unlock(code: String, _job: Job<Self>) -> Result<(), Failure> {
            drop(code);
            std::future::pending().await
        }
    }
}

mod with_number {
    use noex::job::{Failure, Job, JobError, JobId};
    use noex::prelude::*;

    use crate::lab::TIMEOUT;

    #[derive(Serialize, Deserialize)]
    pub(super) struct Door {
        error: Option<JobError>,
    }

    #[noex::server(entity, durable, protocol = "door")]
    impl Door {
        fn init(_key: u64) -> Self {
            Self { error: None }
        }

        #[call]
        fn last_error(&self) -> Option<JobError> {
            self.error.clone()
        }

        #[job(then = unlocked, timeout = TIMEOUT, attempts = 2)]
        async fn unlock(code: u64, job: Job<Self>) -> Result<u64, Failure> {
            job.step("enter", async |_id| Ok::<_, Failure>(code)).await
        }

        #[cast]
        fn unlocked(&mut self, _id: JobId, result: Result<u64, JobError>) {
            self.error = result.err();
        }
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "takes long: simulates hours"]
async fn contract_c82_a_job_whose_argument_has_changed_waits_and_does_not_show_it() {
    let net = cluster(2).await;
    net.open_store("a").await.unwrap();
    net.open_store("b").await.unwrap();
    net.run_on("b", with_text::Door::host(())).await.unwrap();
    let door = with_text::Door::of(0);
    let submit = with_text::DoorClient::submit(&door, String::from("hunter2"));
    net.run_on("b", submit).await.unwrap();
    net.stop("b").await;

    net.node("a").local().keep_events();
    net.run_on("a", with_number::Door::host(())).await.unwrap();
    sleep(Duration::from_hours(2)).await;
    let door = with_number::Door::of(0);
    let ask = with_number::DoorClient::last_error(&door);
    assert_eq!(net.run_on("a", ask).await, Ok(None));

    let filter = MessageFilter::jobs("door", "unlock").retried();
    let mut waiting = store_of(&net).messages(&filter, None).await.unwrap();
    let log = lines(&net, "a", EventKind::BadMessage).remove(0);
    for text in [waiting.remove(0).error.unwrap(), log] {
        assert!(text.contains("expected u64"), "{text}");
        assert!(!text.contains("hunter2"), "{text}");
    }
}
