//! Converts the error of `init` or of a handler to an exit reason that includes its causes.
//!
//! The error only has to implement `Display`. Generated code calls `exit_reason(error).reason()`,
//! and the compiler picks the first `reason` method whose bounds the type meets: that of
//! [`InitError`], of [`BoxedError`] or of [`TextError`], each of which dereferences to the next.

use std::any::Any;
use std::error::Error;
use std::fmt::Display;
use std::ops::Deref;

use noex_core::ExitReason;

/// Wraps the error of `init` or of a handler.
pub const fn exit_reason<E: Display + 'static>(error: E) -> InitError<E> {
    InitError(BoxedError(TextError(error)))
}

/// Converts a type that implements [`Error`].
#[derive(Debug)]
pub struct InitError<E>(BoxedError<E>);

/// Converts a pointer to an error, such as `Box<dyn Error>` or `anyhow::Error`.
#[derive(Debug)]
pub struct BoxedError<E>(TextError<E>);

/// Converts any other type.
#[derive(Debug)]
pub struct TextError<E>(E);

impl<E: Error + 'static> InitError<E> {
    /// Returns the exit reason. An [`ExitReason`] stays as it is.
    #[must_use]
    pub fn reason(&self) -> ExitReason {
        let Self(BoxedError(TextError(error))) = self;
        match (error as &dyn Any).downcast_ref::<ExitReason>() {
            Some(reason) => reason.clone(),
            None => ExitReason::with_causes(error),
        }
    }
}

impl<E: Deref<Target: Error>> BoxedError<E> {
    /// Returns the exit reason.
    #[must_use]
    pub fn reason(&self) -> ExitReason {
        let Self(TextError(error)) = self;
        ExitReason::with_causes(&**error)
    }
}

impl<E: Display> TextError<E> {
    /// Returns the exit reason.
    #[must_use]
    pub fn reason(&self) -> ExitReason {
        ExitReason::error(&self.0)
    }
}

impl<E> Deref for InitError<E> {
    type Target = BoxedError<E>;

    fn deref(&self) -> &BoxedError<E> {
        &self.0
    }
}

impl<E> Deref for BoxedError<E> {
    type Target = TextError<E>;

    fn deref(&self) -> &TextError<E> {
        &self.0
    }
}
