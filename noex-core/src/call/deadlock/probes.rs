//! Pure: `Probes` finds the cycles of calls that pass through several nodes.
//!
//! This is the edge chasing of Chandy, Misra and Haas. A call that has waited for [`DELAY`] starts a
//! probe, which follows the calls of each process that it reaches. Unlike in their model, a call can
//! time out, so a probe that returns proves nothing. A second pass around the cycle confirms that the
//! same calls still wait. It begins at the same call for each probe, so only one node reports a cycle.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::id::{CallRef, Creation};
use crate::sorted::{SortedMap, SortedSet, sort_by_key};

/// How long a call waits before it starts a probe. Most calls end earlier, and cause no traffic.
const DELAY: Duration = Duration::from_millis(500);

/// The number of calls in the longest cycle that is found.
pub(super) const HOPS_MAX: usize = 32;

/// The number of probes that one check starts, and the number that it sends. Further starts wait for a
/// later check, and other probes are dropped.
const STARTS_MAX: usize = 128;
const FORWARDS_MAX: usize = 512;

/// How many visits of probes are remembered.
const VISITS_MAX: usize = 16_384;

/// A call for which a process of this node waits. Processes are identified by their addresses.
#[derive(Debug, Clone, Copy)]
pub(super) struct Wait<C> {
    pub(super) call: C,
    pub(super) caller: usize,
    pub(super) callee: Callee,
    pub(super) fails: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Callee {
    Process(usize),
    /// Only that node knows which of its processes has the call.
    Remote(Creation, CallRef),
}

/// Identifies a waiting call in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Hop {
    pub(super) node: Creation,
    number: u64,
    /// Whether the call should fail in a deadlock.
    fails: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Output {
    /// Send the probe to the node that has the last call of `path`.
    Forward {
        to: Creation,
        call: CallRef,
        path: Vec<Hop>,
    },
    /// Begin the second pass at the first call of this cycle.
    Confirm(Vec<Hop>),
}

#[derive(Debug)]
pub(super) struct Probes<C> {
    node: Creation,
    /// The waiting calls, by their numbers.
    known: SortedMap<u64, Known<C>>,
    numbers_by_caller: SortedMap<usize, Vec<u64>>,
    /// The first hop of a probe, and a process that it has passed. It passes none twice.
    visits: SortedSet<(Hop, usize)>,
    last_number: u64,
    outputs: VecDeque<Output>,
}

#[derive(Debug)]
struct Known<C> {
    wait: Wait<C>,
    /// `None` after the probe has started.
    probe_at: Option<Instant>,
    is_reported: bool,
}

impl<C: Copy + Ord> Probes<C> {
    pub(super) const fn new(node: Creation) -> Self {
        Self {
            node,
            known: SortedMap::new(),
            numbers_by_caller: SortedMap::new(),
            visits: SortedSet::new(),
            last_number: 0,
            outputs: VecDeque::new(),
        }
    }

    /// Takes all calls that wait now, and the processes that have calls from other nodes.
    pub(super) fn handle_waits(
        &mut self,
        waits: &[Wait<C>],
        called: SortedSet<usize>,
        now: Instant,
    ) {
        let mut earlier = SortedMap::new();
        for (number, known) in std::mem::take(&mut self.known) {
            earlier.insert(known.wait.call, (number, known));
        }

        if earlier.is_empty() || self.visits.len() >= VISITS_MAX {
            self.visits.clear();
        }

        self.numbers_by_caller.clear();
        for wait in reachable(waits, called) {
            let (number, known) = match earlier.remove(&wait.call) {
                Some((number, known)) if known.wait.callee == wait.callee => (number, known),
                // A call that has moved to another process can close another cycle.
                Some(_) | None => {
                    self.last_number += 1;
                    let known = Known {
                        wait,
                        probe_at: Some(now + DELAY),
                        is_reported: false,
                    };
                    (self.last_number, known)
                }
            };

            self.known.insert(number, known);
            self.numbers_by_caller
                .entry(wait.caller)
                .or_default()
                .push(number);
        }
    }

    /// Starts the probes that are due.
    pub(super) fn handle_timeout(&mut self, now: Instant) {
        let mut due = Vec::new();
        for (number, known) in &mut self.known {
            if due.len() < STARTS_MAX && known.probe_at.is_some_and(|at| at <= now) {
                known.probe_at = None;
                due.push(*number);
            }
        }
        for number in due {
            self.follow(number, Vec::new());
        }
    }

    /// Handles a probe that has reached `process` through the calls of `path`.
    pub(super) fn handle_probe(&mut self, process: usize, path: &[Hop]) {
        let Some(first) = path.first() else {
            return;
        };
        let has_room = self.outputs.len() < FORWARDS_MAX && self.visits.len() < VISITS_MAX;
        if !has_room || !self.visits.insert((*first, process)) {
            return;
        }
        let is_its_call = |hop: &Hop| self.find(*hop).is_some_and(|wait| wait.caller == process);
        match path.iter().position(is_its_call) {
            Some(0) => self.close(path.to_vec()),
            // The probe has run into a cycle, which the probes of its own calls find.
            Some(_) => {}
            None if path.len() >= HOPS_MAX => {}
            None => {
                let numbers = self.numbers_by_caller.get(&process).cloned();
                for number in numbers.unwrap_or_default() {
                    self.follow(number, path.to_vec());
                }
            }
        }
    }

    /// Records that a cycle which begins at `hop` is confirmed. Returns `false` if that is known.
    pub(super) fn handle_confirmed(&mut self, hop: Hop) -> bool {
        let known = self.known.get_mut(&hop.number);
        known.is_some_and(|known| !std::mem::replace(&mut known.is_reported, true))
    }

    pub(super) fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.known.values().filter_map(|known| known.probe_at).min()
    }

    /// Returns the call, if it is one of this node that still waits.
    pub(super) fn find(&self, hop: Hop) -> Option<Wait<C>> {
        if hop.node != self.node {
            return None;
        }
        Some(self.known.get(&hop.number)?.wait)
    }

    fn follow(&mut self, number: u64, mut path: Vec<Hop>) {
        let Wait { callee, fails, .. } = self.known[&number].wait;
        let node = self.node;
        path.push(Hop {
            node,
            number,
            fails,
        });
        match callee {
            Callee::Process(process) => self.handle_probe(process, &path),
            Callee::Remote(..) if self.outputs.len() >= FORWARDS_MAX => {}
            Callee::Remote(to, call) => self.outputs.push_back(Output::Forward { to, call, path }),
        }
    }

    fn close(&mut self, mut cycle: Vec<Hop>) {
        // The `Detector` reports the cycles within one node.
        if cycle.iter().all(|hop| hop.node == self.node) {
            return;
        }
        let rank = |index: &usize| {
            let hop = cycle[*index];
            (!hop.fails, hop.node, hop.number)
        };
        let first = (0..cycle.len()).min_by_key(rank).unwrap_or(0);
        cycle.rotate_left(first);
        self.outputs.push_back(Output::Confirm(cycle));
    }
}

/// Returns the calls for which the `called` processes wait, directly or through other processes. No
/// other call can be part of a cycle that enters this node.
fn reachable<C: Copy>(waits: &[Wait<C>], mut called: SortedSet<usize>) -> Vec<Wait<C>> {
    let mut found = Vec::new();
    if called.is_empty() {
        return found;
    }
    let mut by_caller: SortedMap<usize, Vec<Wait<C>>> = SortedMap::new();
    for wait in waits {
        by_caller.entry(wait.caller).or_default().push(*wait);
    }
    while let Some(process) = called.pop_first() {
        for wait in by_caller.remove(&process).unwrap_or_default() {
            if let Callee::Process(callee) = wait.callee {
                called.insert(callee);
            }
            found.push(wait);
        }
    }
    // The order of addresses differs between the runs of a simulation.
    sort_by_key(&mut found, |wait| match wait.callee {
        Callee::Process(_) => None,
        Callee::Remote(_, call) => Some(call),
    });
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    const HERE: Creation = Creation::from_bits(1);
    const THERE: Creation = Creation::from_bits(2);
    const REMOTE: Callee = Callee::Remote(THERE, CallRef::from_bits(9));

    const fn wait(call: u32, caller: usize, callee: Callee) -> Wait<u32> {
        let fails = false;
        Wait {
            call,
            caller,
            callee,
            fails,
        }
    }

    /// Returns the probes of a node on which only the process 1 has a call from another node.
    fn after_delay(waits: &[Wait<u32>]) -> Probes<u32> {
        let now = tokio::time::Instant::now().into_std();
        let mut probes = Probes::new(HERE);
        probes.handle_waits(waits, [1].into(), now);
        probes.handle_timeout(now);
        assert_eq!(probes.poll_output(), None);
        probes.handle_timeout(now + DELAY);
        probes
    }

    #[test]
    fn a_caller_for_which_no_other_node_waits_starts_no_probe() {
        let mut probes = after_delay(&[wait(1, 2, REMOTE)]);
        assert_eq!(probes.poll_output(), None);
        assert_eq!(probes.poll_timeout(), None);
    }

    #[test]
    fn a_cycle_within_the_node_is_left_to_the_detector() {
        let cycle = [
            wait(1, 1, Callee::Process(2)),
            wait(2, 2, Callee::Process(1)),
        ];
        assert_eq!(after_delay(&cycle).poll_output(), None);
    }

    #[test]
    fn a_probe_that_returns_is_confirmed_from_the_call_that_should_fail() {
        let mut probes = after_delay(&[wait(1, 1, REMOTE)]);
        let Some(Output::Forward { path, .. }) = probes.poll_output() else {
            panic!("no probe has started");
        };
        let back = Hop {
            node: THERE,
            number: 1,
            fails: true,
        };
        probes.handle_probe(1, &[path[0], back]);
        let cycle = vec![back, path[0]];
        assert_eq!(probes.poll_output(), Some(Output::Confirm(cycle)));

        let now = tokio::time::Instant::now().into_std();
        probes.handle_waits(&[wait(2, 1, REMOTE)], [1].into(), now);
        assert!(probes.find(path[0]).is_none(), "this is another call");
    }

    #[test]
    fn probes_do_not_multiply_at_a_process_with_many_calls() {
        let waits = Vec::from_iter((0..100).map(|call| wait(call, 1, REMOTE)));
        let mut probes = after_delay(&waits);
        let mut forwards_for = |numbers: &[u64]| {
            probes.outputs.clear();
            for &number in numbers {
                let fails = false;
                probes.handle_probe(
                    1,
                    &[Hop {
                        node: THERE,
                        number,
                        fails,
                    }],
                );
            }
            probes.outputs.len()
        };
        assert_eq!(forwards_for(&[1, 1, 1]), 100);
        assert_eq!(forwards_for(&Vec::from_iter(2..100)), FORWARDS_MAX);
    }

    #[test]
    fn many_waiting_calls_start_their_probes_in_several_checks() {
        let waits = Vec::from_iter((0..1_000).map(|call| wait(call, 1, REMOTE)));
        let mut probes = after_delay(&waits);
        let started = std::iter::from_fn(|| probes.poll_output()).count();
        assert_eq!(started, STARTS_MAX);
        assert!(probes.poll_timeout().is_some());
    }
}
