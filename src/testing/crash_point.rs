//! Pure: `CrashPoint`, the moment at which the crash test kills the host.

use std::fmt;
use std::num::NonZeroUsize;

/// Written as `7-before` or `7-after`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct CrashPoint {
    /// Counts the batches that have a state.
    pub(super) commit: NonZeroUsize,
    pub(super) side: Side,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    /// The commit is not stored.
    Before,
    /// The commit is stored, but the host does not learn that.
    After,
}

impl CrashPoint {
    pub(super) const FIRST: Self = Self {
        commit: NonZeroUsize::MIN,
        side: Side::Before,
    };

    pub(super) fn parse(text: &str) -> Option<Self> {
        let (commit, side) = text.split_once('-')?;
        let mut sides = [Side::Before, Side::After].into_iter();
        Some(Self {
            commit: commit.parse().ok()?,
            side: sides.find(|known| known.name() == side)?,
        })
    }

    pub(super) const fn next(self) -> Self {
        let (commit, side) = match self.side {
            Side::Before => (self.commit, Side::After),
            Side::After => (self.commit.saturating_add(1), Side::Before),
        };
        Self { commit, side }
    }
}

impl Side {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Before => "before",
            Self::After => "after",
        }
    }
}

impl fmt::Display for CrashPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.commit, self.side.name())
    }
}
