//! `Carrier`: adds the fields of a later release to each write of one durable state.

use bytes::Bytes;
use noex_core::codec::{Carried, Places, Unchecked, Unloaded};
use noex_core::{CallError, LocalNode};

use super::DroppedFields;
use super::encoding::{EncodedState, Storable, check_size};
use super::formats::Formats;
use super::loading::reload;

/// A row that differs from the state that was loaded from it.
#[derive(Debug)]
pub struct InexactRow {
    pub(super) formats: &'static Formats,
    pub(super) row: EncodedState,
    /// The loaded state, in the format of the row.
    pub(super) loaded: Bytes,
}

/// The fields that a durable server writes back without loading them.
#[derive(Debug)]
pub struct Carrier {
    server: &'static str,
    formats: &'static Formats,
    /// The format that the fields belong to.
    format: u32,
    fields: Carried,
}

impl InexactRow {
    /// Returns the format number of the row.
    #[must_use]
    pub const fn format(&self) -> u32 {
        self.row.format
    }

    /// Looks at the fields that the program has not loaded.
    #[must_use]
    pub fn unloaded(&self, places: &dyn Places) -> Unloaded {
        Carried::find(&self.row.data, &self.loaded, places)
    }

    /// Returns the carrier of these `fields` of the row, for the protocol `server`.
    #[must_use]
    pub const fn carrier(&self, server: &'static str, fields: Carried) -> Carrier {
        Carrier {
            server,
            formats: self.formats,
            format: self.row.format,
            fields,
        }
    }
}

impl Carrier {
    /// Like [`Storable::to_store`], with the carried fields. If they can't be stored, they are logged
    /// and forgotten.
    ///
    /// # Errors
    /// Those of `to_store`, which don't depend on the fields.
    pub fn store(
        &mut self,
        state: &dyn Storable,
        own: Unchecked,
    ) -> Result<EncodedState, CallError> {
        let own_bytes = own.bytes().clone();
        let plain = state.to_store(own)?;
        if let Some(data) = self.add_to(&plain, &own_bytes) {
            let format = self.format;
            return Ok(EncodedState { format, data });
        }
        let dropped = self.fields.forget();
        if let Some(node) = LocalNode::current() {
            DroppedFields::report(&node, self.server, &dropped);
        }
        Ok(plain)
    }

    /// Returns `true` if no field is left.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.fields.is_empty()
    }

    fn add_to(&mut self, plain: &EncodedState, own: &[u8]) -> Option<Bytes> {
        // A state doesn't fit an older format while it has fields of the program's own format.
        let alone = if self.format == plain.format {
            &plain.data
        } else if self.format == self.formats.own {
            own
        } else {
            return None;
        };
        let reload = |data: &[u8]| reload(self.formats, self.format, data);
        let data = self.fields.add_to(alone, &reload)?;
        // The later release could not start a server with a larger state.
        check_size(&data).ok()?;
        Some(data.into())
    }
}
