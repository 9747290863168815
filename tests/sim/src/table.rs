//! The table of goals and measured values.

use std::num::NonZero;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, SyncSender};
use std::thread;
use std::time::Instant;

use crate::goals::Figures;
use crate::rows::{ROWS, Row};
use crate::scenarios::{Outcome, Run};

pub use crate::rows::Plan;

/// One printed line of the table: a `Row` at one cluster size.
#[derive(Debug)]
struct Line {
    row: &'static Row,
    size: usize,
    /// The indices of its runs in the list of all runs.
    runs: Vec<usize>,
}

/// Executes all runs on all available cores, and prints the table. The progress is printed to
/// standard error. Returns `true` if all goals are met.
#[must_use]
#[expect(clippy::disallowed_methods, reason = "measures real time")]
pub fn print(plan: Plan) -> bool {
    let begin = Instant::now();
    let (lines, runs) = lay_out(plan);
    let mut lines = lines.iter().peekable();
    let mut found: Vec<Option<Figures>> = vec![None; runs.len()];
    let mut is_good = true;
    let next = AtomicUsize::new(0);

    println!("| what | N | goal | measured | |");
    println!("|---|---|---|---|---|");
    thread::scope(|scope| {
        let (done_tx, done_rx) = mpsc::sync_channel(runs.len());
        for _ in 0..thread::available_parallelism().map_or(1, NonZero::get) {
            let done_tx = done_tx.clone();
            let next = &next;
            let runs = &runs;
            scope.spawn(move || run_all(runs, next, &done_tx));
        }
        drop(done_tx);

        for (count, (index, figures)) in (1..).zip(done_rx) {
            let all = runs.len();
            let seconds = begin.elapsed().as_secs();
            eprintln!("{count} of {all} runs after {seconds} s: {}", runs[index]);
            found[index] = Some(figures);
            let is_ready = |line: &&Line| line.runs.iter().all(|run| found[*run].is_some());
            while let Some(line) = lines.next_if(is_ready) {
                is_good &= print_line(line, &found);
            }
        }
    });

    let seconds = begin.elapsed().as_secs();
    println!(
        "\n{plan:?} table in {seconds} s; goals {}",
        if is_good { "met" } else { "missed" }
    );
    is_good
}

/// Executes the runs that no other thread has begun, until none is left.
fn run_all(runs: &[Run], next: &AtomicUsize, done_tx: &SyncSender<(usize, Figures)>) {
    loop {
        let index = next.fetch_add(1, Ordering::Relaxed);
        let Some(run) = runs.get(index) else {
            return;
        };
        let figures = measure(run);
        if done_tx.send((index, figures)).is_err() {
            // Stop, because the thread that prints the table has panicked.
            return;
        }
    }
}

/// Returns all lines of the table, and the runs that they need. Lines can share a run.
fn lay_out(plan: Plan) -> (Vec<Line>, Vec<Run>) {
    let mut lines = Vec::new();
    let mut runs = Vec::new();

    for row in ROWS {
        for size in row.sizes(plan) {
            let sample = row.sample(plan, size);
            let wanted = (1..=sample.seeds)
                .map(|seed| Run::new(row.scenario, size, seed).lasting(sample.length));
            let places = wanted.map(|run| {
                runs.iter()
                    .position(|known| *known == run)
                    .unwrap_or_else(|| {
                        runs.push(run);
                        runs.len() - 1
                    })
            });
            let places = places.collect();
            lines.push(Line {
                row,
                size,
                runs: places,
            });
        }
    }
    (lines, runs)
}

fn print_line(line: &Line, found: &[Option<Figures>]) -> bool {
    let mut figures = Figures::default();
    for run in &line.runs {
        figures.merge(found[*run].as_ref().expect("all runs of the line are done"));
    }
    let measured = (line.row.measure)(&figures);
    let is_good = figures.is_sound && measured.is_met;
    let mark = if is_good { "" } else { "**missed**" };
    let Row { what, goal, .. } = line.row;
    println!(
        "| {what} | {} | {goal} | {} | {mark} |",
        line.size, measured.text
    );
    is_good
}

/// Executes a run. Prints its violations, and the command that repeats it.
fn measure(run: &Run) -> Figures {
    let Outcome {
        figures,
        violations,
        ..
    } = run.run();
    for violation in &violations {
        eprintln!("violation {violation}");
    }
    if !violations.is_empty() {
        eprintln!("to repeat this run: {run}");
    }
    Figures {
        is_sound: violations.is_empty(),
        figures,
    }
}
