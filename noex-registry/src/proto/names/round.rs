//! Pure: `Round`, one question of this node to all members about its tentative claims.

use std::sync::Arc;
use std::time::{Duration, Instant};

use noex_core::sorted::SortedMap;
use noex_core::{Creation, Pid};

use crate::proto::claim::ClaimHistory;
use crate::proto::sync::origins::Origins;

/// The time after which a question is repeated. It doubles each time, up to `RETRY_MAX`.
const RETRY_MIN: Duration = Duration::from_millis(250);
const RETRY_MAX: Duration = Duration::from_secs(4);

/// A question to all members, and the answers that are still missing.
#[derive(Debug)]
pub(crate) struct Round {
    pub(in crate::proto) number: u64,
    pub(in crate::proto) claims: SortedMap<Arc<str>, ClaimHistory>,
    /// The hosts that only wait for the entries of the members.
    pub(in crate::proto) hosts: Vec<Pid>,
    /// The members that the round still waits for. If one has answered, the value is the version of its
    /// entries that this node has to know.
    missing: SortedMap<Creation, Option<u64>>,
    retry_at: Option<Instant>,
    retry_delay: Duration,
}

impl Round {
    pub(in crate::proto) const fn new(
        number: u64,
        claims: SortedMap<Arc<str>, ClaimHistory>,
        hosts: Vec<Pid>,
    ) -> Self {
        Self {
            number,
            claims,
            hosts,
            missing: SortedMap::new(),
            retry_at: None,
            retry_delay: RETRY_MIN,
        }
    }

    pub(in crate::proto) fn add(&mut self, member: Creation, now: Instant) {
        self.missing.insert(member, None);
        self.retry_at.get_or_insert(now + RETRY_MIN);
    }

    /// Records an answer. Of several answers of a member, the lowest version counts.
    pub(in crate::proto) fn answered(&mut self, member: Creation, version: u64) {
        if let Some(needed) = self.missing.get_mut(&member)
            && needed.is_none_or(|earlier| version < earlier)
        {
            *needed = Some(version);
        }
    }

    /// Removes a member. Returns `true` if the round was still waiting for it.
    pub(in crate::proto) fn forget(&mut self, member: Creation, origins: &Origins) -> bool {
        let needed = self.missing.remove(&member);
        needed.is_some_and(|needed| !is_known(member, needed, origins))
    }

    /// Returns the members to ask again now.
    pub(in crate::proto) fn take_due(&mut self, now: Instant) -> Vec<Creation> {
        if self.retry_at.is_none_or(|at| now < at) {
            return Vec::new();
        }
        self.retry_delay = RETRY_MAX.min(self.retry_delay * 2);
        self.retry_at = Some(now + self.retry_delay);
        self.missing
            .iter()
            .filter(|(_, needed)| needed.is_none())
            .map(|(member, _)| *member)
            .collect()
    }

    /// Returns `true` if all members have answered, and their entries are known up to their answers.
    pub(in crate::proto) fn is_complete(&mut self, origins: &Origins) -> bool {
        while let Some(first) = self.missing.first_entry()
            && is_known(*first.key(), *first.get(), origins)
        {
            first.remove();
        }
        self.missing.is_empty()
    }

    pub(in crate::proto) const fn deadline(&self) -> Option<Instant> {
        self.retry_at
    }
}

fn is_known(member: Creation, needed: Option<u64>, origins: &Origins) -> bool {
    needed.is_some() && origins.version(member) >= needed
}
