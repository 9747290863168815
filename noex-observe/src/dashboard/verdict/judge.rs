//! `Judge`: gathers the evidence for the verdict on canaries, once for each report of a node.
//!
//! A message that can't be decoded counts against the node of its sender, so that the old version
//! does not get the blame. It must be less than a minute old, because an earlier canary can have
//! left it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use noex_core::undecodable::{Sender, Undecodable};
use noex_core::{Creation, EventKind, LocalNode, NodeDownReason, NodeId, Share};
use noex_durable::{JobActivity, Store, job_function_of};
use noex_placement::{last_share_of, share_of, slot_holder};
use noex_registry::HostName;

use super::losses::{Down, Losses};
use super::releases::{self, CanaryVerdict, Release, WorkWindow};
use crate::dashboard::recording::Recording;
use crate::dashboard::report::Report;
use crate::dashboard::report::briefs::Brief;
use crate::dashboard::report::events::EventRow;
use crate::dashboard::report::finding::Finding;
use crate::dashboard::report::members::MemberState;
use crate::dashboard::report::standing::{Loss, Standing};
use crate::dashboard::report::versions::version_of;
use crate::failures::{Category, Kind};
use crate::last_events::REPORT_TIME;
use crate::work::FAILURES;

/// For this time after a warning about the store, slow handlers are no failures of the program. The
/// warnings are repeated each minute.
const STORE_TROUBLE_TIME: Duration = Duration::from_secs(70);

/// The state that is carried over from one report to the next.
#[derive(Default)]
pub(crate) struct Judge {
    work: WorkWindow,
    has_had_keys: bool,
    failed_messages: u64,
    /// The failed attempts and all attempts of each kind of jobs.
    jobs: BTreeMap<Arc<str>, (u64, u64)>,
    store_trouble_until: Duration,
    /// The other nodes that were up at the previous report, as far as their briefs are known.
    peers: BTreeMap<NodeId, Peer>,
    losses: Losses,
}

#[derive(Clone)]
struct Peer {
    creation: Creation,
    /// The uptime of this node when it first had a brief of this run.
    since: Duration,
    program: Option<String>,
    share: Share,
    findings: Vec<Finding>,
}

impl Judge {
    pub(crate) fn handle_down(
        &mut self,
        recording: &Recording,
        id: NodeId,
        reason: NodeDownReason,
    ) {
        let node = recording.node();
        let Some(peer) = self.peers.remove(&id) else {
            if reason == NodeDownReason::HeartbeatTimeout {
                self.losses.handle_silence(node.uptime());
            }
            return;
        };
        let share = peer.last_share(node);

        let is_stopped =
            reason == NodeDownReason::GracefulShutdown && !has_exited(recording, &id, peer.since);
        let is_twin = |other: &Peer| other.program == peer.program && other.share != Share::OFF;
        if is_stopped && share.slots() == Some(0) && !self.peers.values().any(is_twin) {
            self.losses.forget(peer.program.as_ref());
        }

        let loss = Loss {
            node: id,
            program: peer.program,
            share,
            since: recording.now(),
            findings: peer.findings,
        };
        let down = Down {
            up_since: peer.since,
            reason,
            loss,
        };
        self.losses.handle_down(down, node.uptime());
    }

    pub(crate) fn handle_event(&mut self, recording: &Recording, event: &EventRow) {
        let now = recording.node().uptime();
        match event.kind {
            EventKind::NodePaused | EventKind::RuntimeBlocked | EventKind::RuntimeUnblocked => {
                self.losses.handle_silence(now);
            }
            EventKind::StoreLocked | EventKind::StoreSlow | EventKind::StoreUnavailable => {
                self.store_trouble_until = now + STORE_TROUBLE_TIME;
            }
            EventKind::MessageFailed | EventKind::MessageParked => {
                let mut log = recording.state.ended.log.lock();
                log.add_key(
                    Category::new(Kind::Message, ""),
                    event.field("key").as_bytes(),
                );
            }
            _ => {}
        }
    }

    /// Adds the standing, the tallies and the losses to the brief of `report`, and updates the
    /// verdicts of the metrics.
    pub(crate) fn fill(
        &mut self,
        recording: &Recording,
        report: &mut Report,
        jobs: &[(Arc<str>, JobActivity)],
    ) {
        let node = recording.node();
        self.count_messages(recording);
        self.count_jobs(recording, jobs);
        for message in node.take_undecodable() {
            self.count_undecodable(recording, &report.brief, &message);
        }
        let lacks_store = Store::of(node).is_ok_and(|store| !store.stats().is_available);
        let mut log = recording.state.ended.log.lock();
        let has_store_trouble = lacks_store || node.uptime() < self.store_trouble_until;
        let slots = share_of(node).slots();
        log.ignores_delays = has_store_trouble && slots > Some(0);
        log.keeps_jobs = slots == Some(0);
        report.brief.tallies = Some(log.advance(node.uptime()));
        drop(log);

        report.brief.standing = Some(self.standing(recording, report));
        let has_exited = |down: &Down| has_exited(recording, &down.loss.node, down.up_since);
        let briefs = running(node, report);
        report.brief.losses = self.losses.advance(&briefs, has_exited, node.uptime());

        let releases = releases::compare(&running(node, report));
        self.note_peers(node, report, &releases);
        *recording.state.verdicts.lock() = verdicts(&releases);
    }

    fn count_messages(&mut self, recording: &Recording) {
        let counts = FAILURES.map(|kind| recording.node().event_count(kind));
        let total = counts.iter().sum();
        let new = total - std::mem::replace(&mut self.failed_messages, total);
        if new > 0 {
            let mut log = recording.state.ended.log.lock();
            log.add(Category::new(Kind::Message, ""), new, 0);
        }
    }

    fn count_jobs(&mut self, recording: &Recording, jobs: &[(Arc<str>, JobActivity)]) {
        for (kind, activity) in jobs {
            let attempts = activity.done + activity.failed;
            let before = self
                .jobs
                .insert(Arc::clone(kind), (activity.failed, attempts));
            let (failed_before, attempts_before) = before.unwrap_or_default();
            if attempts > attempts_before {
                let category = Category::new(Kind::Job, job_function_of(kind).unwrap_or(kind));
                let failed = activity.failed.saturating_sub(failed_before);
                let mut log = recording.state.ended.log.lock();
                log.add(category, failed, attempts - attempts_before);
            }
        }
    }

    /// Counts a message against the canary that has sent it, or else as one of the ordinary nodes.
    fn count_undecodable(&self, recording: &Recording, own: &Brief, message: &Undecodable) {
        let node = recording.node();
        let mut log = recording.state.ended.log.lock();
        let plain = Category::new(Kind::Undecodable, &message.what);

        let mut canaries = Vec::from_iter(self.peers.values());
        canaries.retain(|peer| peer.last_share(node).slots() > Some(0));
        match &message.sender {
            Sender::Node(sender) => canaries.retain(|peer| peer.creation == *sender),
            Sender::Stored(protocol, key) => {
                let holder = slot_holder(node, protocol, key);
                canaries.retain(|peer| Some(peer.creation) == holder);
            }
            Sender::Unknown => {
                let is_other = |peer: &Peer| peer.program.as_ref() != own.program();
                let is_deployed = |peer: &Peer| peer.share == Share::OFF && is_other(peer);
                // An ordinary node with another version can have sent it as well.
                if share_of(node) == Share::OFF && self.peers.values().any(is_deployed) {
                    return;
                }
                // The same holds for any node, if this has happened without a canary.
                canaries.retain(|peer| is_other(peer) && !log.has(&plain));
            }
        }

        if canaries.is_empty() {
            log.add_one(plain.clone(), None);
        }
        for peer in canaries {
            let mut category = plain.clone();
            category.canary = Some(peer.program.clone().unwrap_or_default());
            log.add_one(category, None);
        }
    }

    fn standing(&mut self, recording: &Recording, report: &Report) -> Standing {
        let node = recording.node();
        let share = share_of(node);
        self.has_had_keys |= share.slots() > Some(0);
        let total = *recording.state.work.lock();
        let mut standing = Standing {
            share,
            has_start_share: !self.has_had_keys && !recording.has_set_share.load(Relaxed),
            work: self.work.advance(total, node.uptime()),
            ..Standing::default()
        };
        for holding in report.holdings.iter() {
            if let HostName::Entities { .. } = HostName::parse(&holding.name) {
                standing.slots = standing.slots.max(holding.held);
            }
        }
        if standing.work.failures > 0 {
            let before = recording.latest.borrow().brief.standing.unwrap_or_default();
            standing.failing_since = before.failing_since.or(Some(report.time));
        }
        standing
    }

    /// Keeps what [`handle_down`](Self::handle_down) needs, because a silent node has no brief.
    fn note_peers(&mut self, node: &LocalNode, report: &Report, releases: &[Release]) {
        for peer in node.peers() {
            let Some(brief) = report.briefs.get(&peer.id) else {
                continue;
            };
            let release = releases
                .iter()
                .find(|release| release.nodes.contains(&peer.id));
            let is_other_run = |known: &Peer| known.creation != peer.creation;
            if let Some(release) = release
                && brief.standing.is_some()
                // The event that the earlier run is down is still on its way.
                && !self.peers.get(&peer.id).is_some_and(is_other_run)
            {
                let since = self.peers.get(&peer.id).map(|known| known.since);
                let known = Peer {
                    since: since.unwrap_or_else(|| node.uptime()),
                    creation: peer.creation,
                    program: release.program.clone(),
                    share: release.share,
                    findings: release.compared.clone(),
                };
                self.peers.insert(peer.id, known);
            }
        }
    }
}

impl Peer {
    /// Its last brief can be some seconds old. The hosts know better, but only count slots.
    fn last_share(&self, node: &LocalNode) -> Share {
        match last_share_of(node, self.creation) {
            Some(slots) if Some(slots) != self.share.slots() => {
                let per_mille = (u32::from(slots) * 1_000).div_ceil(1_024);
                Share::try_percent(f64::from(per_mille) / 10.0).unwrap_or(self.share)
            }
            Some(_) | None => self.share,
        }
    }
}

/// Returns the briefs of the nodes that are up, with that of this node.
fn running<'a>(node: &'a LocalNode, report: &'a Report) -> Vec<(&'a NodeId, &'a Brief)> {
    let mut briefs = vec![(node.id(), &report.brief)];
    for member in report.members.iter() {
        if member.state == MemberState::Up
            && let Some(brief) = report.briefs.get(&member.id)
        {
            briefs.push((&member.id, brief));
        }
    }
    briefs
}

/// Whether the run of `id` that was up at the uptime `since` has ended by itself.
fn has_exited(recording: &Recording, id: &NodeId, since: Duration) -> bool {
    let now = recording.node().uptime();
    let events = recording.state.last_events.lock().current(now);
    events.iter().any(|event| {
        event.node == *id
            && now + event.remaining >= since + REPORT_TIME
            && matches!(
                event.kind,
                EventKind::ProgramEnded | EventKind::ProgramFailed
            )
    })
}

/// Combines the releases with one version, which can have different shares.
fn verdicts(releases: &[Release]) -> Vec<CanaryVerdict> {
    let mut verdicts = BTreeMap::<String, CanaryVerdict>::new();
    for release in releases {
        let Some(is_judged) = release.is_judged else {
            continue;
        };
        let version = version_of(release.program.as_deref());
        let verdict = verdicts.entry(version.to_owned()).or_default();
        version.clone_into(&mut verdict.version);
        verdict.is_judged |= is_judged;
        for finding in &release.findings {
            if !verdict.reasons.contains(&finding.reason) {
                verdict.reasons.push(finding.reason);
            }
        }
    }
    verdicts.into_values().collect()
}
