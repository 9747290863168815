//! Pure: the protocols between the nodes of a cluster, without sockets, clocks or tasks.
//!
//! Unlike `quinn-proto`, this is not a crate of its own, because its dependencies would not prove
//! that it is pure:
//!
//! - It encodes types of `noex-core`, which depends on tokio. `Signal` can't move to a third crate,
//!   because a message carries its flow control state. A second, plain type would need a conversion
//!   for each message.
//! - Clocks, threads, locks and maps with a random order are in `std`. So `tests/tidy` would still
//!   be needed, and `no_std` would also exclude `Instant`.
//!
//! More than 150 items would become public, among them the keys of the handshake. Membership alone
//! needs only four plain types, so it could become a crate if another program wants the failure
//! detector.

pub(crate) mod backoff;
pub(crate) mod outages;
pub(crate) mod idleness;
pub(crate) mod handshake_limits;
pub(crate) mod handshake;
pub(crate) mod wire;
pub(crate) mod flow;
#[expect(
    missing_docs,
    unnameable_types,
    clippy::exhaustive_enums,
    clippy::exhaustive_structs,
    reason = "only the simulator uses it from outside this crate, and it must match every variant"
)]
pub(crate) mod membership;
pub(crate) mod paths;
