//! Runs each measurement in a process of its own, so that one that fails or hangs affects no other.

use std::collections::HashMap;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, thread};

use crate::suite::Row;
use crate::{Outcome, arg};

const TIME_LIMIT: Duration = Duration::from_secs(20);

/// The nanoseconds for each unit of work, or why there is no figure.
pub type Cost = Result<f64, String>;

/// Each array has the small input, and then the large one.
pub struct Measured<'a> {
    pub row: &'a Row,
    pub costs: [Cost; 2],
    pub baselines: [Cost; 2],
}

pub fn measure_all(rows: &[Row]) -> Outcome<Vec<Measured<'_>>> {
    let folder = tempfile::tempdir()?;
    let mut known = HashMap::<(&str, u64), Cost>::new();
    let mut results = Vec::new();
    for row in rows {
        let began = Instant::now();
        let mut cost = |name, option, size| {
            let measure = || measure(option, row, size, folder.path());
            let cost = known.entry((name, size));
            cost.or_insert_with(|| measure().map_err(|error| error.to_string()))
                .clone()
        };
        let sizes = row.sizes();
        results.push(Measured {
            row,
            costs: sizes.map(|size| cost(&row.name, "--row", size)),
            baselines: sizes.map(|size| cost(row.baseline.name, "--baseline", size)),
        });
        eprintln!("{:5.1} s  {}", began.elapsed().as_secs_f64(), row.name);
    }
    Ok(results)
}

fn measure(option: &str, row: &Row, size: u64, folder: &Path) -> Outcome<f64> {
    let output = folder.join("output");
    let errors = folder.join("errors");
    let mut command = Command::new(env::current_exe()?);
    command.args([option, &row.name, "--size", &size.to_string()]);
    command.arg("--folder").arg(folder);
    if let Some(program) = arg("--cli") {
        command.args(["--cli", &program]);
    }
    command.stdin(Stdio::null());
    command.stdout(File::create(&output)?);
    command.stderr(File::create(&errors)?);

    let mut child = command.spawn()?;
    let began = Instant::now();
    while child.try_wait()?.is_none() {
        if began.elapsed() > TIME_LIMIT {
            child.kill()?;
            child.wait()?;
            return Err(format!("took more than {TIME_LIMIT:?}").into());
        }
        thread::sleep(Duration::from_millis(2));
    }
    let status = child.wait()?;
    if !status.success() {
        let errors = fs::read_to_string(errors)?.replace('\n', " ");
        return Err(format!("{status}: {errors:.200}").into());
    }
    Ok(fs::read_to_string(output)?.trim().parse()?)
}
