//! Pure: the votes against each member, and when they become mature.
//!
//! A vote is *mature* when the silence that it reports has lasted for the detection time.

use std::time::{Duration, Instant};

use noex_core::Creation;
use noex_core::sorted::{SortedMap, SortedSet};

use crate::proto::membership::context::Context;
use crate::proto::membership::members::MemberSlot;
use crate::proto::membership::message::{Cause, Life, Vote};

/// The maximum number of votes that are kept against one member. This leaves room for the votes of
/// its watchers, and of nodes that became its watchers later.
const BALLOTS_MAX: usize = 32;

/// A vote, as it is counted by this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Ballot {
    /// The creation of the node that cast the vote.
    pub voter: Creation,
    /// When the reported silence reaches the detection time.
    pub mature_at: Instant,
    /// The reason for the vote.
    pub cause: Cause,
}

/// The votes against one member at one incarnation.
#[derive(Debug, Clone)]
pub(super) struct Suspicion {
    /// The creation and incarnation of the suspect.
    pub life: Life,
    /// The suspect's slot in the member table.
    pub slot: MemberSlot,
    /// The members that monitor the suspect, including those that went down recently.
    pub watchers: Vec<MemberSlot>,
    /// How many votes, including this node's own, were sent to others, or are about to be.
    pub sent: usize,
    /// How many votes of other nodes were forwarded, or are about to be.
    pub relayed: usize,
    since: Instant,
    is_decided: bool,
    ballots: Vec<Ballot>,
}

/// All suspicions.
#[derive(Debug, Default)]
pub(super) struct SuspicionTable {
    suspicions: SortedMap<Creation, Suspicion>,
    maturities: SortedSet<(Instant, Creation)>,
    shared: usize,
}

impl Suspicion {
    /// Creates a suspicion without votes.
    pub(super) const fn new(
        life: Life,
        slot: MemberSlot,
        watchers: Vec<MemberSlot>,
        since: Instant,
    ) -> Self {
        Self {
            life,
            slot,
            watchers,
            since,
            relayed: 0,
            sent: 0,
            is_decided: false,
            ballots: Vec::new(),
        }
    }

    /// Whether there is a verdict: the member is down.
    pub(super) const fn is_decided(&self) -> bool {
        self.is_decided
    }

    /// Whether any vote is mature: the silence that it reports has reached the detection time.
    pub(super) fn has_mature(&self, now: Instant) -> bool {
        self.ballots.iter().any(|ballot| ballot.mature_at <= now)
    }

    /// Whether `voter` has cast a vote that is mature, and so counts towards a verdict.
    pub(super) fn is_mature_from(&self, voter: Creation, now: Instant) -> bool {
        self.ballot_of(voter)
            .is_some_and(|ballot| ballot.mature_at <= now)
    }

    /// The number of mature votes. Only these count towards a verdict.
    pub(super) fn mature_count(&self, now: Instant) -> usize {
        self.ballots
            .iter()
            .filter(|ballot| ballot.mature_at <= now)
            .count()
    }

    /// Why the suspect is down: `Closed` if any mature vote has that cause, otherwise `Silent`.
    pub(super) fn cause(&self, now: Instant) -> Cause {
        let is_closed = |b: &Ballot| b.mature_at <= now && b.cause == Cause::Closed;
        if self.ballots.iter().any(is_closed) {
            Cause::Closed
        } else {
            Cause::Silent
        }
    }

    /// Converts a ballot back into a vote, with its current age.
    pub(super) fn vote(&self, ballot: &Ballot, cx: &Context) -> Vote {
        let left = ballot.mature_at.saturating_duration_since(cx.now);
        Vote {
            suspect: self.life,
            voter: ballot.voter,
            age: cx.rules.detection_time().saturating_sub(left),
            cause: ballot.cause,
        }
    }

    /// The vote of this voter.
    pub(super) fn ballot_of(&self, voter: Creation) -> Option<&Ballot> {
        self.ballots.iter().find(|ballot| ballot.voter == voter)
    }

    pub(super) fn ballots(&self) -> &[Ballot] {
        &self.ballots
    }
}

impl SuspicionTable {
    /// Adds a suspicion, unless there is one about the same or a later incarnation.
    pub(super) fn open(&mut self, suspicion: Suspicion) {
        let creation = suspicion.life.creation;
        let known = self.suspicions.get(&creation);
        if known.is_none_or(|known| known.life.incarnation < suspicion.life.incarnation) {
            self.drop(creation);
            self.suspicions.insert(creation, suspicion);
        }
    }

    /// Adds a vote to a suspicion. Returns whether it was new. The same vote can arrive again on
    /// another path and seem slightly older, which does not make it new.
    pub(super) fn add(&mut self, suspect: Creation, ballot: Ballot) -> bool {
        let Some(suspicion) = self.suspicions.get_mut(&suspect) else {
            return false;
        };
        let ballots = &mut suspicion.ballots;
        if suspicion.is_decided {
            return false;
        }

        match ballots.iter().position(|b| b.voter == ballot.voter) {
            Some(known) => {
                let known = &mut ballots[known];
                let is_new = known.cause == Cause::Silent && ballot.cause == Cause::Closed;
                if ballot.mature_at < known.mature_at {
                    *known = ballot;
                    self.maturities.insert((ballot.mature_at, suspect));
                }
                return is_new;
            }
            None if ballots.len() >= BALLOTS_MAX => return false,
            None => {
                ballots.push(ballot);
                self.shared += usize::from(ballots.len() == 2);
            }
        }

        self.maturities.insert((ballot.mature_at, suspect));
        true
    }

    /// Removes the suspicion against a member.
    pub(super) fn drop(&mut self, suspect: Creation) -> Option<Suspicion> {
        let suspicion = self.suspicions.remove(&suspect)?;
        let is_open = !suspicion.is_decided;
        self.shared -= usize::from(is_open && suspicion.ballots.len() > 1);
        for ballot in &suspicion.ballots {
            self.maturities.remove(&(ballot.mature_at, suspect));
        }
        Some(suspicion)
    }

    /// Removes the suspicions that began at least `memory` ago.
    pub(super) fn forget(&mut self, now: Instant, memory: Duration) {
        let is_old = |s: &&Suspicion| now.saturating_duration_since(s.since) >= memory;
        let old = self.iter().filter(is_old).map(|s| s.life.creation);
        for suspect in old.collect::<Vec<_>>() {
            self.drop(suspect);
        }
    }

    /// Records that all votes were sent to a peer.
    pub(super) fn mark_all_sent(&mut self) {
        for suspicion in self.suspicions.values_mut() {
            suspicion.sent += suspicion.ballots.len();
        }
    }

    /// Records the verdict that a member is down. The votes are kept for peers that have not
    /// received all of them.
    pub(super) fn decide(&mut self, suspect: Creation) {
        if let Some(suspicion) = self.suspicions.get_mut(&suspect)
            && !std::mem::replace(&mut suspicion.is_decided, true)
        {
            self.shared -= usize::from(suspicion.ballots.len() > 1);
        }
    }

    /// Takes the suspects with votes that have matured since the last call.
    pub(super) fn take_matured(&mut self, now: Instant) -> Vec<Creation> {
        let mut matured = Vec::new();
        while let Some(&(at, suspect)) = self.maturities.first()
            && at <= now
        {
            self.maturities.pop_first();
            matured.push(suspect);
        }
        matured.dedup();
        matured
    }

    pub(super) fn get_mut(&mut self, suspect: Creation) -> Option<&mut Suspicion> {
        self.suspicions.get_mut(&suspect)
    }

    pub(super) fn get(&self, suspect: Creation) -> Option<&Suspicion> {
        self.suspicions.get(&suspect)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Suspicion> {
        self.suspicions.values()
    }

    /// The suspects without a verdict.
    pub(super) fn undecided(&self) -> Vec<Creation> {
        self.iter()
            .filter(|suspicion| !suspicion.is_decided)
            .map(|suspicion| suspicion.life.creation)
            .collect()
    }

    /// Whether there is a suspect without a verdict.
    pub(super) fn has_undecided(&self) -> bool {
        self.iter().any(|suspicion| !suspicion.is_decided)
    }

    /// When the oldest suspicion began.
    pub(super) fn oldest(&self) -> Option<Instant> {
        self.iter().map(|suspicion| suspicion.since).min()
    }

    /// Whether more than one node votes against the member.
    pub(super) fn is_shared(&self, suspect: Creation) -> bool {
        let suspicion = self.get(suspect);
        suspicion.is_some_and(|suspicion| suspicion.ballots.len() > 1)
    }

    /// The number of suspects with more than one vote and without a verdict.
    pub(super) const fn shared(&self) -> usize {
        self.shared
    }

    /// When the next vote becomes mature, and so starts to count towards a verdict.
    pub(super) fn timeout(&self) -> Option<Instant> {
        self.maturities.first().map(|(at, _)| *at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SUSPECT: Creation = Creation::from_bits(7);

    fn now() -> Instant {
        tokio::time::Instant::now().into_std()
    }

    fn table(now: Instant) -> SuspicionTable {
        let mut table = SuspicionTable::default();
        let life = Life {
            creation: SUSPECT,
            incarnation: 0,
        };
        table.open(Suspicion::new(life, MemberSlot(0), Vec::new(), now));
        table
    }

    fn ballot(voter: u64, mature_at: Instant) -> Ballot {
        Ballot {
            voter: Creation::from_bits(voter),
            mature_at,
            cause: Cause::Silent,
        }
    }

    #[test]
    fn a_voter_has_one_ballot_and_the_earlier_one_counts() {
        let now = now();
        let later = now + Duration::from_secs(1);
        let mut table = table(now);
        assert!(table.add(SUSPECT, ballot(1, later)));
        assert!(!table.add(SUSPECT, ballot(1, later)));
        assert!(!table.add(SUSPECT, ballot(1, now)));
        assert!(!table.add(SUSPECT, ballot(1, later)));
        assert_eq!(table.get(SUSPECT).unwrap().mature_count(now), 1);
        assert_eq!(table.get(SUSPECT).unwrap().mature_count(later), 1);
    }

    #[test]
    fn the_number_of_ballots_is_limited() {
        let now = now();
        let mut table = table(now);
        let taken = (0..100).filter(|voter| table.add(SUSPECT, ballot(*voter, now)));
        assert_eq!(taken.count(), BALLOTS_MAX);
    }

    #[test]
    fn a_vote_does_not_become_mature_after_its_suspicion_was_dropped() {
        let now = now();
        let mut table = table(now);
        table.add(SUSPECT, ballot(1, now));
        assert_eq!(table.timeout(), Some(now));
        table.drop(SUSPECT);
        assert_eq!(table.timeout(), None);
        assert_eq!(table.take_matured(now), []);
    }

    #[test]
    fn a_ballot_matures_once() {
        let now = now();
        let mut table = table(now);
        table.add(SUSPECT, ballot(1, now));
        assert_eq!(table.take_matured(now), [SUSPECT]);
        assert_eq!(table.take_matured(now), []);
    }
}
