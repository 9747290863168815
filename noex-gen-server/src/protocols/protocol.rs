//! `Protocol`: messages that servers of several types accept.

use std::fmt;

use noex_core::call::Inbound;
use noex_core::{CallError, Wire};

use super::protocol_ref::Remote;
use super::protocol_target;
use crate::GenServer;
use crate::run::request::protocol_of;
use crate::run::traced::Work;

/// A set of messages that servers of different types can accept. Put `#[noex::protocol]` on a trait
/// to generate an implementation.
///
/// The implementing type only serves as a name for the protocol, as in
/// [`ProtocolRef<dyn Store>`](super::ProtocolRef). It is never instantiated, so it can be a trait
/// object type or an empty enum.
///
/// # Examples
/// ```
/// use noex::gen_server::Protocol;
/// use noex::prelude::*;
///
/// enum Store {}
///
/// #[derive(Serialize, Deserialize)]
/// enum StoreCall {
///     Get(String, ReplyTo<Option<u64>>),
/// }
///
/// impl Protocol for Store {
///     type Call = StoreCall;
///     type Cast = ();
///     const NAME: &'static str = "store";
/// }
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a protocol",
    label = "this trait is not marked as a protocol",
    note = "add `#[noex::protocol]` to the trait"
)]
pub trait Protocol: 'static {
    /// The calls of the protocol.
    type Call: Wire;
    /// The casts of the protocol.
    type Cast: Wire;
    /// The name that identifies the protocol on the wire. Messages carry a hash of it.
    const NAME: &'static str;

    /// Whether the path of the type, which has its parameters, replaces [`NAME`](Self::NAME).
    #[doc(hidden)]
    const IS_GENERIC: bool = false;

    /// Whether no message of this protocol can leave its node.
    #[doc(hidden)]
    const IS_LOCAL_PROTOCOL: bool = false;
}

/// A server that accepts messages of the protocol `P` by converting them to its own message types.
///
/// `#[noex::server(implements(Store))]` implements this trait. Without the macro, implement it by
/// hand, and also list the protocol in [`GenServer::protocols`].
///
/// # Examples
/// In this example, a basket server accepts the `Countable` [`Protocol`]. The protocol has a single
/// call, which returns a count, and has no casts:
/// ```
/// use noex::gen_server::{Accepted, Accepts, ProtocolRef};
/// use noex::prelude::*;
/// # use noex::gen_server::Protocol;
/// # enum Countable {}
/// # impl Protocol for Countable {
/// #     type Call = ReplyTo<u64>;
/// #     type Cast = ();
/// #     const NAME: &'static str = "countable";
/// # }
///
/// #[derive(Serialize, Deserialize)]
/// enum BasketCall {
///     Count(ReplyTo<u64>),
///     Empty(ReplyTo<()>),
/// }
///
/// struct Basket(u64);
///
/// impl GenServer for Basket {
///     type Args = u64;
///     type Call = BasketCall;
///     type Cast = ();
/// #     async fn init(count: u64, _: &mut Context<Self>) -> Result<Self, ExitReason> {
/// #         Ok(Self(count))
/// #     }
/// #     async fn handle_call(&mut self, call: BasketCall, _: &mut Context<Self>) -> Flow {
/// #         match call {
/// #             BasketCall::Count(reply) => reply.send(self.0),
/// #             BasketCall::Empty(reply) => reply.send(()),
/// #         }
/// #         Flow::Continue
/// #     }
///
///     fn protocols() -> &'static [Accepted<Self>] {
///         const { &[Accepted::of::<Countable>()] }
///     }
///
///     // Optional: names the calls in metrics and in detailed errors.
///     fn call_name(call: &BasketCall) -> &'static str {
///         match call {
///             BasketCall::Count(_) => "count",
///             BasketCall::Empty(_) => "empty",
///         }
///     }
/// }
///
/// impl Accepts<Countable> for Basket {
///     fn wrap_call(count: ReplyTo<u64>) -> BasketCall {
///         BasketCall::Count(count)
///     }
///
///     fn wrap_cast((): ()) {}
///
///     fn unwrap_cast((): ()) -> Option<()> {
///         Some(())
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let _node = Node::start_local().await;
/// let basket = Basket::start(3).await?;
/// let countable = ProtocolRef::<Countable>::from_pid(basket.pid());
/// assert_eq!(countable.call(|reply| reply).await?, 3);
///
/// basket.stop().await?;
/// let failure = basket.call(BasketCall::Empty).detailed().await.unwrap_err();
/// assert_eq!(failure.message(), "empty");
/// # Ok(())
/// # }
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not accept the protocol `{P}`",
    label = "this server does not accept the protocol",
    note = "add the protocol to `#[noex::server(implements(…))]` on the impl block of `{Self}`"
)]
pub trait Accepts<P: Protocol + ?Sized>: GenServer {
    /// Converts a protocol call to this server's call type.
    fn wrap_call(call: P::Call) -> Self::Call;

    /// Converts a protocol cast to this server's cast type.
    fn wrap_cast(cast: P::Cast) -> Self::Cast;

    /// Converts one of this server's casts back to the protocol's cast type, so that a
    /// [`CastError`](crate::CastError) can return the message to its sender. Returns `None` for
    /// casts that don't belong to the protocol.
    fn unwrap_cast(cast: Self::Cast) -> Option<P::Cast>;
}

/// A protocol that a server accepts in addition to its own messages; see [`GenServer::protocols`].
///
/// # Examples
/// ```
/// use noex::gen_server::{Accepted, Accepts, Protocol};
///
/// /// The protocols of a server that accepts two of them.
/// fn both<P: Protocol, Q: Protocol, S: Accepts<P> + Accepts<Q>>() -> [Accepted<S>; 2] {
///     [Accepted::of::<P>(), Accepted::of::<Q>()]
/// }
/// ```
pub struct Accepted<S: GenServer> {
    number: fn() -> u64,
    call: fn(Inbound) -> Result<S::Call, CallError>,
    cast: fn(Inbound) -> Result<S::Cast, CallError>,
    register: fn(),
}

impl<S: GenServer> Accepted<S> {
    /// Returns the entry for the protocol `P`, to be listed in [`GenServer::protocols`].
    #[must_use]
    pub const fn of<P: Protocol + ?Sized>() -> Self
    where
        S: Accepts<P>,
    {
        Self {
            number: protocol_of::<Remote<P>>,
            call: |inbound| inbound.decode().map(S::wrap_call),
            cast: |inbound| inbound.decode().map(S::wrap_cast),
            register: protocol_target::register::<P, S>,
        }
    }

    /// Registers the server type, so that references to its protocols can find servers by pid.
    pub(crate) fn register_all() {
        let mut protocols = S::protocols();
        while let [accepted, rest @ ..] = protocols {
            (accepted.register)();
            protocols = rest;
        }
    }
}

impl<S: GenServer> fmt::Debug for Accepted<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Accepted({:016x})", (self.number)())
    }
}

/// Decodes messages from other nodes: the server's own, or those of a protocol.
pub(crate) enum Decoder<S: GenServer> {
    Own,
    Accepted(&'static Accepted<S>),
}

impl<S: GenServer> Decoder<S> {
    /// Returns the decoder for messages with the protocol id `number`.
    #[inline]
    pub(crate) fn find(number: u64) -> Option<Self> {
        if number == protocol_of::<S>() {
            return Some(Self::Own);
        }
        let mut others = S::protocols();
        while let [other, rest @ ..] = others {
            if (other.number)() == number {
                return Some(Self::Accepted(other));
            }
            others = rest;
        }
        None
    }

    #[inline]
    pub(crate) fn decode(self, inbound: Inbound) -> Result<Work<S>, CallError> {
        if inbound.is_call() {
            let call = match self {
                Self::Own => inbound.decode(),
                Self::Accepted(accepted) => (accepted.call)(inbound),
            };
            return match call {
                Ok(call) => Ok(Work::Call(call)),
                Err(error) => Err(error),
            };
        }
        let cast = match self {
            Self::Own => inbound.decode(),
            Self::Accepted(accepted) => (accepted.cast)(inbound),
        };
        match cast {
            Ok(cast) => Ok(Work::Cast(cast)),
            Err(error) => Err(error),
        }
    }
}
