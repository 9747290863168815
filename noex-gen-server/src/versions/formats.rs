//! `Formats`: how one server type reads and writes its states, without this type.

use std::any::Any;

use bytes::Bytes;
use noex_core::CallError;

use super::encoding::{
    EncodedState, Storable, choose_format, decode, downgrade, has_migrations, own_format, upgrade,
};
use crate::GenServer;

/// Decodes a state as the type of an older format, and encodes it again.
pub(super) type Reload = fn(&[u8]) -> Result<Bytes, CallError>;

type Decoded = Result<Box<dyn Storable>, CallError>;

/// The methods that take a state must get one that `decode` has returned.
#[derive(Debug)]
pub(super) struct Formats {
    pub(super) own: u32,
    /// See [`decode`].
    pub(super) decode: fn(u32, &[u8]) -> Decoded,
    migrations: Option<Migrations>,
}

#[derive(Debug)]
struct Migrations {
    upgrade: fn(u32) -> Option<(u32, Reload)>,
    choose: fn(&dyn Storable, Bytes) -> EncodedState,
    encode_as: fn(&dyn Storable, u32) -> Result<Bytes, CallError>,
}

impl Formats {
    /// In a `const` block, this keeps the code for migrations out of the programs that have none.
    pub(super) const fn of<S: GenServer>() -> Self {
        Self {
            own: own_format::<S>(),
            decode: |format, data| match decode::<S>(format, data) {
                Ok(state) => Ok(state),
                Err(error) => Err(error),
            },
            migrations: if has_migrations::<S>() {
                Some(Migrations::of::<S>())
            } else {
                None
            },
        }
    }

    /// Returns the migration that reads `format`, with the format that it names.
    pub(super) fn upgrade(&self, format: u32) -> Option<(u32, Reload)> {
        (self.migrations.as_ref()?.upgrade)(format)
    }

    /// See [`choose_format`].
    pub(super) fn choose(&self, state: &dyn Storable, own: Bytes) -> EncodedState {
        match &self.migrations {
            Some(migrations) => (migrations.choose)(state, own),
            None => EncodedState {
                format: self.own,
                data: own,
            },
        }
    }

    /// Encodes a state in a `format` that this program writes.
    pub(super) fn encode_as(&self, state: &dyn Storable, format: u32) -> Result<Bytes, CallError> {
        match &self.migrations {
            Some(migrations) => (migrations.encode_as)(state, format),
            None => state.encode(),
        }
    }
}

impl Migrations {
    const fn of<S: GenServer>() -> Self {
        Self {
            upgrade: |format| {
                upgrade::<S>(format).map(|(format, upgrade)| (format, upgrade.reload))
            },
            choose: |state, own| choose_format::<S>(typed(state), own),
            encode_as: |state, format| match downgrade::<S>() {
                Some((to, downgrade)) if to == format => (downgrade.encode)(typed(state)),
                _ => state.encode(),
            },
        }
    }
}

fn typed<S: GenServer>(state: &dyn Any) -> &S {
    state
        .downcast_ref()
        .expect("the state has the type of its formats")
}
