//! The orderly stop of a node, as `noex::Node::stop` does it.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use noex_placement::sim::{Input, ItemId};
use noex_registry::sim::Input as RegistryInput;
use rand::RngExt;

use super::copies::Copies;
use super::event::{Event, Stage};
use super::network::Change;
use super::node::{Condition, Request};
use super::world::World;

/// How long a stopping node has to hand over its items.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(8);

/// How long a stopping node waits until the other nodes confirm that they can take its names.
const NAMES_TIMEOUT: Duration = Duration::from_millis(500);

/// How long the servers of a stopping node take to end.
const SERVERS_END: Duration = Duration::from_millis(5);

/// How long the other nodes take to notice that a node has left, or that its process has ended.
const LEAVE_DELAY: Range<Duration> = Duration::from_millis(1)..Duration::from_millis(20);
const KILL_DELAY: Range<Duration> = Duration::from_millis(1)..Duration::from_millis(100);

impl World {
    pub(crate) fn stop(&mut self, node: usize) {
        if !self.nodes[node].is_running() || self.nodes[node].stage > Stage::Running {
            return;
        }
        self.trace(|| format!("n{node} stops"));
        self.nodes[node].stage = Stage::HandingOver;
        let stage = Stage::Draining;
        self.after(HANDOVER_TIMEOUT, Event::Stop { node, stage });
        if self.nodes[node].placement.is_none() {
            return self.continue_stop(node, stage);
        }
        let leave = RegistryInput::Leave {
            group: Arc::from("s"),
            pid: self.nodes[node].host(),
        };
        self.input(node, leave);
        self.place(node, Input::Stop);
        self.perform(node);
    }

    pub(crate) fn handed_over(&mut self, node: usize) {
        let stage = Stage::Draining;
        self.after(Duration::ZERO, Event::Stop { node, stage });
    }

    pub(crate) fn drained(&mut self, node: usize) {
        let stage = Stage::Leaving;
        self.after(SERVERS_END, Event::Stop { node, stage });
    }

    /// Begins the next stage, unless it has begun before.
    pub(crate) fn continue_stop(&mut self, node: usize, stage: Stage) {
        if self.nodes[node].stage >= stage {
            return;
        }
        self.nodes[node].stage = stage;
        if stage == Stage::Draining {
            let (request, asked) = self.new_request(node);
            self.nodes[node].requests.insert(request, Request::Drain);
            self.input(node, RegistryInput::Drain { asked, request });
            self.after(NAMES_TIMEOUT, Event::Unconfirmed { node, request });
            self.perform(node);
        } else {
            self.input(node, RegistryInput::ReleaseAll);
            self.perform(node);
            self.trace(|| format!("n{node} leaves"));
            self.end(node, Some(&LEAVE_DELAY));
        }
    }

    pub(crate) fn kill(&mut self, node: usize) {
        self.end(node, Some(&KILL_DELAY));
    }

    /// Ends the process of a node. If `closed` is given, its connections are closed, and the nodes
    /// that can reach it notice this after a random delay from that range.
    pub(crate) fn end(&mut self, node: usize, closed: Option<&Range<Duration>>) {
        let parts = self.parts();
        self.nodes[node].condition = Condition::Ended;
        let servers = std::mem::take(&mut self.nodes[node].servers);
        for server in servers.into_values() {
            if let Some(copy) = server.copy {
                self.copies.end(copy, self.now);
            }
        }
        // Stop measuring the callers' wait for items that this node was handing over, if another
        // copy of the item is already running.
        let Copies { all, running, .. } = &self.copies;
        let has_copy = |item: &ItemId| running.get(item).is_some_and(|copies| !copies.is_empty());
        self.waiting
            .retain(|item, (_, last)| all[*last].node != node || !has_copy(item));
        for other in 0..self.nodes.len() {
            let is_up = self.nodes[other].is_live() && self.network.side(other, node).is_up;
            let is_near = !self.nodes[other].is_running() || parts.get(&other) == parts.get(&node);
            if let Some(delay) = closed.filter(|_| is_up && is_near) {
                let delay = self.rng.random_range(delay.clone());
                self.plan(other, node, Some(Change::Down), delay);
            }
        }
        self.check_paths(Duration::ZERO..Duration::from_millis(1));
    }
}
