//! The times of a schedule, and its errors.

use std::time::Duration;

use noex::job::{Every, EveryError};

const MINUTE: u64 = 60_000;

/// When the clocks of Prague go from 2:00 to 3:00 in 2026, and from 3:00 to 2:00.
const SPRING: u64 = 1_774_746_000_000;
const AUTUMN: u64 = 1_792_890_000_000;

/// Returns the runs within two hours of a `change` of the clocks, in minutes after it.
fn runs_around(change: u64, expression: &str) -> Vec<i64> {
    let every = Every::cron(expression, "Europe/Prague").unwrap();
    let mut runs = Vec::new();
    let mut last = change - 120 * MINUTE;
    loop {
        let next = every.next_run(last, last).unwrap();
        // A series that begins, or is late, at any time in between has the same next run.
        for now in (last..next.min(change + 120 * MINUTE)).step_by(59_999) {
            assert_eq!(every.next_run(0, now), Ok(next), "{expression} at {now}");
        }
        if next >= change + 120 * MINUTE {
            return runs;
        }
        runs.push((next.cast_signed() - change.cast_signed()) / 60_000);
        last = next;
    }
}

#[test]
fn contract_c77_daylight_saving_time_neither_skips_nor_doubles_a_fixed_hour() {
    for (expression, spring, autumn) in [
        ("30 2 * * *", vec![0], vec![-30]),
        ("0 2 * * *", vec![0], vec![-60]),
        ("0 3 * * *", vec![0], vec![60]),
        ("30 2,14 * * *", vec![0], vec![-30]),
        ("30 1-3 * * *", vec![-30, 0, 30], vec![-90, -30, 90]),
        ("*/30 2 * * *", vec![0], vec![-60, -30]),
    ] {
        assert_eq!(runs_around(SPRING, expression), spring, "{expression}");
        assert_eq!(runs_around(AUTUMN, expression), autumn, "{expression}");
    }
}

#[test]
fn an_expression_for_each_hour_keeps_its_pace_when_the_clocks_change() {
    for change in [SPRING, AUTUMN] {
        let all = Vec::from_iter((-115..120).step_by(5));
        assert_eq!(runs_around(change, "*/5 * * * *"), all);
        assert_eq!(runs_around(change, "@hourly"), [-60, 0, 60]);
    }
}

#[test]
fn an_expression_can_name_the_last_day_or_the_first_sunday_of_a_month() {
    let march_29 = SPRING - 60 * MINUTE;
    for (expression, days) in [("0 0 L * *", [2, 32]), ("0 0 * * SUN#1", [7, 35])] {
        let every = Every::cron(expression, "UTC").unwrap();
        let first = every.next_run(SPRING, SPRING).unwrap();
        let second = every.next_run(first, first).unwrap();
        let expected = days.map(|days| march_29 + days * 24 * 60 * MINUTE);
        assert_eq!([first, second], expected, "{expression}");
    }
}

#[test]
fn contract_c103_a_step_in_one_day_field_adds_days_to_the_other() {
    let march_29 = SPRING - 60 * MINUTE;
    let every = Every::cron("0 0 1-7 * */7", "UTC").unwrap();
    let mut run = SPRING;
    // These are 1 to 7 April, and the next Sunday.
    for days in [3, 4, 5, 6, 7, 8, 9, 14] {
        run = every.next_run(run, run).unwrap();
        assert_eq!(run, march_29 + days * 24 * 60 * MINUTE);
    }
}

#[test]
fn a_clock_that_is_behind_does_not_repeat_a_run() {
    let every = Every::cron("@hourly", "UTC").unwrap();
    let next = Ok(SPRING + 60 * MINUTE);
    assert_eq!(every.next_run(SPRING, SPRING - 5_000), next);
    assert_eq!(every.first_run(SPRING - 900), next);
    assert_eq!(every.first_run(SPRING - 1_100), Ok(SPRING));
}

#[test]
fn a_period_keeps_its_phase_at_any_length() {
    let next = |period, now| Every::period(period).unwrap().next_run(1_003, now).unwrap();
    let second = Duration::from_secs(1);
    assert_eq!(
        [0, 1_003, 2_002, 2_003, 9_500].map(|now| next(second, now)),
        [2_003, 2_003, 2_003, 3_003, 10_003]
    );
    assert_eq!(next(Duration::from_nanos(1), 5_000), 5_001);
    assert_eq!(next(Duration::MAX, 5_000), u64::MAX);
}

#[test]
fn a_bad_schedule_gets_an_error_that_names_it() {
    assert_eq!(Every::period(Duration::ZERO), Err(EveryError::ZeroPeriod));
    let bad = ["", "0 3 * *", "0 0 3 * * *", "60 * * * *", "*/0 * * * *"];
    for text in bad.into_iter().chain(["@reboot", "@x", "ß * * é *"]) {
        let error = Every::cron(text, "UTC").unwrap_err();
        assert!(matches!(error, EveryError::InvalidExpression { .. }));
        assert!(error.to_string().starts_with(&format!("{text:?} is not")));
    }
    for zone in ["", "Europe/Praha", "+01:00", "Etc/Unknown"] {
        let error = EveryError::UnknownZone(zone.into());
        assert_eq!(Every::cron("0 3 * * *", zone), Err(error));
    }
    for text in ["0 0 30 2 *", "* * 31 4,6 *"] {
        let error = EveryError::NeverMatches(text.into());
        assert_eq!(Every::cron(text, "Europe/Prague"), Err(error));
    }
    assert!(Every::cron("0 0 29 2 *", "UTC").is_ok());
}
