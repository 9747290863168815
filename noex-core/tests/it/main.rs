//! Tests of the public interface: processes, links, monitors and calls, on one node and on several.

#![expect(clippy::unwrap_used, reason = "test helpers may panic")]

mod calls;
mod congestion;
mod forwarding;
mod mailbox;
mod propagator;
mod relations;
mod sets;
mod shapes;
mod shutdown;
mod threads;
mod timers;
