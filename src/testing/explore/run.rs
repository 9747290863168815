//! `Stage`: performs one run, in a thread, a runtime and a cluster of its own.
//!
//! So nothing of a run outlives it, not even a task of a mock, and a run is the same whether or not
//! others came before it.

use std::convert::Infallible;
use std::future::{pending, poll_fn};
use std::mem;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use noex_core::ExitReason;
use noex_core::process::catch_future;
use tokio::runtime;
use tokio::time::{Instant, sleep};

use super::director::{CLIENT, Director, PendingNodeFault};
use super::hooks::StoreHooks;
use super::plan::{NodeFault, Plan};
use super::report::{Cost, End, Run};
use super::story::Weight;
use super::watch::{Watch, cost_of, quiet};
use super::woken::only_when_woken;
use super::words::harm_to_node;
use crate::testing::{TestCluster, cluster_with_seed};

/// The futures of a debug build are large.
const STACK_SIZE: usize = 16 << 20;

/// A split and a freeze last longer than a lease, and than the detection of a silent node.
const OUTAGE_TIME: Duration = Duration::from_secs(7);

/// After this time, the servers of a node that was gone can run again.
const RECOVERY_TIME: Duration = Duration::from_secs(5);

/// The user's closures, with the mock of one run.
pub(super) trait Program {
    fn host(&self) -> Pin<Box<dyn Future<Output = ()> + '_>>;
    fn scenario(&self) -> Pin<Box<dyn Future<Output = ()> + '_>>;
}

pub(super) struct Stage<'a> {
    pub(super) new_program: &'a (dyn Fn() -> Box<dyn Program + 'a> + Sync),
    pub(super) hosts: usize,
    /// The cost of the run without faults, once it is known.
    pub(super) usual: Option<Cost>,
    /// Whether panics are printed.
    pub(super) is_loud: bool,
}

impl Stage<'_> {
    pub(super) fn perform(&self, plan: &Plan) -> Run {
        let log = tracing::dispatcher::get_default(Clone::clone);
        let run = || tracing::dispatcher::with_default(&log, || self.in_thread(plan));
        thread::scope(|scope| {
            let builder = thread::Builder::new().name("explore".into());
            let thread = builder.stack_size(STACK_SIZE).spawn_scoped(scope, run);
            let thread = thread.expect("the system has room for a thread");
            thread.join().expect("a run catches its panics")
        })
    }

    fn in_thread(&self, plan: &Plan) -> Run {
        let director = Director::new(plan, self.is_loud);
        director.enter();

        let for_blocking = Arc::clone(&director);
        let runtime = runtime::Builder::new_current_thread()
            .enable_all()
            .start_paused(true)
            .on_thread_start(move || for_blocking.enter())
            .build()
            .expect("the system has room for a runtime");

        runtime.block_on(async {
            let net = cluster_with_seed(0, plan.seed).await;
            let ended = catch_future(async {
                let program = (self.new_program)();
                tokio::select! {
                    biased;
                    () = director.has_ended.notified() => {}
                    never = self.harm_nodes(&director, &net, &*program) => match never {},
                    never = Watch::new(&director, &net, self.usual).run() => match never {},
                    () = self.play(&director, &net, &*program) => {}
                }
            });
            // The hook has reported the panic, unless the program has replaced it.
            if let Err(panic) = Box::pin(ended).await {
                director.fail("panic", ExitReason::Panic(panic).to_string());
            }

            let end = director.end(End::Passed).clone();
            net.kill_all();
            let mut state = director.state();
            let cost = cost_of(&state, &net);
            let state = mem::take(&mut *state);
            Run {
                plan: Plan {
                    seed: plan.seed,
                    faults: state.script.struck,
                },
                end,
                story: state.story,
                sites: state.script.sites,
                moments: state.moments.into_iter().collect(),
                cost,
            }
        })
    }

    async fn play(&self, director: &Arc<Director>, net: &TestCluster, program: &dyn Program) {
        start(net, CLIENT).await;
        for number in 1..=self.hosts {
            let name = match self.hosts {
                1 => "host".into(),
                _ => format!("host{number}"),
            };
            start(net, &name).await;
            net.run_on(&name, program.host()).await;
        }
        net.settle().await;

        net.intercept_commits(StoreHooks(Arc::clone(director), net.clock()));
        director.state().start = Some((Instant::now(), net.node(CLIENT).local().clone()));
        let mut scenario = pin!(net.run_on(CLIENT, program.scenario()));
        // Each poll of the scenario wakes the cluster, and counts as an event.
        only_when_woken(poll_fn(|cx| {
            director.state().scenario_polls += 1;
            scenario.as_mut().poll(cx)
        }))
        .await;

        // The run without faults only learns now which `quiet` was the last one.
        let quiets = director.during_run(|state| {
            if let Some(count) = state.sites_before_quiet {
                state.script.sites.truncate(count);
                state.script.end();
            }
            state.quiets
        });
        // Work that is left must end too. This is none of the scenario's own waits.
        quiet().await;
        director.state().quiets = quiets;
    }

    async fn harm_nodes(
        &self,
        director: &Director,
        net: &TestCluster,
        program: &dyn Program,
    ) -> Infallible {
        loop {
            director.has_node_fault.notified().await;
            let Some(PendingNodeFault {
                node,
                fault,
                delay,
                is_told,
            }) = director.state().node_fault.clone()
            else {
                return pending().await;
            };
            if !delay.is_zero() {
                sleep(delay).await;
            }
            if !is_told {
                let text = harm_to_node(fault).into();
                director.during_run(|state| state.tell(&node, "", text, Weight::Fault));
            }

            match fault {
                NodeFault::Crash => net.kill(&node),
                NodeFault::Deploy => net.stop(&node).await,
                NodeFault::Split => {
                    net.split(&[&node]);
                    net.cut_store(&node);
                }
                NodeFault::Freeze => net.freeze(&node, OUTAGE_TIME),
            }
            if matches!(fault, NodeFault::Crash | NodeFault::Deploy) {
                start(net, &node).await;
                net.run_on(&node, program.host()).await;
            } else {
                sleep(OUTAGE_TIME).await;
                net.heal();
            }

            director.during_run(|state| {
                state.node_fault = None;
                state.recover_after(RECOVERY_TIME);
            });
        }
    }
}

async fn start(net: &TestCluster, node: &str) {
    net.start(node).await;
    let opened = net.open_store(node).await;
    opened.expect("the simulated store answers a new node");
}
