//! `Recorder`: creates a report of the node every second, even if no client is connected.
//!
//! `scripts/dashboard.sh cost` and `cost-million` measure the CPU time that this and the observer's
//! scans take.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use noex_cluster::ClusterEvent;
use noex_core::{Creation, EventKind};
use noex_durable::{JobActivity, Store};
use noex_gen_server::call_stats;
use noex_gen_server::connections::Counts;
use noex_placement::{dynamic_supervisors, holdings};
use noex_registry::Registry;
use noex_supervisor::parts::{down_children, slow_starts};
use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until};

use crate::dashboard::problems::{self, summarize_known};
use crate::dashboard::recording::history::Entry;
use crate::dashboard::recording::job_history::JobPoint;
use crate::dashboard::recording::timeline::{Incident, Point};
use crate::dashboard::recording::{Inventory, Recording};
use crate::dashboard::report::address::address;
use crate::dashboard::report::briefs::{self, Brief, Figures, JobRates};
use crate::dashboard::report::calls::{CallRow, CallWindow};
use crate::dashboard::report::members::{Member, Members};
use crate::dashboard::report::problem::{Level, Subject};
use crate::dashboard::report::time::{Millis, millis};
use crate::dashboard::report::versions::Versions;
use crate::dashboard::report::{Connection, Report};
use crate::dashboard::server::{Request, ask};
use crate::dashboard::verdict::judge::Judge;
use crate::metrics::resident_memory;
use crate::watch::pause_after;

const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// How soon a report is created after a node has joined or left. The short delay lets one report
/// cover a burst of such changes.
const CHANGE_DELAY: Duration = Duration::from_millis(200);

/// How often a report is added to the history while no problem begins or ends.
const HISTORY_INTERVAL: Duration = Duration::from_secs(10);

/// The factor by which the pause between inventory rebuilds grows while no client is watching and
/// nothing changes. It only matters on nodes with many names or children.
const UNWATCHED_FACTOR: u32 = 6;

const BRIEF_INTERVAL: Duration = Duration::from_secs(4);
const BRIEF_TIMEOUT: Duration = Duration::from_secs(1);
const CONNECTIONS_MAX: usize = 32;

pub(crate) async fn record(recording: Arc<Recording>) {
    tokio::join!(
        make_reports(&recording),
        take_inventories(&recording),
        count_holdings(&recording),
        fetch_briefs(&recording)
    );
}

async fn make_reports(recording: &Recording) {
    let mut recorder = Recorder::default();
    let mut events = recording.state.cluster.subscribe();
    let mut due = Instant::now();

    loop {
        tokio::select! {
            biased;
            Some(event) = events.next() => {
                if let Ok(ClusterEvent::NodeDown { id, reason }) = event {
                    recorder.judge.handle_down(recording, id.clone(), reason);
                    recorder.members.handle_down(id, reason, recording.now());
                }
                // Children and slots move when nodes join or leave, so refresh the inventory at the
                // faster rate that is used while a client is watching.
                recording.watch();
                due = due.min(Instant::now() + CHANGE_DELAY);
            }
            () = sleep_until(due) => {
                let mut report = recorder.report(recording);
                recorder.archive(recording, &mut report);
                recorder.archive_jobs(recording, &report);
                recording.latest.send_replace(Arc::new(report));
                due = Instant::now() + REPORT_INTERVAL;
            }
        }
    }
}

async fn take_inventories(recording: &Arc<Recording>) {
    let mut scans = recording.state.census.subscribe();
    let mut due = Instant::now();
    let mut troubled = None;
    while scans.changed().await.is_ok() {
        let census = Arc::clone(&scans.borrow_and_update());
        // The figures of an overload change with each scan.
        let has_changed = troubled.as_ref() != Some(&census.troubled)
            || census.overload.is_some()
            || recording.inventory.lock().overload.is_some();
        if has_changed || recording.is_watched() || Instant::now() >= due {
            troubled = Some(census.troubled.clone());
            let inventory = Inventory::take(recording, census).await;
            let pause = pause_after(inventory.effort);
            due = Instant::now();
            let is_fully_placed = inventory
                .placement
                .iter()
                .all(|placement| !placement.holders.contains(&None));
            if is_fully_placed {
                due += HISTORY_INTERVAL.max(pause * UNWATCHED_FACTOR);
            }
            *recording.inventory.lock() = inventory;
            sleep(pause).await;
        }
    }
}

async fn count_holdings(recording: &Recording) {
    loop {
        // While a host does not answer, the last count stays.
        let holdings = holdings(recording.node()).await;
        *recording.holdings.lock() = holdings.into();
        sleep(REPORT_INTERVAL).await;
    }
}

async fn fetch_briefs(recording: &Recording) {
    let node = recording.node();
    let mut copied = BTreeMap::new();
    loop {
        sleep(BRIEF_INTERVAL).await;
        let broken_paths = recording.state.cluster.broken_paths();
        let calls = node.neighbours().into_iter().map(async |peer| {
            let peer = node.node_of(peer)?;
            let asked = Instant::now();
            let offer = ask(node, &peer, BRIEF_TIMEOUT, Request::Briefs).await;
            // Only a time-out is reported as a problem. If the call failed immediately, the peer
            // just has no observer.
            if offer.is_some() || asked.elapsed() < BRIEF_TIMEOUT {
                return offer;
            }
            // The peer is not at fault, and other neighbours may forward its brief.
            if broken_paths.iter().any(|(other, _)| *other == peer) {
                return None;
            }

            let mut last = recording
                .briefs
                .lock()
                .get(&peer)
                .cloned()
                .unwrap_or_default();
            last.problems
                .push(problems::of_no_answer(&peer, recording.now()));
            last.problems = problems::rank(last.problems.into_iter());
            // The count stays that of the last answer, so that it does not grow with each attempt.
            problems::limit(&mut last.problems);
            last.hops = 0;
            Some([(peer, last)].into())
        });

        let offers = join_all(calls).await.into_iter().flatten();
        *recording.briefs.lock() = Arc::new(briefs::merge(node.id(), offers));
        copied = copy_reports(recording, &copied).await;
    }
}

/// Copies the reports that the neighbours offer. `copied` and the result have the time of the last
/// report that was copied from each neighbour.
async fn copy_reports(
    recording: &Recording,
    copied: &BTreeMap<Creation, Millis>,
) -> BTreeMap<Creation, Millis> {
    let node = recording.node();
    let briefs = &Arc::clone(&recording.briefs.lock());
    let calls = node.neighbours().into_iter().map(|creation| async move {
        let peer = node.node_of(creation)?;
        let brief = briefs.get(&peer).filter(|brief| brief.hops == 0)?;
        let offered_at = brief.offered_at?;
        if copied.get(&creation) != Some(&offered_at) {
            let request = |reply| Request::Copy {
                node: peer.clone(),
                age: 0,
                reply,
            };
            let packed = ask(node, &peer, BRIEF_TIMEOUT, request).await??;
            let now = recording.now();
            recording.copies.lock().add(&peer, creation, packed, now);
        }
        Some((creation, offered_at))
    });
    join_all(calls).await.into_iter().flatten().collect()
}

/// The state that is carried over from one report to the next.
#[derive(Default)]
struct Recorder {
    members: Members,
    calls: CallWindow,
    judge: Judge,
    event_count: u64,
    /// The uptime and the CPU time at the previous report.
    cpu: Option<(Duration, Duration)>,
    /// The problems of the cluster at the previous report, to detect when one begins or ends.
    problems: BTreeSet<(Subject, Level)>,
    /// The uptime at which the next report is added to the history.
    history_due: Duration,
    /// The same for the figures of jobs.
    jobs_due: Duration,
    /// The time of the last report in the history.
    kept_at: Option<Millis>,
}

impl Recorder {
    fn report(&mut self, recording: &Recording) -> Report {
        let state = &recording.state;
        let node = recording.node();
        self.read_events(recording);

        let time = recording.now();
        let started = time.saturating_sub(millis(node.uptime()));
        let own = Member::up(node.id().clone(), started, node.process_count() as u64);
        let inventory = recording.inventory.lock().clone();
        let connections = state.sessions().into_iter().map(|session| Connection {
            round_trip_ms: session.round_trip.map(|time| time.as_secs_f32() * 1_000.0),
            sent_bytes: session.stats.sent_bytes,
            received_bytes: session.stats.received_bytes,
            peer: session.stats.peer,
        });

        let mut report = Report {
            time,
            connections: connections.take(CONNECTIONS_MAX).collect(),
            processes: inventory.processes,
            tree: inventory.tree,
            placement: inventory.placement,
            overload: inventory.overload,
            calls: self.calls.advance(call_stats::read(), node.uptime()).into(),
            publishing: Registry::of(node).map(|registry| registry.publishing_stats()),
            members: self.members.list(own, &state.cluster.nodes(), time).into(),
            events: Arc::clone(&recording.events.lock().rows),
            briefs: Arc::clone(&recording.briefs.lock()),
            holdings: Arc::clone(&recording.holdings.lock()),
            down_children: down_children(node),
            slow_starts: slow_starts(node),
            ..Report::default()
        };
        if !report.down_children.is_empty() {
            report.dynamic_supervisors = dynamic_supervisors(node);
        }
        report.set_broken_paths(state.cluster.broken_paths());
        report.brief.figures = self.figures(recording, &report.calls);
        report.waiting_for_store = state.census.borrow().waiting_for_store;
        report.brief.versions = Some(Versions::of(node));
        report.brief.offered_at = self.kept_at;
        report.brief.has_clients = Counts::of(node).total() > 0;
        report.brief.has_store = Store::of(node).is_ok();

        let activity = state.job_activity();
        add_jobs(&mut report, &activity);
        self.judge.fill(recording, &mut report, &activity);

        let delay = *state.runtime_delay.lock();
        let before = recording.latest.borrow();
        let lacks_store = Store::of(node).is_ok_and(|store| !store.stats().is_available);
        report.brief.problems = problems::of_node(
            node.id(),
            &report,
            delay,
            lacks_store,
            state.backlog.lock().as_deref().unwrap_or_default(),
            &activity,
            &before.brief.problems,
        );
        report.down_children = Vec::new();
        report.slow_starts = Vec::new();
        report.broken_paths = Vec::new();
        let more_troubled = state.census.borrow().more_troubled;
        report.brief.more_problems = more_troubled + problems::limit(&mut report.brief.problems);
        report
    }

    fn read_events(&mut self, recording: &Recording) {
        let node = recording.node();
        let count = EventKind::ALL
            .iter()
            .map(|kind| node.event_count(*kind))
            .sum();
        // Skip reading the events if their count is unchanged. Read them periodically anyway: an
        // event is counted just before it is stored, so an earlier read may have missed it.
        let is_due = node.uptime() >= self.history_due;
        if count == self.event_count && !is_due {
            return;
        }
        self.event_count = count;
        for event in recording.events.lock().update(&node.kept_events()) {
            self.judge.handle_event(recording, &event);
            if event.kind == EventKind::NodeSuspected
                && let Ok(id) = event.field("node").parse()
            {
                self.members.handle_suspicion(id, event.time);
            }
        }
    }

    fn figures(&mut self, recording: &Recording, calls: &[CallRow]) -> Figures {
        let mut all = CallRow::default();
        for row in calls {
            all.add(row);
        }
        let cpu_share = self.cpu_share(recording);
        let census = Arc::clone(&recording.state.census.borrow());
        Figures {
            message_rate: census.message_rate,
            call_rate: all.rate,
            failure_rate: all.failure_rate(),
            p99_ms: all.p99_ms.unwrap_or(0.0),
            longest_mailbox: census.longest_mailbox,
            processes: recording.node().process_count() as u64,
            memory_bytes: resident_memory().unwrap_or(0),
            cpu_percent: cpu_share * 100.0,
        }
    }

    /// Returns the cores that the program has used since the previous report.
    fn cpu_share(&mut self, recording: &Recording) -> f32 {
        let Some(used) = cpu_time() else {
            self.cpu = None;
            return 0.0;
        };
        let now = recording.node().uptime();
        let Some((then, used_then)) = self.cpu.replace((now, used)) else {
            return 0.0;
        };
        let elapsed = now.saturating_sub(then).max(CHANGE_DELAY);
        used.saturating_sub(used_then).div_duration_f32(elapsed)
    }

    fn archive_jobs(&mut self, recording: &Recording, report: &Report) {
        let uptime = recording.node().uptime();
        let backlog = recording.state.backlog.lock();
        let Some(backlog) = backlog.as_deref().filter(|_| uptime >= self.jobs_due) else {
            return;
        };
        self.jobs_due = uptime + BRIEF_INTERVAL;
        let value = JobPoint::new(backlog, report.briefs.values().chain([&report.brief]));
        recording.job_points.lock().push(Entry {
            time: report.time,
            is_change: false,
            size: value.size(),
            value,
        });
    }

    fn archive(&mut self, recording: &Recording, report: &mut Report) {
        let node = recording.node();
        let time = report.time;
        let (figures, problems) = summarize_known(node.id(), report);

        let current = problems
            .iter()
            .map(|problem| (problem.subject.clone(), problem.level));
        let before = std::mem::replace(&mut self.problems, current.collect());
        let is_change = before != self.problems;
        if is_change || node.uptime() >= self.history_due {
            self.history_due = node.uptime() + HISTORY_INTERVAL;
            self.kept_at = Some(time);
            // A problem can be the last sign before a crash, so its report is offered at once.
            report.brief.offered_at = self.kept_at;
            recording.keep(report, is_change);
        }

        let new = problems
            .iter()
            .find(|problem| !before.contains(&(problem.subject.clone(), problem.level)));
        let value = Point {
            time,
            figures,
            level: problems.first().map(|problem| problem.level),
            incident: new.map(|problem| Incident {
                time,
                level: problem.level,
                title: problem.title.clone(),
            }),
        };
        let size = new.map_or(0, |problem| problem.title.len());
        recording.points.lock().push(Entry {
            time,
            is_change,
            size,
            value,
        });
    }
}

fn add_jobs(report: &mut Report, functions: &[(Arc<str>, JobActivity)]) {
    let Brief { jobs, ends, .. } = &mut report.brief;
    for (kind, activity) in functions {
        if activity.end_rate + activity.failure_rate > 0.0 {
            let rates = JobRates {
                end_rate: activity.end_rate,
                gave_up_rate: activity.gave_up_rate,
                failure_rate: activity.failure_rate,
            };
            jobs.insert(kind.to_string(), rates);
        }
        if activity.ends.done + activity.ends.gave_up > 0 {
            ends.insert(kind.to_string(), activity.ends.clone());
        }
        for job in &activity.given_up {
            report.given_up.push(json!({
                "kind": &**kind, "time": job.time, "job": job.job, "error": job.error,
                "owner": address(&job.owner.kind, &job.owner.key),
            }));
        }
    }
}

/// Returns the CPU time of the program, or `None` on systems other than Linux.
fn cpu_time() -> Option<Duration> {
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    // The fields `utime` and `stime`, in hundredths of a second.
    let (_name, rest) = stat.rsplit_once(") ")?;
    let fields = rest.split(' ').skip(11).take(2);
    let ticks: Option<u64> = fields.map(|field| field.parse::<u64>().ok()).sum();
    Some(Duration::from_millis(ticks? * 10))
}
