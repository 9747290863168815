//! Random changes of members during lost sessions, splits, kills and deployments.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use noex::prelude::*;
use noex::registry::{Presence, PresenceWatcher};
use noex::testing::{TestCluster, cluster_with_seed};
use noex_testkit::quick_or_thorough;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use tokio::task::unconstrained;
use tokio::time::{sleep, timeout};

use crate::members::{ROOM, values, watch};

const NODES: [&str; 4] = ["a", "b", "c", "d"];

#[tokio::test(start_paused = true)]
async fn contract_c87_lists_and_watchers_are_right_after_any_fault() {
    for seed in quick_or_thorough(0..1, 0..40) {
        println!("seed {seed}");
        let mut run = Run::start(seed).await;
        let mut faults = [
            Fault::LostSession,
            Fault::Split,
            Fault::Kill,
            Fault::Deployment,
        ]
        .repeat(2);
        faults.shuffle(&mut run.rng);
        for fault in faults {
            let mut nodes = NODES;
            nodes.shuffle(&mut run.rng);
            run.churn().await;
            run.check_announced(nodes[2]).await;
            run.churn().await;
            run.suffer(fault, nodes).await;
            run.check_part(&NODES).await;
        }
    }
}

#[derive(Clone, Copy)]
enum Fault {
    LostSession,
    Split,
    Kill,
    Deployment,
}

struct Member {
    node: &'static str,
    presence: Presence<u32>,
    value: u32,
}

struct Watcher {
    node: &'static str,
    stream: PresenceWatcher<u32>,
    /// How likely it reads after a change.
    pace: f64,
    view: BTreeMap<Pid, u32>,
}

impl Watcher {
    fn read(&mut self) {
        let Some(changes) = unconstrained(self.stream.recv()).now_or_never() else {
            return;
        };
        for (pid, value) in changes.unwrap() {
            let before = match value {
                Some(value) => self.view.insert(pid, value),
                None => self.view.remove(&pid),
            };
            assert_ne!(before, value, "only differences are reported");
        }
    }
}

struct Run {
    net: TestCluster,
    rng: StdRng,
    members: Vec<Member>,
    watchers: Vec<Watcher>,
}

impl Run {
    async fn start(seed: u64) -> Self {
        let net = cluster_with_seed(0, seed).await;
        if seed.is_multiple_of(2) {
            // Some nodes have no session with each other.
            net.set_observers(1);
        }
        net.set_delay(Duration::from_millis(1)..=Duration::from_millis(20));
        let rng = StdRng::seed_from_u64(seed);
        let mut run = Self {
            net,
            rng,
            members: Vec::new(),
            watchers: Vec::new(),
        };
        for node in NODES {
            run.start_node(node).await;
        }
        run.net.settle().await;
        run
    }

    async fn start_node(&mut self, node: &'static str) {
        self.members.retain(|member| member.node != node);
        self.watchers.retain(|watcher| watcher.node != node);
        self.net.start(node).await;
        for pace in [1.0, 0.1, 0.0] {
            let stream = watch(&self.net, node).await;
            let view = BTreeMap::new();
            self.watchers.push(Watcher {
                node,
                stream,
                pace,
                view,
            });
        }
    }

    /// Returns while the last changes are still collected or on their way.
    async fn churn(&mut self) {
        let nodes = [(); 8].map(|()| NODES[self.rng.random_range(0..NODES.len())]);
        let entered = join_all(nodes.map(|node| self.net.run_on(node, ROOM.enter(&0)))).await;
        for (node, presence) in nodes.into_iter().zip(entered) {
            let presence = presence.unwrap();
            self.members.push(Member {
                node,
                presence,
                value: 0,
            });
        }

        for step in 1..60 {
            let index = self.rng.random_range(0..self.members.len());
            if step % 10 == 0 {
                self.members.swap_remove(index);
            } else {
                let member = &mut self.members[index];
                member.value = self.rng.random_range(0..4);
                member.presence.set(&member.value).unwrap();
            }
            for watcher in &mut self.watchers {
                if self.rng.random_bool(watcher.pace) {
                    watcher.read();
                }
            }
        }
    }

    async fn suffer(&mut self, fault: Fault, nodes: [&'static str; 4]) {
        let [node, other, ..] = nodes;
        match fault {
            Fault::LostSession => {
                self.net.cut(node, other);
                self.churn().await;
                tokio::join!(self.check_announced(node), async {
                    sleep(Duration::from_secs(8)).await;
                    self.net.heal();
                });
            }
            Fault::Split => {
                let (part, rest) = nodes.split_at(self.rng.random_range(1..3));
                self.net.split(part);
                self.churn().await;
                self.check_part(part).await;
                self.check_part(rest).await;
                self.net.heal();
                self.churn().await;
            }
            Fault::Kill => {
                self.net.kill(node);
                self.check_part(&nodes[1..]).await;
                self.start_node(node).await;
            }
            Fault::Deployment => {
                self.net.stop(node).await;
                self.start_node(node).await;
                self.churn().await;
            }
        }
    }

    /// Checks that these nodes and their watchers know the members of these nodes, and no others.
    async fn check_part(&mut self, part: &[&str]) {
        self.net.settle().await;
        for node in part {
            self.check_announced(node).await;
        }
        let expected = self.members_of(part);
        for watcher in &mut self.watchers {
            if part.contains(&watcher.node) {
                watcher.read();
                assert_eq!(watcher.view, expected, "on {}", watcher.node);
            }
        }
    }

    async fn check_announced(&self, node: &str) {
        let announced = timeout(Duration::from_mins(1), ROOM.announced());
        self.net.run_on(node, announced).await.unwrap();
        let own = self.net.node(node);
        for peer in own.local().peers() {
            let mut known = BTreeMap::from_iter(values(&self.net, peer.id.name()).await);
            known.retain(|pid, _| pid.creation() == own.local().creation());
            assert_eq!(known, self.members_of(&[node]), "on {}", peer.id);
        }
    }

    fn members_of(&self, nodes: &[&str]) -> BTreeMap<Pid, u32> {
        self.members
            .iter()
            .filter(|member| nodes.contains(&member.node))
            .map(|member| (member.presence.pid(), member.value))
            .collect()
    }
}
