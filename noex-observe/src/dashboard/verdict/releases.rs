//! Pure: `Release`, the nodes with one version and one share, compared with the ordinary nodes.

use std::collections::VecDeque;
use std::time::Duration;

use noex_core::{NodeId, Share};
use serde::Serialize;

use super::comparison::{self, Sample};
use super::losses::CanaryState;
use crate::dashboard::report::briefs::Brief;
use crate::dashboard::report::finding::{Finding, Reason};
use crate::dashboard::report::standing::Loss;
use crate::dashboard::report::time::Millis;
use crate::failures::WINDOW;
use crate::work::Work;

/// A canary that is not worse is only judged after its entities have handled this many messages.
const MESSAGES_MIN: u64 = 100;

/// The most findings with one reason that a comparison shows.
const FINDINGS_MAX: usize = 2;

/// Recent totals of a node's work, each with its uptime.
#[derive(Debug, Default)]
pub(crate) struct WorkWindow {
    readings: VecDeque<(Duration, Work)>,
    before: Work,
}

impl WorkWindow {
    /// Adds a reading, and returns the work within the window.
    pub(crate) fn advance(&mut self, total: Work, now: Duration) -> Work {
        while let Some((_, old)) = self.readings.pop_front_if(|(at, _)| *at + WINDOW <= now) {
            self.before = old;
        }
        self.readings.push_back((now, total));
        Work {
            messages: total.messages.saturating_sub(self.before.messages),
            failures: total.failures.saturating_sub(self.before.failures),
            entity_messages: total
                .entity_messages
                .saturating_sub(self.before.entity_messages),
        }
    }
}

/// The numbers are `None` for nodes whose first report is not known, or that are all down.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Release {
    pub(crate) program: Option<String>,
    pub(crate) share: Share,
    pub(crate) nodes: Vec<NodeId>,
    slots: Option<usize>,
    #[serde(flatten)]
    work: Option<Work>,
    pub(crate) is_worse: bool,
    /// `None` unless the release is a canary with keys, or is worse.
    pub(crate) is_judged: Option<bool>,
    pub(crate) findings: Vec<Finding>,
    /// The findings that its running nodes give, without those of lost ones.
    #[serde(skip)]
    pub(crate) compared: Vec<Finding>,
    /// Whether it has lost its share in a restart.
    #[serde(skip)]
    pub(crate) is_reset: bool,
    #[serde(skip)]
    pub(crate) failing_since: Option<Millis>,
}

/// What the metrics say about the canaries with one version.
#[derive(Debug, Clone, Default)]
pub(crate) struct CanaryVerdict {
    pub(crate) version: String,
    pub(crate) is_judged: bool,
    pub(crate) reasons: Vec<Reason>,
}

/// Returns the releases of these nodes, the ordinary ones first, each with its verdict.
pub(crate) fn compare(briefs: &[(&NodeId, &Brief)]) -> Vec<Release> {
    let key = |brief: &Brief| {
        (
            brief.share().slots(),
            brief.program().cloned(),
            brief.standing.is_some(),
        )
    };
    let mut briefs = briefs.to_vec();
    briefs.sort_by_cached_key(|(_, brief)| key(brief));

    let mut releases = Vec::new();
    for nodes in briefs.chunk_by(|(_, a), (_, b)| key(a) == key(b)) {
        let mut release = Release::of(nodes);
        // At 0 %, it is taken back, so its failures are over.
        if release.share.slots() > Some(0) {
            release.judge(nodes, &briefs);
        }
        releases.push(release);
    }

    for loss in briefs.iter().flat_map(|(_, brief)| &brief.losses) {
        let state = CanaryState::of(loss.program.as_ref(), &briefs);
        if state != CanaryState::TakenBack {
            add_loss(&mut releases, loss, state);
        }
    }
    for release in &mut releases {
        if !release.findings.is_empty() {
            release.is_worse = true;
            release.is_judged = Some(true);
        }
    }
    releases
}

/// Adds a loss to the canaries of its program. If none runs, the program gets a row without nodes.
fn add_loss(releases: &mut Vec<Release>, loss: &Loss, state: CanaryState) {
    let is_meant =
        |release: &Release| release.program == loss.program && release.share != Share::OFF;
    if !releases.iter().any(is_meant) {
        releases.push(Release {
            program: loss.program.clone(),
            share: loss.share,
            ..Release::default()
        });
    }
    for release in releases.iter_mut().filter(|release| is_meant(release)) {
        release.is_reset = state == CanaryState::Reset;
        release.failing_since = Some(release.failing_since.unwrap_or(loss.since).min(loss.since));
        // Each node reports the same loss.
        let known = Vec::from_iter(release.findings.iter().map(|finding| finding.reason));
        let mut new = loss.findings.clone();
        new.retain(|finding| !known.contains(&finding.reason));
        release.findings.splice(0..0, new);
    }
}

impl Release {
    fn of(nodes: &[(&NodeId, &Brief)]) -> Self {
        let (_, first) = nodes[0];
        let standings = || nodes.iter().filter_map(|(_, brief)| brief.standing);
        let mut release = Self {
            program: first.program().cloned(),
            share: first.share(),
            nodes: nodes.iter().map(|(id, _)| (*id).clone()).collect(),
            slots: standings()
                .map(|node| node.slots)
                .reduce(usize::saturating_add),
            failing_since: standings().filter_map(|node| node.failing_since).min(),
            ..Self::default()
        };
        for standing in standings() {
            release.work.get_or_insert_default().add(standing.work);
        }
        release
    }

    /// Compares the release, which has these `nodes`, with the ordinary ones among `all`.
    fn judge(&mut self, nodes: &[(&NodeId, &Brief)], all: &[(&NodeId, &Brief)]) {
        let mut canary = Sample::default();
        for (_, brief) in nodes {
            canary.add(brief);
        }
        let mut ordinary = Sample::default();
        for (_, brief) in all {
            match brief.share().slots() {
                None => ordinary.add(brief),
                Some(0) if brief.program() != self.program.as_ref() => ordinary.add_drained(brief),
                Some(_) => {}
            }
        }

        let program = self.program.as_deref().unwrap_or_default();
        for finding in comparison::compare(program, &canary, &ordinary) {
            let same = self
                .compared
                .iter()
                .filter(|known| known.reason == finding.reason);
            if same.count() < FINDINGS_MAX {
                self.compared.push(finding);
            }
        }
        self.findings.clone_from(&self.compared);
        let has_sample = canary.work.entity_messages >= MESSAGES_MIN;
        self.is_judged = Some(has_sample && !comparison::may_be_slow(&canary, &ordinary));
    }
}
