//! `World`: runs a plan on a test cluster, and records what happens.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;
use noex::testing::{TestCluster, cluster_with_seed};
use tokio::time::{Instant, sleep, timeout};

use crate::history::{CHILDREN, Copy, Part, RunHistory};
use crate::plan::{Fault, Plan, Site, millis};

pub(crate) fn run(plan: &Plan) -> RunHistory {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build().unwrap();
    runtime.block_on(async { World::new(plan).await.run().await })
}

struct World<'a> {
    plan: &'a Plan,
    net: TestCluster,
    recorder: Recorder,
    /// The sites that have a node.
    nodes: RefCell<BTreeSet<Site>>,
    /// The sites that have a supervisor, and are not frozen.
    hosts: RefCell<BTreeSet<Site>>,
    cuts: RefCell<BTreeSet<(Site, Site)>>,
}

impl<'a> World<'a> {
    async fn new(plan: &'a Plan) -> Self {
        let net = cluster_with_seed(0, plan.seed).await;
        net.set_delay(millis(1)..=plan.delay);
        net.set_detection_time(plan.detection_time);
        for (site, ahead) in &plan.clocks {
            net.set_clock_offset(site, *ahead);
        }
        Self {
            plan,
            net,
            recorder: Recorder {
                began: Instant::now(),
                history: Arc::default(),
            },
            nodes: RefCell::default(),
            hosts: RefCell::default(),
            cuts: RefCell::default(),
        }
    }

    async fn run(&self) -> RunHistory {
        let faults = self.plan.faults.iter().map(async |(at, fault)| {
            sleep(*at).await;
            self.note_fault();
            self.inject(fault).await;
            self.note_parts();
        });
        tokio::join!(join_all(faults), sleep(self.plan.end()));
        let mut history = std::mem::take(&mut *self.recorder.history());
        for site in self.nodes.borrow().iter() {
            let node = self.net.node(site);
            let holder = |child| node.registry().whereis(&format!("children/{child}"));
            let holders = (0..CHILDREN).map(holder).collect();
            history.holders.insert(site, holders);
        }
        history.end = self.recorder.now();
        history
    }

    async fn inject(&self, fault: &Fault) {
        match *fault {
            Fault::Start(site) => self.start(site).await,
            Fault::Stop(site) => {
                self.stop(site).await;
                self.net.stop(site).await;
                self.ended(site);
            }
            Fault::KillWhileStopping(site, time) => {
                let _may_be_done = timeout(time, self.stop(site)).await;
                self.net.kill(site);
                self.ended(site);
            }
            Fault::Kill(site) => {
                self.net.kill(site);
                self.ended(site);
            }
            Fault::PowerOff(site) => {
                self.net.power_off(site);
                self.ended(site);
            }
            Fault::Freeze(site, time) => {
                self.net.freeze(site, time);
                self.hosts.borrow_mut().remove(site);
                self.note_parts();
                sleep(time).await;
                self.hosts.borrow_mut().insert(site);
                self.note_fault();
            }
            Fault::Crash(site) => {
                let _inside = self.net.node(site).enter();
                for copy in running_on(&mut self.recorder.history(), site) {
                    Child::at(copy.pid).crash().unwrap();
                }
            }
            Fault::Cut(ref pairs) => {
                self.cuts.borrow_mut().extend(pairs);
                self.apply_cuts();
            }
            Fault::Heal => {
                self.cuts.borrow_mut().clear();
                self.net.heal();
                self.net.set_delay(millis(1)..=self.plan.delay);
            }
            Fault::Slow(delay) => self.net.set_delay(delay..=delay),
        }
    }

    async fn start(&self, site: Site) {
        self.net.start(site).await;
        self.nodes.borrow_mut().insert(site);
        self.apply_cuts();
        let child = |child: usize| {
            let recorder = self.recorder.clone();
            let start = move || Child::start((child, site, recorder.clone()));
            ChildSpec::new(child.to_string(), start)
        };
        let supervisor = DistributedSupervisor::builder("children").rebalance();
        let start = supervisor.children((0..CHILDREN).map(child)).start();
        self.net.run_on(site, start).await.unwrap();
        self.hosts.borrow_mut().insert(site);
    }

    /// Stops a node, but leaves it in the test cluster, so that faults can still affect it.
    async fn stop(&self, site: Site) {
        let now = self.recorder.now();
        self.recorder.history().stops.push((now, site));
        self.net.node(site).stop().await;
    }

    fn ended(&self, site: Site) {
        self.nodes.borrow_mut().remove(site);
        self.hosts.borrow_mut().remove(site);
        for copy in running_on(&mut self.recorder.history(), site) {
            copy.ended = self.recorder.now();
        }
    }

    /// The test cluster only cuts nodes that run, so this is repeated when a node has started.
    fn apply_cuts(&self) {
        let nodes = self.nodes.borrow();
        for (from, to) in self.cuts.borrow().iter() {
            if nodes.contains(from) && nodes.contains(to) {
                self.net.cut_one_way(from, to);
            }
        }
    }

    fn note_fault(&self) {
        self.recorder.history().faults.insert(self.recorder.now());
    }

    fn note_parts(&self) {
        let cuts = self.cuts.borrow();
        let mut rest = self.hosts.borrow().clone();
        let is_path = |one, other| !cuts.contains(&(one, other)) && !cuts.contains(&(other, one));
        let mut parts = Vec::new();
        while let Some(first) = rest.pop_first() {
            let mut part = Part::new();
            let mut found = vec![first];
            while let Some(site) = found.pop() {
                part.insert(site);
                found.extend(rest.extract_if(.., |other| is_path(site, *other)));
            }
            parts.push(part);
        }
        let now = self.recorder.now();
        self.recorder.history().parts.insert(now, parts);
    }
}

fn running_on(history: &mut RunHistory, site: Site) -> impl Iterator<Item = &mut Copy> {
    let copies = history.copies.iter_mut();
    copies.filter(move |copy| copy.site == site && copy.ended == Duration::MAX)
}

/// Records what happens, with times since the start of the run.
#[derive(Clone)]
struct Recorder {
    began: Instant,
    history: Arc<Mutex<RunHistory>>,
}

impl Recorder {
    fn now(&self) -> Duration {
        self.began.elapsed()
    }

    fn history(&self) -> MutexGuard<'_, RunHistory> {
        self.history.lock().unwrap()
    }
}

/// A server that records its start and its end.
struct Child {
    /// The index of this copy in the history.
    index: usize,
    recorder: Recorder,
}

#[noex::server]
impl Child {
    fn init(child: usize, site: Site, recorder: Recorder, cx: &mut Context<Self>) -> Self {
        cx.trap_exit(true);
        let copy = Copy {
            child,
            site,
            pid: cx.pid(),
            started: recorder.now(),
            ended: Duration::MAX,
            reason: None,
            up: Node::current().unwrap().cluster().connected_nodes(),
        };
        let index = recorder.history().copies.len();
        recorder.history().copies.push(copy);
        Self { index, recorder }
    }

    #[cast]
    fn crash(&self) -> Flow {
        Flow::Stop(ExitReason::error("this server was asked to crash"))
    }

    #[terminate]
    fn terminate(&mut self, reason: &ExitReason) {
        let copy = &mut self.recorder.history().copies[self.index];
        copy.ended = self.recorder.now();
        copy.reason = Some(reason.clone());
    }
}
