//! `Meter`: counts and times one call.

use std::any::TypeId;
use std::hash::{Hash, Hasher};
use std::mem::discriminant;

use noex_core::{CallError, server_name};
use tokio::time::Instant;

use super::counters::{Counters, is_enabled};

/// The message name that is reported for calls that fail before their message is built, for example
/// because there was no such process.
const NO_MESSAGE: &str = "unknown";

/// Counts and times one call. In its methods, `S` is the type of the server or of the protocol.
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

    /// Counts a call that was just built.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(crate) fn begin<S: ?Sized + 'static, C>(
        &mut self,
        call: &C,
        name: impl Fn(&C) -> &'static str,
    ) {
        if is_enabled() {
            let key = key::<S>(Some(discriminant(call)));
            let counters = Counters::of(key, || (server_name::<S>(), name(call)));
            self.counters = Some(counters);
            if counters.count_call() {
                self.begin_timing(counters);
            }
        }
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(crate) fn end<S: ?Sized + 'static>(&self, error: Option<&CallError>) {
        if error.is_some() || self.timed.is_some() {
            self.record(error, without_message::<S>);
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
    fn record(&self, error: Option<&CallError>, without_message: fn() -> &'static Counters) {
        if !is_enabled() {
            return;
        }
        let counters = self.counters.unwrap_or_else(|| {
            let counters = without_message();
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
    if is_enabled() {
        without_message::<S>().count_refused_cast();
    }
}

fn without_message<S: ?Sized + 'static>() -> &'static Counters {
    Counters::of(key::<S>(None::<()>), || (server_name::<S>(), NO_MESSAGE))
}

/// Hashes a server type and a message variant. The compiler usually computes the hash at compile
/// time.
#[cfg_attr(not(debug_assertions), inline(always))]
fn key<S: ?Sized + 'static>(variant: Option<impl Hash>) -> u64 {
    let mut hasher = KeyHasher(0);
    (TypeId::of::<S>(), variant).hash(&mut hasher);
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
