//! Pure: `Schema`, which says what a store's tables look like, and whether this release can use
//! them. `docs/design/releases.md` has the rules for changing them.

use std::fmt;

/// The layout of the tables of a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Schema {
    /// Raised by a migration that earlier releases can't work with.
    pub(crate) version: u32,
    /// The number of migrations that have run.
    pub(crate) revision: u32,
}

impl Schema {
    /// The schema of a store that does not record one.
    pub(crate) const FIRST: Self = Self {
        version: 1,
        revision: 0,
    };

    /// The schema to which this release migrates a store.
    pub(crate) const CURRENT: Self = Self {
        version: 1,
        revision: 4,
    };

    /// The version of a database that may have patches.
    #[cfg(feature = "postgres")]
    pub(crate) const PATCHED_VERSION: u32 = 3;

    /// Accepts a higher revision, so that a node of this release can restart during an upgrade to
    /// the next one, and after that upgrade is undone.
    #[cfg(feature = "postgres")]
    pub(crate) const fn check(self) -> Result<Self, NewerSchema> {
        self.check_up_to(Self::PATCHED_VERSION)
    }

    /// Like `check`, for a backend that knows the versions up to `known`.
    pub(crate) const fn check_up_to(self, known: u32) -> Result<Self, NewerSchema> {
        if self.version > known {
            return Err(NewerSchema(self, known));
        }
        Ok(self)
    }

    pub(crate) const fn needs_migration(self) -> bool {
        self.revision < Self::CURRENT.revision
    }
}

impl fmt::Display for Schema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.version, self.revision)
    }
}

#[derive(Debug, thiserror::Error)]
#[error(
    "the store has the schema {0} of a newer release of noex, and this program only knows version \
     {1}; the store was not changed; upgrade noex, or restore an earlier backup"
)]
pub(crate) struct NewerSchema(Schema, u32);
