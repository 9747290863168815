//! `StateType`: what the start of a durable server would do with a row, without starting it.

use std::any::type_name;

use noex_core::CallError;
use noex_core::key::KeyCodec;
use noex_gen_server::GenServer;
use noex_gen_server::durable::{
    ServerType, check_cast, entry_check, has_view, is_durable, load_state,
};
use noex_gen_server::moving::cause_of;
use noex_gen_server::versions::{
    CheckEntry, EncodedState, Loaded, Storable, check_size, describe_formats, own_format,
};

use crate::backend::Row;
use crate::backend::auxiliary::View;
use crate::store::contained;

/// The state of a durable server, independent of its type. This is not part of the public API.
#[derive(Debug, Clone, Copy)]
pub struct StateType {
    kind: fn() -> &'static str,
    name: fn() -> &'static str,
    pub(super) server_type: fn() -> ServerType,
    pub(super) format: u32,
    /// Returns the part of an error message that names a stored format, and that of the program.
    pub(super) describe_formats: fn(u32) -> String,
    key_codec: KeyCodec,
    load_state: fn(&EncodedState) -> Result<Loaded<dyn Storable>, CallError>,
    pub(super) check_entry: Option<CheckEntry>,
    pub(super) has_view: bool,
    /// Fails if the data of a message or a timer is not a cast of the server.
    pub(super) check_cast: fn(&[u8]) -> Result<(), String>,
}

/// Says whether a row keeps these values, which its state lacks.
pub(super) type Keeps<'a> = dyn Fn(&[String]) -> bool + 'a;

/// A row that loads.
pub(super) struct Examined {
    /// The row in the format that this program writes.
    pub(super) written: EncodedState,
    /// The paths of the stored values that the state lacks.
    pub(super) dropped: Vec<String>,
    /// Whether it belongs to an entity type, and has a name that is not a key.
    pub(super) is_named: bool,
    /// Its view, or why that is bad, if the type has one.
    pub(super) view: Option<Result<View, String>>,
}

impl StateType {
    /// Returns the type of the states of `S`. It is a compile error if `S` is not durable.
    #[must_use]
    pub const fn of<S: GenServer>() -> Self {
        const {
            assert!(is_durable::<S>(), "this needs a #[noex::server(durable)]");
        }
        Self {
            check_entry: entry_check::<S>(),
            has_view: has_view::<S>(),
            check_cast: check_cast::<S>,
            kind: S::protocol,
            name: type_name::<S>,
            server_type: ServerType::of::<S>,
            format: own_format::<S>(),
            describe_formats: describe_formats::<S>,
            key_codec: S::KEY_CODEC,
            load_state: load_state::<S>,
        }
    }

    /// Returns the protocol name, under which the states are stored.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        (self.kind)()
    }

    /// Returns the name of the Rust type.
    #[must_use]
    pub fn name(&self) -> &'static str {
        (self.name)()
    }

    /// Loads a row that has data. Fails if its server could not start, or if no call could reach it.
    pub(super) fn examine(&self, row: &Row, keeps: &Keeps<'_>) -> Result<Examined, String> {
        contained(|| self.load(row, keeps))
    }

    fn load(&self, row: &Row, keeps: &Keeps<'_>) -> Result<Examined, String> {
        let key = self.key_codec.check(&row.key.key);
        // An entity type can also run as a named server or as a child. Its name is the key of its row.
        let is_named = key.is_err() && row.info().key::<String>().is_ok();
        if !is_named {
            key.map_err(|error| cause_of(&error))?;
        }

        let stored = EncodedState {
            format: row.format,
            data: row.data.clone().unwrap_or_default(),
        };
        let loaded = (self.load_state)(&stored).map_err(|error| cause_of(&error))?;
        check_size(&loaded.own)?;

        let written = if loaded.is_exact || keeps(&loaded.dropped) {
            loaded.row
        } else {
            storable(&*loaded.state)?
        };
        Ok(Examined {
            written,
            dropped: loaded.dropped,
            is_named,
            view: loaded.state.stored_view(),
        })
    }
}

impl Examined {
    /// Returns `true` if the row is already as this program writes it.
    pub(super) fn is_same_as(&self, row: &Row) -> bool {
        self.written.format == row.format && Some(&self.written.data) == row.data.as_ref()
    }
}

/// Encodes a state as its server would, and makes sure that it loads again.
pub(super) fn storable(state: &dyn Storable) -> Result<EncodedState, String> {
    state
        .encode_within(usize::MAX, None)
        .and_then(|own| state.to_store(own))
        .map_err(|error| cause_of(&error))
}
