//! `Meter`: counts and times one call.

use std::any::TypeId;
use std::any::type_name;
use std::hash::{Hash, Hasher};
use std::mem::discriminant;

use noex_core::{CallError, explorer};
use tokio::time::Instant;

use super::counters::{Counters, is_enabled};

/// The message name that is reported for calls that fail before their message is built, for example
/// because there was no such process.
const NO_MESSAGE: &str = "unknown";

/// The type of a server or of a protocol, for code that only counts and names it.
pub(crate) struct Named {
    id: TypeId,
    pub(crate) name: fn() -> &'static str,
}

impl Named {
    pub(crate) const fn of<T: ?Sized + 'static>() -> Self {
        Self {
            id: TypeId::of::<T>(),
            name: type_name::<T>,
        }
    }
}

/// Counts and times one call.
#[derive(Clone)]
pub(crate) struct Meter {
    /// The counters for the message of this call. `None` if counting is disabled, or if the message
    /// was not built yet.
    counters: Option<&'static Counters>,
    /// If the call is timed: when it began, and the number of calls that this sample represents.
    timed: Option<(Instant, u32)>,
}

impl Meter {
    pub(crate) const OFF: Self = Self {
        counters: None,
        timed: None,
    };

    /// Counts a call that was just built. `variant` is the [`variant_key`] of its message.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(crate) fn begin(&mut self, server: &Named, variant: u64, name: &dyn Fn() -> &'static str) {
        if is_enabled() {
            let key = key(server, Some(variant));
            let counters = Counters::of(key, || ((server.name)(), name()));
            self.counters = Some(counters);
            if counters.count_call() {
                self.begin_timing(counters);
            }
        }
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(crate) fn end(&self, server: &Named, error: Option<&CallError>) {
        if let Some(explorer) = explorer::current() {
            explorer.call_ends((server.name)(), error);
        }
        if error.is_some() || self.timed.is_some() {
            self.record(server, error);
        }
    }

    /// Times a call that has to wait for its server before its message is built.
    pub(crate) fn begin_waiting(&mut self) {
        if is_enabled() && self.counters.is_none() {
            self.timed.get_or_insert_with(|| (Instant::now(), 1));
        }
    }

    #[cold]
    fn begin_timing(&mut self, counters: &Counters) {
        self.timed
            .get_or_insert_with(|| (Instant::now(), counters.count_sample()));
    }

    #[cold]
    fn record(&self, server: &Named, error: Option<&CallError>) {
        if !is_enabled() {
            return;
        }
        let counters = self.counters.unwrap_or_else(|| {
            let counters = without_message(server);
            counters.count_call();
            counters
        });
        let timed = self.timed.map(|(began, weight)| (began.elapsed(), weight));
        counters.record(error, timed);
    }
}

/// Counts a cast to a server of the type `S` that was refused because a queue was full.
#[cold]
pub(crate) fn count_refused_cast<S: ?Sized + 'static>() {
    count_refused(const { &Named::of::<S>() });
}

fn count_refused(server: &Named) {
    if is_enabled() {
        without_message(server).count_refused_cast();
    }
}

fn without_message(server: &Named) -> &'static Counters {
    Counters::of(key(server, None), || ((server.name)(), NO_MESSAGE))
}

/// Tells the variants of a message apart.
#[inline]
pub(crate) fn variant_key<C>(message: &C) -> u64 {
    let mut hasher = KeyHasher(0);
    discriminant(message).hash(&mut hasher);
    hasher.0
}

/// Hashes a server type and a message variant. The compiler usually computes the hash at compile
/// time.
#[cfg_attr(not(debug_assertions), inline(always))]
fn key(server: &Named, variant: Option<u64>) -> u64 {
    let mut hasher = KeyHasher(0);
    (server.id, variant).hash(&mut hasher);
    hasher.finish()
}

/// A minimal hasher. A `TypeId` is already a good hash, so the variant only has to be mixed in.
struct KeyHasher(u64);

impl Hasher for KeyHasher {
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.write_u64((*byte).into());
        }
    }

    #[inline]
    fn write_u64(&mut self, value: u64) {
        self.0 = (self.0 ^ value).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }

    #[inline]
    fn write_usize(&mut self, value: usize) {
        self.write_u64(value as u64);
    }

    #[inline]
    fn finish(&self) -> u64 {
        self.0
    }
}
