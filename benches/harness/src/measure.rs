//! Arguments, output, clocks and runtimes for all workloads.

use std::future::Future;
use std::time::Instant;

pub fn emit(peer: &str, rt: &str, fig: &str, value: f64, unit: &str) {
    use std::io::Write;
    let mut o = std::io::stdout().lock();
    let _ = writeln!(o, "{peer}\t{rt}\t{fig}\t{value:.3}\t{unit}");
    let _ = o.flush();
}

pub fn rss_bytes() -> u64 {
    rss_bytes_of(std::process::id())
}

pub fn rss_bytes_of(id: u32) -> u64 {
    let s = std::fs::read_to_string(format!("/proc/{id}/statm")).unwrap();
    let pages: u64 = s.split_whitespace().nth(1).unwrap().parse().unwrap();
    pages * 4096
}

/// The user and system time of the current threads of a process. `/proc/ID/stat` would be too
/// coarse for a low rate: it has steps of 10 ms.
pub fn processor_time(id: u32) -> std::time::Duration {
    let threads = std::fs::read_dir(format!("/proc/{id}/task")).expect("the process exists");
    let times = threads.map(|thread| {
        let path = thread.expect("the process exists").path().join("schedstat");
        let stat = std::fs::read_to_string(path).expect("the thread exists");
        let (time, _) = stat.split_once(' ').expect("the time comes first");
        time.parse::<u64>().expect("a time is a number")
    });
    std::time::Duration::from_nanos(times.sum())
}

/// `--name value` from the command line.
pub fn arg(name: &str) -> Option<String> {
    let a: Vec<String> = std::env::args().collect();
    a.iter()
        .position(|x| x == name)
        .and_then(|i| a.get(i + 1).cloned())
}

pub fn wanted(fig: &str) -> bool {
    match arg("--only") {
        None => fig != "L5",
        Some(l) => l
            .split(',')
            .any(|p| p == fig || fig.starts_with(&format!("{p}."))),
    }
}

/// A factor for every loop count (default 1). Smoke tests use 0.01.
pub fn scaled(n: u64) -> u64 {
    let s: f64 = arg("--scale").map(|s| s.parse().unwrap()).unwrap_or(1.0);
    ((n as f64 * s) as u64).max(1)
}

pub fn pct(v: &mut [u64], p: f64) -> f64 {
    v.sort_unstable();
    v[((v.len() - 1) as f64 * p) as usize] as f64
}

pub async fn timed<F: Future>(f: F) -> (f64, F::Output) {
    let t = Instant::now();
    let o = f.await;
    (t.elapsed().as_secs_f64(), o)
}

/// The tokio runtime of all peers that use tokio: `mt2` = multi_thread with 2 workers, `ct` =
/// current_thread.
pub fn tokio_rt(rt: &str) -> tokio::runtime::Runtime {
    tokio_builder(rt).build().expect("the runtime starts")
}

/// The settings of [`tokio_rt`], for a peer that adds its own.
pub fn tokio_builder(rt: &str) -> tokio::runtime::Builder {
    let mut builder = match rt {
        "ct" => tokio::runtime::Builder::new_current_thread(),
        _ => tokio::runtime::Builder::new_multi_thread(),
    };
    builder.worker_threads(2).enable_all();
    builder
}
