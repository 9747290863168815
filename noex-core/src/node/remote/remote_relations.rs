//! `RemoteRelations`: which processes have a link or a monitor with each other node.
//!
//! With it, the work for a lost session depends on the relations with that node, and not on the
//! number of all processes.

use std::sync::Arc;

use crate::id::{Creation, Pid};
use crate::node::LocalNode;
use crate::process::{AnyProcess, Relations};
use crate::sorted::{Entry, SortedMap, SortedSet};

/// For each other node, the number of relations that each process has with it. The numbers are
/// never zero. They only change while the relations of the process are locked.
#[derive(Debug, Default)]
pub(in crate::node) struct RemoteRelations(SortedMap<Creation, SortedMap<u64, usize>>);

impl RemoteRelations {
    fn add(&mut self, peer: Creation, process: Pid, count: usize) {
        let processes = self.0.entry(peer).or_default();
        *processes.entry(process.serial()).or_default() += count;
    }

    fn subtract(&mut self, peer: Creation, process: Pid, count: usize) {
        let Entry::Occupied(mut processes) = self.0.entry(peer) else {
            return;
        };
        if let Entry::Occupied(mut held) = processes.get_mut().entry(process.serial()) {
            *held.get_mut() = held.get().saturating_sub(count);
            if *held.get() == 0 {
                held.remove();
            }
        }
        if processes.get().is_empty() {
            processes.remove();
        }
    }
}

impl LocalNode {
    /// Runs `change`, which may add or remove relations of `process` with the node `other` only.
    #[inline]
    pub(in crate::node) fn change_relations<T>(
        &self,
        process: Pid,
        relations: &mut Relations,
        other: Creation,
        change: impl FnOnce(&mut Relations) -> T,
    ) -> T {
        let before = relations.len();
        let outcome = change(relations);
        if other != self.creation() {
            self.count_remote_relations(process, other, before, relations.len());
        }
        outcome
    }

    /// Like [`change_relations`](Self::change_relations), but locks the relations itself.
    #[inline]
    pub(in crate::node) fn relate<T>(
        &self,
        process: &dyn AnyProcess,
        other: Pid,
        change: impl FnOnce(&mut Relations) -> T,
    ) -> T {
        let relations = &mut process.relations().lock();
        self.change_relations(process.pid(), relations, other.creation(), change)
    }

    /// Records that `process` has lost one relation with each of the `others`.
    pub(in crate::node) fn forget_relations(
        &self,
        process: Pid,
        others: impl Iterator<Item = Pid>,
    ) {
        for other in others.filter(|other| other.creation() != self.creation()) {
            self.count_remote_relations(process, other.creation(), 1, 0);
        }
    }

    /// Returns the processes that have a relation with `peer`, the oldest first. Skips those that
    /// end meanwhile, and holds no lock.
    pub(in crate::node) fn processes_related_to(
        &self,
        peer: Creation,
    ) -> impl Iterator<Item = Arc<dyn AnyProcess>> {
        let serials = match self.inner().remote_relations.lock().0.get(&peer) {
            Some(processes) => Vec::from_iter(processes.keys().copied()),
            None => Vec::new(),
        };
        let process = |serial| self.process(Pid::new(self.creation(), serial));
        serials.into_iter().filter_map(process)
    }

    /// Returns the nodes with which any process has a relation.
    pub(in crate::node) fn related_peers(&self) -> SortedSet<Creation> {
        let index = self.inner().remote_relations.lock();
        index.0.keys().copied().collect()
    }

    fn count_remote_relations(&self, process: Pid, peer: Creation, before: usize, after: usize) {
        let index = &self.inner().remote_relations;
        if after > before {
            index.lock().add(peer, process, after - before);
        } else if after < before {
            index.lock().subtract(peer, process, before - after);
        }
    }
}

#[cfg(all(test, not(noex_loom)))]
mod tests {
    use std::collections::BTreeSet;
    use std::future::pending;

    use super::*;
    use crate::exit::ExitReason;
    use crate::id::MonitorRef;
    use crate::mailbox::Down;
    use crate::process::SpawnOptions;
    use crate::router::{RouteError, Router};
    use crate::signal::{Signal, Target};

    const PEERS: [Creation; 2] = [Creation::from_bits(7), Creation::from_bits(8)];

    /// Accepts all signals.
    #[derive(Debug)]
    struct Sink;

    impl Router for Sink {
        fn route(&self, _to: &Target, _signal: Signal) -> Result<(), RouteError> {
            Ok(())
        }

        fn neighbours(&self) -> Vec<Creation> {
            Vec::new()
        }
    }

    fn start_node() -> LocalNode {
        let node = LocalNode::start("a@127.0.0.1:1".parse().expect("a valid node id"));
        node.attach(Arc::new(Sink));
        node
    }

    fn spawn(node: &LocalNode) -> Pid {
        let process = node.spawn::<(), _, _>(SpawnOptions::default(), |_mailbox| pending());
        node.trap_exit(process.pid(), true);
        process.pid()
    }

    fn related(node: &LocalNode, peer: Creation) -> Vec<Pid> {
        let processes = node.processes_related_to(peer);
        processes.map(|process| process.pid()).collect()
    }

    #[tokio::test]
    async fn a_lost_session_visits_only_the_related_processes_and_the_oldest_first() {
        let node = start_node();
        let pids = Vec::from_iter((0..1_000).map(|_| spawn(&node)));
        node.link(pids[900], Pid::new(PEERS[0], 1));
        node.monitor(pids[5], Pid::new(PEERS[0], 2));
        node.link(pids[7], Pid::new(PEERS[1], 1));
        node.link(pids[1], pids[2]);
        assert_eq!(related(&node, PEERS[0]), [pids[5], pids[900]]);

        node.session_lost(PEERS[0]);
        assert_eq!(related(&node, PEERS[0]), []);
        assert_eq!(node.dependent_peers(), BTreeSet::from([PEERS[1]]));
    }

    /// Returns what a scan of all processes finds.
    fn scanned(node: &LocalNode) -> SortedMap<Creation, SortedMap<u64, usize>> {
        let mut index = RemoteRelations::default();
        for process in node.live_processes() {
            let relations = process.relations().lock().snapshot();
            let others = [relations.links, relations.monitors, relations.monitored_by];
            for other in others.concat() {
                if other.creation() != node.creation() {
                    index.add(other.creation(), process.pid(), 1);
                }
            }
        }
        index.0
    }

    #[tokio::test]
    async fn the_index_matches_a_scan_after_any_signals() {
        let node = start_node();
        let mut pids = [(); 3].map(|()| spawn(&node));
        let mut monitors = vec![(pids[0], pids[0], MonitorRef::from_bits(0))];
        let mut state = 1_u64;
        let mut random = |below: usize| {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            (state >> 33) as usize % below
        };

        for step in 0..5_000 {
            let index = random(3);
            let pid = pids[index];
            let peer = PEERS[random(2)];
            let from = Pid::new(peer, random(2) as u64 + 1);
            let monitor = MonitorRef::from_bits(random(2) as u64);
            let earlier = monitors[monitors.len().saturating_sub(1 + random(4))];
            let deliver = |signal| node.deliver(peer, &Target::Process(pid), signal);
            let reason = ExitReason::Shutdown;
            match random(13) {
                0 => node.link(pid, from),
                1 => node.unlink(pid, from),
                2 => monitors.push((pid, from, node.monitor(pid, from))),
                3 => node.demonitor(earlier.0, earlier.2),
                4 => deliver(Signal::Link { from }),
                5 => deliver(Signal::Unlink { from }),
                6 => deliver(Signal::Monitor { from, monitor }),
                7 => deliver(Signal::Demonitor { from, monitor }),
                8 => node.exit_signal(pid, from, reason, true),
                9 => node.down(earlier.0, &Down::new(earlier.1, earlier.2, reason)),
                10 if step % 5 == 0 => node.session_lost(peer),
                11 if step % 5 == 0 => node.hide_exits_from_peers(pid),
                12 if step % 5 == 0 => {
                    node.end_process(pid, reason);
                    node.ended(pid).await;
                    pids[index] = spawn(&node);
                }
                _ => node.link(pid, pids[0]),
            }
            let counted = node.inner().remote_relations.lock().0.clone();
            assert_eq!(counted, scanned(&node), "step {step}");
        }
    }
}
