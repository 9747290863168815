//! `Contained`: a value of the user whose destructor may panic.
//!
//! Rust aborts the program if a panic leaves a destructor that runs because of an earlier panic.
//! And a panic in a destructor that one of noex's own tasks runs would end this task. So wherever
//! noex owns several values of the user, or owns one outside of its process, it drops each of them
//! by itself and catches the panic.

use std::any::type_name;
use std::ops::{Deref, DerefMut};
use std::{fmt, mem, thread};

use crate::call::dropping_state;
use crate::exit::Panic;
use crate::panic::{Clear, catch, keeping_location};
use crate::report;

/// Owns a value, and drops it with [`drop_contained`].
pub struct Contained<T>(Option<T>);

const HAS_VALUE: &str = "the value is only taken when its owner is consumed";

impl<T> Contained<T> {
    /// Wraps `value`.
    pub const fn new(value: T) -> Self {
        Self(Some(value))
    }

    /// Returns the value.
    #[expect(clippy::missing_panics_doc, reason = "it can't panic")]
    pub fn into_inner(mut self) -> T {
        self.0.take().expect(HAS_VALUE)
    }

    /// Drops the state of a server that has stopped.
    ///
    /// # Errors
    /// Returns the panic of its destructor, instead of logging it.
    pub fn try_drop(mut self) -> Result<(), Panic> {
        if const { mem::needs_drop::<T>() } {
            return clear_state(&mut self.0);
        }
        Ok(())
    }

    /// Drops the state of a server that has failed. A panic of its destructor is logged.
    #[doc(hidden)]
    pub fn drop_failed(mut self) {
        if const { mem::needs_drop::<T>() } {
            clear_failed_state(&mut self.0, type_name::<T>());
        }
    }
}

impl<T> Deref for Contained<T> {
    type Target = T;

    #[inline]
    fn deref(&self) -> &T {
        self.0.as_ref().expect(HAS_VALUE)
    }
}

impl<T> DerefMut for Contained<T> {
    #[inline]
    fn deref_mut(&mut self) -> &mut T {
        self.0.as_mut().expect(HAS_VALUE)
    }
}

impl<T> Drop for Contained<T> {
    #[inline]
    fn drop(&mut self) {
        if const { mem::needs_drop::<T>() } && self.0.is_some() {
            drop_and_log(&mut self.0, type_name::<T>());
        }
    }
}

impl<T: fmt::Debug> fmt::Debug for Contained<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        T::fmt(self, f)
    }
}

/// Drops `value`. A panic of its destructor is logged, and has no other effect.
pub fn drop_contained<T>(value: T) {
    let _contained = Contained::new(value);
}

fn clear_state(place: &mut dyn Clear) -> Result<(), Panic> {
    dropping_state(|| catch(|| place.clear()))
}

fn clear_failed_state(place: &mut dyn Clear, value: &str) {
    dropping_state(|| drop_and_log(place, value));
}

/// The part of [`drop_contained`] that is compiled only once.
pub(super) fn drop_and_log(place: &mut dyn Clear, value: &str) {
    let drop_value = || place.clear();
    let dropped: Result<(), Panic> = if thread::panicking() {
        keeping_location(|| catch(drop_value))
    } else {
        catch(drop_value)
    };
    if let Err(panic) = dropped {
        let panic = panic.to_string();
        report!(
            error,
            EventKind::Panicked,
            value,
            panic,
            "destructor panicked: ignoring the panic"
        );
    }
}
