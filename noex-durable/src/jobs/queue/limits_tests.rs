//! Tests of `Limits`.

use super::*;
use crate::backend::auxiliary::NextAttempt;
use crate::backend::auxiliary_tables::RowVerdict;
use crate::jobs::rows::tests::{OPTIONS, job};

const RESUMED: u64 = 1_800_000_000;

/// Returns a time in seconds after the gradual resume.
fn at(seconds: i64) -> StoredTime {
    StoredTime::from_millis(RESUMED.saturating_add_signed(seconds) * 1_000)
}

fn stored_at(seconds: i64) -> JobRow {
    JobRow {
        since: at(seconds),
        due: NextAttempt::at(at(seconds)),
        ..job(1)
    }
}

fn slows_a_new_queue(job: &JobRow, started: i64) -> bool {
    let controls = Controls {
        resumed: Some(at(0)),
        ..Controls::default()
    };
    let mut limits = Limits::new(OPTIONS);
    limits.handle_controls(&controls, at(started));
    limits.begin_round(100, at(started));
    limits.handle_begun(LineKind::Other, job);
    limits.next_beginning().is_some()
}

#[test]
fn a_new_queue_only_spreads_out_the_jobs_that_a_gradual_resume_may_have_held_back() {
    for (stored, started, is_slow) in [
        (-100, 90_000, true),
        (1, 10, true),
        (3_000, 3_600, true),
        (10, 10, false),
        (89_940, 90_000, false),
    ] {
        let mut job = stored_at(stored);
        assert_eq!(slows_a_new_queue(&job, started), is_slow, "{stored}");
        job.due = NextAttempt::filed(job.since);
        assert_eq!(slows_a_new_queue(&job, started), is_slow, "{stored}, filed");
    }
}

#[test]
fn a_long_job_that_was_interrupted_is_no_backlog() {
    let mut job = stored_at(1);
    job.data.attempt = 1;
    assert!(!slows_a_new_queue(&job, 3_600));
}

#[test]
fn a_job_that_an_operator_retries_is_no_job_of_the_pause() {
    let mut job = stored_at(-100);
    job.data.attempt = 1;
    assert!(slows_a_new_queue(&job, 3_600));
    let retried = RowVerdict::Retry
        .apply(job.parked("down").encode())
        .unwrap();
    let job = JobRow::decode(&retried).unwrap();
    assert!(!slows_a_new_queue(&job, 3_600));
}

#[test]
fn contract_c94_large_arguments_only_limit_a_function_that_has_no_limit() {
    for (limit, size, expected) in [
        (None, 2 << 20, 4),
        (None, 256 << 10, RUNNING_MAX),
        (Some(100), 2 << 20, 100),
    ] {
        let mut options = OPTIONS;
        options.limit = limit;
        let mut limits = Limits::new(options);
        let mut job = job(1);
        job.data.stored = vec![0; size].into();

        let mut begun = 0;
        while limits.room() > 0 {
            limits.handle_begun(LineKind::Other, &job);
            begun += 1;
        }
        assert_eq!(begun, expected);
        limits.handle_ended(LineKind::Other, &job);
        assert!(limits.room() > 0);
    }
}
