//! `Program`: caches and writers under one kind of supervisor, with a set of options.

use std::collections::BTreeSet;
use std::time::Duration;

use noex::prelude::*;
use noex::supervisor::{
    AutoShutdown, DistributedSupervisorBuilder, RestartDelay, SupervisorBuilder,
};
use noex::testing::TestCluster;
use test_servers::lists::{millis, secs};

use super::member::{Member, MovableMember, Role, is_writer};

pub(super) const HOSTS: [&str; 3] = ["a", "b", "c"];

pub(super) const RESTART_DELAY: RestartDelay = RestartDelay {
    first: millis(500),
    max: secs(2),
};

pub(super) const AVOIDED_FOR: Duration = secs(60);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    /// A `Supervisor` that is the child of a `DistributedSupervisor`.
    Tree,
    /// A `Supervisor` on the first host, with remote children.
    Remote,
    /// A `DistributedSupervisor` with a fixed list.
    Fixed,
    /// A dynamic `DistributedSupervisor`. Its tasks are temporary.
    Dynamic,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Setting {
    RestartDelay,
    AutoShutdown,
    AvoidFailedNodes,
    MinHosts,
    Rebalance,
    MoveAfter,
    DetectLateAborts,
    AtMostOnce,
    KeepRunning,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Program {
    pub(super) kind: Kind,
    pub(super) seed: u64,
    settings: BTreeSet<Setting>,
}

impl Program {
    /// Most programs have a restart delay. For the others, it is one of the options.
    pub(super) fn plain(kind: Kind, seed: u64) -> Self {
        let mut settings = BTreeSet::new();
        if matches!(kind, Kind::Tree | Kind::Remote) && seed % 4 != 3 {
            settings.insert(Setting::RestartDelay);
        }
        Self {
            kind,
            seed,
            settings,
        }
    }

    pub(super) fn with(&self, option: Setting) -> Self {
        let mut program = self.clone();
        program.settings.insert(option);
        program
    }

    pub(super) fn has(&self, option: Setting) -> bool {
        self.settings.contains(&option)
    }

    /// Returns the options that this program could add.
    pub(super) fn options(&self) -> Vec<Setting> {
        let mut options = match self.kind {
            Kind::Tree => vec![
                Setting::RestartDelay,
                Setting::Rebalance,
                Setting::MoveAfter,
                Setting::KeepRunning,
            ],
            Kind::Remote => vec![
                Setting::RestartDelay,
                Setting::AutoShutdown,
                Setting::AvoidFailedNodes,
            ],
            Kind::Fixed => vec![Setting::MinHosts, Setting::Rebalance, Setting::MoveAfter],
            Kind::Dynamic => vec![
                Setting::MinHosts,
                Setting::Rebalance,
                Setting::MoveAfter,
                Setting::DetectLateAborts,
                Setting::AtMostOnce,
                Setting::KeepRunning,
            ],
        };
        options.retain(|option| !self.has(*option));
        options
    }

    pub(super) fn children(&self) -> Vec<String> {
        let ids: &[&str] = match self.kind {
            Kind::Tree | Kind::Remote if self.seed % 5 == 4 => &["cache1", "writer1"],
            Kind::Tree | Kind::Remote => &["cache1", "writer1", "writer2", "cache2"],
            Kind::Fixed => &["cache1", "cache2", "cache3", "cache4", "writer1", "writer2"],
            Kind::Dynamic => &[
                "cache1", "cache2", "cache3", "task1", "task2", "task3", "task4", "writer1",
            ],
        };
        ids.iter().map(|id| (*id).to_owned()).collect()
    }

    pub(super) const fn connect_timeout(&self) -> Duration {
        [millis(0), millis(700)][self.seed as usize % 2]
    }

    pub(super) async fn start(&self, net: &TestCluster) {
        let connect_timeout = self.connect_timeout();
        let distributed = match self.kind {
            Kind::Remote => {
                let root = self.supervisor(self.specs()).start();
                net.run_on(HOSTS[0], root).await.unwrap();
                return;
            }
            Kind::Tree => DistributedSupervisor::builder("all").child(self.tree()),
            Kind::Fixed => DistributedSupervisor::builder("all").children(self.specs()),
            Kind::Dynamic => DistributedSupervisor::dynamic("all", move |id: &str, (): ()| {
                let id = id.to_owned();
                plain_child(Role {
                    id,
                    connect_timeout,
                })
            }),
        };

        let distributed = self.with_options(distributed);
        for host in HOSTS {
            net.run_on(host, distributed.clone().start()).await.unwrap();
        }
        if self.kind == Kind::Dynamic {
            net.settle().await;
            let children = DynamicChildren::<()>::of("all");
            for id in self.children() {
                let start = children.start_child(&id, ());
                net.run_on(HOSTS[0], start).await.unwrap();
            }
        }
    }

    fn tree(&self) -> ChildSpec {
        let mut workers = self.specs();
        if self.seed % 7 >= 4 {
            // Only the first cache stays outside of a nested supervisor.
            let inner = self.supervisor(workers.split_off(1));
            workers.push(ChildSpec::supervisor("inner", move || {
                inner.clone().start()
            }));
        }
        let tree = self.supervisor(workers);
        ChildSpec::supervisor("tree", move || tree.clone().start())
    }

    fn specs(&self) -> Vec<ChildSpec> {
        let mut specs = Vec::new();
        for (place, id) in self.children().into_iter().enumerate() {
            let role = Role {
                id: id.clone(),
                connect_timeout: self.connect_timeout(),
            };
            specs.push(match self.kind {
                Kind::Tree => ChildSpec::new(id, move || {
                    MovableMember::start(role.clone()).name(Global(role.id.clone()))
                }),
                Kind::Remote => self.remote_child(role, place),
                Kind::Fixed | Kind::Dynamic => plain_child(role),
            });
        }
        specs
    }

    fn remote_child(&self, role: Role, place: usize) -> ChildSpec {
        let id = role.id.clone();
        let favourite = HOSTS[place % HOSTS.len()];
        let choose = move |nodes: &[NodeId]| {
            let found = nodes.iter().find(|node| node.name() == favourite);
            found.or_else(|| nodes.first()).cloned()
        };
        let mut spec = ChildSpec::remote_named::<Member>(&*id, Global(&id), role, choose);
        if is_writer(&id) {
            spec = spec.restart(Restart::Transient).significant();
        }
        if self.has(Setting::AvoidFailedNodes) {
            spec = spec.avoid_failed_nodes(AVOIDED_FOR);
        }
        spec
    }

    pub(super) const fn strategy(&self) -> Strategy {
        let all = [
            Strategy::OneForOne,
            Strategy::RestForOne,
            Strategy::OneForAll,
        ];
        all[self.seed as usize % all.len()]
    }

    fn supervisor(&self, children: Vec<ChildSpec>) -> SupervisorBuilder {
        let mut builder = Supervisor::builder()
            .strategy(self.strategy())
            .intensity(10, secs(5))
            .children(children);
        if self.has(Setting::RestartDelay) {
            builder = builder.restart_delay(RESTART_DELAY);
        }
        if self.has(Setting::AutoShutdown) {
            builder = builder.auto_shutdown(AutoShutdown::AnySignificant);
        }
        builder
    }

    fn with_options(
        &self,
        mut builder: DistributedSupervisorBuilder,
    ) -> DistributedSupervisorBuilder {
        if self.has(Setting::MinHosts) {
            builder = builder.min_hosts(HOSTS.len());
        }
        if self.has(Setting::Rebalance) {
            builder = builder.rebalance();
        }
        if self.has(Setting::MoveAfter) {
            builder = builder.move_after(3);
        }
        if self.has(Setting::DetectLateAborts) {
            builder = builder.detect_late_aborts();
        }
        if self.has(Setting::AtMostOnce) {
            builder = builder.at_most_once();
        }
        if self.has(Setting::KeepRunning) {
            builder = builder.keep_running_in_store_outages();
        }
        builder
    }
}

fn plain_child(role: Role) -> ChildSpec {
    let restart = if role.id.starts_with("task") {
        Restart::Temporary
    } else {
        Restart::Permanent
    };
    ChildSpec::new(role.id.clone(), move || Member::start(role.clone())).restart(restart)
}
