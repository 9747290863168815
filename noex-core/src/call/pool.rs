//! The pool of reply cells, which all nodes of the program share.
//!
//! Cells are reused, but never freed. The pool thus grows with the largest number of calls that
//! were open at the same time. Each cell takes 128 bytes. Each thread caches some of the free
//! cells.

use std::cell::{Cell, RefCell};
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Mutex, RwLock};

use super::call_edge::AtomicCallEdge;
use super::cell::ReplyCell;

/// The number of cells that are allocated at once.
const CHUNK: usize = 64;

/// The maximum number of free cells that a thread caches. If there are more, half of them are
/// returned to the pool.
const LOCAL_CACHE_MAX: usize = 256;

/// A group of cells that were allocated together. The sweep, which ends the calls of a node that
/// time out, skips the whole group if no call began in it.
pub(super) struct Chunk {
    /// One bit for each node's sweep. A set bit tells that sweep that a call began in this chunk.
    touched: AtomicU64,
    edge: EdgeTable,
}

/// The caller and the callee of the call in each cell of a chunk. Kept here because the cells
/// have no room for them. The alignment keeps writes to this table out of the cache line of
/// `touched`, which many threads read.
#[repr(align(128))]
struct EdgeTable([AtomicCallEdge; CHUNK]);

/// All chunks, in the order in which they were allocated.
static CHUNKS: RwLock<Vec<(&'static Chunk, &'static [ReplyCell])>> = RwLock::new(Vec::new());

/// Free cells that are not cached by a thread.
static FREE: Mutex<Vec<&'static ReplyCell>> = Mutex::new(Vec::new());

thread_local! {
    /// The cell that this thread released most recently. Most calls reuse it.
    static HOT_SLOT: Cell<Option<&'static ReplyCell>> = const { Cell::new(None) };
    /// Whether the destructor of `LOCAL_CACHE` is registered, which returns the cached cells to the
    /// pool when the thread exits.
    static REGISTERED: Cell<bool> = const { Cell::new(false) };
    static LOCAL_CACHE: RefCell<LocalCache> = const { RefCell::new(LocalCache(Vec::new())) };
}

/// The cells that the thread caches, except for the one in `HOT_SLOT`. The first access registers
/// its destructor, which returns all cached cells.
struct LocalCache(Vec<&'static ReplyCell>);

impl Drop for LocalCache {
    fn drop(&mut self) {
        REGISTERED.set(false);
        self.0.extend(HOT_SLOT.take());
        FREE.lock().append(&mut self.0);
    }
}

/// Takes a free cell. Until a call is opened in the cell, only the calling thread uses it.
#[inline]
pub(super) fn take() -> &'static ReplyCell {
    HOT_SLOT.take().unwrap_or_else(take_other)
}

#[cold]
fn take_other() -> &'static ReplyCell {
    // Access fails while the thread exits, because its cache has already been destroyed.
    let taken = LOCAL_CACHE.try_with(|cache| {
        REGISTERED.set(true);
        let LocalCache(cells) = &mut *cache.borrow_mut();
        cells.pop().unwrap_or_else(|| fetch(cells))
    });
    taken.unwrap_or_else(|_ended| {
        let mut others = Vec::new();
        let one = fetch(&mut others);
        FREE.lock().append(&mut others);
        one
    })
}

/// Takes a batch of free cells from the pool, returns one of them, and adds the rest to `cells`.
/// Allocates a new chunk if the pool is empty.
#[cold]
fn fetch(cells: &mut Vec<&'static ReplyCell>) -> &'static ReplyCell {
    let mut free = FREE.lock();
    let rest = free.len().saturating_sub(CHUNK);
    let mut fetched = free.split_off(rest);
    drop(free);
    let one = fetched.pop().unwrap_or_else(|| {
        let (one, others) = make().split_first().expect("a chunk has many cells");
        fetched.extend(others);
        one
    });
    if cells.capacity() == 0 && fetched.len() < CHUNK {
        cells.reserve(LOCAL_CACHE_MAX + 1);
    }
    cells.append(&mut fetched);
    one
}

fn make() -> &'static [ReplyCell] {
    let chunk: &'static Chunk = Box::leak(Box::new(Chunk {
        touched: AtomicU64::new(0),
        edge: EdgeTable([const { AtomicCallEdge::new() }; CHUNK]),
    }));
    let cells: Box<[ReplyCell]> = (0..CHUNK).map(|_| ReplyCell::new(chunk)).collect();
    let cells: &'static [ReplyCell] = Box::leak(cells);
    CHUNKS.write().push((chunk, cells));
    cells
}

/// Returns a free cell to the pool.
#[inline]
pub(super) fn release(cell: &'static ReplyCell) {
    match HOT_SLOT.replace(Some(cell)) {
        None if REGISTERED.get() => {}
        other => release_other(other),
    }
}

/// The slow path of `release`, used if `HOT_SLOT` was occupied, if the thread has not registered
/// its cache yet, or if the thread is exiting.
#[cold]
fn release_other(other: Option<&'static ReplyCell>) {
    let released = LOCAL_CACHE.try_with(|cache| {
        REGISTERED.set(true);
        let LocalCache(cells) = &mut *cache.borrow_mut();
        cells.extend(other);
        if cells.len() > LOCAL_CACHE_MAX {
            let others = cells.split_off(LOCAL_CACHE_MAX / 2);
            FREE.lock().extend(others);
        }
    });
    if released.is_err() {
        FREE.lock().extend(HOT_SLOT.take().into_iter().chain(other));
    }
}

/// Calls `f` with the cells of each chunk, without holding the lock.
pub(super) fn for_each(mut f: impl FnMut(&'static Chunk, &'static [ReplyCell])) {
    let chunk_at = |index: usize| CHUNKS.read().get(index).copied();
    let mut index = 0;
    while let Some((chunk, cells)) = chunk_at(index) {
        f(chunk, cells);
        index += 1;
    }
}

impl ReplyCell {
    /// Returns the caller and the callee of the call in this cell.
    #[inline]
    pub(super) fn edge(&self) -> &'static AtomicCallEdge {
        // The cells of a chunk are contiguous, so each has a different index.
        let number = std::ptr::from_ref(self).addr() / size_of::<Self>() % CHUNK;
        &self.chunk.edge.0[number]
    }
}

impl Chunk {
    /// Tells the sweeps that a call began in one of the cells.
    #[inline]
    pub(super) fn touch(&self) {
        // Most calls find all bits already set and skip the write, so the cache line stays shared
        // by all threads.
        if self.touched.load(Ordering::Relaxed) != u64::MAX {
            self.touched.store(u64::MAX, Ordering::Release);
        }
    }

    /// Returns `true` if a call began in one of the cells since this method was last called with
    /// this `bit`.
    pub(super) fn was_touched(&self, bit: u64) -> bool {
        self.touched.load(Ordering::Relaxed) & bit != 0
            && self.touched.fetch_and(!bit, Ordering::AcqRel) & bit != 0
    }
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::sorted::SortedSet;

    #[test]
    fn each_cell_of_a_chunk_has_its_own_edge() {
        let cells = make();
        let places = cells
            .iter()
            .map(|cell| std::ptr::from_ref(cell.edge()).addr());
        assert_eq!(places.collect::<SortedSet<_>>().len(), CHUNK);
        assert_eq!(size_of::<ReplyCell>(), 128);
    }
}
