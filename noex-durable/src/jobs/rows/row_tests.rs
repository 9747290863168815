//! Tests of `JobRow`.

use std::time::Duration;

use noex_core::codec::decode_value;

use super::*;
use crate::jobs::rows::setback::{Isolation, Setback};
use crate::jobs::{Failure, JobKey, KeyShape};

pub(crate) const OPTIONS: JobOptions = JobOptions {
    name: "charge",
    timeout: Duration::from_secs(30),
    alias_of: None,
    limit: None,
    rate: None,
    per: None,
    limit_per_node: None,
    give_up_after: None,
    attempts: None,
    keep: None,
    is_abortable: false,
    step_names: &[],
    removed_steps: &[],
    renamed_steps: &[],
};

/// The arguments of a job are its key.
pub(crate) const KEY: JobKey = JobKey {
    text: |arguments, _owner| String::from_utf8(arguments.into()).ok(),
    text_of_key: JobKey::text_of::<u32>,
    text_of_json: JobKey::text_of_json::<u32>,
    shape: KeyShape::of::<u32>,
};

/// Returns a new job that was stored at the time `100 + number`.
pub(crate) fn job(number: u8) -> JobRow {
    let owner = Key {
        kind: "order".into(),
        key: [7][..].into(),
    };
    JobRow::new(
        JobId::from_bytes([number; 16]),
        &owner,
        "args".into(),
        &OPTIONS,
        StoredTime::from_millis(100 + u64::from(number)),
    )
}

pub(crate) const NODE: Creation = Creation::from_bits(9);

const HOUR: u64 = 3_600_000;

const PATIENT: JobOptions = JobOptions {
    give_up_after: Some(Duration::from_hours(30)),
    ..OPTIONS
};

const fn at(millis: u64) -> StoredTime {
    StoredTime::from_millis(millis)
}

impl JobRow {
    pub(crate) fn stored(&self) -> StoredJob {
        StoredJob::new(self.id, self.stage, self.encode())
    }

    pub(crate) fn begun_at(self, millis: u64) -> Self {
        self.begun(&OPTIONS, NODE, at(millis))
    }

    pub(crate) fn after_crash(self) -> Self {
        kept(self.crashed(&OPTIONS, StoredTime::ZERO))
    }
}

/// Lets an attempt begin and fail at the time 1,000.
fn attempt(job: JobRow, failure: impl Into<Failure>, attempts: Option<u32>) -> Setback {
    job.begun_at(1_000).failed(
        &failure.into(),
        &JobOptions {
            attempts,
            ..OPTIONS
        },
        0,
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

    let running = job(1).begun_at(200).encode();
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
    let parked = kept(attempt(job, "down", None));
    assert!(parked.encode().has_trials());
    assert!(parked.begun_at(HOUR).encode().has_trials());
}

#[test]
fn the_trials_of_a_job_are_further_apart_among_many_and_end_within_its_limit() {
    let trials = |failed_count| {
        let mut job = JobRow {
            failures: 19,
            ..job(1)
        };
        let mut count = 0;
        while !job.due.is_parked() {
            let now = job.due.to_stored();
            assert!(now < 23 * HOUR);
            let begun = job.begun_at(now);
            job = kept(begun.failed(&"down".into(), &OPTIONS, failed_count, at(now)));
            count += 1;
        }
        assert_eq!(job.encode().error.as_deref(), Some("down"));
        count
    };
    assert!((20..27).contains(&trials(0)));
    assert!((2..10).contains(&trials(1_000_000)));
}

#[test]
fn a_failure_can_choose_its_delay_or_park_at_once() {
    let busy = Failure::after(Duration::from_secs(7), "busy");
    let times = (0..=255).map(|number| kept(attempt(job(number), busy.clone(), None)).due);
    let times = Vec::from_iter(times.map(NextAttempt::to_stored));
    assert!((8_000..8_100).contains(times.iter().min().unwrap()));
    assert!((9_650..=9_750).contains(times.iter().max().unwrap()));

    let unstorable = Failure::unstorable("its value", "too large");
    assert!(kept(attempt(job(1), unstorable, Some(1))).due.is_parked());
}

#[test]
fn crashes_and_interruptions_use_up_no_attempts() {
    let job = job(1)
        .begun_at(200)
        .after_crash()
        .begun_at(300)
        .interrupted();
    assert_eq!(job.due.to_stored(), 101, "it keeps its place");

    let job = kept(attempt(job, "down", Some(2)));
    assert!(matches!(attempt(job, "down", Some(2)), Setback::GaveUp(_)));
}

#[test]
fn a_new_step_forgets_the_earlier_failures() {
    let mut job = kept(attempt(job(1), "down", Some(2))).begun_at(2_000);
    job.advance(at(2_000));

    let job = kept(attempt(job.interrupted(), "down", Some(2)));
    assert_eq!(job.failures, 1);
}

#[test]
fn a_job_that_keeps_crashing_runs_in_a_group_then_alone_and_is_then_parked() {
    let after = |crashes| (0..crashes).fold(job(1), |job, _| job.begun_at(200).after_crash());
    assert!(after(2).isolation().is_none());
    assert!(matches!(after(3).isolation(), Some(Isolation::Group(_))));
    assert!(matches!(after(4).isolation(), Some(Isolation::Alone)));
    assert!(!after(4).due.is_parked());
    assert!(after(5).due.is_parked());
}

#[test]
fn only_a_job_that_has_begun_can_stand_still_for_too_long() {
    let limit = 200 + 23 * HOUR;
    let begun = job(1).begun_at(200);
    assert!(job(1).obstacle(&OPTIONS, at(0), at(limit + 1)).is_none());
    assert!(begun.obstacle(&OPTIONS, at(0), at(limit)).is_none());

    let parked = kept(begun.obstacle(&OPTIONS, at(0), at(limit + 1)).unwrap());
    assert!(parked.due.is_parked());
    let setback = begun.obstacle(&PATIENT, at(0), at(limit + 1));
    assert!(matches!(setback, Some(Setback::GaveUp(_))));
}

#[test]
fn chosen_delays_park_after_an_hour_and_do_not_advance_the_doubling() {
    let busy = Failure::after(Duration::ZERO, "busy");
    let job = (0..500).fold(job(1), |job, _| kept(attempt(job, busy.clone(), None)));
    assert!((1_001..=2_000).contains(&job.due.to_stored()), "{job:?}");

    let job = kept(attempt(job, "down", None));
    assert!((1_750..=2_000).contains(&job.due.to_stored()), "{job:?}");
    let later = job.begun_at(1_000 + HOUR);
    let job = kept(later.failed(&busy, &OPTIONS, 0, at(1_000 + HOUR)));
    assert!(job.has_trials);
}

#[test]
fn with_a_deadline_nothing_parks_a_job() {
    let unstorable = Failure::unstorable("its value", "too large");
    let setback = job(1)
        .begun_at(200)
        .failed(&unstorable, &PATIENT, 0, at(200));
    assert!(matches!(setback, Setback::GaveUp(_)));

    let suspect = (0..4).fold(job(1), |job, _| job.begun_at(200).after_crash());
    let setback = suspect.begun_at(200).crashed(&PATIENT, StoredTime::ZERO);
    assert!(matches!(setback, Setback::GaveUp(_)));
}

#[test]
fn the_deadline_ends_a_wait_unless_the_last_attempt_did_not_count() {
    let deadline = 101 + 30 * HOUR;
    let begun = job(1).begun_at(deadline - 1);
    let fail = |failure| {
        kept(
            begun
                .clone()
                .failed(&failure, &PATIENT, 0, at(deadline - 1)),
        )
    };
    let has_expired = |job: JobRow| job.has_expired(&PATIENT, at(0), at(deadline));

    assert!(!job(1).has_expired(&PATIENT, at(0), at(deadline - 1)));
    assert!(has_expired(job(1)));
    assert_eq!(fail("down".into()).due.to_stored(), deadline);
    assert!(has_expired(fail("down".into())));

    let restarted = at(deadline);
    assert!(!fail("down".into()).has_expired(&PATIENT, restarted, restarted));
    assert!(!has_expired(begun.clone().interrupted()));
    assert!(!has_expired(begun.clone().after_crash()));
    assert!(!has_expired(fail(Failure::undecodable("a new field"))));
}

#[test]
fn a_back_off_leaves_time_for_a_last_attempt() {
    let deadline = 101 + 30 * HOUR;
    let mut job = job(1).begun_at(deadline - 60_000);
    job.failures = 15;
    let job = kept(job.failed(&"down".into(), &PATIENT, 0, at(deadline - 60_000)));
    assert!((1_000..=2_000).contains(&(deadline - job.due.to_stored())));
}

#[test]
fn a_job_that_keeps_costing_its_node_the_lease_is_parked_in_the_end() {
    let evict = |job: JobRow, _| kept(job.begun_at(200).evicted(&OPTIONS, StoredTime::ZERO).0);
    assert_eq!((0..5).fold(job(1), evict).failures, 0);

    let job = (0..10).fold(job(1), evict);
    assert!(job.due.is_parked() && job.error.unwrap().contains("job_blocks"));
}

#[test]
fn attempts_that_could_not_decode_the_job_do_not_count() {
    let mut job = kept(attempt(job(1), "down", Some(3)));
    for _attempt in 0..50 {
        job = kept(attempt(job, Failure::undecodable("a new field"), Some(3)));
    }
    assert_eq!(job.failures, 2);
    let stood_still = job.obstacle(&PATIENT, at(0), at(24 * HOUR)).unwrap();
    assert!(kept(stood_still).due.is_parked());

    let job = kept(attempt(job, "down", Some(3)));
    assert!(matches!(attempt(job, "down", Some(3)), Setback::GaveUp(_)));
}

#[test]
fn a_job_whose_function_has_never_run_can_wait_for_a_release_for_ever() {
    let job = kept(attempt(
        job(1),
        Failure::undecodable("a new argument"),
        None,
    ));
    assert!(job.obstacle(&PATIENT, at(0), at(100 * HOUR)).is_none());
}

#[test]
fn a_release_without_series_can_not_decode_a_job_that_has_one() {
    #[derive(Debug, Deserialize)]
    struct Released {
        steps: Vec<Step>,
    }

    let mut job = job(1);
    job.data.steps = StoredSteps::InRow(vec![("a".into(), "1".into())]);
    let released: Released = decode_value(&job.encode().data).unwrap();
    assert_eq!(released.steps, job.steps_in_row());

    job.data.steps = StoredSteps::InSeries(3);
    let row = job.encode();
    assert_eq!(row.data, b"\x82\xa6stored\xc4\x04args\xa5steps\x03"[..]);
    assert!(decode_value::<Released>(&row.data).is_err());
    assert_eq!(JobRow::decode(&row).unwrap().encode(), row);
}

#[test]
fn the_retry_of_an_operator_forgets_crashes_and_the_standstill() {
    let parked = (0..5).fold(job(1), |job, _| job.begun_at(200).after_crash());
    let job = JobRow::decode(&RowVerdict::Retry.apply(parked.encode()).unwrap()).unwrap();
    assert!(job.isolation().is_none());
    assert_eq!(job.safe_until(), None);
}

#[test]
fn the_queues_share_the_jobs_of_a_function_whatever_is_started_between_them() {
    for stride in [1, 2, 4, 7, 8, 16, 64, 1 << 20] {
        let mut counts = [0; 8];
        for number in 0..800 {
            let id = JobId::new(&OPTIONS, 0, number * stride, NODE.bits());
            counts[usize::from(id.queue())] += 1;
        }
        let even = if stride == 1 { 100..101 } else { 65..135 };
        assert!(
            counts.iter().all(|count| even.contains(count)),
            "{stride}: {counts:?}"
        );
    }
}
