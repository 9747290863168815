//! Pure: the known versions of other nodes' entries, and the fetches in progress.

use std::time::{Duration, Instant};

use noex_core::sorted::SortedMap;
use noex_core::{Creation, Pid};

use super::message::{Delta, State};
use crate::proto::entries::entry::Key;

/// How long this node waits for a missing delta before it fetches all entries of the delta's node.
/// The delta may just be late, because deltas can arrive out of order.
const GAP_TIMEOUT: Duration = Duration::from_millis(200);

/// The time-out of the first fetch. It doubles with each retry, up to `RETRY_MAX`.
const RETRY_MIN: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(32);

/// The maximum number of deltas that are kept for each node while an earlier one is missing.
const AHEAD_MAX: usize = 64;

/// The same while its entries are fetched. If the deltas of that time did not fit, the fetched
/// state would end in the next gap.
const AHEAD_MAX_IN_FETCH: usize = 2_048;

/// How long this node waits for the entries of a node that has just come up, before it claims items
/// that appear to be free. This is longer than it takes to compare versions and fetch the entries.
const ARRIVAL_MAX: Duration = Duration::from_millis(500);

/// The known versions of the entries of the other nodes that are up.
#[derive(Debug, Default)]
pub(crate) struct Origins {
    known: SortedMap<Creation, Origin>,
    /// The nodes whose entries must be fetched in full. The request is sent at the fetch's
    /// deadline, unless the entries or the missing delta arrive first.
    fetches: SortedMap<Creation, PendingFetch>,
}

#[derive(Debug)]
struct Origin {
    up_since: Instant,
    version: u64,
    /// Deltas that arrived out of order and can't be applied yet, by the version to which they
    /// apply.
    ahead: SortedMap<u64, Delta>,
    /// The entries received so far, while the origin's state is being fetched in several parts.
    parts: Option<State>,
    /// The version for which the origin has requested a confirmation, until that confirmation is
    /// sent.
    unconfirmed: Option<u64>,
    /// Processes that are known to have ended, each with a version in which it has no entries. The
    /// earlier versions can still arrive, and must not bring the entries back.
    ended: SortedMap<Pid, u64>,
}

/// The result of adding one part of a node's state to the parts received earlier.
#[derive(Debug)]
pub(crate) enum Part {
    /// The state is complete.
    Complete(State),
    /// The state is incomplete: the entries of `origin` after the key `last` must still be fetched.
    More { origin: Creation, last: Key },
}

#[derive(Debug)]
struct PendingFetch {
    deadline: Instant,
    timeout: Duration,
    /// The number of requests sent so far.
    attempts: u32,
    /// Whether the last request went to a node that has announced these entries.
    has_source: bool,
}

impl Origins {
    pub(crate) fn up(&mut self, origin: Creation, now: Instant) {
        self.known.entry(origin).or_insert_with(|| Origin {
            up_since: now,
            version: 0,
            ahead: SortedMap::new(),
            parts: None,
            unconfirmed: None,
            ended: SortedMap::new(),
        });
    }

    /// Returns `true` if a node has come up within the last `ARRIVAL_MAX`, and its entries have not
    /// arrived yet.
    pub(crate) fn are_arriving(&self, now: Instant) -> bool {
        self.known.values().any(|node| {
            node.version == 0 && now.saturating_duration_since(node.up_since) < ARRIVAL_MAX
        })
    }

    /// Forgets a node that is down. Pending requests for the entries of other nodes are repeated at
    /// once, because they may have been sent to the node that is down.
    pub(crate) fn down(&mut self, origin: Creation, now: Instant) {
        self.known.remove(&origin);
        self.fetches.remove(&origin);
        for fetch in self.fetches.values_mut().filter(|fetch| fetch.attempts > 0) {
            fetch.deadline = now;
            fetch.timeout = RETRY_MIN;
        }
    }

    /// Records that the entries of `origin` were requested. The request is repeated until they
    /// arrive.
    pub(crate) fn fetch_started(&mut self, origin: Creation, now: Instant) {
        let fetch = PendingFetch {
            deadline: now + RETRY_MIN,
            timeout: RETRY_MIN * 2,
            attempts: 1,
            has_source: true,
        };
        self.fetches.insert(origin, fetch);
    }

    /// Returns `true` if a delta is new and will be kept. A delta from a node that is not up is
    /// ignored, because all entries of that node are fetched when it comes up. A delta that raises
    /// the version by more than 1 is also ignored, because it would make later deltas look
    /// outdated.
    pub(crate) fn is_new(&self, delta: &Delta) -> bool {
        let ahead_max = match self.fetches.get(&delta.origin) {
            Some(fetch) if fetch.attempts > 0 => AHEAD_MAX_IN_FETCH,
            Some(_) | None => AHEAD_MAX,
        };
        self.known.get(&delta.origin).is_some_and(|origin| {
            let has_room = delta.before == origin.version || origin.ahead.len() < ahead_max;
            let is_kept = origin.ahead.contains_key(&delta.before);
            let is_next = delta.before.checked_add(1) == Some(delta.after);
            is_next && delta.after > origin.version && has_room && !is_kept
        })
    }

    /// Adds a new delta. Returns the deltas that can be applied now, in order.
    pub(crate) fn take_delta(&mut self, delta: Delta, now: Instant) -> Vec<Delta> {
        let from = delta.origin;
        let Some(origin) = self.known.get_mut(&from) else {
            return Vec::new();
        };
        origin.ahead.insert(delta.before, delta);
        let ready = origin.take_ready();
        if origin.ahead.is_empty() {
            self.fetches.remove(&from);
        } else {
            self.fetches.entry(from).or_insert(PendingFetch {
                deadline: now + GAP_TIMEOUT,
                timeout: RETRY_MIN,
                attempts: 0,
                has_source: false,
            });
        }
        ready
    }

    /// Adds one part of a node's state. Returns the complete state, or which part to fetch next.
    /// The complete state has the version of its first part. Changes made while the other parts
    /// were being fetched arrive as deltas, which are applied after the state.
    pub(crate) fn take_part(&mut self, part: State, now: Instant) -> Option<Part> {
        let from = part.origin;
        let origin = self.known.get_mut(&from)?;
        let state = match (part.after.as_ref(), origin.parts.take()) {
            (None, _) => part,
            // Accept the next part only if its version is not older than that of the first part.
            (Some(after), Some(mut parts))
                if parts.last().as_ref() == Some(after) && part.version >= parts.version =>
            {
                parts.has_more = part.has_more && !part.entries.is_empty();
                parts.entries.extend(part.entries);
                parts
            }
            // Ignore a part that does not continue the fetch in progress.
            (Some(_), parts) => {
                origin.parts = parts;
                return None;
            }
        };

        match state.last() {
            Some(last) if state.has_more && state.version > origin.version => {
                origin.parts = Some(state);
                self.fetch_started(from, now);
                Some(Part::More { origin: from, last })
            }
            Some(_) | None => Some(Part::Complete(state)),
        }
    }

    /// Records the version of a complete state. Returns the deltas to apply after the state, or
    /// `None` if the state is not newer than the known version.
    pub(crate) fn take_state(&mut self, from: Creation, version: u64) -> Option<Vec<Delta>> {
        let origin = self.known.get_mut(&from)?;
        if version < origin.version {
            return None;
        }
        let is_new = version > origin.version;
        origin.version = version;
        let ready = origin.take_ready();
        if origin.ahead.is_empty() {
            self.fetches.remove(&from);
        }
        if is_new { Some(ready) } else { None }
    }

    /// Records that a process has ended, and has no entries in this version of its node.
    pub(crate) fn process_ended(&mut self, pid: Pid, version: u64) {
        if let Some(origin) = self.known.get_mut(&pid.creation())
            && origin.version < version
        {
            origin.ended.insert(pid, version);
        }
    }

    /// Returns `true` if entries of this process are outdated, because it has ended.
    pub(crate) fn has_ended(&self, pid: Pid) -> bool {
        let origin = self.known.get(&pid.creation());
        origin.is_some_and(|origin| origin.ended.contains_key(&pid))
    }

    /// Records that `origin` wants a confirmation as soon as this node knows `version` of its
    /// entries.
    pub(crate) fn request_confirmation(&mut self, origin: Creation, version: u64) {
        if let Some(origin) = self.known.get_mut(&origin) {
            origin.unconfirmed = Some(version);
        }
    }

    /// Removes the confirmation request of `origin` if this node knows the requested version of its
    /// entries, or a newer one. In that case, returns the known version.
    pub(crate) fn take_confirmed(&mut self, origin: Creation) -> Option<u64> {
        let origin = self.known.get_mut(&origin)?;
        let version = origin.version;
        origin.unconfirmed.take_if(|asked| *asked <= version)?;
        Some(version)
    }

    /// Returns the nodes for which a fetch is due, each with the number of earlier attempts, and
    /// schedules the next retry of these fetches.
    pub(crate) fn take_due(&mut self, now: Instant) -> Vec<(Creation, u32)> {
        let mut due = Vec::new();
        for (origin, fetch) in &mut self.fetches {
            if fetch.deadline > now {
                continue;
            }
            due.push((*origin, fetch.attempts));
            fetch.deadline = now + fetch.timeout;
            fetch.timeout = RETRY_MAX.min(fetch.timeout * 2);
            fetch.has_source = false;
            fetch.attempts = fetch.attempts.saturating_add(1);
        }
        due
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.fetches.values().map(|fetch| fetch.deadline).min()
    }

    /// Returns `true` if the entries of `origin` were requested from a node that is known to have
    /// them, or if this node is only waiting for a late delta. Returns `false` after a retry,
    /// because the retry may have gone to an unreachable node.
    pub(crate) fn is_fetching(&self, origin: Creation) -> bool {
        let fetch = self.fetches.get(&origin);
        let is_known = self.version(origin) != Some(0);
        fetch.is_some_and(|fetch| fetch.has_source || (is_known && fetch.attempts == 0))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.known.is_empty()
    }

    /// Returns the known version of a node's entries, if the node is up.
    pub(crate) fn version(&self, origin: Creation) -> Option<u64> {
        self.known.get(&origin).map(|origin| origin.version)
    }

    pub(crate) fn versions(&self) -> impl Iterator<Item = (Creation, u64)> {
        let known = self.known.iter();
        known.map(|(origin, known)| (*origin, known.version))
    }
}

impl Origin {
    /// Removes and returns the deltas that follow the known version without a gap.
    fn take_ready(&mut self) -> Vec<Delta> {
        // Do this before the version rises, because the returned deltas are not applied yet.
        while let Some(first) = self.ended.first_entry()
            && *first.get() <= self.version
        {
            first.remove();
        }

        let mut ready = Vec::new();
        self.ahead.retain(|_, delta| delta.after > self.version);
        while let Some(delta) = self.ahead.remove(&self.version) {
            self.version = delta.after;
            ready.push(delta);
        }
        ready
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_deltas_of_a_busy_node_follow_its_fetched_state_without_a_gap() {
        let origin = Creation::from_bits(1);
        let now = tokio::time::Instant::now().into_std();
        let mut origins = Origins::default();
        origins.up(origin, now);
        origins.fetch_started(origin, now);
        for before in 1..500 {
            let delta = Delta {
                origin,
                before,
                after: before + 1,
                changes: Vec::new(),
            };
            assert!(origins.is_new(&delta));
            origins.take_delta(delta, now);
        }
        origins.take_state(origin, 100);
        assert_eq!(origins.version(origin), Some(500));
        assert_eq!(origins.deadline(), None);
    }
}
