//! `Routes`: which clients of one receiver get the values of which server.
//!
//! | a client | is in `clients` | is in `sources`, and listed by its server | until |
//! |---|---|---|---|
//! | waits for its mark | without a server | no | the mark arrives |
//! | is open | with its server | yes | the server closes the connection, or it is cut |
//! | reads what is left | with its server | no | its reader is dropped |
//!
//! A client never goes back: a reconnect is a new one, with another number. It stays in `clients`
//! after its end, so that the limit on unread values can still drop its backlog.

use std::sync::Arc;

use bytes::Bytes;
use noex_core::mailbox::{Down, Exit, Info};
use noex_core::sorted::SortedMap;
use noex_core::{ExitReason, LocalNode, MonitorRef, Pid};

use super::backlog::{Backlog, Phase};
use super::batch::{Batch, Usage};
use super::sources::{OpenClient, Removed, Sources};
use crate::connections::Counts;
use crate::connections::client_monitor::{cut_monitor, end_monitor};
use crate::connections::message::{OVERHEAD, Occasion, Push};

/// Values for all clients of a server are passed on together until they have this many bytes.
const BATCH_SIZE_MAX: usize = 256 << 10;

pub(super) struct Routes {
    /// `None` after the receiver has ended.
    node: Option<LocalNode>,
    receiver: Pid,
    usage: Arc<Usage>,
    /// How many clients it has had.
    count: u64,
    /// By their numbers.
    clients: SortedMap<u64, Client>,
    sources: Sources,
    collected: Option<Collected>,
}

struct Client {
    backlog: Arc<Backlog>,
    /// `None` until its mark arrives.
    server: Option<Pid>,
}

/// The latest values, which are all for all clients of one server. They are flushed before anything
/// else reaches these clients, and when the mailbox is empty.
struct Collected {
    server: Pid,
    values: Vec<Bytes>,
    size: usize,
}

impl Routes {
    pub(super) fn new(node: &LocalNode, receiver: Pid, usage: Arc<Usage>) -> Self {
        Self {
            node: Some(node.clone()),
            receiver,
            usage,
            count: 0,
            clients: SortedMap::new(),
            sources: Sources::default(),
            collected: None,
        }
    }

    /// Adds a client that waits for its mark. Returns `None` if the receiver has ended.
    pub(super) fn add(&mut self, occasion: Occasion) -> Option<(u64, Arc<Backlog>)> {
        self.node.as_ref()?;
        self.count += 1;
        let number = occasion.number(self.count);
        let backlog = Arc::<Backlog>::default();
        let client = Client {
            backlog: Arc::clone(&backlog),
            server: None,
        };
        self.clients.insert(number, client);
        Some((number, backlog))
    }

    pub(super) fn remove(&mut self, number: u64) {
        if let Some(client) = self.clients.remove(&number)
            && let Some(server) = client.server
        {
            self.leave(server, number, Phase::Cut);
        }
    }

    /// Drops the unread values of a client, which then needs a new snapshot.
    pub(super) fn drop_backlog(&mut self, number: u64) {
        if let Some(client) = self.clients.get(&number)
            && let Some(server) = client.server
        {
            client.backlog.clear();
            self.leave(server, number, Phase::Cut);
        }
    }

    pub(super) fn handle_push(&mut self, server: Pid, number: u64, push: Push) {
        if !self.sources.take_number(server, number) {
            self.cut(server);
        }

        if !matches!(push, Push::All(_)) {
            self.flush();
        }
        match push {
            Push::All(value) => self.collect(server, value.0),
            Push::To(clients, value) => {
                let batch = Batch::new(vec![value.0], clients.len(), &self.usage);
                for client in clients {
                    if let Some(backlog) = self.sources.backlog(server, client) {
                        backlog.push(&batch);
                    }
                }
            }
            Push::Mark(client, monitor) => {
                self.handle_mark(server, client, monitor, number.wrapping_add(1));
            }
            Push::Close(clients) => {
                for client in clients {
                    self.leave(server, client, Phase::Closed);
                }
            }
            Push::Deleted => self.leave_all(server, Phase::Deleted),
        }
    }

    pub(super) fn handle_down(&mut self, down: &Down) {
        if self.sources.has_monitor(down.pid, down.monitor) {
            self.cut(down.pid);
        }
    }

    /// Cuts all connections to `server`. Their clients can still read what has arrived.
    pub(super) fn cut(&mut self, server: Pid) {
        self.flush();
        self.leave_all(server, Phase::Cut);
    }

    /// Passes the collected values to their clients.
    pub(super) fn flush(&mut self) {
        let Some(Collected { server, values, .. }) = self.collected.take() else {
            return;
        };
        let clients = self.sources.clients_of(server);
        let batch = Batch::new(values, clients.clone().count(), &self.usage);
        for (_, backlog) in clients {
            backlog.push(&batch);
        }
    }

    /// Cuts all connections, because the receiver ends. Its monitors tell the servers.
    pub(super) fn stop(&mut self) {
        self.node = None;
        while let Some(server) = self.sources.first_server() {
            self.cut(server);
        }
    }

    /// Returns the clients that are behind, each with the [weight](Backlog::weight) of its backlog.
    pub(super) fn weights(&self) -> impl Iterator<Item = (u64, u128)> {
        self.clients
            .iter()
            .map(|(number, client)| (*number, client.backlog.weight()))
            .filter(|(_, weight)| *weight > 0)
    }

    fn collect(&mut self, server: Pid, value: Bytes) {
        if let Some(collected) = &self.collected
            && (collected.server != server || collected.size >= BATCH_SIZE_MAX)
        {
            self.flush();
        }
        let collected = self.collected.get_or_insert_with(|| Collected {
            server,
            values: Vec::new(),
            size: 0,
        });
        collected.size += OVERHEAD + value.len();
        collected.values.push(value);
    }

    fn handle_mark(&mut self, server: Pid, number: u64, monitor: MonitorRef, next_number: u64) {
        let Some(node) = &self.node else {
            return;
        };
        let Some(client @ Client { server: None, .. }) = self.clients.get_mut(&number) else {
            // The client has given up its call.
            return end_monitor(node, server, self.receiver, monitor);
        };

        client.server = Some(server);
        client.backlog.set_phase(Phase::Open);
        let open = OpenClient {
            backlog: Arc::clone(&client.backlog),
            monitor,
        };
        let monitor_server = || node.monitor(self.receiver, server);
        self.sources
            .add(server, number, open, next_number, monitor_server);

        // The session may have been lost before the receiver has set its monitor, and the server
        // has then forgotten the client. If the server has ended instead, its last values are in
        // the mailbox, so the cut must follow them.
        if !node.is_monitored_by(self.receiver, server, monitor) {
            let exit = Exit::new(server, ExitReason::NoConnection);
            node.post(self.receiver, Info::Exit(exit));
        }
    }

    fn leave_all(&mut self, server: Pid, phase: Phase) {
        let numbers = Vec::from_iter(self.sources.clients_of(server).map(|(number, _)| number));
        for number in numbers {
            self.leave(server, number, phase);
        }
    }

    /// Ends an open connection, and tells its server.
    fn leave(&mut self, server: Pid, number: u64, phase: Phase) {
        let Some(Removed {
            client,
            unused_monitor,
        }) = self.sources.remove(server, number)
        else {
            return;
        };
        if let Some(node) = &self.node {
            if node.is_monitored_by(self.receiver, server, client.monitor) {
                let has_reader = self.clients.contains_key(&number);
                if (has_reader && phase == Phase::Cut) || Counts::of(node).is_shutting_down() {
                    cut_monitor(node, server, self.receiver, client.monitor);
                } else {
                    end_monitor(node, server, self.receiver, client.monitor);
                }
            }
            if let Some(monitor) = unused_monitor {
                node.demonitor(self.receiver, monitor);
            }
        }
        client.backlog.set_phase(phase);
    }
}
