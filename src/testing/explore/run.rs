//! `Stage`: performs one run, in a thread, a runtime and a cluster of its own.
//!
//! So nothing of a run outlives it, not even a task of a mock, and a run is the same whether or not
//! others came before it.
//!
//! Keys map to eight slots on these threads, because claiming 1,024 would take most of a run. A run
//! is abandoned after 15 minutes without rest during a fault, and faults of that length are
//! skipped.

use std::any::Any;
use std::convert::Infallible;
use std::future::{pending, poll_fn};
use std::mem;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use noex_core::ExitReason;
use noex_core::process::catch_future;
use noex_core::stop_budget::{JOB_GRACE_TIME, MAIN_TIMEOUT};
use noex_durable::explorer::PreviousRelease;
use tokio::runtime;
use tokio::task::yield_now;
use tokio::time::{advance, sleep, timeout};

use super::activity::Endless;
use super::blind::Used;
use super::director::Director;
use super::fault::{Reach, Scope};
use super::outages::{PendingNodeFault, RECOVERY_TIME};
use super::plan::{Harm, NodeFault, Plan, TIME_MAX};
use super::report::{Cost, End, Run};
use super::rules::Version;
use super::site::Place;
use super::state::CLIENT;
use super::store_hooks::StoreHooks;
use super::story::Who;
use super::watch::{Watch, cost_of, quiet};
use super::woken::only_when_woken;
use super::words::{harm_to_node, span};
use crate::testing::{TestCluster, cluster_with_seed};

/// The futures of a debug build are large.
const STACK_SIZE: usize = 16 << 20;

/// A split and a freeze last longer than a lease, and than the detection of a silent node.
const OUTAGE_TIME: Duration = Duration::from_secs(7);

/// With two versions, a deployed host stays away for this time, in which the other one does its work.
const ABSENCE_TIME: Duration = Duration::from_secs(3);

/// After this many turns of the runtime, a timer has woken the scenario, also through other tasks.
const WAKE_UP_TURNS: usize = 100;

/// The user's closures, with the mock of one run.
pub(super) trait Program {
    fn mock(&self) -> &dyn Any;
    fn host(&self) -> Pin<Box<dyn Future<Output = ()> + '_>>;
    fn scenario(&self) -> Pin<Box<dyn Future<Output = ()> + '_>>;
}

/// The closure that starts the previous version.
pub(super) trait Previous: Sync {
    fn host(&self, mock: &dyn Any) -> Pin<Box<dyn Future<Output = ()> + '_>>;
}

/// The arguments of `explore`.
pub(super) trait Closures: Sync {
    fn new_program(&self) -> Box<dyn Program + '_>;
}

pub(super) struct Stage<'a> {
    pub(super) closures: &'a dyn Closures,
    pub(super) previous: Option<&'a (dyn Previous + 'a)>,
    pub(super) scope: Scope,
    pub(super) expected_panics: &'a [String],
    /// What `quiet` does not wait for.
    pub(super) endless: Endless,
    /// It grows if the scenario turns out to sleep for longer.
    pub(super) ticks_max: AtomicUsize,
    /// The cost of the run without faults, once it is known.
    pub(super) usual: Option<Cost>,
    /// Whether panics are printed.
    pub(super) is_loud: bool,
}

impl Stage<'_> {
    /// Performs the run without faults, from which the stage learns what is usual.
    pub(super) fn rehearse(&mut self, plan: &Plan) -> Run {
        let mut run = self.perform(plan);
        let is_out_of_reach = run.sites.is_empty() || run.sight.has(Used::OnHost);
        if is_out_of_reach && self.scope.reach == Reach::Durable {
            self.scope.reach = Reach::Servers;
            run = self.perform(plan);
        }
        if run.sites.is_empty() && run.sight.has(Used::Group) {
            self.scope.reach = Reach::Tasks;
            run = self.perform(plan);
        }
        if run.endless != self.endless {
            self.endless = run.endless;
            run = self.perform(plan);
        }
        if run.end == End::Passed {
            self.usual = Some(run.cost);
        }
        run
    }

    pub(super) fn perform(&self, plan: &Plan) -> Run {
        loop {
            let ticks_max = self.ticks_max.load(Ordering::Relaxed);
            match self.try_perform(plan, ticks_max) {
                Some(run) => return run,
                None => self
                    .ticks_max
                    .store(ticks_max.saturating_mul(10), Ordering::Relaxed),
            }
        }
    }

    /// Returns `None` if the scenario has slept for more than `ticks_max`.
    fn try_perform(&self, plan: &Plan, ticks_max: usize) -> Option<Run> {
        let log = tracing::dispatcher::get_default(Clone::clone);
        let run = || tracing::dispatcher::with_default(&log, || self.in_thread(plan, ticks_max));
        thread::scope(|scope| {
            let builder = thread::Builder::new().name("explore".into());
            let thread = builder.stack_size(STACK_SIZE).spawn_scoped(scope, run);
            let thread = thread.expect("the system has room for a thread");
            thread.join().expect("a run catches its panics")
        })
    }

    fn in_thread(&self, plan: &Plan, ticks_max: usize) -> Option<Run> {
        let director = Director::new(plan, self);
        director.enter();

        let for_blocking = Arc::clone(&director);
        let for_ticks = Arc::clone(&director);
        let runtime = runtime::Builder::new_current_thread()
            .enable_all()
            .start_paused(true)
            .on_thread_start(move || for_blocking.enter())
            .on_thread_park(move || _ = for_ticks.ticks.fetch_add(1, Ordering::Relaxed))
            .build()
            .expect("the system has room for a runtime");

        runtime.block_on(async {
            let net = cluster_with_seed(0, plan.seed).await;
            let ended = Box::pin(catch_future(self.direct(&director, &net, plan, ticks_max))).await;
            // The hook has reported the panic, unless it is expected, or the program has replaced the hook.
            let run = ended.unwrap_or_else(|panic| {
                director.fail("panic", ExitReason::Panic(panic).to_string());
                Some(take_run(&director, &net, plan, &self.scope))
            });
            net.kill_all();
            run
        })
    }

    async fn direct(
        &self,
        director: &Arc<Director>,
        net: &TestCluster,
        plan: &Plan,
        ticks_max: usize,
    ) -> Option<Run> {
        let program = self.closures.new_program();
        let is_woken = Arc::new(AtomicBool::new(false));
        let mut play = Box::pin(self.play(director, net, &*program, Arc::clone(&is_woken)));
        let stuck = tokio::select! {
            biased;
            () = director.has_ended.notified() => None,
            never = self.harm_nodes(director, net, &*program) => match never {},
            text = Watch::new(director, net, self.usual, ticks_max).run() => Some(text),
            () = &mut play => None,
        };
        let Some(text) = stuck else {
            // The destructor of a mock can have assertions.
            drop(play);
            drop(program);
            return Some(take_run(director, net, plan, &self.scope));
        };

        // Only a jump of the clock shows whether the scenario waits for a timer.
        director.fail("endless", text);
        let run = take_run(director, net, plan, &self.scope);
        advance(TIME_MAX).await;
        for _ in 0..WAKE_UP_TURNS {
            yield_now().await;
        }
        Some(run).filter(|_| !is_woken.load(Ordering::Acquire))
    }

    async fn play(
        &self,
        director: &Arc<Director>,
        net: &TestCluster,
        program: &dyn Program,
        is_woken: Arc<AtomicBool>,
    ) {
        net.start_with_store(CLIENT).await;
        for name in self.scope.host_names() {
            self.start_host(director, net, program, &name).await;
        }
        net.settle().await;

        net.intercept_commits(StoreHooks(Arc::clone(director), net.clock()));
        director.state().begin(net.node(CLIENT).local().clone());
        let mut scenario = pin!(net.run_on(CLIENT, program.scenario()));
        // Each poll of the scenario wakes the cluster, and counts as an event.
        only_when_woken(
            is_woken,
            poll_fn(|cx| {
                director.count_turns(1);
                director.state().timeline.count_event();
                scenario.as_mut().poll(cx)
            }),
        )
        .await;

        director.during_run(|state| {
            state.script.handle_end();
            state.sight.handle_end();
            state.quiets.handle_end();
        });
        // Work that is left must end too.
        quiet().await;
    }

    async fn start_host(
        &self,
        director: &Director,
        net: &TestCluster,
        program: &dyn Program,
        name: &str,
    ) {
        net.start_with_store(name).await;
        director.state().hosts.is_starting = true;
        let is_old = director.state().versions.of(name) == Some(Version::Old);
        if is_old && let Some(previous) = self.previous {
            net.node(name).local().extend(Arc::new(PreviousRelease));
            net.run_on(name, previous.host(program.mock())).await;
        } else {
            net.run_on(name, program.host()).await;
            director.state().hosts.open(net.node(name).local().clone());
        }
        director.state().hosts.is_starting = false;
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
            }) = director.state().outages.node_fault().cloned()
            else {
                return pending().await;
            };
            if !delay.is_zero() {
                sleep(delay).await;
            }
            if let NodeFault::Lag(index) = fault {
                self.lag(director, net, &node, index).await;
                continue;
            }
            if !is_told {
                let text = harm_to_node(fault).into();
                director.during_run(|state| state.tell_fault(&Who::new(&node, &node), text));
            }

            match fault {
                NodeFault::Crash => {
                    director.state().hosts.close(&node);
                    net.kill(&node);
                }
                NodeFault::Deploy => deploy(director, net, &node).await,
                NodeFault::Split => {
                    net.split(&[&node]);
                    net.cut_store(&node);
                }
                NodeFault::Freeze => net.freeze(&node, OUTAGE_TIME),
                NodeFault::Lag(_) => {}
            }
            if matches!(fault, NodeFault::Crash | NodeFault::Deploy) {
                self.start_host(director, net, program, &node).await;
            } else {
                sleep(OUTAGE_TIME).await;
                net.heal();
                director
                    .state()
                    .note(&Who::new(&node, &node), "", "is back".into());
            }

            director.during_run(|state| state.outages.end_node_fault(state.now() + RECOVERY_TIME));
        }
    }

    /// Holds the messages from `node` to one of the other nodes for a moment.
    async fn lag(&self, director: &Director, net: &TestCluster, node: &str, index: usize) {
        let mut others = vec![CLIENT.to_owned()];
        others.extend(self.scope.host_names());
        others.retain(|other| other != node);
        let to = &others[index % others.len()];
        let text = format!("its messages to {to} are {} late", span(Harm::LAG));
        director.during_run(|state| state.tell_fault(&Who::new(node, node), text));

        net.cut_one_way(node, to);
        sleep(Harm::LAG).await;
        net.heal();
        director.during_run(|state| state.outages.end_node_fault(state.now() + Harm::LAG));
    }
}

/// Stops a host gracefully.
async fn deploy(director: &Director, net: &TestCluster, node: &str) {
    let requests = director.state().hosts.close(node);
    if let Some(requests) = requests.filter(|open| !open.is_closed()) {
        let _cuts_off_the_rest = timeout(MAIN_TIMEOUT, requests.closed()).await;
    }
    if director.state().versions.of(node).is_none() {
        return net.stop(node).await;
    }
    // Otherwise a short job would end during the stop, and never meet the other version.
    net.node(node).finish_steps(JOB_GRACE_TIME).await;
    net.stop(node).await;
    sleep(ABSENCE_TIME).await;
}

/// Ends the run, unless it has failed, and returns what it has done.
fn take_run(director: &Director, net: &TestCluster, plan: &Plan, scope: &Scope) -> Run {
    let end = director.end(End::Passed).clone();
    let mut state = mem::take(&mut *director.state());
    let cost = cost_of(&state, net);

    let (faults, mut sites) = state.script.into_parts();
    if state.sight.close(scope.reach) {
        sites.retain(|site| matches!(site.place, Place::Request(_)));
    }
    Run {
        plan: Plan {
            seed: plan.seed,
            faults,
        },
        layout: scope.layout,
        end,
        story: state.story,
        sites,
        moments: state.timeline.moments().iter().copied().collect(),
        cost,
        sight: state.sight,
        endless: state.activity.into_endless(),
        last_error: state.stalls.into_error_of_last_call(),
        restarts: state.restarts,
        versions: state.versions,
    }
}
