//! Pure: `LastRow`, the state in the last row that a server has read or queued.

use noex_gen_server::versions::{EncodedState, Loaded};

/// States are compared by the hash of their encoding.
///
/// | from | a commit of the same state | of another state | of a deletion |
/// |---|---|---|---|
/// | `NoState` | | `Exact` | `NoState` |
/// | `Exact` | `Exact` | `Exact` | `NoState` |
/// | `Preserved` | `Preserved` | `Exact` | `NoState` |
/// | `Outdated` | `Preserved` | `Exact` | `NoState` |
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum LastRow {
    /// There is no row, or it has no data.
    NoState,
    /// The row has the state, and nothing else.
    Exact { hash: u64 },
    /// The state is as it was loaded, and its row also has values that this program does not know.
    Preserved { hash: u64, row: Box<EncodedState> },
    /// Like `Preserved`, but the store has another form of `row`, so there must be a commit.
    Outdated { hash: u64, row: Box<EncodedState> },
}

impl LastRow {
    /// Describes a state with this `hash`, which was `loaded` from the `stored` row.
    pub(super) fn loaded<S: ?Sized>(stored: &EncodedState, loaded: &Loaded<S>, hash: u64) -> Self {
        if loaded.row != *stored {
            let row = Box::new(loaded.row.clone());
            Self::Outdated { hash, row }
        } else if !loaded.is_exact {
            let row = Box::new(loaded.row.clone());
            Self::Preserved { hash, row }
        } else {
            Self::Exact { hash }
        }
    }

    /// Records a commit of a state with this `hash`, or of a deletion.
    pub(super) fn handle_commit(&mut self, hash: Option<u64>) {
        let Some(hash) = hash else {
            *self = Self::NoState;
            return;
        };
        *self = match std::mem::replace(self, Self::NoState) {
            Self::Preserved { hash: last, row } | Self::Outdated { hash: last, row }
                if last == hash =>
            {
                Self::Preserved { hash, row }
            }
            Self::NoState | Self::Exact { .. } | Self::Preserved { .. } | Self::Outdated { .. } => {
                Self::Exact { hash }
            }
        };
    }

    pub(super) const fn hash(&self) -> Option<u64> {
        match self {
            Self::NoState => None,
            Self::Exact { hash } | Self::Preserved { hash, .. } | Self::Outdated { hash, .. } => {
                Some(*hash)
            }
        }
    }

    pub(super) const fn is_outdated(&self) -> bool {
        matches!(self, Self::Outdated { .. })
    }

    /// Returns what a commit stores instead of a state with this `hash`.
    pub(super) fn preserved(&self, state_hash: u64) -> Option<&EncodedState> {
        match self {
            Self::Preserved { hash, row } | Self::Outdated { hash, row } if *hash == state_hash => {
                Some(row)
            }
            Self::NoState | Self::Exact { .. } | Self::Preserved { .. } | Self::Outdated { .. } => {
                None
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_transition_is_as_in_the_table() {
        let row = Box::new(EncodedState {
            format: 0,
            data: "old".into(),
        });
        let exact = |hash| LastRow::Exact { hash };
        let preserved = LastRow::Preserved {
            hash: 1,
            row: row.clone(),
        };
        // Each row, and what a commit of the state with the hash 1 makes of it.
        let table = [
            (LastRow::NoState, exact(1)),
            (exact(1), exact(1)),
            (preserved.clone(), preserved.clone()),
            (LastRow::Outdated { hash: 1, row }, preserved),
        ];
        for (before, after_same) in table {
            let commits = [
                (Some(1), after_same),
                (Some(2), exact(2)),
                (None, LastRow::NoState),
            ];
            for (hash, expected) in commits {
                let mut last_row = before.clone();
                last_row.handle_commit(hash);
                assert_eq!(last_row, expected, "{before:?}, {hash:?}");
            }
        }
    }
}
