//! Pure: `Sources`, the open connections of one receiver, by their servers.

use std::sync::Arc;

use noex_core::sorted::SortedMap;
use noex_core::{MonitorRef, Pid};

use super::backlog::Backlog;

/// A server is in `servers` exactly as long as it has a client in `open`. The clients are not a part
/// of its entry, because most servers have only one on a node, and a map for each would be large.
#[derive(Default)]
pub(super) struct Sources {
    servers: SortedMap<Pid, Source>,
    /// By the server, and the number of the client.
    open: SortedMap<(Pid, u64), OpenClient>,
}

struct Source {
    /// The monitor of the receiver on the server.
    monitor: MonitorRef,
    next_number: u64,
}

/// A client that gets values.
pub(super) struct OpenClient {
    pub(super) backlog: Arc<Backlog>,
    /// The monitor by which its server lists it.
    pub(super) monitor: MonitorRef,
}

/// A connection that has ended.
pub(super) struct Removed {
    pub(super) client: OpenClient,
    /// The monitor on the server, if this was its last client.
    pub(super) unused_monitor: Option<MonitorRef>,
}

impl Sources {
    /// Adds a client whose mark has arrived. If it is the first one of its server, this calls
    /// `monitor`, and the next cast must have `next_number`.
    pub(super) fn add(
        &mut self,
        server: Pid,
        number: u64,
        client: OpenClient,
        next_number: u64,
        monitor: impl FnOnce() -> MonitorRef,
    ) {
        self.open.insert((server, number), client);
        self.servers.entry(server).or_insert_with(|| Source {
            monitor: monitor(),
            next_number,
        });
    }

    pub(super) fn remove(&mut self, server: Pid, number: u64) -> Option<Removed> {
        let client = self.open.remove(&(server, number))?;
        let mut unused_monitor = None;
        if self.clients_of(server).next().is_none() {
            let source = self.servers.remove(&server).expect("it had a client");
            unused_monitor = Some(source.monitor);
        }
        Some(Removed {
            client,
            unused_monitor,
        })
    }

    /// Counts a cast. Returns `false` if an earlier one is missing for the clients of `server`.
    pub(super) fn take_number(&mut self, server: Pid, number: u64) -> bool {
        let Some(source) = self.servers.get_mut(&server) else {
            return true;
        };
        let is_expected = source.next_number == number;
        source.next_number = number.wrapping_add(1);
        is_expected
    }

    pub(super) fn has_monitor(&self, server: Pid, monitor: MonitorRef) -> bool {
        let source = self.servers.get(&server);
        source.is_some_and(|source| source.monitor == monitor)
    }

    pub(super) fn first_server(&self) -> Option<Pid> {
        self.servers.keys().next().copied()
    }

    pub(super) fn backlog(&self, server: Pid, number: u64) -> Option<&Backlog> {
        Some(&self.open.get(&(server, number))?.backlog)
    }

    /// Returns the clients of a server, with their numbers.
    pub(super) fn clients_of(&self, server: Pid) -> impl Iterator<Item = (u64, &Backlog)> + Clone {
        self.open
            .range((server, 0)..=(server, u64::MAX))
            .map(|((_, number), client)| (*number, &*client.backlog))
    }
}
