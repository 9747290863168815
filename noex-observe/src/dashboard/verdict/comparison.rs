//! Pure: compares the failures of a canary with those of the ordinary nodes.
//!
//! The expected number of failures comes from those of the ordinary nodes in the same category, per
//! message or per slot, whichever gives more. For jobs, it is per attempt. At a share of 100 %, it
//! is at least a tenth of the messages.
//!
//! Except for jobs, the failures must also affect more keys than expected, or exceed both the
//! 5-minute and the 1-minute peak of the ordinary nodes. Otherwise one key with bad data would
//! condemn each release.

use std::collections::BTreeMap;

use crate::dashboard::report::briefs::Brief;
use crate::dashboard::report::finding::{Finding, Reason};
use crate::dashboard::report::names::cut;
use crate::failures::{Category, Kind, Tally};
use crate::work::Work;

/// A canary is worse if it has more than `FACTOR` times the expected failures, plus `MARGIN`,
/// plus `DEVIATIONS` times their square root. The last two allow for chance in a small sample.
const FACTOR: f64 = 2.0;
const MARGIN: f64 = 3.0;
const DEVIATIONS: f64 = 3.0;

/// Any node may miss this part of its calls. One short stall hits many keys at the same time.
const MISSED_PART: f64 = 0.000_5;

/// The sums of the nodes on one side of a comparison.
#[derive(Debug, Clone, Default)]
pub(crate) struct Sample {
    pub(crate) work: Work,
    slots: usize,
    tallies: BTreeMap<Category, Tally>,
}

impl Sample {
    pub(crate) fn add(&mut self, brief: &Brief) {
        let Some(standing) = brief.standing else {
            return;
        };
        self.work.add(standing.work);
        self.slots = self.slots.saturating_add(standing.slots);
        self.add_tallies(brief, |_| true);
    }

    /// Adds a drained node. It knows how its work did before it moved, and still has clients.
    pub(crate) fn add_drained(&mut self, brief: &Brief) {
        self.add_tallies(brief, |category| {
            matches!(
                category.kind,
                Kind::Job | Kind::Undecodable | Kind::MissedCalls
            )
        });
    }

    fn add_tallies(&mut self, brief: &Brief, is_wanted: impl Fn(&Category) -> bool) {
        for (category, tally) in brief.tallies.iter().flatten() {
            if is_wanted(category) {
                self.tallies
                    .entry(category.clone())
                    .or_default()
                    .add(*tally);
            }
        }
    }

    fn tally(&self, category: &Category) -> Tally {
        self.tallies.get(category).copied().unwrap_or_default()
    }
}

/// Returns what makes the canaries that run `program` worse than the ordinary nodes.
pub(crate) fn compare(program: &str, canary: &Sample, ordinary: &Sample) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (category, tally) in &canary.tallies {
        findings.extend(compare_category(category, *tally, canary, ordinary));
    }
    for (category, tally) in &ordinary.tallies {
        let among_themselves = ordinary.tally(&Category::new(category.kind, &category.subject));
        if category.canary.as_deref() == Some(program)
            && tally.settled.count > 0
            && among_themselves.all.count == 0
        {
            let what = cut(&category.subject);
            findings.push(Finding {
                reason: Reason::Undecodable,
                text: format!("The ordinary nodes can't decode {what} that it has sent."),
            });
        }
    }
    findings
}

/// Whether the canaries will be worse once their latest missed calls count, unless the next reports
/// of the ordinary nodes excuse them.
pub(crate) fn may_be_slow(canary: &Sample, ordinary: &Sample) -> bool {
    canary.tallies.iter().any(|(category, tally)| {
        let own = Tally {
            settled: tally.all,
            ..*tally
        };
        category.kind == Kind::MissedCalls
            && is_slower(own, ordinary.tally(category), canary, ordinary)
    })
}

fn compare_category(
    category: &Category,
    own: Tally,
    canary: &Sample,
    ordinary: &Sample,
) -> Option<Finding> {
    let theirs = ordinary.tally(category);
    let subject = cut(&category.subject);
    let numbers = format!(
        "{} times in {} messages, against {} in {}",
        own.all.count, canary.work.messages, theirs.all.count, ordinary.work.messages
    );
    let is_more_frequent = is_more_frequent(own, theirs, canary, ordinary);
    let expected_of_jobs = usual(theirs.all.count, theirs.attempts) * own.attempts as f64;

    let (reason, text) = match category.kind {
        Kind::End if is_more_frequent => (
            Reason::Failures,
            format!("{subject} has ended with a panic or an error {numbers}."),
        ),
        Kind::Message if is_more_frequent => (
            Reason::Failures,
            format!("Messages or timers have failed {numbers}."),
        ),
        Kind::Hang if is_more_frequent => (
            Reason::Hangs,
            format!("Handlers of {subject} have been stuck for 5 s {numbers}."),
        ),
        Kind::MissedCalls if is_slower(own, theirs, canary, ordinary) => (
            Reason::Slow,
            format!(
                "Calls to {subject} were refused or have expired {} times in {} messages, against \
                 {} in {}.",
                own.attempts, canary.work.messages, theirs.attempts, ordinary.work.messages
            ),
        ),
        Kind::Job if exceeds(own.settled.count, expected_of_jobs) => (
            Reason::Jobs,
            format!(
                "Jobs of {subject} have failed in {} of {} attempts, against {} of {}.",
                own.all.count, own.attempts, theirs.all.count, theirs.attempts
            ),
        ),
        Kind::Undecodable
            if category.canary.is_none() && own.settled.count > 0 && theirs.all.count == 0 =>
        {
            (
                Reason::Undecodable,
                format!("It can't decode {subject} that the ordinary nodes have sent."),
            )
        }
        Kind::End
        | Kind::Message
        | Kind::Hang
        | Kind::Job
        | Kind::MissedCalls
        | Kind::Undecodable
        | Kind::Unknown => {
            return None;
        }
    };
    Some(Finding { reason, text })
}

fn is_more_frequent(own: Tally, theirs: Tally, canary: &Sample, ordinary: &Sample) -> bool {
    // Ordinary nodes that have just given up their last slots still show an earlier outage.
    let part = (canary.slots as f64 / ordinary.slots.max(1) as f64).min(1.0);
    // The other messages, such as those of jobs, don't move with a share.
    let messages = |work: Work| match own.settled.keys {
        0 => work.messages,
        _ => work.entity_messages,
    };
    let mut per_message = usual(theirs.all.count, messages(ordinary.work));
    // Nodes without keys don't show what fails now in both versions.
    if own.settled.keys > 0 && ordinary.slots == 0 {
        per_message = per_message.max(usual(0, 0));
    }
    let by_messages = per_message * messages(canary.work) as f64;
    // In the first minutes of a canary, a short outage is a larger part of its messages.
    let by_slots = theirs.all.count as f64 * part;

    // A few keys with bad data bring their failures along, and a task fails on each node alike.
    let has_more_keys = exceeds(own.settled.keys, theirs.all.keys as f64 * part);
    // The ordinary nodes may have had such a key for less than a whole window.
    let is_faster = own.settled.of_minute as f64 > FACTOR * theirs.peak.of_minute as f64;
    let is_more_than_ever = is_faster && exceeds(own.settled.count, theirs.peak.count as f64);

    exceeds(own.settled.count, by_messages.max(by_slots)) && (has_more_keys || is_more_than_ever)
}

/// Compares the missed calls of one server type. Unlike other failures, they also follow from the
/// load of a key, so a few keys never make a canary worse, however many calls they miss.
fn is_slower(own: Tally, theirs: Tally, canary: &Sample, ordinary: &Sample) -> bool {
    // Nodes without keys don't show what is slow now in both versions.
    let tolerated = if ordinary.slots == 0 {
        usual(0, 0)
    } else {
        MISSED_PART
    };
    if !exceeds(own.attempts, tolerated * canary.work.messages as f64) {
        return false;
    }
    if own.all.keys == 0 {
        return is_more_frequent(own, theirs, canary, ordinary);
    }

    // With most of the slots, the canary may have taken over all hot keys of the ordinary nodes.
    let has_new_keys = exceeds(own.settled.keys, theirs.peak.keys as f64);
    if ordinary.slots == 0 {
        return has_new_keys;
    }
    if canary.slots > ordinary.slots && !has_new_keys {
        return false;
    }

    let by_slots = canary.slots as f64 / ordinary.slots as f64;
    // After its share was lowered, the window still has the keys that the canary has given back.
    let by_messages =
        canary.work.entity_messages as f64 / ordinary.work.entity_messages.max(1) as f64;
    let part = by_slots.max(by_messages);
    exceeds(own.settled.keys, theirs.all.keys as f64 * part)
        && exceeds(own.settled.count, theirs.all.count as f64 * part)
}

/// Returns the failures for each attempt. Few attempts say little: without any, one in ten may fail.
fn usual(failures: u64, attempts: u64) -> f64 {
    (failures as f64 + 1.0) / (attempts as f64 + 10.0)
}

fn exceeds(count: u64, expected: f64) -> bool {
    count as f64 > FACTOR * expected + MARGIN + DEVIATIONS * expected.sqrt()
}
