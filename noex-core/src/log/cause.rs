//! Pure: `Cause`, what the log lines that are folded into one have in common.

use std::hash::{BuildHasher, Hash, Hasher};

use foldhash::quality::FixedState;

use super::line::{Line, SUMS};
use crate::event::EventKind;

/// The fields that differ between events with the same cause, in addition to [`SUMS`].
const DETAILS: &[&str] = &[
    "key",
    "pid",
    "from",
    "thread",
    "backtrace",
    "failures",
    "restart_in",
    "size",
    "waited",
    "trace_id",
    "baggage",
];

/// The fields with free text, which can contain the key or other details.
const TEXTS: &[&str] = &["reason", "error", "cause", "panic"];

/// What repetitions of a log line have in common. A part is `None` if it stands for all values for
/// which there was no room.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Cause {
    /// The address of the site.
    pub(super) site: usize,
    /// A hash of the message and of the fields that say what is affected, such as a server type.
    pub(super) subject: Option<u64>,
    /// A hash of the free text, without its details.
    pub(super) text: Option<u64>,
}

impl Cause {
    /// Returns `None` if the event gets its own line in any case.
    pub(super) fn of(line: &Line) -> Option<Self> {
        // This line begins a partition, which a later line ends.
        let is_partition = line.kind() == EventKind::ClaimTaken && line.field("host").is_some();
        if is_partition || !line.site.is_folded || is_always_logged(line.kind()) {
            return None;
        }

        let key = line.field("key").unwrap_or_default();
        let mut subject = FixedState::default().build_hasher();
        let mut text = FixedState::default().build_hasher();
        line.message.hash(&mut subject);
        for (name, value) in line.fields() {
            // One node can keep hundreds of items for the same reason.
            if line.kind() == EventKind::ClaimTaken && name == "item" {
                continue;
            }
            if TEXTS.contains(&name) {
                hash_without_details(&value, &key, &mut text);
            } else if !DETAILS.contains(&name) && !SUMS.contains(&name) {
                (name, value).hash(&mut subject);
            }
        }

        Some(Self {
            site: std::ptr::from_ref(line.site).addr(),
            subject: Some(subject.finish()),
            text: Some(text.finish()),
        })
    }
}

const fn is_always_logged(kind: EventKind) -> bool {
    matches!(
        kind,
        // These are changes of a state, so their order matters.
        EventKind::NodeUp
            | EventKind::NodeLeft
            | EventKind::NodeCrashed
            | EventKind::NodeTimedOut
            | EventKind::NodeSuspected
            | EventKind::NodePaused
            | EventKind::RuntimeBlocked
            | EventKind::RuntimeUnblocked
            | EventKind::StoreUnavailable
            | EventKind::LeaseLost
            | EventKind::StoreWentBack
            | EventKind::SecretNotLoaded
            | EventKind::SupervisorGaveUp
            | EventKind::ProgramFailed
            // The log is the only record of what was lost, or of what was done.
            | EventKind::StateLost
            | EventKind::StateNotStored
            | EventKind::NameConflict
            | EventKind::MessageParked
            | EventKind::OperatorAction
            // Folding would cut the statements that an operator has to run.
            | EventKind::StoreNotMigrated
            // These are already totals of an interval.
            | EventKind::MailboxFull
            | EventKind::EntityUnavailable
    )
}

/// Hashes the words of `text`, except for those of the key and those with digits. The location of a
/// panic counts with its digits.
fn hash_without_details(text: &str, key: &str, hasher: &mut impl Hasher) {
    for part in text.split_whitespace() {
        if part.contains(".rs:") {
            part.hash(hasher);
            continue;
        }
        for word in words(part) {
            let is_detail =
                word.contains(char::is_numeric) || words(key).any(|of_key| of_key == word);
            if !is_detail {
                word.hash(hasher);
            }
        }
    }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric())
        .filter(|word| !word.is_empty())
}
