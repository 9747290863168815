//! Runs and times one program.

use harness::{arg, emit, pct, timed};

use crate::{Savina, banking, big, chameneos, counting, fork_join, philosophers};

/// The runs that count. One more before them warms up the allocator and the threads.
const RUNS: usize = 3;

/// Measures the one program that `--only` names. `--variant ct` runs it on one thread.
pub fn savina_main<P: Savina>() {
    // A framework would catch the panic of an actor, and the program would never end.
    std::panic::set_hook(Box::new(|panic| {
        eprintln!("{panic}");
        std::process::exit(1);
    }));
    let runtime = match arg("--variant").as_deref() {
        Some("ct") => "ct",
        _ => "mt2",
    };
    P::block_on(runtime, measure::<P>(runtime));
}

/// Reports the median time from the start of the first actor to the last report.
async fn measure<P: Savina>(runtime: &str) {
    let figure = arg("--only").expect("--only names a program");
    let mut times = Vec::new();
    let mut denials = Vec::new();
    for _ in 0..=RUNS {
        let (seconds, denied) = timed(run::<P>(&figure)).await;
        times.push((seconds * 1e9) as u64);
        denials.extend(denied);
    }
    let median = |runs: &mut [u64]| pct(&mut runs[1..], 0.5);
    emit(P::NAME, runtime, &figure, median(&mut times) / 1e6, "ms");
    if !denials.is_empty() {
        let figure = format!("{figure}.denied");
        emit(P::NAME, runtime, &figure, median(&mut denials), "requests");
    }
}

/// Returns the number of denied requests, if the program has any.
async fn run<P: Savina>(figure: &str) -> Option<u64> {
    match figure {
        "counting" => counting::run::<P>().await,
        "fork-join" => fork_join::run::<P>().await,
        "big" => big::run::<P>().await,
        "chameneos" => chameneos::run::<P>().await,
        "banking" => banking::run::<P>().await,
        "philosophers" => return Some(philosophers::run::<P>().await),
        _ => panic!("unknown program: {figure}"),
    }
    None
}
