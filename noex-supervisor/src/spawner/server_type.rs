//! `ServerType`: a server type that a node can start for other nodes.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use noex_core::codec::{decode_value, encode_state};
use noex_core::{CallError, LocalNode, Pid, Wire};
use noex_gen_server::{GenServer, StartError};

/// How long the `init` of a server may take.
pub(super) const INIT_TIMEOUT: Duration = Duration::from_secs(30);

/// A server type that a node can start for other nodes.
pub struct ServerType {
    pub(super) protocol: fn() -> &'static str,
    /// Starts a server with these encoded `Args`.
    pub(super) start: fn(&LocalNode, &[u8]) -> Starting,
}

inventory::collect!(ServerType);

type Starting = Pin<Box<dyn Future<Output = Result<Pid, StartError>> + Send>>;

impl ServerType {
    /// Describes the server type `S`.
    #[must_use]
    pub const fn of<S: GenServer<Args: Wire>>() -> Self {
        Self {
            protocol: S::protocol,
            start: start::<S>,
        }
    }
}

impl fmt::Debug for ServerType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ServerType({})", (self.protocol)())
    }
}

fn start<S: GenServer<Args: Wire>>(node: &LocalNode, args: &[u8]) -> Starting {
    let args = {
        // Enter the node, because server references in the arguments are bound to the current node
        // when they are decoded.
        let _inside = node.enter();
        decode_args(args)
    };
    let start = args.map(|args| S::start(args).on(node).timeout(INIT_TIMEOUT));
    Box::pin(async move { Ok(start.map_err(StartError::Node)?.await?.pid()) })
}

/// Encodes arguments in the same format as messages: MessagePack with named fields.
pub(super) fn encode_args<T: Wire>(args: &T) -> Result<Vec<u8>, CallError> {
    encode_state(args).map(Vec::from)
}

fn decode_args<T: Wire>(bytes: &[u8]) -> Result<T, CallError> {
    decode_value(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_that_are_no_arguments_are_refused() {
        let bytes = encode_args(&"text".to_owned()).unwrap();
        assert!(matches!(
            decode_args::<u32>(&bytes),
            Err(CallError::Codec(_))
        ));
    }
}
