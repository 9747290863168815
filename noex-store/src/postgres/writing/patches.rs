//! `Patches`: whether the store takes patches, and what a node then sends for each state.
//! `docs/design/postgresql.md` has the rules.
//!
//! A node writes a state whole if it has not written the version before: after its start, after a
//! move, and when it has forgotten the hashes. A `HashMap` gets another order when it is loaded or
//! grows, and so a new base.
//!
//! Larger rows would only help while two versions of a row fit into a page. `lz4` needs PostgreSQL
//! 14, and `pglz` slows each write. With a chain of patches, a load would read many rows, and each
//! would have to be vacuumed.

use std::hash::RandomState;
use std::sync::Arc;
use std::time::Duration;

use noex_durable::backend::{BackendError, Row};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::bases::Bases;
use crate::postgres::formats::patch::{Base, is_large};
use crate::postgres::statements::session::Session;
use crate::postgres::statements::sql::Statement;

/// How often a node that writes large states asks whether patches were turned on.
const ASK_INTERVAL: Duration = Duration::from_secs(5);

/// Returns a row if patches are on. A store that never had them lacks the column.
static ARE_ON: Statement<'_> = Statement {
    text: "SELECT FROM {schema}.noex_store s WHERE to_jsonb(s) ->> 'patches' = 'true' AND {guard}",
    types: &[],
};

#[derive(Debug, Default)]
pub(crate) struct Patches {
    switch: Mutex<Switch>,
    bases: Mutex<Bases>,
}

/// The last answer of the store. A write that relies on an outdated one fails without an effect.
#[derive(Debug, Clone, Copy, Default)]
enum Switch {
    #[default]
    Unknown,
    Off {
        asked: Instant,
    },
    On,
}

/// The form in which a large state is sent.
pub(crate) struct Patched<'a> {
    pub(crate) patch: Vec<u8>,
    /// The new base. It is empty if the row keeps its base.
    pub(crate) new_base: &'a [u8],
    base: Arc<Base>,
}

impl Patches {
    /// Returns `true` if patches are on. Only asks the store if one of the `rows` is large.
    pub(crate) async fn are_on(
        &self,
        session: &impl Session,
        rows: &[&Row],
    ) -> Result<bool, BackendError> {
        let switch = *self.switch.lock();
        match switch {
            Switch::On => return Ok(true),
            Switch::Off { asked } if asked.elapsed() < ASK_INTERVAL => return Ok(false),
            Switch::Off { .. } | Switch::Unknown => {}
        }
        if rows.iter().all(|row| large_state(row).is_none()) {
            return Ok(false);
        }
        let are_on = !session.run(&ARE_ON, &[]).await?.is_empty();
        let asked = Instant::now();
        *self.switch.lock() = if are_on {
            Switch::On
        } else {
            Switch::Off { asked }
        };
        Ok(are_on)
    }

    /// Returns `None` if the row has no large state.
    pub(crate) fn prepare<'a>(&self, row: &'a Row) -> Option<Patched<'a>> {
        let state = large_state(row)?;
        let known = self.bases.lock().before(row);
        if let Some(base) = known
            && let Some(patch) = base.patch(state)
        {
            return Some(Patched {
                patch,
                new_base: &[],
                base,
            });
        }
        let (base, patch) = Base::new(state, RandomState::new());
        Some(Patched {
            patch,
            new_base: state,
            base: Arc::new(base),
        })
    }

    pub(crate) fn handle_write(&self, row: &Row, patched: Patched<'_>) {
        self.bases.lock().handle_write(row, patched.base);
    }

    /// The cause may be that patches were turned on or off, or that a restore has removed their
    /// columns.
    pub(crate) fn handle_failure(&self) {
        *self.switch.lock() = Switch::Unknown;
    }
}

pub(crate) fn large_state(row: &Row) -> Option<&[u8]> {
    row.data.as_deref().filter(|state| is_large(state))
}
