//! Pure: how a `CallError` is serialized, in frames, in receipts, and within the values of users.
//!
//! The format has no variants for `NotUnderstood` and `NotCommitted`, and release 0.1.9 would fail
//! to decode them. Each is written as another variant, with a text that starts with a mark. No
//! other error is written with a mark, whatever its text.

use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::CallError;
use crate::exit::ExitReason;

/// Starts the text of a `Codec` that stands for `NotUnderstood`.
const NOT_UNDERSTOOD: &str = "the receiver can't decode the call: ";

/// Starts the text of an `Exited(Error(_))` that stands for `NotCommitted`.
const NOT_COMMITTED: &str = "the call can't be committed: ";

/// Goes before a text that starts with a mark by accident, or with this character and a mark.
const ESCAPE: char = '\\';

/// The order of the variants is part of the format, because some serializers write their indices.
#[derive(Serialize, Deserialize)]
#[serde(remote = "CallError", rename = "CallError")]
enum Format {
    Timeout,
    DeadlineInherited,
    Deadlock,
    NoProcess,
    Exited(ExitReason),
    NoConnection {
        sent: bool,
    },
    Full,
    ReplyDropped,
    ReplyQueueFull,
    CallingSelf,
    WrongServer,
    LocalOnly,
    Codec(Arc<str>),
    TooLarge {
        size: usize,
        limit: usize,
    },
    Draining,
    NoNode,
    NoHost,
    TooManyEntities,
    Forwarded(Box<CallError>),
    IdReused,
    ReplyNotStored,
    #[serde(skip)]
    NotUnderstood(Arc<str>),
    #[serde(skip)]
    NotCommitted(Arc<str>),
}

impl CallError {
    /// Returns the error for the text of `Undecodable` in a frame, which can start with the mark.
    #[doc(hidden)]
    #[must_use]
    pub fn not_understood_by_peer(text: &str) -> Self {
        Self::NotUnderstood(text.strip_prefix(NOT_UNDERSTOOD).unwrap_or(text).into())
    }
}

impl Serialize for CallError {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Format::serialize(&with_mark(self), serializer)
    }
}

impl<'de> Deserialize<'de> for CallError {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Format::deserialize(deserializer).map(without_mark)
    }
}

fn with_mark(error: &CallError) -> CallError {
    match error {
        CallError::NotUnderstood(cause) => {
            CallError::Codec([NOT_UNDERSTOOD, cause].concat().into())
        }
        CallError::NotCommitted(cause) => exited([NOT_COMMITTED, cause].concat().into()),
        CallError::Codec(text) => CallError::Codec(escape(text, NOT_UNDERSTOOD)),
        CallError::Exited(ExitReason::Error(text)) => exited(escape(text, NOT_COMMITTED)),
        other => other.clone(),
    }
}

fn without_mark(error: CallError) -> CallError {
    match error {
        CallError::Codec(text) => match text.strip_prefix(NOT_UNDERSTOOD) {
            Some(cause) => CallError::NotUnderstood(cause.into()),
            None => CallError::Codec(unescape(text, NOT_UNDERSTOOD)),
        },
        CallError::Exited(ExitReason::Error(text)) => match text.strip_prefix(NOT_COMMITTED) {
            Some(cause) => CallError::NotCommitted(cause.into()),
            None => exited(unescape(text, NOT_COMMITTED)),
        },
        other => other,
    }
}

const fn exited(text: Arc<str>) -> CallError {
    CallError::Exited(ExitReason::Error(text))
}

fn escape(text: &Arc<str>, mark: &str) -> Arc<str> {
    if text.trim_start_matches(ESCAPE).starts_with(mark) {
        return format!("{ESCAPE}{text}").into();
    }
    Arc::clone(text)
}

fn unescape(text: Arc<str>, mark: &str) -> Arc<str> {
    match text.strip_prefix(ESCAPE) {
        Some(rest) if rest.trim_start_matches(ESCAPE).starts_with(mark) => rest.into(),
        Some(_) | None => text,
    }
}
