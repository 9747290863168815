//! The pool for loom models, which checks that a returned cell is no longer in use.

use std::cell::RefCell;

use super::call_edge::AtomicCallEdge;
use super::cell::ReplyCell;

/// A stub for the `Chunk` of the real pool.
pub(super) struct Chunk;

thread_local! {
    /// The free cells. All threads of a model share them, because loom runs these on one OS thread.
    static FREE: RefCell<Vec<&'static ReplyCell>> = const { RefCell::new(Vec::new()) };
}

/// Takes the cell that was returned last, or creates one.
pub(super) fn take() -> &'static ReplyCell {
    FREE.with_borrow_mut(Vec::pop)
        .unwrap_or_else(|| Box::leak(Box::new(ReplyCell::new(&Chunk))))
}

/// Puts a cell back into the pool. Loom fails the model if another thread may still access it.
pub(super) fn release(cell: &'static ReplyCell) {
    cell.assert_free();
    FREE.with_borrow_mut(|released| {
        assert!(!released.iter().any(|other| std::ptr::eq(*other, cell)));
        released.push(cell);
    });
}

/// Removes all free cells, and returns their number.
pub(super) fn forget_all() -> usize {
    FREE.take().len()
}

/// Does nothing, because models have no sweep.
pub(super) fn for_each(_: impl FnMut(&'static Chunk, &'static [ReplyCell])) {}

impl ReplyCell {
    /// Returns the caller and the callee of the call. In a model, all cells share one such value.
    pub(super) fn edge(&self) -> &'static AtomicCallEdge {
        thread_local! {
            static EDGE: &'static AtomicCallEdge = Box::leak(Box::new(AtomicCallEdge::new()));
        }
        EDGE.with(|edge| *edge)
    }
}

impl Chunk {
    pub(super) fn touch(&self) {}

    pub(super) fn was_touched(&self, _: u64) -> bool {
        false
    }
}
