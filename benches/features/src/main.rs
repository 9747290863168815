//! Times the documented features of noex, each beside a baseline, with a small and a hundredfold
//! input. `benches/README.md` explains the output.
//!
//! ```text
//! features [--only TEXT,TEXT] [--cli PROGRAM]   # the rows whose names contain a TEXT
//! features --row NAME --size N [--seconds S]    # one measurement in this process, to profile it
//! features --baseline NAME --size N             # the same for the baseline of that row
//! ```

mod clock;
mod suite;
mod runner;
mod report;
mod values;
mod servers;
mod by_hand;
mod peer;
mod rows;

use std::error::Error;

use tokio::runtime::{Builder, LocalOptions};

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

fn main() -> Outcome {
    if let Some(file) = arg("--print") {
        return by_hand::print_states(&file, arg("--size").ok_or("no --size")?.parse()?);
    }
    if arg("--serve").is_some() {
        return run(peer::serve());
    }
    let mut rows = rows::all().into_rows();
    if let Some(name) = arg("--row").or_else(|| arg("--baseline")) {
        let row = rows.into_iter().find(|row| row.name == name);
        let row = row.ok_or("no row has this name")?;
        let size = arg("--size").map_or(Ok(row.small), |size| size.parse())?;
        return run(row.measure(arg("--baseline").is_some(), size));
    }
    if let Some(only) = arg("--only") {
        rows.retain(|row| only.split(',').any(|text| row.name.contains(text)));
    }
    if arg("--cli").is_none() {
        eprintln!("the rows of the CLI are skipped: --cli takes the path of the program `noex`");
        rows.retain(|row| !row.name.starts_with("cli:"));
    }
    if rows.is_empty() {
        return Err("no row matches --only".into());
    }
    let results = runner::measure_all(&rows)?;
    report::print(&results);
    Ok(())
}

/// Runs `work` on one thread. It is a task, because waking the future of `block_on` takes a system
/// call.
fn run(work: impl Future<Output = Outcome> + 'static) -> Outcome {
    let mut builder = Builder::new_current_thread();
    let runtime = builder.enable_all().build_local(LocalOptions::default())?;
    let outcome = runtime.block_on(runtime.spawn_local(work));
    runtime.shutdown_background();
    outcome?
}

/// Returns the value that follows the option `name`.
fn arg(name: &str) -> Option<String> {
    std::env::args().skip_while(|word| word != name).nth(1)
}
