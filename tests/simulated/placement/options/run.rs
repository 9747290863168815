//! Runs a program through a fault, and measures what happens to its children.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use noex::prelude::*;
use noex::testing::{TestCluster, cluster_with_seed};
use noex_core::EventKind;
use noex_supervisor::parts::down_children;
use test_servers::lists::secs;
use tokio::time::{Instant, sleep};

use super::member::{Attempt, IS_DATABASE_DOWN, JOURNAL, is_writer};
use super::program::{HOSTS, Program};

const ALERT_RULES: &str = include_str!("../../../../deploy/monitoring/alerts.yaml");

/// Long enough for rebalancing, and for new children to count as established.
const WARM_UP: Duration = secs(20);

/// Longer than each backoff.
const RECOVERY: Duration = secs(70);

/// A server that is younger has no state worth keeping.
const STATE_AGE: Duration = secs(5);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// The writers crash, and their `init` fails on all nodes for this many seconds.
    DatabaseDown(u64),
    /// One host can't reach the others.
    CutOff { has_store: bool },
    /// No node can reach noex's own store.
    StoreAway,
}

pub(super) const FAULTS: [Fault; 6] = [
    Fault::DatabaseDown(1),
    Fault::DatabaseDown(2),
    Fault::DatabaseDown(120),
    Fault::CutOff { has_store: false },
    Fault::CutOff { has_store: true },
    Fault::StoreAway,
];

#[derive(Debug)]
pub(super) struct Outcome {
    pub(super) children: BTreeMap<String, Fate>,
    pub(super) alerts: BTreeSet<&'static str>,
    pub(super) has_given_up: bool,
}

/// What has happened to one child since the fault began.
#[derive(Debug)]
pub(super) struct Fate {
    pub(super) id: String,
    /// Whether it ran on the host that was cut off.
    pub(super) was_cut_off: bool,
    /// Whether the fault has made it fail.
    pub(super) has_failed: bool,
    pub(super) has_started_after_fault: bool,
    pub(super) lost_states: usize,
    /// How long it has not been running anywhere.
    pub(super) away: Duration,
    /// The time between the end of the fault and its return.
    pub(super) late: Duration,
    /// What `late` would be if the fault had ended right after an attempt to start it.
    pub(super) backoff: Duration,
}

/// Each run has its own runtime, so that no task of an earlier one is left.
pub(super) fn run(program: &Program, fault: Fault) -> Outcome {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build();
    let outcome = runtime.unwrap().block_on(observe(program, fault));
    JOURNAL.take();
    outcome
}

async fn observe(program: &Program, fault: Fault) -> Outcome {
    let net = cluster_with_seed(HOSTS.len(), program.seed).await;
    if matches!(fault, Fault::StoreAway | Fault::CutOff { has_store: true }) {
        for host in HOSTS {
            net.open_store(host).await.unwrap();
        }
    }
    program.start(&net).await;
    sleep(WARM_UP).await;

    let mut running = JOURNAL.with_borrow(Vec::clone);
    running.retain(|attempt| attempt.started.is_some() && attempt.ended.is_none());
    assert_eq!(running.len(), program.children().len(), "{program:?}");
    let mut monitor = Monitor::new(&net);
    let began = Instant::now();
    let victim = HOSTS[(program.seed as usize + 1) % HOSTS.len()];
    let seconds = inject(&net, fault, victim, &running);
    monitor.watch(secs(seconds)).await;

    let healed = Instant::now();
    IS_DATABASE_DOWN.set(false);
    net.heal();
    monitor.watch(RECOVERY).await;

    let mut children = BTreeMap::new();
    for first in running {
        let mut attempts = JOURNAL.with_borrow(Vec::clone);
        attempts.retain(|attempt| attempt.child == first.child);
        let fate = Fate {
            was_cut_off: matches!(fault, Fault::CutOff { .. }) && first.node == victim,
            has_failed: matches!(fault, Fault::DatabaseDown(_)) && is_writer(&first.child),
            ..fate_of(&attempts, began, healed)
        };
        children.insert(first.child, fate);
    }
    Outcome {
        children,
        has_given_up: monitor.most_events(&["supervisor_gave_up"]) > 0,
        alerts: monitor.alerts(),
    }
}

/// Begins a fault, and returns how many seconds it lasts.
fn inject(net: &TestCluster, fault: Fault, victim: &str, running: &[Attempt]) -> u64 {
    match fault {
        Fault::DatabaseDown(seconds) => {
            IS_DATABASE_DOWN.set(true);
            for writer in running.iter().filter(|attempt| is_writer(&attempt.child)) {
                let reason = ExitReason::error("the connection was lost");
                let node = net.node(&writer.node);
                node.local().end_process(writer.pid, reason);
            }
            seconds
        }
        Fault::CutOff { .. } => {
            net.split(&[victim]);
            12
        }
        Fault::StoreAway => {
            for host in HOSTS {
                net.cut_store(host);
            }
            30
        }
    }
}

fn fate_of(attempts: &[Attempt], began: Instant, healed: Instant) -> Fate {
    let now = Instant::now();
    let mut lost_states = 0;
    let mut away = Duration::ZERO;
    let mut covered = began;
    let mut returned = now;
    for attempt in attempts {
        let Some(started) = attempt.started else {
            continue;
        };
        let ended = attempt.ended.unwrap_or(now);
        if attempt.ended.is_some() && ended >= began && ended - started >= STATE_AGE {
            lost_states += 1;
        }
        away += started.saturating_duration_since(covered);
        covered = covered.max(ended);
        if started >= healed {
            returned = returned.min(started);
        }
    }
    away += now - covered;

    let tries = attempts.iter().map(|attempt| attempt.began);
    let last_try = tries.filter(|at| (began..healed).contains(at)).max();
    Fate {
        id: attempts[0].child.clone(),
        was_cut_off: false,
        has_failed: false,
        has_started_after_fault: returned < now,
        lost_states,
        away,
        late: returned - healed,
        backoff: returned - last_try.unwrap_or(began),
    }
}

/// Evaluates the alert rules that count events, and the one for children that are down.
struct Monitor<'a> {
    net: &'a TestCluster,
    earlier_events: BTreeMap<(&'static str, EventKind), u64>,
    /// The children that were down at each scrape of the last minute.
    down: VecDeque<BTreeSet<String>>,
    is_child_down: bool,
}

impl<'a> Monitor<'a> {
    const SCRAPE_INTERVAL: Duration = secs(5);
    const SCRAPES_PER_MINUTE: usize = 12;

    fn new(net: &'a TestCluster) -> Self {
        let mut earlier_events = BTreeMap::new();
        for host in HOSTS {
            for &kind in EventKind::ALL {
                earlier_events.insert((host, kind), net.node(host).local().event_count(kind));
            }
        }
        Self {
            net,
            earlier_events,
            down: VecDeque::new(),
            is_child_down: false,
        }
    }

    async fn watch(&mut self, mut time: Duration) {
        while !time.is_zero() {
            let step = time.min(Self::SCRAPE_INTERVAL);
            sleep(step).await;
            time -= step;

            let mut down = BTreeSet::new();
            for host in HOSTS {
                let children = down_children(self.net.node(host).local());
                down.extend(children.iter().map(|child| child.name()));
            }
            if self.down.len() == Self::SCRAPES_PER_MINUTE {
                let earlier = self.down.pop_front().unwrap();
                self.is_child_down |= !earlier.is_disjoint(&down);
            }
            self.down.push_back(down);
        }
    }

    fn alerts(&self) -> BTreeSet<&'static str> {
        let mut alerts = BTreeSet::new();
        let mut rules = 0;
        for rule in ALERT_RULES.split("- alert: ").skip(1) {
            let (name, rule) = rule.split_once('\n').unwrap();
            let Some((_, selector)) = rule.split_once("noex:recent_events{event=") else {
                continue;
            };
            let events = Vec::from_iter(selector.split('"').nth(1).unwrap().split('|'));
            let (_, limit) = selector.lines().next().unwrap().rsplit_once("> ").unwrap();
            if self.most_events(&events) > limit.parse().unwrap() {
                alerts.insert(name);
            }
            rules += 1;
        }
        assert!(rules > 10, "the alert rules have another form");

        if self.is_child_down {
            alerts.insert("NoexChildDown");
        }
        alerts
    }

    /// Returns the highest count that a node has of one of these events.
    fn most_events(&self, names: &[&str]) -> u64 {
        let mut most = 0;
        for (&(host, kind), earlier) in &self.earlier_events {
            if names.contains(&kind.name()) {
                most = most.max(self.net.node(host).local().event_count(kind) - earlier);
            }
        }
        most
    }
}
