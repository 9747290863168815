//! `HasView`: a durable server with a view.

use noex_core::Wire;
use serde::Serialize;

use super::View;
use crate::GenServer;
use crate::versions::contained;

/// A durable server with a view. A view is a summary of the server's state that queries can use to
/// find the server. It is stored as JSON in the same commit as the state.
///
/// Marking a method with `#[view]` implements this trait. A server that implements `GenServer` by
/// hand also needs [`StateCodec::with_view`](crate::StateCodec::with_view).
///
/// A view is invalid in any of these cases:
///
/// - Computing the view panics.
/// - The view contains a map with keys other than strings or numbers.
/// - The view is nested more than 100 levels deep, or is larger than 256 KiB.
/// - An index rejects the view.
///
/// If the view is invalid, the commit is not stored, and the server exits. A state that is already
/// stored still loads even if its view is invalid. The view is then `null` until a state change
/// produces a valid view.
///
/// The NUL character is stored as U+FFFD, because PostgreSQL does not allow it in JSON.
///
/// # What queries see
/// SQL sees `null` instead of NaN or infinity. `Store::views` returns the original values.
///
/// Until a stored view is updated, SQL sees the old view, or none if the `#[view]` method is new.
/// `Store::view` and `Store::views` do too, unless the view's fields have changed, in which case
/// they compute the new view from the state.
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
    /// The type of the entity's key, or `String` for a named server.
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
