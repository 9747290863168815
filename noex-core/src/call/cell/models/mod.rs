//! Loom models of the reply cell: they explore all interleavings of the threads that use a cell.
//!
//! Each model ends with [`Call::is_over`](call::Call::is_over), which checks that everything was
//! dropped once and that the cell was recycled once. Loom itself finds accesses to a cell, a waker
//! or a body that belongs to another thread, and callers that are never woken.
//!
//! Models with three threads and a change of the waker are limited to three preemptions, unless
//! `LOOM_MAX_PREEMPTIONS` is 4 or more. The state of the sweep is not modelled: it assumes that
//! other threads see a plain store within one tick. These commands run all models, and miri:
//!
//! ```sh
//! RUSTFLAGS="--cfg noex_loom" CARGO_TARGET_DIR=target/loom \
//!     cargo test -p noex-core --lib --release loom_
//! cargo +nightly miri test -p noex-core --lib call::cell
//! ```

mod call;
mod sides;
mod uses;
