//! `HasKey`: how an entity asks for its own key.

use noex_core::Wire;

use crate::{Context, GenServer};

/// An entity: a server that is addressed by a key. Implemented by `#[noex::server(entity)]`.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not an entity, so it has no key",
    note = "add `entity` to its #[noex::server(…)]"
)]
pub trait HasKey: GenServer {
    /// The first parameter of `init`.
    type Key: Wire;
}

/// Methods of entities.
impl<S: GenServer> Context<S> {
    /// Returns this entity's key, as it was passed to `init`, so that you don't need to keep a copy
    /// in the state.
    ///
    /// # Panics
    /// Panics if the server was started with `start` rather than by its key.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
    ///
    /// struct Room;
    ///
    /// #[noex::server(entity)]
    /// impl Room {
    ///     fn init(_name: String) -> Self {
    ///         Self
    ///     }
    ///
    ///     #[call]
    ///     fn greet(&self, cx: &mut Context<Self>) -> String {
    ///         format!("Welcome to the {}", cx.key())
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// Room::host(()).await?;
    /// assert_eq!(Room::of("lobby").greet().await?, "Welcome to the lobby");
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn key(&self) -> S::Key
    where
        S: HasKey,
    {
        let key = self.process().encoded_key();
        let key = key.expect("an entity is started by its key").decode();
        key.expect("the entity has started with this key")
    }
}
