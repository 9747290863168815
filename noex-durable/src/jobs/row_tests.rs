//! Tests of `JobRow`.

use super::*;
use crate::backend::auxiliary_tables::Verdict;

pub(in super::super) const OPTIONS: JobOptions = JobOptions {
    name: "charge",
    timeout: Duration::from_secs(30),
    limit: None,
    attempts: None,
    is_abortable: false,
};

/// Returns a new job that was stored at the time `100 + number`.
pub(in super::super) fn job(number: u8) -> JobRow {
    let owner = Key {
        kind: "order".into(),
        key: [7][..].into(),
    };
    JobRow::new(
        JobId::from_bytes([number; 16]),
        &owner,
        "args".into(),
        StoredTime::from_millis(100 + u64::from(number)),
    )
}

/// Lets an attempt begin and fail at the time 1,000.
fn attempt(job: JobRow, failure: impl Into<Failure>, attempts: Option<u32>) -> Setback {
    job.begun(StoredTime::from_millis(1_000)).failed(
        &failure.into(),
        &JobOptions {
            attempts,
            ..OPTIONS
        },
        StoredTime::from_millis(1_000),
    )
}

#[track_caller]
fn kept(setback: Setback) -> JobRow {
    match setback {
        Setback::Kept(job) => job,
        Setback::GaveUp(job) => panic!("{job:?} has given up"),
    }
}

#[test]
fn the_stored_form_of_a_job_never_changes() {
    let lane = |stage| [&[0, stage][..], &[1; 16], b"\x01order\xff\x07"].concat();

    let new = job(1).encode();
    assert_eq!(new.id.lane, lane(0xfe));
    assert_eq!(new.id.number.to_stored(), 0);
    assert_eq!(new.due.to_stored(), 101);
    assert_eq!(new.data, b"\x81\xa6stored\xc4\x04args"[..]);

    let running = job(1).begun(StoredTime::from_millis(200)).encode();
    assert_eq!(running.id.lane, lane(0xfc));
    assert_eq!(running.due.to_stored(), (1 << 63) - 2);

    let parked = job(1).parked("no").encode();
    assert_eq!(parked.id.lane, lane(0xfd));
    assert_eq!(parked.due.to_stored(), (1 << 63) - 1);

    for row in [new, running, parked] {
        assert_eq!(JobRow::decode(&row).unwrap().encode(), row);
    }
}

#[test]
fn the_delay_doubles_with_jitter_and_the_twentieth_failure_parks() {
    let mut job = job(1);
    for earlier in 0..19 {
        job = kept(attempt(job, "down", None));
        let longest = (1_000 << earlier).min(300_000);
        let delay = job.due.to_stored() - 1_000;
        assert!((longest * 3 / 4..=longest).contains(&delay), "{job:?}");
    }
    assert!(kept(attempt(job, "down", None)).due.is_parked());
}

#[test]
fn a_failure_can_choose_its_delay_or_park_at_once() {
    let busy = Failure::after(Duration::from_secs(7), "busy");
    assert_eq!(kept(attempt(job(1), busy, None)).due.to_stored(), 8_000);

    let unstorable = Failure::unstorable("its value", "too large");
    assert!(kept(attempt(job(1), unstorable, Some(1))).due.is_parked());
}

#[test]
fn crashes_and_interruptions_use_up_no_attempts() {
    let job = job(1)
        .begun(StoredTime::from_millis(200))
        .crashed()
        .begun(StoredTime::from_millis(300))
        .interrupted();
    assert_eq!(job.due.to_stored(), 101, "it keeps its place");

    let job = kept(attempt(job, "down", Some(2)));
    assert!(matches!(attempt(job, "down", Some(2)), Setback::GaveUp(_)));
}

#[test]
fn a_new_step_forgets_the_earlier_failures() {
    let mut job = kept(attempt(job(1), "down", Some(2))).begun(StoredTime::from_millis(2_000));
    job.add_step(
        "reserve".into(),
        Bytes::new(),
        StoredTime::from_millis(2_000),
    );

    let job = kept(attempt(job.interrupted(), "down", Some(2)));
    assert_eq!(job.failures, 1);
}

#[test]
fn a_job_that_keeps_crashing_runs_in_a_group_then_alone_and_is_then_parked() {
    let after = |crashes| {
        (0..crashes).fold(job(1), |job, _| {
            job.begun(StoredTime::from_millis(200)).crashed()
        })
    };
    assert!(after(2).turn().is_none());
    assert!(matches!(after(3).turn(), Some(Turn::Group(_))));
    assert!(matches!(after(4).turn(), Some(Turn::Alone)));
    assert!(!after(4).due.is_parked());
    assert!(after(5).due.is_parked());
}

#[test]
fn only_a_job_that_has_begun_can_stand_still_for_too_long() {
    let limit = 200 + 23 * 3_600_000;
    assert_eq!(job(1).obstacle(StoredTime::from_millis(limit + 1)), None);
    assert_eq!(
        job(1)
            .begun(StoredTime::from_millis(200))
            .obstacle(StoredTime::from_millis(limit)),
        None
    );
    assert_eq!(
        job(1)
            .begun(StoredTime::from_millis(200))
            .obstacle(StoredTime::from_millis(limit + 1)),
        Some(STOOD_STILL)
    );
}

#[test]
fn the_retry_of_an_operator_forgets_crashes_and_the_standstill() {
    let parked = (0..5).fold(job(1), |job, _| {
        job.begun(StoredTime::from_millis(200)).crashed()
    });
    let job = JobRow::decode(&Verdict::Retry.apply(parked.encode()).unwrap()).unwrap();
    assert!(job.turn().is_none());
    assert_eq!(job.safe_until(), None);
}
