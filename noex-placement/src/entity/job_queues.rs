//! Runs the queues of the jobs of an entity type, as the children of a distributed supervisor. So a
//! queue only runs on a node that has its function.

use std::time::Duration;

use noex_core::mailbox::Info;
use noex_core::{EventKind, ExitReason, LocalNode, Pid, Signal, Target, report};
use noex_durable::{JobFunction, JobQueue, Store, job_host_name, job_queue_name};
use noex_gen_server::durable::{JOB_QUEUES, WokenUp};
use noex_gen_server::{Context, Flow, GenServer};
use noex_supervisor::ChildSpec;
use tokio::time::sleep;

use crate::DistributedSupervisor;
use crate::log_target::CHILDREN;

/// The pause before the supervisor is started again. The one of an earlier host may still be stopping.
const RESTART_DELAY: Duration = Duration::from_millis(200);

/// The failed start in a row that is reported. An earlier supervisor has had its 5 s to stop by
/// then.
const REPORTED_FAILURE: u64 = 30;

/// The process of a queue.
struct QueueServer(JobQueue);

/// Keeps the queues of the type `owner` running for as long as its `host` is. They are not linked to
/// it: a node that stops then ends them first, while their attempts can still call entities.
pub(super) async fn run_queues(
    node: LocalNode,
    host: Pid,
    owner: &'static str,
    functions: &'static [JobFunction],
) {
    let mut failures = 0;
    while node.is_alive(host) && !node.is_draining() {
        let mut builder = DistributedSupervisor::builder(job_host_name(owner)).rebalance();
        for function in functions {
            for number in 0..JOB_QUEUES {
                let name = job_queue_name(function.options.name, number);
                let start = move || QueueServer::start((*function, number));
                builder = builder.child(ChildSpec::new(name, start));
            }
        }

        match builder.start().await {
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
                        target: CHILDREN, error, node, EventKind::ChildFailed, kind = owner, %error,
                        "job queues failed to start: retrying; this node runs no jobs of this type"
                    );
                }
            }
        }
        sleep(RESTART_DELAY).await;
    }
}

impl GenServer for QueueServer {
    type Args = (JobFunction, u8);
    type Call = ();
    type Cast = ();

    const TAKES_WAKE_UPS: bool = true;

    async fn init(
        (function, number): Self::Args,
        cx: &mut Context<Self>,
    ) -> Result<Self, ExitReason> {
        cx.trap_exit(true);
        let store = Store::of(cx.node()).map_err(ExitReason::error)?;
        let queue = JobQueue::start(store.jobs(), cx.node(), cx.pid(), function, number);
        Ok(Self(queue))
    }

    async fn handle_call(&mut self, (): (), _cx: &mut Context<Self>) -> Flow {
        Flow::Continue
    }

    async fn handle_info(&mut self, info: Info, _cx: &mut Context<Self>) -> Flow {
        if matches!(info, Info::Other(other) if other.is::<WokenUp>()) {
            self.0.wake();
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
