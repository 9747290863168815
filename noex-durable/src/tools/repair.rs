//! `Store::repair`: replaces or deletes a state that this program can't load.
//!
//! No server of this program runs with such a state, so this needs no claim. A start reads the row
//! either before its replacement and fails, or after it.

use std::any::type_name;

use noex_core::codec::decode_value;
use noex_core::id::EncodedKey;
use noex_gen_server::GenServer;
use noex_gen_server::moving::cause_of;
use noex_gen_server::versions::EncodedState;
use serde::de::DeserializeOwned;

use super::state_type::{StateType, storable};
use crate::backend::auxiliary::{AuxiliaryRows, first_after_deletion};
use crate::backend::auxiliary_tables::LogRead;
use crate::backend::pages::Rows;
use crate::backend::{BackendError, Key, Replacement, Row, StoreError};
use crate::store::{StateKey, Store, contained};

/// The result of [`Store::repair`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
#[must_use]
pub enum Repair {
    /// The new state was stored.
    Replaced,
    /// The state was deleted, along with its alarm, timers, log and view.
    Deleted,
    /// Nothing was changed, because this program can load the state.
    NotBroken,
    /// Nothing was changed, because there is no such state.
    Missing,
    /// Nothing was changed, because another program or another repair has written the state since
    /// this repair read it, or is writing it right now.
    Conflict,
}

impl Store {
    /// Replaces or deletes a state of `S` that this program can't load. The `repair` closure
    /// receives the state decoded as an `Old`, and returns the new state, or `None` to delete it.
    /// Replacing a state preserves its alarm, timers and log, and updates its view.
    ///
    /// This method works on any node, even while calls are trying to start the server. It never
    /// modifies a state that loads successfully, or one that has changed since it was read. If
    /// another program is still running the server with the old state, that server keeps using the
    /// old state until its next write, which is rejected.
    ///
    /// # Changes that have gone unnoticed
    /// If a rename from `nick` to `name` has gone unnoticed, each state keeps `nick` until a
    /// handler changes it, and `#[serde(alias = "nick")]` recovers the value. But a starting server
    /// stores the default for `name`, unless that default is empty. With both names stored, serde
    /// fails with "duplicate field". Then either change the field back to its old name, or repair
    /// the state with a type that has only the old name.
    ///
    /// If a changed key has gone unnoticed, move each state yourself. Read it with `store.read` and
    /// a key of the old type, and send its data to the new entity. Then find its entry in
    /// `store.states`, and pass that entry to `delete_broken` in place of a key.
    ///
    /// # Errors
    /// - [`StoreError::Codec`] if the state has a newer format or is not an `Old`, if the new state
    ///   or its view can't be stored, or if the new state would be stored under a key that no call
    ///   can reach. Nothing was changed.
    /// - [`StoreError::Unavailable`] if the store does not answer. The repair may still take
    ///   effect, and it is safe to retry.
    ///
    /// # Examples
    /// ```
    /// use noex::store::{Repair, Store, StoreError};
    /// # #[derive(serde::Serialize, serde::Deserialize)]
    /// # struct Wallet { cents: u64 }
    /// # #[noex::server(entity, durable, protocol = "wallet")]
    /// # impl Wallet {
    /// #     fn init(_customer: String) -> Self { Self { cents: 0 } }
    /// # }
    ///
    /// #[derive(serde::Deserialize)]
    /// struct Overdrawn {
    ///     cents: i64,
    /// }
    ///
    /// async fn forgive(customer: &str) -> Result<Repair, StoreError> {
    ///     let repair = |old: Overdrawn| Some(Wallet { cents: old.cents.try_into().unwrap_or(0) });
    ///     Store::current()?.repair::<Wallet, Overdrawn>(customer, repair).await
    /// }
    /// ```
    pub async fn repair<S: GenServer, Old: DeserializeOwned>(
        &self,
        key: impl StateKey,
        repair: impl FnOnce(Old) -> Option<S>,
    ) -> Result<Repair, StoreError> {
        let repaired = |row: &Row| {
            let old = decode_value(row.data.as_deref().unwrap_or_default()).map_err(|error| {
                format!("it is not a `{}`: {}", type_name::<Old>(), cause_of(&error))
            })?;
            match repair(old) {
                Some(state) => contained(move || storable(&state)).map(Some),
                None => Ok(None),
            }
        };
        let key = key.encoded(S::KEY_CODEC)?;
        self.repair_with(StateType::of::<S>(), key, repaired).await
    }

    /// Like [`repair`](Self::repair), but deletes the state without decoding it.
    ///
    /// # Errors
    /// Fails with the same errors as [`repair`](Self::repair).
    pub async fn delete_broken<S: GenServer>(
        &self,
        key: impl StateKey,
    ) -> Result<Repair, StoreError> {
        let state_type = StateType::of::<S>();
        let key = key.encoded(S::KEY_CODEC)?;
        self.repair_with(state_type, key, |_| Ok(None)).await
    }

    async fn repair_with(
        &self,
        state_type: StateType,
        key: EncodedKey,
        repaired: impl FnOnce(&Row) -> Result<Option<EncodedState>, String>,
    ) -> Result<Repair, StoreError> {
        let kind = state_type.kind();
        let keys = [Key::new(kind, key)];
        let refusal = |cause: String| {
            let key = &keys[0].key;
            StoreError::Codec(format!(
                "the state of {kind} {key:?} was not repaired: {cause}"
            ))
        };

        let Some(old) = self.rows().read_existing(&keys).await?.pop() else {
            return Ok(Repair::Missing);
        };
        if old.format > state_type.format {
            let formats = (state_type.describe_formats)(old.format);
            return Err(refusal(format!("it {formats}")));
        }
        if state_type.examine(&old, &|_| true).is_ok() {
            return Ok(Repair::NotBroken);
        }

        let mut new = Row::deleted(old.key.clone(), old.version.next());
        let (replacement, done) = if let Some(state) = repaired(&old).map_err(refusal)? {
            new.format = state.format;
            new.due = old.due;
            new.data = Some(state.data);
            let examined = state_type.examine(&new, &|_| true).map_err(refusal)?;
            let view = examined.view.transpose().map_err(refusal)?;
            (Replacement::with_view(old, new, view), Repair::Replaced)
        } else {
            let rows = self.rows_of_deletion(&old.key).await?;
            (Replacement::new(old, new, Some(rows)), Repair::Deleted)
        };

        let lease = self.leases.lease_number()?;
        match replacement.apply(self.backend(), lease).await {
            Ok(true) => {}
            Ok(false) => return Ok(Repair::Conflict),
            Err(BackendError::BadData(cause)) => return Err(refusal(cause)),
            Err(error) => return Err(error.into()),
        }

        noex_core::info!(kind, key = ?keys[0].key, outcome = ?done, "state repaired");
        Ok(done)
    }

    /// The state was read before this. So if a server has appended since, the deletion is refused.
    async fn rows_of_deletion(&self, key: &Key) -> Result<AuxiliaryRows, BackendError> {
        let logs = self.leases.entries(&[LogRead::bounds(key.clone())]).await?;
        Ok(AuxiliaryRows {
            first: logs.last().and_then(|log| first_after_deletion(log.next)),
            ..AuxiliaryRows::default()
        })
    }
}
