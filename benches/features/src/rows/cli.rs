//! The program `noex` on a file store in which each key has a state, a log entry, a timer and a job.
//! The costs include the start of the program.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use noex::store::Store;

use super::durable::{accounts, state};
use crate::by_hand::Table;
use crate::clock::rounds_of_programs;
use crate::servers::*;
use crate::suite::{Baseline, LONG, Setting, Suite, all, check, node_with_store};
use crate::suite::{run_folder, scratch_folder};
use crate::{Outcome, arg};

const KEYS: (u64, &str) = (200, "keys");

pub fn add(suite: &mut Suite) {
    suite.subject("cli", Setting::Nothing);
    let one = &Baseline::new("redb: a program prints one state", async |n| {
        print_by_hand(n, 1)
    });
    suite.row("show a key", KEYS, one, async |n| {
        command(n, "show STORE account 7", 1, 1).await
    });
    suite.row("show --all", KEYS, one, async |n| {
        command(n, "show STORE account 7 --all", 1, 4).await
    });
    suite.row("log", KEYS, one, async |n| {
        command(n, "log STORE account 7", 1, 1).await
    });

    let each = &Baseline::new("redb: a program prints all states", async |n| {
        print_by_hand(n, n)
    });
    suite.row("list", KEYS, each, async |n| {
        command(n, "list STORE account", n, n).await
    });
    suite.row("show a type", KEYS, each, async |n| {
        command(n, "show STORE account", n, n).await
    });
    suite.row("messages", KEYS, each, async |n| {
        command(n, "messages STORE account", n, n).await
    });
    suite.row("timers", KEYS, each, async |n| {
        command(n, "timers STORE account --within 48h", n, 1).await
    });
    suite.row("count jobs", KEYS, each, async |n| {
        command(n, "jobs STORE", n, 1).await
    });
    suite.row("list jobs", KEYS, each, async |n| {
        command(n, "jobs STORE noex.job:account.invoice", n, n).await
    });
    suite.row("usage", KEYS, each, async |n| {
        command(n, "usage STORE", n, 1).await
    });
    suite.row("backup, for each of four rows", KEYS, each, async |n| {
        command(n, "backup STORE COPY", 4 * n, 0).await
    });
}

/// Runs `noex store WORDS` on a store with `n` keys. It must print at least `lines_min` lines.
async fn command(n: u64, words: &str, units: u64, lines_min: u64) -> Outcome {
    let program = arg("--cli").ok_or("--cli must have the path of the program `noex`")?;
    let folder = scratch_folder()?;
    let store = filled_store(n, folder.path()).await?;
    for round in rounds_of_programs(units) {
        let words = words.split(' ').map(|word| match word {
            "STORE" => format!("file:{}", store.display()),
            "COPY" => format!("file:{}/copy-{round}", folder.path().display()),
            _ => word.into(),
        });
        let lines = lines_of(Command::new(&program).arg("store").args(words))?;
        check(lines.min(lines_min), lines_min)?;
    }
    Ok(())
}

/// Returns the file of a store, which all rows of a run share.
async fn filled_store(n: u64, scratch: &Path) -> Outcome<PathBuf> {
    let folder = run_folder().unwrap_or_else(|| scratch.into());
    let file = folder.join(format!("store-{n}"));
    if !file.exists() {
        let unfinished = scratch.join("unfinished");
        let node = node_with_store(&unfinished).await?;
        let accounts = accounts(n).await?;
        let jobs = Store::current()?.job_control("account", "invoice");
        jobs.pause().await?;
        for effect in [Effect::Append, Effect::KeepTimer, Effect::LimitedJob] {
            all(n, |i| accounts[i as usize].cause(effect, 1).timeout(LONG)).await?;
        }
        node.stop().await;
        fs::rename(unfinished, &file)?;
    }
    Ok(file)
}

fn print_by_hand(n: u64, count: u64) -> Outcome {
    let folder = scratch_folder()?;
    let file = folder.path().join("table");
    Table::at(&file)?.put(0..n, &state(2, 0))?;
    let mut command = Command::new(env::current_exe()?);
    command.arg("--print").arg(file);
    command.args(["--size", &count.to_string()]);
    for _ in rounds_of_programs(count) {
        check(lines_of(&mut command)?, count)?;
    }
    Ok(())
}

fn lines_of(command: &mut Command) -> Outcome<u64> {
    let output = command.output()?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into());
    }
    Ok(str::from_utf8(&output.stdout)?.lines().count() as u64)
}
