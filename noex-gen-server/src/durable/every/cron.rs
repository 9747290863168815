//! Pure: the times of a cron expression in a time zone, in milliseconds since 1970.

use croner::Cron;
use croner::parser::{CronParser, FixedTimeRule, Seconds, Year};
use jiff::Timestamp;
use jiff::tz::TimeZoneDatabase;

use super::{Every, EveryError, Schedule};

/// The beginning of 2026. An expression has no year, so one that matches after it keeps matching.
const RECENT: u64 = 1_767_225_600_000;

impl Every {
    /// Creates a schedule from a cron `expression`, in a time `zone` such as `Europe/Prague` or
    /// `UTC`.
    ///
    /// <span class="stab portability">Requires the `cron` feature</span>
    ///
    /// Enable the feature on each node that can run the server. The time zone database is bundled
    /// into the program.
    ///
    /// The five fields are minute, hour, day of the month, month and day of the week. If both day
    /// fields are restricted, a match in either field is enough. `@daily` and the like are accepted
    /// too, and `0 0 L * *` fires on the last day of the month.
    ///
    /// A step such as `*/7` also restricts a day field, unlike in cronie and Vixie cron. So
    /// `0 0 1-7 * */7` fires on days 1 to 7 and on every Sunday. For the first Sunday of a month,
    /// write `0 0 * * SUN#1`.
    ///
    /// Step values always count from the start of the field's range. In the minute field, for
    /// example, `*/45` fires at minutes 0 and 45, and `*/90` fires hourly. `repeat` logs a warning
    /// if a step is larger than its field's range.
    ///
    /// A schedule with a fixed hour is neither skipped nor repeated when daylight saving time
    /// starts or ends. If the clocks jump past the scheduled time, the timer fires right after the
    /// jump. If the scheduled time occurs twice, the timer fires at the first occurrence. An
    /// expression with `*` in its hour field fires whenever the local time matches.
    ///
    /// # Errors
    /// Returns [`EveryError::InvalidExpression`], [`EveryError::UnknownZone`] or
    /// [`EveryError::NeverMatches`].
    ///
    /// # Examples
    /// ```
    /// use noex::job::Every;
    ///
    /// assert!(Every::cron("30 8 * * MON-FRI", "America/New_York").is_ok());
    /// assert!(Every::cron("0 0 30 2 *", "UTC").is_err());
    /// ```
    pub fn cron(expression: &str, zone: &str) -> Result<Self, EveryError> {
        search(expression, zone, RECENT)?;
        Ok(Self(Schedule::Cron {
            expression: expression.into(),
            zone: zone.into(),
        }))
    }
}

/// Returns the first time that matches and is later than `after`.
pub(super) fn next_match(expression: &str, zone: &str, after: u64) -> Result<u64, String> {
    search(expression, zone, after).map_err(|error| error.to_string())
}

fn search(expression: &str, zone: &str, after: u64) -> Result<u64, EveryError> {
    let cron = parse(expression)?;
    // The zones of the host are not used, because they can differ between nodes.
    let rules = match TimeZoneDatabase::bundled().get(zone) {
        Ok(rules) if !rules.is_unknown() => rules,
        Ok(_) | Err(_) => return Err(EveryError::UnknownZone(zone.into())),
    };
    if let Ok(start) = Timestamp::from_second((after / 1_000).cast_signed())
        && let Ok(next) = cron.find_next_occurrence(&start.to_zoned_datetime(rules), false)
    {
        return Ok(next.timestamp().as_millisecond().cast_unsigned());
    }
    Err(EveryError::NeverMatches(expression.into()))
}

fn parse(expression: &str) -> Result<Cron, EveryError> {
    let invalid = |cause: String| EveryError::InvalidExpression {
        expression: expression.into(),
        cause,
    };
    let fields = Vec::from_iter(expression.split_whitespace());
    let rule = match fields[..] {
        [_, hour, _, _, _] if !hour.contains('*') => FixedTimeRule::All,
        [_, _, _, _, _] => FixedTimeRule::NoWildcard,
        [name] if name.starts_with('@') => FixedTimeRule::NoWildcard,
        _ => {
            let cause = "it needs five fields: minute, hour, day, month and day of the week";
            return Err(invalid(cause.into()));
        }
    };
    let parser = CronParser::builder()
        .seconds(Seconds::Disallowed)
        .year(Year::Disallowed)
        .fixed_time_rule(rule)
        .build();
    parser
        .parse(expression)
        .map_err(|error| invalid(error.to_string()))
}
