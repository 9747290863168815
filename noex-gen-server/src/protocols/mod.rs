//! Protocols: messages that servers of several types accept, and references that don't depend on
//! the type of the server.
//!
//! ```text
//!   ServerRef<Memory> ─┐                           ┌► Process<Request<Memory>>   typed message
//!   ServerRef<Disk>   ─┴► ProtocolRef<dyn Store> ──┼► Process<Request<Disk>>     typed message
//!                         a pid, and a             └► another node: an encoded message with the
//!                         `ProtocolTarget` if         id of the protocol, which `Accepted`
//!                         the server is local         decodes there
//! ```

mod protocol;
mod protocol_target;
mod pool;
mod protocol_ref;
mod call;
mod cast_wait;

pub use call::ProtocolCall;
pub use cast_wait::ProtocolCastWait;
pub use protocol::{Accepted, Accepts, Protocol};
pub use protocol_ref::ProtocolRef;

pub(crate) use protocol::Decoder;
