//! Pure: `CallWindow`, the rates and durations of the calls in the last 10 seconds.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use noex_gen_server::call_stats::{CallStats, DURATION_BOUNDS};
use serde::{Deserialize, Serialize};

use super::names::short_type;

const WINDOW: Duration = Duration::from_secs(10);

/// The message of the calls that have failed before their message was built.
const NO_MESSAGE: &str = "unknown";

/// The lower bound of the first histogram bucket. Interpolation on a logarithmic scale needs a
/// bound above zero.
const DURATION_MIN: Duration = Duration::from_micros(1);

/// The modules of the servers that only noex calls. These calls often fail while a node starts or
/// stops, and are retried.
const HIDDEN_MODULES: [&str; 3] = [
    "noex_observe::",
    "noex_durable::",
    "noex_placement::dynamic::",
];

type Totals = BTreeMap<(&'static str, &'static str), CallStats>;

/// Statistics of the calls with one message type to one server type.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct CallRow {
    pub(crate) server: String,
    pub(crate) message: String,
    pub(crate) rate: f32,
    /// Failures per second, by the name of the error.
    pub(crate) errors: BTreeMap<String, f32>,
    durations: [u64; DURATION_BOUNDS.len() + 1],
    p50_ms: Option<f32>,
    pub(crate) p99_ms: Option<f32>,
}

/// Recent readings of the call counters, each with the node's uptime at the time of the reading.
#[derive(Debug, Default)]
pub(crate) struct CallWindow {
    readings: VecDeque<(Duration, Totals)>,
}

impl CallWindow {
    /// Adds a reading, and returns the calls that have begun or ended within the window.
    pub(crate) fn advance(&mut self, mut totals: Totals, now: Duration) -> Vec<CallRow> {
        totals.retain(|(server, message), _| {
            !HIDDEN_MODULES
                .iter()
                .any(|prefix| server.starts_with(prefix))
                && *message != "WhichChildren"
        });

        while self
            .readings
            .get(1)
            .is_some_and(|(time, _)| *time + WINDOW <= now)
        {
            self.readings.pop_front();
        }

        let mut rows = Vec::new();
        let zero = CallStats::default();
        if let Some((time, first)) = self.readings.front()
            && *time < now
        {
            for (&(server, message), stats) in &totals {
                let before = first.get(&(server, message)).unwrap_or(&zero);
                let row = CallRow::between(server, message, before, stats, now - *time);
                if row.rate > 0.0 || row.p99_ms.is_some() {
                    rows.push(row);
                }
            }
        }

        self.readings.push_back((now, totals));
        rows
    }
}

impl CallRow {
    fn between(
        server: &str,
        message: &str,
        before: &CallStats,
        after: &CallStats,
        time: Duration,
    ) -> Self {
        let rate = |count: u64| count as f32 / time.as_secs_f32();

        let mut errors = BTreeMap::new();
        for (name, count) in &after.errors {
            let new = count - before.errors.get(name).unwrap_or(&0);
            if new > 0 {
                errors.insert((*name).to_owned(), rate(new));
            }
        }

        let mut row = Self {
            server: short_type(server),
            message: message.to_owned(),
            rate: rate(after.calls - before.calls),
            errors,
            durations: std::array::from_fn(|bucket| {
                after.durations[bucket] - before.durations[bucket]
            }),
            ..Self::default()
        };
        row.estimate();
        row
    }

    pub(crate) fn add(&mut self, other: &Self) {
        self.rate += other.rate;
        for (name, rate) in &other.errors {
            *self.errors.entry(name.clone()).or_default() += rate;
        }
        for (sum, count) in self.durations.iter_mut().zip(other.durations) {
            *sum = sum.saturating_add(count);
        }
        self.estimate();
    }

    /// Returns `false` for the row of the calls that found no server. All of these have failed.
    pub(crate) fn has_message(&self) -> bool {
        self.message != NO_MESSAGE
    }

    pub(crate) fn failure_rate(&self) -> f32 {
        // `sum` would return -0.0 if there are no errors.
        self.errors.values().fold(0.0, |sum, rate| sum + rate)
    }

    fn estimate(&mut self) {
        self.p50_ms = self.quantile(0.5);
        self.p99_ms = self.quantile(0.99);
    }

    /// Estimates a quantile of the call durations, in milliseconds. It interpolates logarithmically
    /// within a bucket, because the bucket bounds are spaced logarithmically.
    fn quantile(&self, share: f32) -> Option<f32> {
        let counts = self.durations.map(|count| count as f32);
        let mut rank = share * counts.iter().sum::<f32>();
        let mut lower = DURATION_MIN;
        for (bucket, count) in counts.into_iter().enumerate() {
            let upper = DURATION_BOUNDS.get(bucket).copied().unwrap_or(lower);
            if count > 0.0 && rank <= count {
                let factor = upper.div_duration_f32(lower).powf(rank / count);
                return Some(lower.as_secs_f32() * factor * 1_000.0);
            }
            rank -= count;
            lower = upper;
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn internal_calls_that_are_retried_are_not_shown() {
        let mut stats = CallStats::default();
        stats.calls += 10;
        stats.errors.insert("draining", 10);
        let servers = [
            "noex_durable::conflicts::store_server::StoreServer",
            "noex_placement::dynamic::coordinator::Coordinator",
            "noex_placement::dynamic::replica::Replica",
            "shop::Coordinator",
        ];
        let totals = servers.map(|server| ((server, "run"), stats.clone()));
        let mut window = CallWindow::default();
        window.advance(Totals::new(), Duration::ZERO);
        let rows = window.advance(totals.into(), Duration::from_secs(1));
        assert_eq!(
            Vec::from_iter(rows.iter().map(|row| &row.server)),
            ["Coordinator"]
        );
    }

    #[test]
    fn rates_and_quantiles_cover_only_the_window() {
        let mut window = CallWindow::default();
        let mut stats = CallStats::default();
        let mut rows = Vec::new();
        for second in 0..30 {
            stats.calls += 100;
            stats.durations[if second < 15 { 12 } else { 4 }] += 98;
            stats.durations[8] += 2;
            let totals = [(("a::Pool<b::Job>", "run"), stats.clone())];
            rows = window.advance(totals.into(), Duration::from_secs(second));
        }
        assert_eq!((&*rows[0].server, rows[0].rate), ("Pool<Job>", 100.0));
        assert!((1.0..3.0).contains(&rows[0].p50_ms.unwrap()));
        assert!((100.0..300.0).contains(&rows[0].p99_ms.unwrap()));
    }
}
