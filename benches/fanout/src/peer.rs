//! `Peer`: a way to publish from one process to readers in another.

use std::net::SocketAddr;

use fanout::free_addr;
use harness::arg;
use noex::Bytes;
use serde::{Deserialize, Serialize};

pub trait Peer: Send + Sync + 'static {
    const NAME: &'static str;
    type Reader: Send;

    /// Starts the part of this process. After that, a worker can connect to the first process.
    fn start(role: Role) -> impl Future<Output = Self> + Send;
    /// Starts the owners of these topics in this process, if the peer has owners.
    fn own(&self, _topics: impl Iterator<Item = String> + Send) -> impl Future<Output = ()> + Send {
        async {}
    }
    /// Waits until the two processes are connected, and the other knows of the readers of this one.
    fn settled(&self) -> impl Future<Output = ()> + Send;
    fn publish(&self, topic: &str, value: &Value);
    fn reader(&self, topic: &str) -> impl Future<Output = Self::Reader> + Send;
    /// Returns the next value that has arrived. The workload counts those that are missing.
    fn recv(reader: &mut Self::Reader) -> impl Future<Output = Option<Value>> + Send;
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Value {
    pub ends_burst: bool,
    /// Clones share the bytes, as the processes of Erlang share a binary of more than 64 B.
    pub payload: Bytes,
}

/// Which process this is, with the address of the first one.
#[derive(Clone, Copy)]
pub enum Role {
    First(SocketAddr),
    Worker(SocketAddr),
}

impl Role {
    pub fn from_arguments() -> Self {
        match arg("--worker") {
            Some(addr) => Self::Worker(addr.parse().expect("--worker takes an address")),
            None => Self::First(free_addr()),
        }
    }
}
