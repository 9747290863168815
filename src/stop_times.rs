//! `StopTimes`: the variables that give the stop of a program more time.

use std::time::Duration;

use noex_core::setting;
use noex_core::stop_budget::StopBudget;
use noex_core::units::parse_duration;

#[derive(Clone, Copy)]
pub(crate) struct StopTimes {
    /// How long a stop waits for the running steps of jobs.
    pub(crate) jobs: Duration,
    /// The time by which the deadline is extended.
    extra: Duration,
}

impl StopTimes {
    pub(crate) fn from_env() -> Result<Self, String> {
        Ok(Self {
            jobs: read("NOEX_JOB_STOP_TIMEOUT")?.unwrap_or_default(),
            extra: read("NOEX_STOP_TIMEOUT")?.unwrap_or_default(),
        })
    }

    /// Adds the extra time to `budget`.
    pub(crate) const fn extend(self, budget: StopBudget) -> StopBudget {
        budget.with_extra_time(self.extra)
    }
}

fn read(name: &str) -> Result<Option<Duration>, String> {
    let Some(text) = setting::variable(name).map_err(|error| error.to_string())? else {
        return Ok(None);
    };
    match parse_duration(setting::clean(&text)) {
        Some(time) if time <= Duration::from_hours(24) => Ok(Some(time)),
        Some(_) | None => Err(format!(
            "{name} `{}`: write a time with its unit, such as 90s or 5m, up to 24h",
            text.escape_debug()
        )),
    }
}
