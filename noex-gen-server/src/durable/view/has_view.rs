//! `HasView`: a durable server with a view.

use noex_core::Wire;
use serde::Serialize;

use super::View;
use crate::GenServer;
use crate::versions::contained;

/// A durable server with a view: a summary of its state, which is stored as JSON in the same
/// commits, so that queries can find the server.
///
/// Marking a method with `#[view]` implements this trait. A server that implements `GenServer` by
/// hand also needs [`StateCodec::with_view`](crate::StateCodec::with_view).
///
/// A view is *bad* if it panics, has a map with keys that are not strings or numbers, is nested
/// more than 100 levels deep, is larger than 256 KiB, or is rejected by an index. A commit with a
/// bad view is not stored, and its server exits. A stored state with a bad view still loads, and
/// has the view `null` until a change gives it a good one. The character NUL is stored as U+FFFD,
/// because PostgreSQL does not allow it in JSON.
///
/// # Examples
/// ```
/// use noex::prelude::*;
///
/// #[derive(Serialize, Deserialize)]
/// struct Order {
///     items: Vec<String>,
///     is_paid: bool,
/// }
///
/// #[derive(Serialize, Deserialize)]
/// struct Summary {
///     is_paid: bool,
/// }
///
/// #[noex::server(entity, durable, protocol = "order")]
/// impl Order {
///     fn init(_id: u64) -> Self {
///         Self { items: Vec::new(), is_paid: false }
///     }
///
///     #[view]
///     fn view(&self) -> Summary {
///         Summary { is_paid: self.is_paid }
///     }
/// }
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` has no view",
    note = "add `#[view] fn view(&self) -> Summary` to its #[noex::server(durable)] block"
)]
pub trait HasView: GenServer {
    /// The key of the entity, or `String` for the name of a server.
    type Key: Wire;
    /// The type of the view.
    type View: Serialize;

    /// Returns the view. It must depend only on the stored fields, and have no side effects.
    fn view(&self) -> Self::View;
}

/// Returns the view of `state` as it is stored, or why it is bad.
pub(crate) fn view_of<S: HasView>(state: &S) -> Result<View, String> {
    contained(|| View::of(&state.view())).map_err(|panic| format!("its view {panic}"))?
}
