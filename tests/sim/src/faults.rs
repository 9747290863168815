//! The part of the world that injects faults and repairs them.

use std::time::Duration;

use noex_cluster::sim::Input;

use crate::connection::EndIndex;
use crate::node::Condition;
use crate::world::World;

impl World {
    /// Kills the process on a host. The host keeps running, and closes the process's connections.
    pub fn kill(&mut self, host: usize) {
        self.end(host);
        let ends: Vec<EndIndex> = self.nodes[host].ends.iter().copied().collect();
        for end in ends {
            self.close(host, end);
        }
    }

    /// Cuts the power of a host.
    pub fn power_off(&mut self, host: usize) {
        self.paths.power_off(host);
        self.end(host);
    }

    fn end(&mut self, host: usize) {
        self.nodes[host].condition = Condition::Ended;
        self.nodes[host].inbox.clear();
        let instance = self.nodes[host].instance;
        self.truth.instances[instance.0 as usize].ended_at = Some(self.now);
    }

    /// Asks a node to leave the cluster. Its process runs until [`finish`](Self::finish) is called.
    pub fn leave(&mut self, host: usize) {
        let instance = self.nodes[host].instance;
        self.truth.instances[instance.0 as usize].left_at = Some(self.now);
        self.input(host, Input::Leave);
    }

    /// Ends the process of a node that has left.
    pub fn finish(&mut self, host: usize) {
        if self.nodes[host].condition != Condition::Ended {
            self.kill(host);
        }
    }

    /// Pauses a process. Its host and its connections are not affected.
    pub fn pause(&mut self, host: usize) {
        if self.nodes[host].condition == Condition::Running {
            self.nodes[host].condition = Condition::Paused;
            self.silence(&[host]);
        }
    }

    /// Resumes a paused process. It first handles the inputs that have arrived in the meantime.
    pub fn resume(&mut self, host: usize) {
        if self.nodes[host].condition != Condition::Paused {
            return;
        }
        self.nodes[host].condition = Condition::Running;
        for input in std::mem::take(&mut self.nodes[host].inbox) {
            self.input(host, input);
        }
        let now = self.local(host);
        let machine = &mut self.nodes[host].machine;
        if machine.poll_timeout().is_some_and(|at| at <= now) {
            machine.handle_timeout(now);
        }
        self.nodes[host].timer_at = None;
        self.mark_reachable(host);
        self.perform(host);
    }

    /// Blocks the path from one host to another.
    pub fn cut(&mut self, from: usize, to: usize) {
        self.paths.cut(from, to);
        self.silence(&[from]);
    }

    /// Adds a delay to the path from one host to another.
    pub fn add_delay(&mut self, from: usize, to: usize, by: Duration) {
        self.paths.add_delay(from, to, by);
        self.silence(&[from]);
    }

    /// Partitions the network: the hosts in `apart` and all others can't reach each other.
    pub fn split(&mut self, apart: &[usize]) {
        let mut sides = vec![0; self.nodes.len()];
        for host in apart {
            sides[*host] = 1;
        }
        self.paths.split(sides);
        let all: Vec<usize> = (0..self.nodes.len()).collect();
        self.silence(&all);
    }

    /// Makes the network drop this fraction of all packets.
    pub fn lose(&mut self, share: f64) {
        self.paths.loss = share;
        let all: Vec<usize> = (0..self.nodes.len()).collect();
        self.silence(&all);
    }

    /// Makes the network drop this fraction of the packets to a host.
    pub fn lose_ingress(&mut self, host: usize, share: f64) {
        self.paths.ingress.insert(host, share);
        let all: Vec<usize> = (0..self.nodes.len()).collect();
        self.silence(&all);
    }

    /// Repairs all network paths. Hosts without power stay off.
    pub fn heal(&mut self) {
        self.paths.heal();
        self.resend_held();
        for host in 0..self.nodes.len() {
            if self.nodes[host].condition == Condition::Running {
                self.mark_reachable(host);
            }
        }
    }

    /// Sets the rate of a node's clock.
    pub fn set_clock_rate(&mut self, host: usize, rate: f64) {
        self.nodes[host].rate = rate;
    }

    /// Breaks the connections between two hosts.
    pub fn reset(&mut self, a: usize, b: usize) {
        let ends: Vec<EndIndex> = self.nodes[a].ends.iter().copied().collect();
        for end in ends {
            let other = &self.connections[end.connection()].ends[end.other().end()];
            if other.host == b {
                self.closed(end);
                self.closed(end.other());
            }
        }
    }

    /// Records that, from now on, the nodes on these hosts may be unable to reach some other nodes.
    fn silence(&mut self, hosts: &[usize]) {
        for host in hosts {
            let instance = self.nodes[*host].instance;
            let instance = &mut self.truth.instances[instance.0 as usize];
            if !instance.is_silent(self.now, self.truth.silence_min) {
                instance.silent_since = Some(self.now);
            }
            instance.repaired_at = None;
        }
    }

    /// Records that a node can reach the others again.
    fn mark_reachable(&mut self, host: usize) {
        let instance = self.nodes[host].instance;
        self.truth.instances[instance.0 as usize].repaired_at = Some(self.now);
    }
}
