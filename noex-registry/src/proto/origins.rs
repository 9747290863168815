//! Pure: the known versions of other nodes' entries, and the fetches in progress.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use noex_core::Creation;

use super::entry::Key;
use super::message::{Delta, State};

/// How long this node waits for a missing delta before it fetches all entries of the delta's node.
/// The delta may only be late, because deltas can overtake each other.
const GAP_TIMEOUT: Duration = Duration::from_millis(200);

/// The time-out of the first fetch. It doubles with each retry, up to `RETRY_MAX`.
const RETRY_MIN: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(32);

/// The maximum number of deltas that are kept for each node while an earlier one is missing.
const AHEAD_MAX: usize = 64;

/// How long the entries of a node that came up are awaited before free items are claimed. This is
/// longer than it takes to compare versions and to fetch the entries.
const ARRIVAL_MAX: Duration = Duration::from_millis(500);

/// The known versions of the entries of the other nodes that are up.
#[derive(Debug, Default)]
pub(crate) struct Origins {
    known: BTreeMap<Creation, Origin>,
    /// Pending fetches of full states. A fetch is due at its deadline, unless the state or the
    /// missing delta arrives first.
    fetches: BTreeMap<Creation, PendingFetch>,
}

#[derive(Debug)]
struct Origin {
    up_since: Instant,
    version: u64,
    /// Deltas that arrived too early, by the version to which they apply.
    ahead: BTreeMap<u64, Delta>,
    /// The parts of an incomplete state.
    parts: Option<State>,
    /// The node waits for a confirmation that its entries are known in this version.
    unconfirmed: Option<u64>,
}

/// The result of adding a part to the earlier ones.
#[derive(Debug)]
pub(crate) enum Part {
    /// The state is complete.
    Complete(State),
    /// The entries after this key must be fetched.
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
            ahead: BTreeMap::new(),
            parts: None,
            unconfirmed: None,
        });
    }

    /// Returns `true` if a node came up a moment ago, and its entries have not arrived yet.
    pub(crate) fn are_arriving(&self, now: Instant) -> bool {
        let mut nodes = self.known.values();
        nodes.any(|node| {
            node.version == 0 && now.saturating_duration_since(node.up_since) < ARRIVAL_MAX
        })
    }

    /// Forgets a node. Requests for the entries of other nodes are repeated at once, because they
    /// may have been sent to this one.
    pub(crate) fn down(&mut self, origin: Creation, now: Instant) {
        self.known.remove(&origin);
        self.fetches.remove(&origin);
        for fetch in self.fetches.values_mut().filter(|fetch| fetch.attempts > 0) {
            (fetch.deadline, fetch.timeout) = (now, RETRY_MIN);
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

    /// Returns `true` if a delta is new and will be kept. A delta is ignored if its node is not up,
    /// because the entries of that node are fetched when it comes up. It is also ignored if it
    /// raises the version by more than 1, because the next changes would then look old.
    pub(crate) fn is_new(&self, delta: &Delta) -> bool {
        self.known.get(&delta.origin).is_some_and(|origin| {
            let has_room = delta.before == origin.version || origin.ahead.len() < AHEAD_MAX;
            let is_kept = origin.ahead.contains_key(&delta.before);
            let is_next = delta.before.checked_add(1) == Some(delta.after);
            is_next && delta.after > origin.version && has_room && !is_kept
        })
    }

    /// Takes a new delta. Returns the deltas that can be applied now, in order.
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

    /// Takes one part of the state of a node. Returns the complete state, or which part to fetch
    /// next. The complete state has the version of its first part. Changes that were made while the
    /// other parts were fetched arrive as deltas, which are applied after it.
    pub(crate) fn take_part(&mut self, part: State, now: Instant) -> Option<Part> {
        let from = part.origin;
        let origin = self.known.get_mut(&from)?;
        let state = match (part.after.as_ref(), origin.parts.take()) {
            (None, _) => part,
            // The sender must know at least what the sender of the first part knew.
            (Some(after), Some(mut parts))
                if parts.last().as_ref() == Some(after) && part.version >= parts.version =>
            {
                parts.has_more = part.has_more && !part.entries.is_empty();
                parts.entries.extend(part.entries);
                parts
            }
            // The part belongs to an earlier fetch. A newer fetch is in progress.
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

    /// Takes the version of a complete state. Returns the deltas to apply after the state, or
    /// `None` if the state is not new.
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
        is_new.then_some(ready)
    }

    /// Records that `origin` wants a confirmation as soon as its entries are known here in this
    /// version.
    pub(crate) fn request_confirmation(&mut self, origin: Creation, version: u64) {
        if let Some(origin) = self.known.get_mut(&origin) {
            origin.unconfirmed = Some(version);
        }
    }

    /// If `origin` waits for a confirmation, and its entries are now known in the version that it
    /// asked for, returns the known version.
    pub(crate) fn take_confirmed(&mut self, origin: Creation) -> Option<u64> {
        let origin = self.known.get_mut(&origin)?;
        let version = origin.version;
        let asked = origin.unconfirmed.take_if(|asked| *asked <= version);
        asked.map(|_| version)
    }

    /// Returns the nodes with entries to request now, each with the number of earlier requests.
    pub(crate) fn take_due(&mut self, now: Instant) -> Vec<(Creation, u32)> {
        let due = self
            .fetches
            .iter_mut()
            .filter(|(_, fetch)| fetch.deadline <= now);
        due.map(|(origin, fetch)| {
            fetch.deadline = now + fetch.timeout;
            fetch.timeout = RETRY_MAX.min(fetch.timeout * 2);
            fetch.has_source = false;
            let attempts = fetch.attempts;
            fetch.attempts = attempts.saturating_add(1);
            (*origin, attempts)
        })
        .collect()
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.fetches.values().map(|fetch| fetch.deadline).min()
    }

    /// Returns `true` if the entries of a node were requested from a node that has them, or if only
    /// a late delta is missing. A retry does not count, because it may go to an unreachable node.
    pub(crate) fn is_fetching(&self, origin: Creation) -> bool {
        let fetch = self.fetches.get(&origin);
        let is_known = self.version(origin) != Some(0);
        fetch.is_some_and(|fetch| fetch.has_source || (is_known && fetch.attempts == 0))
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
        let mut ready = Vec::new();
        self.ahead.retain(|_, delta| delta.after > self.version);
        while let Some(delta) = self.ahead.remove(&self.version) {
            self.version = delta.after;
            ready.push(delta);
        }
        ready
    }
}
