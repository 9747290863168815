//! Runs the queues of the jobs of an entity type, as the children of a distributed supervisor. So a
//! queue only runs on a node that has its function.
//!
//! The queues of a function with only `limit_per_node` have a supervisor of their own, so that a
//! new node gets some of them. If one of these is asked to move a second time, it runs empty
//! however long that takes.
//!
//! Each alias of a function has queues too. Under a limit, they only pass a job on if its ID has
//! their name, or two releases would pass it back and forth.

use std::sync::Arc;
use std::time::Duration;

use noex_core::inspect::Role;
use noex_core::mailbox::Info;
use noex_core::sorted::SortedMap;
use noex_core::{EventKind, ExitReason, LocalNode, Pid, Signal, Target, report, task};
use noex_durable::{
    JobFunction, JobQueue, Store, VACATE_TIME, Vacate, job_host_name, job_queue_name,
};
use noex_gen_server::durable::{JOB_QUEUES, WokenUp};
use noex_gen_server::{Context, Flow, GenServer};
use noex_supervisor::{ChildSpec, Shutdown};
use tokio::sync::Semaphore;
use tokio::time::sleep;

use super::conflicts::report_conflict;
use crate::children::Workers;
use crate::plan::MoveNotice;
use crate::{DistributedSupervisor, DistributedSupervisorBuilder};

/// The pause before the supervisor is started again. The one of an earlier host may still be stopping.
const RESTART_DELAY: Duration = Duration::from_millis(200);

/// The failed start in a row that is reported. An earlier supervisor has had its 5 s to stop by
/// then.
const REPORTED_FAILURE: u64 = 30;

/// The process of a queue.
struct QueueServer(JobQueue);

/// The arguments of a queue: its function, its number, and the places of that function on this
/// node.
type QueueArgs = (JobFunction, u8, Option<Arc<Semaphore>>);

/// Runs the queues of the type `owner` for as long as its `host` runs.
pub(crate) fn start_queues(
    node: &LocalNode,
    host: Pid,
    owner: &'static str,
    functions: &'static [JobFunction],
) {
    // A host with jobs does not start without a store.
    if let Ok(store) = Store::of(node) {
        store.add_job_owner(owner, functions);
    }

    let mut places = SortedMap::new();
    let mut supervisors = SortedMap::<(String, bool), Vec<ChildSpec>>::new();
    for function in functions {
        let options = function.options;
        let places = options.limit_per_node.map(|limit| {
            let new = || Arc::new(Semaphore::new(limit.min(Semaphore::MAX_PERMITS)));
            let name = options.alias_of.unwrap_or(options.name);
            Arc::clone(places.entry(name).or_insert_with(new))
        });

        for number in 0..JOB_QUEUES {
            // Each host must get a share of these queues, so they are balanced apart from the
            // others. The names of the items are the same in both cases.
            let is_spread = places.is_some() && !options.has_one_queue();
            let (supervisor, child) = if is_spread {
                let supervisor = format!("{}/{}", job_host_name(owner), options.name);
                (supervisor, number.to_string())
            } else {
                (job_host_name(owner), job_queue_name(options.name, number))
            };
            let args: QueueArgs = (*function, number, places.clone());
            let start = move || QueueServer::start(args.clone());
            let children = supervisors.entry((supervisor, is_spread)).or_default();
            // A queue limits the time of its own stop.
            children.push(ChildSpec::new(child, start).shutdown(Shutdown::Unlimited));
        }
    }

    for ((name, is_spread), children) in supervisors {
        let mut builder = DistributedSupervisor::builder(name).children(children);
        // While such a queue runs empty, the others use its places, so it can take its time.
        let notice = MoveNotice {
            time: VACATE_TIME,
            insists: is_spread,
        };
        builder.workers = Some(Workers {
            notice,
            report_conflict,
        });
        let supervise = supervise(node.clone(), host, owner, builder.rebalance());
        // The task ends with the host.
        drop(task::spawn_vital(node, "job queues", supervise));
    }
}

/// Keeps a supervisor of queues running. It is not linked to the `host`: a node that stops then
/// ends the queues first, while their attempts can still call entities.
async fn supervise(
    node: LocalNode,
    host: Pid,
    owner: &'static str,
    builder: DistributedSupervisorBuilder,
) {
    let mut failures = 0;
    while node.is_alive(host) && !node.is_draining() {
        match builder.clone().start().await {
            Ok(supervisor) => {
                failures = 0;
                let pid = supervisor.pid();
                tokio::select! {
                    biased;
                    _reason = node.ended(pid) => {}
                    _reason = node.ended(host) => {
                        let reason = ExitReason::Shutdown;
                        let _is_local = node.send(&Target::Process(pid), Signal::Stop { reason });
                    }
                }
            }
            Err(error) => {
                failures += 1;
                if failures == REPORTED_FAILURE {
                    report!(
                        error, node, EventKind::ChildFailed, kind = owner, %error,
                        "job queues failed to start: retrying; this node runs no jobs of this type"
                    );
                }
            }
        }
        sleep(RESTART_DELAY).await;
    }
}

impl GenServer for QueueServer {
    type Args = QueueArgs;
    type Call = ();
    type Cast = ();

    const __ROLE: Role = Role::Host;

    const TAKES_WAKE_UPS: bool = true;

    async fn init(
        (function, number, places): Self::Args,
        cx: &mut Context<Self>,
    ) -> Result<Self, ExitReason> {
        cx.trap_exit(true);
        let store = Store::of(cx.node()).map_err(ExitReason::error)?;
        let queue = JobQueue::start(store.jobs(), cx.node(), cx.pid(), function, number, places);
        Ok(Self(queue))
    }

    async fn handle_call(&mut self, (): (), _cx: &mut Context<Self>) -> Flow {
        Flow::Continue
    }

    async fn handle_info(&mut self, info: Info, _cx: &mut Context<Self>) -> Flow {
        if let Info::Other(other) = info {
            if other.is::<WokenUp>() {
                self.0.wake();
            } else if let Ok(request) = other.downcast::<Vacate>() {
                self.0.vacate(*request);
            }
        }
        Flow::Continue
    }

    async fn terminate(&mut self, _reason: &ExitReason, _cx: &mut Context<Self>) {
        self.0.stop().await;
    }

    fn protocol() -> &'static str {
        "noex.job_queue"
    }
}
