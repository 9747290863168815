//! `ServerType`: what a durable server declares.

use std::any::{TypeId, type_name};
use std::time::Duration;

use noex_core::CallError;

use crate::GenServer;
use crate::versions::{
    self, CheckEntry, EncodedState, Loaded, Storable, describe_formats, own_format,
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
    /// Whether it has a log.
    pub has_log: bool,
    /// Whether it has a view.
    pub has_view: bool,
}

impl ServerType {
    pub(super) fn of<S: GenServer>() -> Self {
        Self {
            protocol: S::protocol(),
            name: type_name::<S>(),
            format: own_format::<S>(),
            describe_formats: describe_formats::<S>,
            has_casts: has_casts::<S>(),
            message_timeout: S::MESSAGE_TIMEOUT,
            has_log: has_log::<S>(),
            has_view: has_view::<S>(),
        }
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
