//! `DroppedFields`: logs the fields that a node drops from states, once for each type and field.

use std::time::Duration;

use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::{EventKind, LocalNode, report};
use parking_lot::Mutex;

/// The maximum number of fields that are logged for one type. The key of a map can look like a field.
const FIELDS_MAX: usize = 32;

/// A longer name is taken for data, and is not shown.
const NAME_SIZE_MAX: usize = 64;

/// The check of a moving state encodes it again. So the checks of one type end when they have cost
/// this many bytes, until the next period begins.
const PERIOD_COST_MAX: usize = 256 << 10;
const PERIOD: Duration = Duration::from_secs(1);

/// What the check of a smaller state costs.
const COST_MIN: usize = 4 << 10;

/// A larger moving state is never checked.
const CHECKED_SIZE_MAX: usize = 1 << 20;

/// What a node has logged and checked, by protocol names. It is an extension of the node.
#[derive(Debug, Default)]
pub struct DroppedFields(Mutex<SortedMap<&'static str, OfType>>);

#[derive(Debug, Default)]
struct OfType {
    logged: SortedSet<String>,
    /// The uptime at which the current period ends.
    period_end: Duration,
    period_cost: usize,
}

impl DroppedFields {
    /// Logs the fields at these `paths` in a state of `server`, unless `node` has logged them before.
    pub fn report(node: &LocalNode, server: &'static str, paths: &[String]) {
        if paths.is_empty() {
            return;
        }
        let all = node.extension_or_default::<Self>();
        let new = all.0.lock().entry(server).or_default().add(paths);
        for field in new {
            report!(
                warn, node, EventKind::FieldDropped, server, %field,
                "field dropped: a state has a field that this program does not load, and can lose \
                 it with its next change or move; if the field was renamed, keep its old name with \
                 #[serde(rename)]"
            );
        }
    }

    /// Returns the last name in the `path` of a dropped value. The names before it can be the keys of
    /// maps, which are data, and differ between states.
    #[must_use]
    pub fn field_of(path: &str) -> &str {
        // A migration keeps an old value under such a name.
        if path.starts_with("noex.format_") {
            return path;
        }
        let name = path.rsplit_once('.').map_or(path, |(_, name)| name);
        let is_plain = |letter: char| letter.is_alphanumeric() || "_-[] ".contains(letter);
        if name.len() <= NAME_SIZE_MAX && name.chars().all(is_plain) {
            name
        } else {
            "…"
        }
    }

    /// Returns `true` if `node` can afford to check a moving state of `server` with this `size`.
    pub(crate) fn admit_check(node: &LocalNode, server: &'static str, size: usize) -> bool {
        let all = node.extension_or_default::<Self>();
        let mut types = all.0.lock();
        let of_type = types.entry(server).or_default();
        of_type.admit_check(size, node.uptime())
    }
}

impl OfType {
    /// Returns the fields that must be logged.
    fn add<'a>(&mut self, paths: &'a [String]) -> Vec<&'a str> {
        let mut new = Vec::new();
        for path in paths {
            let field = DroppedFields::field_of(path);
            if self.logged.len() < FIELDS_MAX && !self.logged.contains(field) {
                self.logged.insert(field.into());
                new.push(field);
            }
        }
        new
    }

    fn admit_check(&mut self, size: usize, now: Duration) -> bool {
        if now >= self.period_end {
            self.period_end = now + PERIOD;
            self.period_cost = 0;
        }
        if size > CHECKED_SIZE_MAX || self.period_cost >= PERIOD_COST_MAX {
            return false;
        }
        self.period_cost += size.max(COST_MIN);
        true
    }
}
