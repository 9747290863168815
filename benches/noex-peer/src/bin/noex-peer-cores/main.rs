//! How well one node uses all N cores of the machine.
//!
//! Unrelated servers run on one node with N workers, and on N nodes with one worker each. The ratio
//! of the two rates is 1 if the cores share nothing, and 1/N if they do the work of one. Each node is
//! a process, so that nodes share no static variable. The two sides take turns in short slices, and
//! each figure is a median over the slices.
//!
//! Build it with `--features noex/entities`.

mod side;
mod node;
mod client;
mod servers;

use std::time::Duration;

use harness::{arg, emit, scaled, wanted};

use crate::client::ROWS;
use crate::side::Side;

const SLICE: Duration = Duration::from_millis(40);
const SLICES: u64 = 23;

fn main() {
    if let Some(row) = arg("--node") {
        return node::run(&row);
    }
    let cores = std::thread::available_parallelism().expect("the number of cores is known");
    for row in ROWS {
        if wanted(&format!("C.{row}")) {
            compare(row, cores.get());
        }
    }
}

fn compare(row: &str, cores: usize) {
    let mut one = Side::start(row, &[cores]);
    let mut many = Side::start(row, &vec![1; cores]);
    // The first slice warms up.
    one.run_slice();
    many.run_slice();

    let mut one_rates = Vec::new();
    let mut many_rates = Vec::new();
    let mut ratios = Vec::new();
    for _ in 0..scaled(SLICES) {
        let one_rate = one.run_slice();
        let many_rate = many.run_slice();
        one_rates.push(one_rate);
        many_rates.push(many_rate);
        ratios.push(one_rate / many_rate);
    }

    let report = |figure: &str, mut values: Vec<f64>, unit: &str| {
        values.sort_by(f64::total_cmp);
        let median = values[values.len() / 2];
        let figure = format!("C.{row}.{figure}");
        emit("noex", &format!("mt{cores}"), &figure, median, unit);
    };
    report("one", one_rates, "ops/s");
    report("many", many_rates, "ops/s");
    report("ratio", ratios, "x");
}
