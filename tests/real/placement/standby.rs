//! The same supervised program on several nodes, with a child that has a cluster-wide name.

use noex::prelude::*;
use noex_testkit::eventually;
use rustix::process::Signal;
use test_servers::probe::{Probe, ProbeCall, ProbeCast};

use crate::nodes::mesh::ask;
use crate::nodes::plan::{NodeProcess, Plan, config};

/// The name of the child.
const NAME: &str = "the one";

/// The test's own node, and three that run the same program.
struct Programs {
    node: Node,
    running: Vec<NodeProcess>,
}

impl Programs {
    async fn start() -> Self {
        Self::start_with(|plan| plan).await
    }

    async fn start_with(change: impl Fn(Plan) -> Plan) -> Self {
        let node = Node::start(config("t")).await.unwrap();
        let plan = |name| change(Plan::new(name).arguments(&[NAME]).log("info"));
        let running = ["b", "c", "d"].map(|name| plan(name).seed(node.id()).start());
        let programs = Self {
            node,
            running: running.into(),
        };
        programs.home(|id| id.name() == "b").await;
        programs
    }

    /// Waits until the child runs on a single node, which `is_it` accepts. Returns its id.
    async fn home(&self, is_it: impl Fn(&NodeId) -> bool) -> NodeId {
        let _inside = self.node.enter();
        eventually("the child runs on the right node only", async || {
            let place = Probe::call(Global(NAME), ProbeCall::Where).await;
            place.is_ok_and(|(id, _)| is_it(&id)) && Group("probes").members().len() == 1
        })
        .await;
        ask(NAME, ProbeCall::Where).await.0
    }

    fn take(&mut self, id: &NodeId) -> NodeProcess {
        let place = self.running.iter().position(|program| program.id == *id);
        self.running.remove(place.unwrap())
    }

    /// Stops the programs. Each of them must still run, with its supervisor.
    async fn stop(self) {
        for mut program in self.running {
            assert_eq!(program.logged_times(&["supervisor gave up"]), 0);
            assert!(program.leave(), "the exit code of {} is not 0", program.id);
        }
        self.node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c58_when_the_node_of_the_child_is_killed_another_one_takes_over() {
    let mut programs = Programs::start().await;
    for program in &programs.running[1..] {
        let line = ["INFO", "child stands by: its name is held", NAME];
        program.logged(&line).await;
    }
    let mut home = programs.running[0].id.clone();
    while programs.running.len() > 1 {
        programs.take(&home).kill();
        home = programs.home(|id| *id != home).await;
    }
    programs.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c58_when_the_node_of_the_child_stops_another_one_takes_over() {
    let mut programs = Programs::start().await;
    let mut home = programs.running[0].id.clone();
    while programs.running.len() > 1 {
        assert!(programs.take(&home).leave(), "the exit code is not 0");
        home = programs.home(|id| *id != home).await;
    }
    programs.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c58_the_next_node_starts_the_child_after_the_last_one_has_terminated() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("casts").display().to_string();
    let saves = |plan: Plan| plan.variable("TEST_SAVED_CASTS", &file);
    let mut programs = Programs::start_with(saves).await;
    let mut home = programs.running[0].id.clone();
    for number in 0..2 {
        Probe::cast(Global(NAME), ProbeCast::Note(number)).unwrap();
        let before = ask(NAME, ProbeCall::Casts).await;
        assert!(programs.take(&home).leave(), "the exit code is not 0");
        home = programs.home(|id| *id != home).await;
        assert_eq!(ask(NAME, ProbeCall::Casts).await, before);
    }
    programs.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes long: waits for a node to be down and back"]
async fn contract_c58_a_child_that_loses_its_name_when_a_silent_node_is_back_stands_by() {
    let programs = Programs::start().await;
    let mut home = programs.running[0].id.clone();
    // Move the child more often than a supervisor may restart its children.
    for _ in 0..4 {
        let silent = programs.running.iter().find(|program| program.id == home);
        silent.unwrap().signal(Signal::STOP);
        programs.home(|id| *id != home).await;
        let conflicts = || {
            let running = programs.running.iter();
            let conflicts = running.map(|program| program.logged_times(&["global name conflict"]));
            conflicts.sum::<usize>()
        };
        let earlier = conflicts();
        silent.unwrap().signal(Signal::CONT);
        eventually("one of the two children loses the name", async || {
            conflicts() > earlier
        })
        .await;
        home = programs.home(|_| true).await;
    }
    programs.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_children_of_a_node_with_the_same_name_are_reported() {
    let shop = Plan::new("shop").program("shop");
    let shop = shop.arguments(&["second log"]).start();
    let line = ["WARN", "stands by", "child=second log", "on the same node"];
    shop.logged(&line).await;
}
