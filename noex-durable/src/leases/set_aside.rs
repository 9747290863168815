//! Pure: `SetAside`, the commits that have met a lock of another client, and when they are tried again.
//!
//! The store can tell which commits need a locked row or table. It can't tell which ones will wait
//! in a unique index or a trigger, so these are found by trying halves.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use noex_core::sorted::sort_by;

use super::write_queue::BatchSize;
use crate::backend::Commit;

/// The pause for commits whose lock the store can see. Asking for it delays no other commit.
const LOCKED_PAUSE: Duration = Duration::from_millis(100);

/// The pause for a commit that has waited although the store saw no lock. Each attempt delays others.
const HIDDEN_PAUSE: Duration = Duration::from_millis(500);

/// Commits that are written together, sorted by key.
type Group<W> = Vec<(Commit, W)>;

/// The commits of an attempt that have no outcome.
#[derive(Debug)]
pub(super) struct Unwritten<W> {
    /// They were not sent, because the store has seen their locks.
    pub(super) locked: Group<W>,
    /// They were sent together, and at least one of them has waited for a lock.
    pub(super) suspects: Group<W>,
}

#[derive(Debug)]
pub(super) struct SetAside<W> {
    /// Groups that may have commits which need not wait. They are tried first.
    suspects: VecDeque<Group<W>>,
    /// These two are sorted by the time of the next attempt.
    locked: VecDeque<(Instant, Group<W>)>,
    hidden: VecDeque<(Instant, Group<W>)>,
}

impl<W> SetAside<W> {
    pub(super) const fn new() -> Self {
        Self {
            suspects: VecDeque::new(),
            locked: VecDeque::new(),
            hidden: VecDeque::new(),
        }
    }

    /// Takes what is left of an attempt that has not been narrowed down yet.
    pub(super) fn handle_batch(&mut self, unwritten: Unwritten<W>, now: Instant) {
        self.add_locked(unwritten.locked, now);
        if !unwritten.suspects.is_empty() {
            self.suspects.push_front(unwritten.suspects);
        }
    }

    /// Takes what is left of a group for which the store was asked first.
    pub(super) fn handle_retry(&mut self, unwritten: Unwritten<W>, now: Instant) {
        self.add_locked(unwritten.locked, now);
        let mut first = unwritten.suspects;
        match first.len() {
            0 => {}
            1 => self.hidden.push_back((now + HIDDEN_PAUSE, first)),
            count => {
                let second = first.split_off(count / 2);
                self.suspects.extend([first, second]);
            }
        }
    }

    /// Returns the next group to try.
    pub(super) fn poll_output(&mut self, now: Instant) -> Option<Group<W>> {
        if let Some(group) = self.suspects.pop_front() {
            return Some(group);
        }
        let earliest = self.poll_timeout().filter(|due| *due <= now)?;
        let is_earliest = |(due, _): &mut (Instant, Group<W>)| *due == earliest;
        let locked = self.locked.pop_front_if(is_earliest);
        let (_, group) = locked.or_else(|| self.hidden.pop_front())?;
        Some(group)
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let fronts = self.locked.front().into_iter().chain(self.hidden.front());
        fronts.map(|(due, _)| *due).min()
    }

    /// Fills the last group up, so that one request asks for many commits.
    fn add_locked(&mut self, mut commits: Group<W>, now: Instant) {
        if commits.is_empty() {
            return;
        }
        if let Some((_, last)) = self.locked.back_mut() {
            let mut size = BatchSize::default();
            for (commit, _) in last.iter().chain(&commits) {
                size.add(commit);
            }
            if size.has_room() {
                last.append(&mut commits);
                sort_by(last, |(one, _), (other, _)| one.row.key.cmp(&other.row.key));
                return;
            }
        }
        self.locked.push_back((now + LOCKED_PAUSE, commits));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backend::Version;
    use crate::backend::{Key, Row};

    fn unwritten(locked: &[u8], suspects: &[u8]) -> Unwritten<u8> {
        let write = |key: &u8| {
            (
                Row::deleted(Key::claim(&[*key]), Version::FIRST).into(),
                *key,
            )
        };
        Unwritten {
            locked: locked.iter().map(write).collect(),
            suspects: suspects.iter().map(write).collect(),
        }
    }

    fn next(aside: &mut SetAside<u8>, now: Instant) -> Vec<u8> {
        let group = aside.poll_output(now).unwrap_or_default();
        group.iter().map(|(_, key)| *key).collect()
    }

    #[test]
    fn locked_commits_are_tried_together_and_sorted_after_a_pause() {
        let now = tokio::time::Instant::now().into_std();
        let mut aside = SetAside::new();
        aside.handle_batch(unwritten(&[2, 4], &[]), now);
        aside.handle_batch(unwritten(&[3], &[]), now);
        assert!(next(&mut aside, now).is_empty());
        assert_eq!(next(&mut aside, now + LOCKED_PAUSE), [2, 3, 4]);
        assert_eq!(aside.poll_timeout(), None);
    }

    #[test]
    fn suspects_are_halved_and_a_new_batch_comes_first() {
        let now = tokio::time::Instant::now().into_std();
        let mut aside = SetAside::new();
        aside.handle_retry(unwritten(&[], &[9]), now);
        aside.handle_retry(unwritten(&[], &[1, 2, 3]), now);
        aside.handle_batch(unwritten(&[], &[4]), now);
        for group in [&[4][..], &[1], &[2, 3], &[]] {
            assert_eq!(next(&mut aside, now), group);
        }
        assert_eq!(next(&mut aside, now + HIDDEN_PAUSE), [9]);
    }
}
