//! `#[noex::protocol]`: turns a trait into a protocol, a set of messages that servers of several
//! types accept.
//!
//! ```text
//!   trait Store ──► Declaration ──► the trait as it was, without the markers
//!                                   StoreCall, StoreCast           messages
//!                                   impl Protocol for dyn Store
//!                                   StoreRef                       reference
//!                                   impl CastWaitDest for StoreRef waiting_casts
//!                                   macro Store!                   carrier
//!
//!   #[noex::server(implements(Store))] ──► Store! { the server } ──► implement! { both }
//!                                                  impl Accepts<dyn Store> for MemoryStore
//! ```
//!
//! The macro of a server can't see the trait. Therefore the trait comes with a macro of the same
//! name, the carrier. It passes the source of the trait and of the server to `implement!`, which
//! matches each message with its handler.

mod expand;
mod declaration;
mod messages;
mod reference;
mod waiting_casts;
mod carrier;
mod implement;

pub(crate) use expand::expand;
pub(crate) use implement::implement;
