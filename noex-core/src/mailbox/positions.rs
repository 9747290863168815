//! Pure: `Positions`, a set of places in the sequence of all items that a mailbox has had.

use std::collections::VecDeque;
use std::ops::Range;

#[derive(Debug, Default)]
pub(super) struct Positions(VecDeque<Range<u64>>);

impl Positions {
    /// Adds a position that is later than all others.
    pub(super) fn push(&mut self, position: u64) {
        match self.0.back_mut() {
            Some(last) if last.end == position => last.end += 1,
            // The mailbox has dropped an item, so this position was given out before.
            Some(last) if last.end > position => {}
            Some(_) | None => self.0.push_back(position..position + 1),
        }
    }

    /// Forgets the positions before `position`.
    pub(super) fn advance_to(&mut self, position: u64) {
        while self.0.front().is_some_and(|first| first.end <= position) {
            self.0.pop_front();
        }
    }

    /// Returns `true` if the set has `position`, and forgets the earlier ones.
    pub(super) fn reach(&mut self, position: u64) -> bool {
        self.advance_to(position);
        self.0.front().is_some_and(|first| first.start <= position)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbours_share_an_entry_and_are_each_found() {
        let mut positions = Positions::default();
        for position in [1, 2, 3, 3, 7, 9] {
            positions.push(position);
        }
        assert_eq!(positions.0.len(), 3);
        let found = Vec::from_iter((0..12).filter(|position| positions.reach(*position)));
        assert_eq!(found, [1, 2, 3, 7, 9]);
        assert!(positions.0.is_empty());
    }
}
