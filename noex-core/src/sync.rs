//! The atomics, cells and locks of all code that has loom models. In these models, they are
//! replaced by the types of loom, which explore all interleavings of threads.

#[cfg(not(noex_loom))]
pub(crate) use parking_lot::{Mutex, MutexGuard};
#[cfg(not(noex_loom))]
pub(crate) use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, AtomicU64, Ordering};

#[cfg(noex_loom)]
pub(crate) use loom::{
    cell::UnsafeCell,
    sync::MutexGuard,
    sync::atomic::{AtomicBool, AtomicU8, AtomicU32, AtomicU64, Ordering},
};

/// An `UnsafeCell` with the interface of `loom::cell::UnsafeCell`, which passes a pointer to a
/// closure.
#[cfg(not(noex_loom))]
#[derive(Debug)]
pub(crate) struct UnsafeCell<T>(std::cell::UnsafeCell<T>);

#[cfg(not(noex_loom))]
impl<T> UnsafeCell<T> {
    pub(crate) const fn new(value: T) -> Self {
        Self(std::cell::UnsafeCell::new(value))
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(crate) fn with<R>(&self, f: impl FnOnce(*const T) -> R) -> R {
        f(self.0.get())
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(crate) fn with_mut<R>(&self, change: impl FnOnce(*mut T) -> R) -> R {
        change(self.0.get())
    }
}

/// Loom's mutex with the interface of `parking_lot::Mutex`.
#[cfg(noex_loom)]
#[derive(Debug, Default)]
pub(crate) struct Mutex<T: ?Sized>(loom::sync::Mutex<T>);

#[cfg(noex_loom)]
impl<T> Mutex<T> {
    pub(crate) fn new(value: T) -> Self {
        Self(loom::sync::Mutex::new(value))
    }
}

#[cfg(noex_loom)]
impl<T: ?Sized> Mutex<T> {
    pub(crate) fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock().expect("no model panics under a lock")
    }
}
