//! `HasLog`: a durable server with a log.

use noex_core::Wire;

use crate::GenServer;

/// A durable server with a log. The log is a sequence of numbered entries that are committed
/// together with the server's state, but are not part of the state.
///
/// `#[noex::server(durable, log = Entry)]` implements this. A server that implements `GenServer` by
/// hand also needs [`StateCodec::with_log`](crate::StateCodec::with_log).
///
/// # Examples
/// ```
/// use noex::prelude::*;
///
/// #[derive(Serialize, Deserialize)]
/// struct Chat;
///
/// #[noex::server(entity, durable, protocol = "chat", log = String)]
/// impl Chat {
///     fn init(_room: u64) -> Self {
///         Self
///     }
///
///     #[call]
///     fn say(&self, text: String, cx: &mut Context<Self>) -> u64 {
///         cx.append(text)
///     }
/// }
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` has no log",
    note = "add `durable` and `log = Entry`, with the type of its entries, to #[noex::server]"
)]
pub trait HasLog: GenServer {
    /// The type of the entries. Entries are stored without a format version, so this type must be
    /// able to decode every stored entry.
    type Entry: Wire;
}
