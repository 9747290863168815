//! The supervision tree that the soak test uses.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use noex::gen_server::Start;
use noex::prelude::*;

use crate::worker::Worker;

/// The number of supervisors, one for each strategy, and the number of workers of each of them.
pub(crate) const SUPERVISORS: u64 = 3;
pub(crate) const WORKERS: u64 = 6;

/// How many times supervisors with workers were started, including the first time.
pub(crate) static SUPERVISORS_STARTED: AtomicU64 = AtomicU64::new(0);

/// The local name of the supervisor of the short-lived workers.
pub(crate) const DYNAMIC_SUPERVISOR: &str = "dynamic-supervisor";

const STRATEGIES: [Strategy; 3] = [
    Strategy::OneForOne,
    Strategy::OneForAll,
    Strategy::RestForOne,
];

/// The local name of a worker. Half of the workers also have it as a cluster-wide name.
pub(crate) fn name(supervisor: u64, worker: u64) -> String {
    format!("worker-{supervisor}-{worker}")
}

pub(crate) fn tasks() -> TaskSupervisor {
    TaskSupervisor::new("tasks").max_children(200)
}

pub(crate) async fn start(tasks: &TaskSupervisor) -> Result<ServerRef<Supervisor>, StartError> {
    let supervisors = (0..SUPERVISORS).map(|number| {
        ChildSpec::supervisor(format!("supervisor-{number}"), move || supervisor(number))
    });
    let dynamic = ChildSpec::supervisor(DYNAMIC_SUPERVISOR, || {
        let dynamic = DynamicSupervisor::builder().max_children(500);
        dynamic
            .intensity(usize::MAX, Duration::from_secs(1))
            .start()
            .name(DYNAMIC_SUPERVISOR)
    });
    let root = Supervisor::builder().intensity(usize::MAX, Duration::from_secs(1));
    let root = root.children(supervisors).child(dynamic);
    root.child(tasks.child_spec()).start().await
}

/// Starts a supervisor with its workers. It allows so few restarts that it sometimes gives up.
fn supervisor(number: u64) -> Start<Supervisor> {
    SUPERVISORS_STARTED.fetch_add(1, Ordering::Relaxed);
    let workers = (0..WORKERS).map(move |worker| {
        let start = move || {
            let name = name(number, worker);
            let traps_exits = worker % 3 == 0;
            let start = Worker::start(traps_exits).name(name.clone());
            if worker % 2 == 0 {
                start.name(Global(name))
            } else {
                start
            }
        };
        ChildSpec::new(name(number, worker), start)
    });
    let strategy = STRATEGIES[number as usize % STRATEGIES.len()];
    Supervisor::builder()
        .strategy(strategy)
        .intensity(60, Duration::from_millis(200))
        .children(workers)
        .start()
}

/// A short-lived worker.
pub(crate) fn short_lived_worker(restart: Restart) -> ChildSpec {
    ChildSpec::new("short-lived-worker", || Worker::start(false)).restart(restart)
}
