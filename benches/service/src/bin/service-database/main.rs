//! Changes counters in PostgreSQL without HTTP, on two worker threads, for `benches/run disk` and
//! `benches/run pooler`. `measure-database` starts the servers and this program.
//!
//! Takes `--name` (the peer), `--only` (the figure), `--database` (the peer's URL) and `--direct`
//! (a URL without a pooler). The disk is slow while the file `--switch` exists.

mod counters;
mod database;
mod figures;
mod load;

use std::process::ExitCode;

use crate::counters::Counters;
use crate::database::Database;

fn main() -> ExitCode {
    if option("--name") == "sql" {
        harness::tokio_rt("mt2").block_on(with_sql());
        return ExitCode::SUCCESS;
    }
    with_entities()
}

async fn with_sql() {
    let database = Database::connect(&option("--direct")).await;
    let counters = Counters::in_sql(&option("--database"));
    figures::measure(counters, &database).await;
}

#[noex::main(worker_threads = 2)]
async fn with_entities() {
    let database = Database::connect(&option("--direct")).await;
    let counters = Counters::in_entities(&option("--database")).await;
    figures::measure(counters, &database).await;
    // Stopping the entities is not part of any figure.
    std::process::exit(0);
}

fn option(name: &str) -> String {
    harness::arg(name).unwrap_or_else(|| panic!("{name} is missing"))
}
