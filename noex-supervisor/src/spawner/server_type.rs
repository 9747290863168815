//! `ServerType`: a server type that a node can start for other nodes.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use noex_core::codec::{decode_value, encode_state_within};
use noex_core::{CallError, LocalNode, Pid, Wire};
use noex_gen_server::{GenServer, Start, StartError};
use noex_registry::Global;

use super::boundary::Boundary;
use super::{ChildRequest, RemoteStart};
use crate::supervisor::taken_name::FailedStart;

/// How long the `init` of a server may take.
pub(super) const INIT_TIMEOUT: Duration = Duration::from_secs(30);

/// A server type that a node can start for other nodes.
pub struct ServerType {
    pub(super) protocol: fn() -> &'static str,
    /// Starts a server with these encoded `Args`.
    pub(super) start: fn(&LocalNode, &[u8]) -> Starting,
    /// Prepares the start of a remote child.
    pub(super) start_child: fn(&LocalNode, &ChildRequest) -> Prepared,
}

inventory::collect!(ServerType);

type Starting = Pin<Box<dyn Future<Output = Result<Pid, StartError>> + Send>>;

type Prepared = Result<Box<dyn ChildStart>, CallError>;

/// The [`Start`] of a server of any type.
pub(super) trait ChildStart: Send {
    fn poll_started(&mut self, cx: &mut Context<'_>) -> Poll<Result<Pid, FailedStart>>;

    /// Returns the process while its `init` runs.
    fn pid(&self) -> Option<Pid>;
}

impl<S: GenServer> ChildStart for Start<S> {
    fn poll_started(&mut self, cx: &mut Context<'_>) -> Poll<Result<Pid, FailedStart>> {
        Poll::Ready(match ready!(Pin::new(&mut *self).poll(cx)) {
            Ok(server) => Ok(server.pid()),
            Err(error) => Err(FailedStart::new(error, self.take_refused_name())),
        })
    }

    fn pid(&self) -> Option<Pid> {
        self.starting_pid()
    }
}

impl ServerType {
    /// Describes the server type `S`.
    #[must_use]
    pub const fn of<S: RemoteStart>() -> Self {
        Self {
            protocol: S::type_name,
            start: start::<S>,
            start_child: start_child::<S>,
        }
    }
}

impl fmt::Debug for ServerType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ServerType({})", (self.protocol)())
    }
}

fn start<S: RemoteStart>(node: &LocalNode, args: &[u8]) -> Starting {
    let args = {
        // Enter the node, because server references in the arguments are bound to the current node
        // when they are decoded.
        let _inside = node.enter_block();
        decode_args(args)
    };
    let start = args.map(|args| S::start_here(args).on(node).timeout(INIT_TIMEOUT));
    Box::pin(async move { Ok(start.map_err(StartError::Node)?.await?.pid()) })
}

fn start_child<S: RemoteStart>(node: &LocalNode, request: &ChildRequest) -> Prepared {
    let _inside = node.enter_block();
    let mut start = S::start_here(decode_args(&request.args)?).name(Boundary);
    if let Some(name) = &request.name {
        start = start.first_name(Global(name.clone()));
    }
    Ok(Box::new(start.on(node).link_with(request.parent)))
}

/// Encodes arguments in the same format as messages: MessagePack with named fields.
pub(crate) fn encode_args<T: Wire>(args: &T, limit: usize) -> Result<Vec<u8>, CallError> {
    encode_state_within(args, limit).map(Vec::from)
}

fn decode_args<T: Wire>(bytes: &[u8]) -> Result<T, CallError> {
    decode_value(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_that_are_no_arguments_are_refused() {
        let bytes = encode_args(&"text".to_owned(), usize::MAX).unwrap();
        assert!(matches!(
            decode_args::<u32>(&bytes),
            Err(CallError::Codec(_))
        ));
    }
}
