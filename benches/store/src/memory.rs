//! Measures the memory of a node in a process of its own, so that earlier work does not count.

use std::process::Command;
use std::{env, fs};

use noex::prelude::*;

use crate::scratch_store::ScratchStore;
use crate::{jobs, long_log, timers};

/// Has the name of the work in the process that is measured.
pub(crate) const WORK: &str = "BENCH_WORK";
const URL: &str = "BENCH_URL";

/// Returns the resident KiB of a node after `work`. No other node may have the store open.
pub(crate) fn of(scratch: &ScratchStore, work: &str) -> f64 {
    let mut command = Command::new(env::current_exe().unwrap());
    let output = command
        .env(WORK, work)
        .env(URL, scratch.url())
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    str::from_utf8(&output.stdout)
        .unwrap()
        .trim()
        .parse()
        .unwrap()
}

pub(crate) async fn run(work: &str) {
    let node = Node::start_local().await;
    let store = node.open_store(&env::var(URL).unwrap()).await.unwrap();
    match work.parse() {
        Ok(key) => long_log::use_log(&store, key).await,
        Err(_) if work == jobs::WORK => jobs::wait().await,
        Err(_) if work == jobs::tenants::WORK => jobs::tenants::work(&store).await,
        Err(_) => timers::wait(work).await,
    }
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let (_, size) = status.split_once("VmRSS:").unwrap();
    println!("{}", size.split_whitespace().next().unwrap());
    node.stop().await;
}
