//! `LocalReplyTo` and `CallLocal`: both ends of a call whose reply stays on its node.

use std::fmt;

use noex_core::codec::NodeLocal;
use noex_gen_server::{Call, CallError, Dest, GenServer, ReplyTo};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::local_call::LocalCall;
use crate::private::{refuse_decode, refuse_encode};

/// Like [`ReplyTo`], but the reply can be of any `Send` type, because it never leaves the node.
///
/// Put this handle in a [`LocalMessage`](crate::gen_server::LocalMessage), and make the call with
/// [`call_local`](CallLocal::call_local). Sending a message that contains this handle to another
/// node fails with [`CallError::LocalOnly`].
///
/// With [`#[noex::server]`](macro@crate::server), a `#[call(reply_later)]` handler takes this handle
/// instead of returning a value.
///
/// # Examples
/// You can also make the call with a function that provides a `ReplyTo`, such as
/// [`GenServer::call_many`]. Convert the `ReplyTo` to a `LocalReplyTo` with `into`. The reply then
/// arrives wrapped in a [`NodeLocal`].
/// ```
/// use std::time::Instant;
///
/// use noex::gen_server::LocalReplyTo;
/// use noex::prelude::*;
///
/// struct Clock;
///
/// impl GenServer for Clock {
///     type Args = ();
///     type Call = LocalReplyTo<Instant>;
///     type Cast = ();
///
///     async fn init((): (), _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
///         Ok(Self)
///     }
///
///     async fn handle_call(&mut self, reply: Self::Call, _cx: &mut Context<Self>) -> Flow {
///         reply.send(Instant::now());
///         Flow::Continue
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let _node = Node::start_local().await;
/// let clocks = [Clock::start(()).await?, Clock::start(()).await?];
/// let times = Clock::call_many(&clocks, |reply| reply.into()).await;
/// assert!(times.replies.iter().all(|(_, time)| time.0 <= Instant::now()));
/// # assert_eq!(times.replies.len(), 2);
/// # Ok(())
/// # }
/// ```
pub struct LocalReplyTo<R: Send + 'static>(ReplyTo<NodeLocal<R>>);

impl<R: Send + 'static> LocalReplyTo<R> {
    /// Sends the reply; see [`ReplyTo::send`].
    #[inline]
    pub fn send(self, reply: R) {
        self.0.send(NodeLocal(reply));
    }

    /// Fails the call with `error`; see [`ReplyTo::fail`].
    pub fn fail(self, error: CallError) {
        self.0.fail(error);
    }
}

impl<R: Send + 'static> From<ReplyTo<NodeLocal<R>>> for LocalReplyTo<R> {
    fn from(reply: ReplyTo<NodeLocal<R>>) -> Self {
        Self(reply)
    }
}

impl<R: Send + 'static> From<LocalReplyTo<R>> for ReplyTo<NodeLocal<R>> {
    fn from(reply: LocalReplyTo<R>) -> Self {
        reply.0
    }
}

impl<R: Send + 'static> Serialize for LocalReplyTo<R> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        refuse_encode(serializer)
    }
}

impl<'de, R: Send + 'static> Deserialize<'de> for LocalReplyTo<R> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        refuse_decode(deserializer)
    }
}

impl<R: Send + 'static> fmt::Debug for LocalReplyTo<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LocalReplyTo")
    }
}

/// Adds [`call_local`](Self::call_local) to every kind of server address.
///
/// To call a server by name or by pid, specify the server type, as in
/// `Engine::at("engine").call_local(…)`.
///
/// This trait is not in the prelude, because its method would conflict with a server's own call if
/// that call were also named `call_local`.
pub trait CallLocal<S: GenServer>: Dest<S> {
    /// Like [`GenServer::call`], but for a message that contains a [`LocalReplyTo`]. For an
    /// example, see [`LocalMessage`](crate::gen_server::LocalMessage).
    ///
    /// # Delivery
    /// At most once. If the server is on another node, the call is not sent, and fails with
    /// [`CallError::LocalOnly`].
    ///
    /// # Cancel safety
    /// Dropping the future cancels the call. If the request is still in the mailbox, the server
    /// skips it.
    #[expect(clippy::type_complexity, reason = "an alias can't name the closure")]
    fn call_local<R, F>(
        &self,
        make: F,
    ) -> LocalCall<Call<S, NodeLocal<R>, &Self, impl FnOnce(ReplyTo<NodeLocal<R>>) -> S::Call + Send>>
    where
        R: Send + 'static,
        F: FnOnce(LocalReplyTo<R>) -> S::Call + Send,
    {
        S::call(self, move |reply| make(LocalReplyTo(reply))).into()
    }
}

impl<S: GenServer, D: Dest<S>> CallLocal<S> for D {}
