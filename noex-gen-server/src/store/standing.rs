//! Pure: `Standing`, which decides between two nodes that run the same durable servers with
//! different stores.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// How long a store that was opened without states must have been in use, before its states count
/// as much as those that another store had when it was opened. A node with a mistyped address
/// stores the result of `init` at its first call, so new states alone prove little.
const PROBATION: Duration = Duration::from_mins(10);

/// What a node knows about its store.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct Standing {
    pub(super) id: u64,
    pub(super) is_shared: bool,
    /// When the node opened the store, by its wall clock.
    pub(super) opened: Duration,
    pub(super) had_states_when_opened: bool,
    pub(super) has_states: bool,
    /// Whether the store has already lost against another one.
    pub(super) has_lost: bool,
}

impl Standing {
    /// Returns `true` if this store stays in use, and `other` does not. Both nodes get the same
    /// result from the same two values.
    pub(super) fn wins_over(&self, other: &Self) -> bool {
        self.id != other.id && self.rank(other) < other.rank(self)
    }

    /// The lower rank wins.
    fn rank(&self, other: &Self) -> ([bool; 4], Duration, u64) {
        let is_old = other.opened.saturating_sub(self.opened) >= PROBATION;
        let is_established = self.had_states_when_opened || self.has_states && is_old;
        let flaws = [
            self.has_lost,
            !self.has_states,
            !is_established,
            !self.is_shared,
        ];
        (flaws, self.opened, self.id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A database that was opened at `minute`, and has no states.
    const fn empty(id: u64, minute: u64) -> Standing {
        Standing {
            id,
            is_shared: true,
            opened: Duration::from_mins(minute),
            had_states_when_opened: false,
            has_states: false,
            has_lost: false,
        }
    }

    const fn new_states(id: u64, minute: u64) -> Standing {
        Standing {
            has_states: true,
            ..empty(id, minute)
        }
    }

    const fn old_states(id: u64, minute: u64) -> Standing {
        Standing {
            had_states_when_opened: true,
            ..new_states(id, minute)
        }
    }

    fn all(id: u64) -> Vec<Standing> {
        let mut all = Vec::new();
        for make in [empty, new_states, old_states] {
            for (minute, is_shared) in [0, 1, 60]
                .into_iter()
                .flat_map(|it| [(it, true), (it, false)])
            {
                all.push(Standing {
                    is_shared,
                    ..make(id, minute)
                });
            }
        }
        all
    }

    #[test]
    fn one_of_two_stores_wins_and_never_an_empty_one_against_one_with_states() {
        for one in all(1) {
            for other in all(2) {
                assert_ne!(one.wins_over(&other), other.wins_over(&one));
                if one.has_states != other.has_states {
                    assert_eq!(one.wins_over(&other), one.has_states);
                }
            }
            assert!(all(1).iter().all(|same| !one.wins_over(same)));
        }
    }

    #[test]
    fn the_first_calls_to_a_mistyped_store_do_not_make_it_win() {
        assert!(old_states(1, 9).wins_over(&new_states(2, 0)));
    }

    #[test]
    fn a_store_in_use_is_not_displaced_by_a_stale_one() {
        assert!(new_states(2, 0).wins_over(&old_states(1, 10)));
        assert!(old_states(2, 0).wins_over(&old_states(1, 1)));
    }

    #[test]
    fn a_store_that_has_lost_displaces_no_other() {
        let lost = Standing {
            has_lost: true,
            ..old_states(1, 0)
        };
        assert!(empty(2, 1).wins_over(&lost));
    }
}
