//! `Connect`: the request for a connection, which can be sent any number of times.

use std::fmt;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::time::Duration;

use noex_core::{CallError, LocalNode, ReplyTo, Wire};
use serde::{Deserialize, Serialize};

use super::Connection;
use super::opening::{Answer, Opening, Refusal, Request, Server};
use crate::connections::ClientId;
use crate::durable::{BoxFuture, is_durable};
use crate::{CallIfExists, Dest, GenServer};

/// It outlasts the move after a crash.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(30);

/// A future that opens a [`Connection`]. Returned by the client method that is generated for a
/// `#[connect]` handler. If the handler returns `Result<T, E>`, then `O` is
/// `Result<Connection<T>, E>`.
///
/// # Delivery
/// The handler can run any number of times, because the request is retried if the server crashes or
/// moves to another node.
///
/// # Errors
/// Fails with the same errors as a [`Call`](crate::Call). The default timeout is 30 s.
///
/// # Cancel safety
/// If the future is dropped, the client does not remain in the server's connection list.
#[must_use = "a connection is not opened unless this is awaited"]
pub struct Connect<T, O = Connection<T>> {
    pub(super) request: Arc<dyn Request<T>>,
    timeout: Duration,
    output: fn(Result<Connection<T>, Refusal>) -> O,
}

impl<T: Wire + Clone, O> Connect<T, O> {
    /// Sets how long to wait for the first snapshot. The default is 30 s.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Connects to an entity only if it has a state, and returns `None` otherwise; see
    /// [`Call::if_exists`](crate::Call::if_exists). A reconnect does not create the entity either:
    /// if the entity is gone and is not durable, the connection ends with [`CallError::NoProcess`].
    ///
    /// # Errors
    /// See [`Connect`].
    pub async fn if_exists(self) -> Result<Option<O>, CallError> {
        self.open(true).await
    }

    async fn open(self, if_exists: bool) -> Result<Option<O>, CallError> {
        let node = LocalNode::current().ok_or(CallError::NoNode)?;
        let opening = Opening {
            node,
            request: self.request,
            if_exists,
        };
        let connected = match opening.first(self.timeout).await? {
            Answer::Accepted(opened) => Ok(Connection::new(opening, opened)),
            Answer::Refused(refusal) => Err(refusal),
            Answer::Absent => return Ok(None),
        };
        Ok(Some((self.output)(connected)))
    }
}

impl<T: Wire + Clone, O: 'static> IntoFuture for Connect<T, O> {
    type Output = Result<O, CallError>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { self.open(false).await?.ok_or(CallError::NoProcess) })
    }
}

impl<T, O> fmt::Debug for Connect<T, O> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connect").finish_non_exhaustive()
    }
}

/// The error in the reply of a handler that can't refuse. So a later version of it can.
#[derive(Debug, Serialize, Deserialize)]
#[expect(clippy::exhaustive_enums, reason = "it has no values")]
pub enum NoRefusal {}

/// Names the parts of the `Result` of a `#[connect]` handler, which may be an alias.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is named like a `Result`, but is none",
    note = "give it another name with `use … as`"
)]
pub trait Refusable {
    /// The snapshot.
    type Value;
    /// The refusal.
    type Error;
}

impl<T, E> Refusable for Result<T, E> {
    type Value = T;
    type Error = E;
}

/// Builds the call of a `#[connect]` handler from its arguments `A`.
type Make<S, A, T, E> = fn(A, ClientId, ReplyTo<Result<T, E>>) -> <S as GenServer>::Call;

/// Returns the request for a handler that can't refuse.
pub fn connect<S, D, A, T>(to: D, arguments: A, make: Make<S, A, T, NoRefusal>) -> Connect<T>
where
    S: GenServer,
    D: Dest<S> + Send + Sync + 'static,
    A: Clone + Send + Sync + 'static,
    T: Wire,
{
    Connect {
        request: Arc::new(Typed::<S, D, A, T, NoRefusal> {
            to,
            arguments,
            make,
        }),
        timeout: TIMEOUT_DEFAULT,
        output: without_refusal,
    }
}

/// Returns the request for a handler that returns a `Result`.
pub fn connect_or_refusal<S, D, A, T, E>(
    to: D,
    arguments: A,
    make: Make<S, A, T, E>,
) -> Connect<T, Result<Connection<T>, E>>
where
    S: GenServer,
    D: Dest<S> + Send + Sync + 'static,
    A: Clone + Send + Sync + 'static,
    T: Wire,
    E: Wire,
{
    Connect {
        request: Arc::new(Typed::<S, D, A, T, E> {
            to,
            arguments,
            make,
        }),
        timeout: TIMEOUT_DEFAULT,
        output: with_refusal,
    }
}

fn without_refusal<T>(connected: Result<Connection<T>, Refusal>) -> Connection<T> {
    connected.expect("`NoRefusal` has no values")
}

fn with_refusal<T, E: Wire>(connected: Result<Connection<T>, Refusal>) -> Result<Connection<T>, E> {
    connected.map_err(|refusal| *refusal.downcast().expect("the request has this error"))
}

struct Typed<S: GenServer, D, A, T: Wire, E: Wire> {
    to: D,
    arguments: A,
    make: Make<S, A, T, E>,
}

impl<S, D, A, T, E> Request<T> for Typed<S, D, A, T, E>
where
    S: GenServer,
    D: Dest<S> + Send + Sync,
    A: Clone + Send + Sync,
    T: Wire,
    E: Wire,
{
    fn server(&self) -> Server {
        let address = (S::protocol(), self.to.addressee().address);
        Server {
            hash: BuildHasherDefault::<DefaultHasher>::new().hash_one(address),
            is_process: self.to.is_process(),
            is_durable: const { is_durable::<S>() },
        }
    }

    fn send(
        &self,
        client: ClientId,
        if_exists: bool,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Answer<T>, CallError>> {
        Box::pin(async move {
            let make = |reply| (self.make)(self.arguments.clone(), client, reply);
            let call = S::call(&self.to, make).timeout(timeout);
            let reply = if if_exists && self.to.as_entity().is_some() {
                CallIfExists::new(call).await?
            } else {
                Some(call.await?)
            };
            Ok(match reply {
                Some(Ok(snapshot)) => Answer::Accepted(snapshot),
                Some(Err(refusal)) => Answer::Refused(Box::new(refusal)),
                None => Answer::Absent,
            })
        })
    }
}
