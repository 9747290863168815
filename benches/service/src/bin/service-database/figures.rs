//! The phases of each figure, and the values that it reports.

use std::fs;
use std::time::Duration;

use harness::{emit, pct, processor_time, scaled, timed};

use crate::counters::Counters;
use crate::database::Database;
use crate::load::{Load, shuffled_keys};
use crate::option;

/// These rows take about 80 MB, and `measure-database` gives PostgreSQL a cache of 16 MB.
const LARGE_TABLE_ROWS: u32 = 200_000;
const SMALL_TABLE_ROWS: u32 = 20_000;
const CALLERS: usize = 256;

/// The rows of this many random keys are spread over most pages of the large table.
const RUNNING_KEYS: usize = 80 * CALLERS;

const UNLIMITED: usize = usize::MAX;

pub(crate) async fn measure(counters: Counters, database: &Database) {
    let figure = option("--only");
    let rows = if figure == "B1" {
        SMALL_TABLE_ROWS
    } else {
        LARGE_TABLE_ROWS
    };
    counters.fill(database, rows).await;
    let keys = shuffled_keys(rows);

    let changes = match figure.as_str() {
        "P1.sleeping" => {
            let load = Load::new(&counters, CALLERS, &keys);
            // No key is used twice in the four phases.
            on_both_disks(&figure, &load, keys.len() / 4, database).await;
            load.changes()
        }
        "P1.running" => {
            let load = Load::new(&counters, CALLERS, &keys[..RUNNING_KEYS]);
            if matches!(counters, Counters::Entities(_)) {
                load.run(Duration::MAX, RUNNING_KEYS).await;
            }
            on_both_disks(&figure, &load, UNLIMITED, database).await;
            load.changes()
        }
        "B1" => with_one_caller(&counters, &keys, database).await,
        _ => panic!("unknown figure: {figure}"),
    };

    let stored = counters.stored_sum(database).await - i64::from(rows);
    assert_eq!(stored, changes as i64, "the stored counts do not add up");
}

/// Each disk has a warm-up phase and a measured phase, with at most `changes_max` changes each.
async fn on_both_disks(figure: &str, load: &Load, changes_max: usize, database: &Database) {
    load.run(millis(500), changes_max).await;
    let fast = Sample::take(load, millis(1_500), changes_max, database).await;

    fs::write(option("--switch"), "").expect("the directory exists");
    load.run(millis(1_500), changes_max).await;
    let slow = Sample::take(load, millis(3_000), changes_max, database).await;
    fs::remove_file(option("--switch")).expect("the file exists");

    fast.report_throughput(&format!("{figure}.fast"));
    slow.report_throughput(&format!("{figure}.slow"));
}

/// Returns the number of changes.
async fn with_one_caller(counters: &Counters, keys: &[u32], database: &Database) -> usize {
    let running = Load::new(counters, 1, &keys[..1]);
    running.run(millis(300), UNLIMITED).await;
    let sample = Sample::take(&running, millis(1_500), UNLIMITED, database).await;
    sample.report_latency("B1.running");

    // The first call to a slot also claims it, so the warm-up reaches nearly all slots.
    let (warm_keys, cold_keys) = keys.split_at(20 * CALLERS);
    let warm_up = Load::new(counters, CALLERS, warm_keys);
    warm_up.run(Duration::MAX, warm_keys.len()).await;
    let sleeping = Load::new(counters, 1, cold_keys);
    let sample = Sample::take(&sleeping, millis(1_500), cold_keys.len(), database).await;
    sample.report_latency("B1.sleeping");

    running.changes() + warm_up.changes() + sleeping.changes()
}

/// The result of one measured phase.
struct Sample {
    seconds: f64,
    latencies: Vec<u64>,
    database_cpu: Duration,
    client_cpu: Duration,
    batches: u64,
    multixacts: i64,
    /// The number of connections at the end.
    connections: i64,
}

impl Sample {
    async fn take(load: &Load, time: Duration, changes_max: usize, database: &Database) -> Self {
        let multixacts = database.multixacts().await;
        let database_cpu = database.cpu_times().await;
        let client_cpu = processor_time(std::process::id());
        let batches = load.counters.batches();
        let (seconds, latencies) = timed(load.run(time, changes_max)).await;
        Self {
            seconds,
            latencies,
            batches: load.counters.batches() - batches,
            client_cpu: processor_time(std::process::id()).saturating_sub(client_cpu),
            database_cpu: database.cpu_times().await.since(&database_cpu),
            multixacts: database.multixacts().await - multixacts,
            connections: database.connections().await,
        }
    }

    fn report_throughput(mut self, figure: &str) {
        let changes = self.latencies.len() as f64;
        report(figure, "", changes / self.seconds, "changes/s");
        report(figure, ".p99", pct(&mut self.latencies, 0.99) / 1e3, "ms");
        report(
            figure,
            ".connections",
            self.connections as f64,
            "connections",
        );
        self.report_cpu(figure);
        if self.batches > 0 {
            let batches = self.batches as f64;
            report(figure, ".batch", changes / batches, "changes");
            report(
                figure,
                ".multixacts",
                self.multixacts as f64 / batches,
                "per batch",
            );
        }
    }

    fn report_latency(mut self, figure: &str) {
        report(figure, ".p50", pct(&mut self.latencies, 0.5), "us");
        report(figure, ".p99", pct(&mut self.latencies, 0.99), "us");
        self.report_cpu(figure);
    }

    fn report_cpu(&self, figure: &str) {
        let per_call = |time: Duration| time.as_micros() as f64 / self.latencies.len() as f64;
        report(figure, ".cpu.database", per_call(self.database_cpu), "us");
        report(figure, ".cpu.client", per_call(self.client_cpu), "us");
    }
}

fn report(figure: &str, part: &str, value: f64, unit: &str) {
    emit(
        &option("--name"),
        "mt2",
        &format!("{figure}{part}"),
        value,
        unit,
    );
}

fn millis(unscaled: u64) -> Duration {
    Duration::from_millis(scaled(unscaled))
}
