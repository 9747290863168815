//! `ServerType`: what a durable server declares.

use std::any::{TypeId, type_name};
use std::time::Duration;

use noex_core::CallError;

use super::Parameters;
use super::default_protocol::check_protocol;
use crate::GenServer;
use crate::versions::{
    self, CheckEntry, EncodedState, Loaded, ShapeSource, Storable, describe_formats, own_format,
};

/// What a durable server declares, as a value.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct ServerType {
    /// The protocol name, under which the states are stored.
    pub protocol: &'static str,
    /// The name of the Rust type.
    pub name: &'static str,
    /// The format number of the state.
    pub format: u32,
    /// Returns the part of an error message that names a stored format, and that of the program.
    pub describe_formats: fn(u32) -> String,
    /// See [`has_casts`].
    pub has_casts: bool,
    /// See [`GenServer::MESSAGE_TIMEOUT`].
    pub message_timeout: Option<Duration>,
    /// What its casts and its jobs take.
    pub parameters: &'static Parameters,
    /// Whether it has a log.
    pub has_log: bool,
    /// Whether it has a view.
    pub has_view: bool,
    /// Finds the shapes of its key and its state.
    pub shapes: &'static ShapeSource,
    protocol_method: fn() -> &'static str,
}

impl ServerType {
    /// Returns what the durable server `S` declares.
    #[must_use]
    pub fn of<S: GenServer>() -> Self {
        Self {
            protocol: S::protocol(),
            name: type_name::<S>(),
            format: own_format::<S>(),
            describe_formats: describe_formats::<S>,
            has_casts: has_casts::<S>(),
            message_timeout: S::MESSAGE_TIMEOUT,
            parameters: S::__PARAMETERS,
            has_log: has_log::<S>(),
            has_view: has_view::<S>(),
            shapes: const { &ShapeSource::of::<S>() },
            protocol_method: S::protocol,
        }
    }

    /// Checks that the server defines its protocol name.
    ///
    /// # Errors
    /// A text with the name that keeps the stored states.
    pub fn check_protocol(&self) -> Result<(), String> {
        check_protocol(self.protocol_method)
    }
}

/// Returns [`ServerType::of`] for a durable server, and `None` for other servers.
#[must_use]
pub const fn server_type_of<S: GenServer>() -> Option<fn() -> ServerType> {
    if is_durable::<S>() {
        Some(ServerType::of::<S>)
    } else {
        None
    }
}

/// The type of [`load_state`].
pub type LoadState = fn(&EncodedState) -> Result<Loaded<dyn Storable>, CallError>;

/// Decodes a stored state of an `S`, and forgets its type.
///
/// # Errors
/// [`CallError::Codec`] if the state has a newer format, or can't be decoded.
pub fn load_state<S: GenServer>(stored: &EncodedState) -> Result<Loaded<dyn Storable>, CallError> {
    versions::load_erased::<S>(stored)
}

/// Returns the format number of a durable server, and `None` for other servers.
#[must_use]
pub const fn format_of<S: GenServer>() -> Option<u32> {
    match S::STATE_CODEC {
        Some(codec) if codec.is_durable => Some(codec.format),
        Some(_) | None => None,
    }
}

/// Returns `true` if the state of an `S` is kept in the store.
#[must_use]
pub const fn is_durable<S: GenServer>() -> bool {
    format_of::<S>().is_some()
}

/// Returns `true` if the store can have messages or timers for an `S`.
#[must_use]
pub fn has_casts<S: GenServer>() -> bool {
    is_durable::<S>() && S::HAS_CASTS && TypeId::of::<S::Cast>() != TypeId::of::<()>()
}

/// Returns `true` if an `S` has a log or a view.
#[must_use]
pub const fn has_history<S: GenServer>() -> bool {
    has_log::<S>() || has_view::<S>()
}

/// Returns `true` if an `S` has a view.
#[must_use]
pub const fn has_view<S: GenServer>() -> bool {
    matches!(S::STATE_CODEC, Some(codec) if codec.view.is_some())
}

/// Returns the function that checks the entries in the log of an `S`, if it has a log.
#[must_use]
pub const fn entry_check<S: GenServer>() -> Option<CheckEntry> {
    match S::STATE_CODEC {
        Some(codec) => codec.check_entry,
        None => None,
    }
}

pub(super) const fn has_log<S: GenServer>() -> bool {
    entry_check::<S>().is_some()
}
