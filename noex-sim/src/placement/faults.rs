//! The part of the world that injects faults.

use std::ops::Range;
use std::time::Duration;

use noex_core::Creation;
use noex_registry::sim::Input;
use rand::RngExt;

use super::event::{Event, Fault};
use super::node::{Condition, Node, Server, clocks};
use super::world::World;

/// How long a new node takes to reach the others.
const JOIN_DELAY: Range<Duration> = Duration::from_millis(5)..Duration::from_millis(60);

/// How long nodes take to find each other again after a cut.
const HEAL_DELAY: Range<Duration> = Duration::from_millis(50)..Duration::from_secs(1);

/// How long a node waits for its cluster.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);

impl World {
    pub(crate) fn inject(&mut self, fault: Fault) {
        self.trace(|| format!("== {fault:?}"));
        self.faults.push(self.now);
        match fault {
            Fault::Start(site) => self.start(site),
            Fault::Stop(site) => self.stop(self.sites[&site]),
            Fault::Kill(site) => self.kill(self.sites[&site]),
            Fault::PowerOff(site) => self.end(self.sites[&site], None),
            Fault::Freeze(site, time) => {
                let node = self.sites[&site];
                if self.nodes[node].is_running() {
                    let since = self.now;
                    self.nodes[node].condition = Condition::Frozen { since };
                    self.after(time, Event::Thaw { node });
                    self.separate();
                }
            }
            Fault::Split(apart) => {
                let others = 0..self.clock_errors.len();
                for other in others.filter(|site| !apart.contains(site)) {
                    for site in &apart {
                        self.network.cut(*site, other);
                    }
                }
                self.separate();
            }
            Fault::CutPair(one, other) => {
                self.network.cut(one, other);
                self.separate();
            }
            Fault::Mute(site) => {
                let others = (0..self.clock_errors.len()).filter(|other| *other != site);
                self.network.cuts.extend(others.map(|other| (site, other)));
                self.separate();
            }
            Fault::Crash(site, times) => self.crash(self.sites[&site], times),
            Fault::Heal => {
                self.network.cuts.clear();
                self.retransmit();
                self.check_paths(HEAL_DELAY);
            }
        }
    }

    fn start(&mut self, site: usize) {
        let is_live = |node: &usize| self.nodes[*node].is_live();
        if self.sites.get(&site).is_some_and(is_live) {
            return;
        }
        let creation = Creation::from_bits(self.rng.random());
        let clock_error = self.clock_errors[site];
        let now = clocks(self.base, self.now, clock_error);
        let index = self.nodes.len();
        self.nodes.push(Node::new(site, creation, now, clock_error));
        self.creations.insert(creation, index);
        self.sites.insert(site, index);
        self.input(index, Input::BeginInitialSync);
        self.perform(index);
        self.after(JOIN_TIMEOUT, Event::JoinTimeout { node: index });
        self.check_paths(JOIN_DELAY);
    }

    fn crash(&mut self, node: usize, times: u32) {
        self.nodes[node].crashes = times * u32::try_from(self.items.len()).unwrap_or(u32::MAX);
        let servers = self.nodes[node].servers.clone();
        for (item, Server { pid, .. }) in servers {
            self.after(Duration::ZERO, Event::ServerEnded { node, item, pid });
        }
    }

    /// Must be called after nodes were cut off or frozen. Schedules the resulting membership
    /// changes, and updates the `part_size` of all running copies.
    fn separate(&mut self) {
        self.check_paths(HEAL_DELAY);
        for copy in self.copies.running.values().flatten() {
            let node = self.copies.all[*copy].node;
            self.copies.all[*copy].part_size = self.copies.part_size(node);
        }
    }
}
