//! `Copies`: the unread values of a node that exist decoded, besides their bytes.
//!
//! A decoded copy can be a hundred times as large as its bytes. So the oldest ones are dropped, and
//! a listener that is far behind decodes its values again. The clones of a local publisher can hold
//! more than their bytes, so each topic has some room in which they are *spared*.
//!
//! One listener decodes a value without a lock, and the tasks of the others wait. Copies don't
//! count as unread bytes, or a listener of JSON would lose values far earlier.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use dashmap::DashMap;
use noex_core::cores::{Padded, PerThread, Sharding, ThreadIndex};
use noex_core::sorted::SortedMap;
use parking_lot::Mutex;

use super::counter::Counter;
use super::shared_value::SharedValue;

/// How far the estimate of [`State::spared_size`] can be off.
const SPARED_ERROR_MAX: u64 = 1 << 20;

pub(super) struct Copies(PerThread<Handle>);

/// Each copy has a clone of a handle, so each thread has a reference count of its own.
type Handle = Arc<Padded<Arc<State>>>;

struct State {
    list: Padded<Mutex<List>>,
    /// The size of the copies in the list. It is written under that lock.
    size: Padded<AtomicUsize>,
    /// The size of the spared copies by the address of their topic. They are not in the list.
    spared: DashMap<usize, usize, foldhash::quality::RandomState>,
    spared_size: Counter,
}

#[derive(Default)]
struct List {
    /// The value and the estimated size of each copy, the oldest first.
    copies: SortedMap<u64, (Weak<SharedValue>, usize)>,
    last_key: u64,
}

/// Keeps a copy in the list until it is dropped.
pub(super) struct Listed {
    state: Handle,
    pub(super) key: u64,
    /// The topic and the size of a spared copy.
    spared: Option<(usize, usize)>,
}

impl Copies {
    pub(super) fn new(sharding: Sharding) -> Self {
        let state = Arc::new(State {
            list: Padded::default(),
            size: Padded::default(),
            spared: sharding.map(),
            spared_size: Counter::new(sharding, SPARED_ERROR_MAX),
        });
        let handle = || Arc::new(Padded::new(Arc::clone(&state)));
        Self(PerThread::new(sharding, handle))
    }

    /// Counts a copy that always stays, unless its topic or all topics have too many of these.
    pub(super) fn spare(&self, topic: usize, size: usize, limit: usize) -> Option<Listed> {
        let state = self.0.own();
        if size > limit / 100 || state.spared_size.exceeds(limit / 8 - size) {
            return None;
        }
        let mut held = state.spared.entry(topic).or_default();
        if *held + size > limit / 100 {
            return None;
        }
        *held += size;
        state.spared_size.add(ThreadIndex::current(), size);
        Some(Listed {
            state: Arc::clone(state),
            key: 0,
            spared: Some((topic, size)),
        })
    }

    pub(super) fn add(&self, value: &Arc<SharedValue>, size: usize) -> Listed {
        let state = self.0.own();
        let mut list = state.list.lock();
        list.last_key += 1;
        let key = list.last_key;
        list.copies.insert(key, (Arc::downgrade(value), size));
        state.size.fetch_add(size, Ordering::Relaxed);
        Listed {
            state: Arc::clone(state),
            key,
            spared: None,
        }
    }

    /// Drops the oldest copies until the rest fits into `room`. The newest one always stays.
    pub(super) fn shrink_to(&self, room: usize) {
        let state = self.0.own();
        while state.exceeds(room)
            && let Some((key, value)) = state.remove_oldest()
        {
            if let Some(value) = value.upgrade() {
                value.drop_copy(key);
            }
        }
    }
}

impl State {
    fn exceeds(&self, room: usize) -> bool {
        let size = self.size.load(Ordering::Relaxed);
        size > room || self.spared_size.exceeds(room - size)
    }

    fn remove_oldest(&self) -> Option<(u64, Weak<SharedValue>)> {
        let mut list = self.list.lock();
        if list.copies.len() == 1 {
            return None;
        }
        let (key, (value, size)) = list.copies.pop_first()?;
        self.size.fetch_sub(size, Ordering::Relaxed);
        Some((key, value))
    }
}

impl Drop for Listed {
    fn drop(&mut self) {
        let state = &self.state;
        if let Some((topic, size)) = self.spared {
            state.spared_size.subtract(ThreadIndex::current(), size);
            state.spared.remove_if_mut(&topic, |_, held| {
                *held -= size;
                *held == 0
            });
        } else if let Some((_, size)) = state.list.lock().copies.remove(&self.key) {
            state.size.fetch_sub(size, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_are_spared_up_to_a_size_for_each_topic_and_one_for_all() {
        let copies = Copies::new(Sharding::Workers(2));
        let first = copies.spare(0, 10, 1_000).unwrap();
        assert!(copies.spare(0, 1, 1_000).is_none());
        let others = Vec::from_iter((1..20).filter_map(|topic| copies.spare(topic, 10, 1_000)));
        assert_eq!(others.len(), 11);
        drop(first);
        assert!(copies.spare(0, 10, 1_000).is_some());
    }
}
