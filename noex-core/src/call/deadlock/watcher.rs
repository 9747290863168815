//! `DeadlockWatcher`: checks the waiting calls of a node for deadlocks, and reports them.

use std::cell::OnceCell;
use std::sync::Arc;

use tokio::time::Instant;

use super::cycles::{Cycle, Edge};
use super::deadlocks::{Deadlock, DeadlockedProcess};
use super::detector::Detector;
use super::probe_queue::Probe;
use super::probes::{Callee, Hop, Output, Probes, Wait};
use super::waiting_call::{WaitingCall, waits_of};
use crate::call::ReplyAddress;
use crate::id::Pid;
use crate::node::{LocalNode, WeakNode};
use crate::process::AnyProcess;
use crate::sorted::{SortedMap, SortedSet};
use crate::{EventKind, report};

const WAIT_HINT: &str = "a process that starts or stops another one, as a supervisor does, answers \
                         no calls meanwhile; call it after `init`, or from a task";

/// Checks the calls of a node for deadlocks.
#[derive(Debug)]
pub(in crate::call) struct DeadlockWatcher {
    node: WeakNode,
    detector: Detector<WaitingCall>,
    /// `None` until the first check.
    probes: Option<Probes<WaitingCall>>,
}

impl DeadlockWatcher {
    pub(in crate::call) const fn new(node: WeakNode) -> Self {
        Self {
            node,
            detector: Detector::new(),
            probes: None,
        }
    }

    /// Runs a check if it is due. `owner` is the id of the node's `Deadlines`, and `began` tells
    /// whether new calls have begun. Returns the time at which this method must be called again,
    /// even if no more calls begin.
    pub(in crate::call) fn check(&mut self, owner: u32, began: bool) -> Option<Instant> {
        let node = self.node.upgrade()?;
        let now = Instant::now().into_std();
        if began || !node.deadlock_reports().probes.is_empty() {
            self.detector.handle_calls(now);
        }

        if self.detector.poll_timeout().is_some_and(|at| at <= now) {
            let check = Check {
                node: &node,
                waits: waits_of(&node, owner),
                pids: OnceCell::new(),
            };
            let probes = self
                .probes
                .get_or_insert_with(|| Probes::new(node.creation()));
            check.run_probes(probes, now);
            let took = Instant::now().into_std() - now;
            for cycle in self.detector.handle_edges(check.local_edges(), now, took) {
                if check.release_start(&cycle)
                    || check.release_owner(&cycle)
                    || check.release_terminate(&cycle)
                    || check.release_stopping(&cycle)
                    || check.report_local(&cycle)
                {
                    let took = Instant::now().into_std() - now;
                    self.detector.handle_broken(cycle, now, took);
                }
            }
            if probes.poll_timeout().is_some() {
                self.detector.handle_calls(now);
            }
        }

        self.detector.poll_timeout().map(Instant::from_std)
    }
}

/// One look at the waiting calls of a node.
struct Check<'a> {
    node: &'a LocalNode,
    waits: Vec<Wait<WaitingCall>>,
    /// The pids of the callers, by their addresses. Finding them takes a scan of all processes.
    pids: OnceCell<SortedMap<usize, Pid>>,
}

impl Check<'_> {
    fn local_edges(&self) -> Vec<Edge<WaitingCall>> {
        let edge = |wait: &Wait<WaitingCall>| match wait.callee {
            Callee::Process(callee) => Some(Edge {
                call: wait.call,
                caller: wait.caller,
                callee,
            }),
            Callee::Remote(..) => None,
        };
        self.waits.iter().filter_map(edge).collect()
    }

    /// If the cycle passes through a process that is stopping its owned children, fails the call that
    /// waits for this process, and returns `true`. The program has made no mistake, so nothing is
    /// reported.
    fn release_owner(&self, cycle: &Cycle<WaitingCall>) -> bool {
        let is_owner = |edge: &Edge<WaitingCall>| {
            let caller = self.process(edge.caller);
            !edge.call.is_call()
                && caller.is_some_and(|caller| caller.mailbox().is_stopping_owned())
        };
        let Some(owner) = cycle.iter().position(is_owner) else {
            return false;
        };
        let (before, after) = cycle.split_at(owner);
        let Some(edge) = after.iter().chain(before).rfind(|edge| edge.call.is_call()) else {
            return false;
        };
        edge.call.fail();
        true
    }

    /// If the cycle passes through the `terminate` of an owner, fails the call of one of its
    /// descendants, and returns `true`. The owner takes no more messages, so that call is in vain.
    fn release_terminate(&self, cycle: &Cycle<WaitingCall>) -> bool {
        for (index, edge) in cycle.iter().enumerate() {
            let Some(owner) = self.process(edge.caller) else {
                continue;
            };
            if !owner.mailbox().is_terminating_owner() {
                continue;
            }
            let mut others = cycle[index + 1..].iter().chain(&cycle[..index]);
            let is_call_from_below = |edge: &&Edge<WaitingCall>| {
                edge.call.is_call() && self.is_below(edge.caller, owner.pid())
            };
            if let Some(edge) = others.rfind(is_call_from_below) {
                edge.call.fail();
                return true;
            }
        }
        false
    }

    /// If the cycle has a call between two servers that are both in `terminate`, fails it, and returns
    /// `true`. Servers that are stopped together can't avoid that, so nothing is reported.
    fn release_stopping(&self, cycle: &Cycle<WaitingCall>) -> bool {
        let is_stopping = |address| {
            let process = self.process(address);
            let kind = process.and_then(|process| process.mailbox().header.last_kind.get());
            kind == Some(crate::inspect::MessageKind::Stop)
        };
        let mut calls = cycle.iter().filter(|edge| edge.call.is_call());
        let Some(edge) = calls.find(|edge| is_stopping(edge.caller) && is_stopping(edge.callee))
        else {
            return false;
        };
        edge.call.fail();
        true
    }

    /// If the cycle has a call to a supervised child that has not got through its start, fails the
    /// calls to that child, and returns `true`. Its start waits for their callers.
    fn release_start(&self, cycle: &Cycle<WaitingCall>) -> bool {
        let mut calls = cycle.iter().filter(|edge| edge.call.is_call());
        calls.any(|edge| self.refuse_calls_to_starting(edge.callee))
    }

    fn refuse_calls_to_starting(&self, child: usize) -> bool {
        let Some(child) = self.process(child) else {
            return false;
        };
        let is_refusing = child
            .mailbox()
            .kept()
            .is_some_and(|kept| kept.refuse_calls());
        if is_refusing {
            let pid = child.pid();
            crate::info!(%pid, "a child can't start while a caller waits for it: failing its calls");
        }
        is_refusing
    }

    fn is_below(&self, caller: usize, ancestor: Pid) -> bool {
        let parent = self.process(caller).and_then(|caller| caller.parent());
        let mut ancestors = std::iter::successors(parent, |pid| self.node.parent_of(*pid));
        ancestors.any(|pid| pid == ancestor)
    }

    /// Reports a cycle, and fails one of its calls: one that was made with `fail_on_deadlock`, or any
    /// one if that is set for the node. Returns `true` if a call has failed.
    fn report_local(&self, cycle: &Cycle<WaitingCall>) -> bool {
        // Skip the cycle if one of its processes has ended in the meantime, because that has ended
        // its call too.
        let Some(chain) = cycle
            .iter()
            .map(|edge| self.describe(edge.caller))
            .collect()
        else {
            return false;
        };
        let is_of_calls = cycle.iter().all(|edge| edge.call.is_call());
        self.report(chain, if is_of_calls { None } else { Some(WAIT_HINT) });

        let mut may_fail = Vec::from_iter(cycle.iter().filter(|edge| edge.call.asks_to_fail()));
        if may_fail.is_empty() {
            may_fail.extend(self.call_that_delays_a_stop(cycle));
        }
        if may_fail.is_empty() && self.node.deadlock_reports().fails_calls() {
            may_fail.extend(cycle.iter().filter(|edge| edge.call.is_call()));
        }
        // A start that fails is repeated, and would meet the same deadlock.
        let failing = may_fail
            .iter()
            .min_by_key(|edge| self.is_starting(edge.caller));
        let Some(edge) = failing else {
            return false;
        };
        edge.call.fail();
        true
    }

    /// If the cycle waits for a child to exit, returns that child's call. If it went on, the
    /// child would be killed, and lose its queued messages.
    fn call_that_delays_a_stop<'c>(
        &self,
        cycle: &'c Cycle<WaitingCall>,
    ) -> Option<&'c Edge<WaitingCall>> {
        let next_edges = cycle.iter().cycle().skip(1);
        let (_, call) = cycle.iter().zip(next_edges).find(|(wait, call)| {
            let is_stopped_child = |child: Arc<dyn AnyProcess>| {
                let header = child.mailbox().header;
                !child.is_root() && (header.is_stop_queued() || !header.last_kind.is_starting())
            };
            !wait.call.is_call()
                && call.call.is_call()
                && self.process(call.caller).is_some_and(is_stopped_child)
        })?;
        Some(call)
    }

    fn run_probes(&self, probes: &mut Probes<WaitingCall>, now: std::time::Instant) {
        let inbound = self.node.inbound_calls();
        let is_remote = |wait: &Wait<_>| matches!(wait.callee, Callee::Remote(..));
        // A call only sends a probe if another node waits for its caller. Otherwise each slow call
        // would cause traffic.
        let called = if self.waits.iter().any(is_remote) {
            inbound.receivers_of_others(self.node.creation())
        } else {
            SortedSet::new()
        };
        probes.handle_waits(&self.waits, called, now);
        probes.handle_timeout(now);

        for (from, probe) in self.node.deadlock_reports().probes.take() {
            match probe {
                Probe::Search { call, path } => {
                    if let Some(process) = inbound.receiver(ReplyAddress::new(from, call)) {
                        probes.handle_probe(process, &path);
                    }
                }
                Probe::Confirm { cycle, chain } => self.confirm(probes, cycle, chain),
            }
        }

        while let Some(output) = probes.poll_output() {
            match output {
                Output::Forward { to, call, path } => {
                    Probe::Search { call, path }.send(self.node, to);
                }
                Output::Confirm(cycle) => self.confirm(probes, cycle, Vec::new()),
            }
        }
    }

    /// Takes the second pass around `cycle` through this node. It ends at a call that no longer waits.
    fn confirm(
        &self,
        probes: &mut Probes<WaitingCall>,
        cycle: Vec<Hop>,
        mut chain: Vec<DeadlockedProcess>,
    ) {
        loop {
            let hop = cycle[chain.len() % cycle.len()];
            if hop.node != self.node.creation() {
                return Probe::Confirm { cycle, chain }.send(self.node, hop.node);
            }
            // The same call must still wait, or calls that never waited at the same time could form
            // a cycle.
            let Some(wait) = probes.find(hop) else {
                return;
            };

            // This ends the cycle, unless the child is called by none of its processes.
            self.refuse_calls_to_starting(wait.caller);

            if chain.len() == cycle.len() {
                if probes.handle_confirmed(hop) {
                    self.report(chain, None);
                    if wait.fails {
                        wait.call.fail();
                    }
                }
                return;
            }

            match self.describe(wait.caller) {
                Some(process) => chain.push(process),
                None => return,
            }
        }
    }

    fn report(&self, chain: Vec<DeadlockedProcess>, hint: Option<&str>) {
        let deadlock = Deadlock { chain };
        let chain = &deadlock;
        report!(
            warn, self.node, EventKind::Deadlock, %chain, hint?,
            "deadlock: these processes wait for each other until one of their calls ends"
        );
        self.node.deadlock_reports().publish(deadlock);
    }

    /// Returns `None` if the caller has ended, or is not blocked by its call.
    fn describe(&self, caller: usize) -> Option<DeadlockedProcess> {
        let process = self.process(caller)?;
        if process.is_waiting_for_events() {
            return None;
        }
        Some(DeadlockedProcess::of(&*process))
    }

    fn is_starting(&self, caller: usize) -> bool {
        let process = self.process(caller);
        process.is_some_and(|process| process.mailbox().info().handled == 0)
    }

    fn process(&self, caller: usize) -> Option<Arc<dyn AnyProcess>> {
        let pid = *self.pids.get_or_init(|| self.find_pids()).get(&caller)?;
        self.node.process(pid)
    }

    fn find_pids(&self) -> SortedMap<usize, Pid> {
        let callers: SortedSet<usize> = self.waits.iter().map(|wait| wait.caller).collect();
        self.node.pids_at(&callers)
    }
}
