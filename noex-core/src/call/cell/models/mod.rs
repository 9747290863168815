//! Loom models of the reply cell: they explore all interleavings of the threads that use a cell.
//!
//! Each model ends with [`Call::is_over`](call::Call::is_over), which checks that everything was
//! dropped once and that the cell was recycled once. Loom itself finds accesses to a cell, a waker
//! or a body that belongs to another thread, and callers that are never woken.

mod call;
mod sides;
mod uses;
