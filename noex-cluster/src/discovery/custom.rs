//! `Discovery`: a source of addresses at which other nodes may listen.

use std::error::Error;
use std::fmt;
use std::net::SocketAddr;
use std::pin::Pin;

/// The error that a [`Discovery`] source returns. The node logs this error.
pub type DiscoveryError = Box<dyn Error + Send + Sync>;

/// A source of addresses at which other nodes might be listening.
///
/// The source is queried at startup, and then repeatedly for as long as the node runs. After a
/// successful query, the node waits for the
/// [`discovery_interval`](crate::ClusterConfig::discovery_interval) before querying again. After a
/// failed query, it waits for the reconnect delay instead. Only one query runs at a time.
///
/// It is fine for the source to return addresses that don't belong to a cluster member, because the
/// handshake filters them out. The local node skips its own address and the addresses of nodes that
/// it already knows. If the source stops returning an address, the local node stops dialling that
/// address, but any node that was already found there remains a member of the cluster.
///
/// The `Debug` output identifies the source in the log, so it must not contain any secret.
///
/// # Examples
/// This source reads one address per line from a file that another program keeps up to date:
/// ```
/// use std::net::SocketAddr;
/// use std::path::PathBuf;
///
/// use noex::cluster::{ClusterConfig, Discovery, DiscoveryError};
///
/// #[derive(Debug)]
/// struct Listed(PathBuf);
///
/// impl Discovery for Listed {
///     async fn addresses(&self) -> Result<Vec<SocketAddr>, DiscoveryError> {
///         let list = std::fs::read_to_string(&self.0)?;
///         Ok(list.lines().map(str::parse).collect::<Result<_, _>>()?)
///     }
/// }
///
/// let config = ClusterConfig::new("worker").discovery(Listed("nodes.txt".into()));
/// # config.validate().unwrap();
/// ```
pub trait Discovery: fmt::Debug + Send + Sync + 'static {
    /// Returns the addresses at which nodes might currently be listening.
    ///
    /// At most 256 addresses are used. The future runs on the runtime in which the node was
    /// started.
    ///
    /// # Errors
    /// An implementation can return any error. If this method fails, panics or returns an empty
    /// list, the node keeps using the previous addresses.
    ///
    /// # Cancel safety
    /// The future is dropped if it takes longer than 30 seconds, or when the node leaves the
    /// cluster.
    fn addresses(&self) -> impl Future<Output = Result<Vec<SocketAddr>, DiscoveryError>> + Send;
}

/// The boxed future of [`Discovery::addresses`].
pub(crate) type Addresses<'d> =
    Pin<Box<dyn Future<Output = Result<Vec<SocketAddr>, DiscoveryError>> + Send + 'd>>;

/// An object-safe form of [`Discovery`].
pub(crate) trait DynDiscovery: fmt::Debug + Send + Sync {
    /// See [`Discovery::addresses`].
    fn query(&self) -> Addresses<'_>;
}

impl<D: Discovery> DynDiscovery for D {
    fn query(&self) -> Addresses<'_> {
        Box::pin(self.addresses())
    }
}
