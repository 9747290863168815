//! `Clients`: the connections of one server.

use std::any::Any;
use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use noex_core::codec::text_of;
use noex_core::mailbox::Down;
use noex_core::{ExitReason, LocalNode, MonitorRef, Pid, TimerRef, Wire, effects};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::outlet::Outlet;
use crate::connections::{ClientId, Counts};

/// `#[presence]` runs this long after the last change, and at most that long after the first.
const PRESENCE_DELAY: Duration = Duration::from_millis(250);
const PRESENCE_DELAY_MAX: Duration = Duration::from_secs(1);

/// The numbers of some clients, by their receivers.
pub(super) type Addressed = BTreeMap<Pid, (Arc<Outlet>, Vec<u64>)>;

/// What the loop of a server needs of its [`Clients`].
pub(crate) trait AnyClients: Any + Send + Sync {
    /// Removes the client that has left. Returns `false` if the monitor is one of the program.
    fn handle_down(&self, down: &Down) -> bool;

    /// Returns `true` if `#[presence]` must run now.
    fn handle_timer(&self, timer: TimerRef) -> bool;
}

/// Each client has a monitor on its receiver, which ends when the client leaves.
pub(super) struct Clients<L> {
    node: LocalNode,
    server: Pid,
    listed: BTreeMap<MonitorRef, Box<(L, ClientId)>>,
    /// The monitors of closed connections. Their `Down` must not reach a handler.
    closed: BTreeSet<MonitorRef>,
    by_label: BTreeMap<L, Vec<MonitorRef>>,
    /// With the number of monitors on each receiver.
    outlets: BTreeMap<Pid, (Arc<Outlet>, usize)>,
    has_presence: bool,
    presence: Option<PresenceTimer>,
    /// Whether the running `#[connect]` handler has called `close_all`.
    pub(super) has_closed_all: bool,
}

struct PresenceTimer {
    timer: TimerRef,
    first_change: Instant,
    last_change: Instant,
}

impl<L: Ord + Clone + Wire> Clients<L> {
    pub(super) fn new(node: &LocalNode, server: Pid, has_presence: bool) -> Self {
        Self {
            node: node.clone(),
            server,
            listed: BTreeMap::new(),
            closed: BTreeSet::new(),
            by_label: BTreeMap::new(),
            outlets: BTreeMap::new(),
            has_presence,
            presence: None,
            has_closed_all: false,
        }
    }

    pub(super) fn add(&mut self, client: ClientId, label: L) -> (Arc<Outlet>, MonitorRef) {
        let ClientId(receiver, _) = client;
        let monitor = self.node.monitor(self.server, receiver);
        self.by_label
            .entry(label.clone())
            .or_insert_with(|| Vec::with_capacity(1))
            .push(monitor);
        self.listed.insert(monitor, Box::new((label, client)));
        self.changed();

        let (outlet, monitors) = self
            .outlets
            .entry(receiver)
            .or_insert_with(|| (Outlet::new(&self.node, self.server, receiver, monitor), 0));
        *monitors += 1;
        (Arc::clone(outlet), monitor)
    }

    pub(super) fn close<Q: Ord + ?Sized>(&mut self, label: &Q) -> Addressed
    where
        L: Borrow<Q>,
    {
        let monitors = self.by_label.remove(label).unwrap_or_default();
        self.unlist(&monitors)
    }

    pub(super) fn close_all(&mut self) -> Addressed {
        self.has_closed_all = true;
        let monitors = Vec::from_iter(mem::take(&mut self.by_label).into_values().flatten());
        self.unlist(&monitors)
    }

    /// Records that the list has changed.
    pub(super) fn changed(&mut self) {
        let now = Instant::now();
        if let Some(presence) = &mut self.presence {
            presence.last_change = now;
        } else if self.has_presence {
            self.presence = Some(PresenceTimer {
                timer: self.node.start_timer(self.server, PRESENCE_DELAY),
                first_change: now,
                last_change: now,
            });
        }
        self.count();
    }

    pub(super) fn outlets(&self) -> Vec<Arc<Outlet>> {
        let outlets = self.outlets.values();
        outlets.map(|(outlet, _)| Arc::clone(outlet)).collect()
    }

    /// Returns the listed clients, if the receivers may still have closed ones.
    pub(super) fn except_closed(&self) -> Option<Addressed> {
        if self.closed.is_empty() {
            return None;
        }
        Some(self.addressed(&Vec::from_iter(self.listed.keys().copied())))
    }

    pub(super) fn labels(&self) -> Vec<L> {
        self.by_label.keys().cloned().collect()
    }

    pub(super) fn has_label<Q: Ord + ?Sized>(&self, label: &Q) -> bool
    where
        L: Borrow<Q>,
    {
        self.by_label.contains_key(label)
    }

    pub(super) fn with_label<Q: Ord + ?Sized>(&self, label: &Q) -> Addressed
    where
        L: Borrow<Q>,
    {
        self.addressed(self.by_label.get(label).map_or(&[], Vec::as_slice))
    }

    pub(super) fn text_of_label<Q: Ord + ?Sized>(&self, label: &Q) -> String
    where
        L: Borrow<Q>,
    {
        let found = self.by_label.get_key_value(label);
        found.map(|(label, _)| text_of(label)).unwrap_or_default()
    }

    fn count(&self) {
        let counts = Counts::of(&self.node);
        if self.listed.is_empty() && self.presence.is_none() {
            counts.remove(self.server);
        } else {
            counts.set(self.server, self.listed.len());
        }
    }

    fn unlist(&mut self, monitors: &[MonitorRef]) -> Addressed {
        let addressed = self.addressed(monitors);
        for monitor in monitors {
            self.listed.remove(monitor);
            self.closed.insert(*monitor);
        }
        if !monitors.is_empty() {
            self.changed();
        }
        addressed
    }

    fn remove(&mut self, down: &Down) -> bool {
        if let Some(client) = self.listed.remove(&down.monitor) {
            let (label, _) = *client;
            let monitors = self.by_label.get_mut(&label).expect("it is listed");
            let index = monitors.binary_search(&down.monitor);
            monitors.remove(index.expect("the numbers of monitors rise"));
            if monitors.is_empty() {
                self.by_label.remove(&label);
            }
            self.changed();
        } else if !self.closed.remove(&down.monitor) {
            return false;
        }

        let (outlet, monitors) = self.outlets.get_mut(&down.pid).expect("it has a monitor");
        *monitors -= 1;
        if *monitors == 0 {
            self.outlets.remove(&down.pid);
        } else if down.reason == ExitReason::NoConnection {
            // The client's mark may still arrive, but its private values will not. Values leave now
            // or after the commit.
            outlet.skip_number();
            let outlet = Arc::clone(outlet);
            effects::hold_or_run(move || outlet.skip_number());
        }
        true
    }

    fn addressed(&self, monitors: &[MonitorRef]) -> Addressed {
        let mut addressed = Addressed::new();
        for monitor in monitors {
            let (_, ClientId(receiver, number)) = *self.listed[monitor];
            let (outlet, _) = &self.outlets[&receiver];
            let (_, numbers) = addressed
                .entry(receiver)
                .or_insert_with(|| (Arc::clone(outlet), Vec::new()));
            numbers.push(number);
        }
        addressed
    }
}

impl<L: Ord + Clone + Wire> AnyClients for Mutex<Clients<L>> {
    fn handle_down(&self, down: &Down) -> bool {
        self.lock().remove(down)
    }

    fn handle_timer(&self, timer: TimerRef) -> bool {
        let mut clients = self.lock();
        let Some(presence) = clients.presence.take_if(|own| own.timer == timer) else {
            return false;
        };
        let due = Instant::min(
            presence.last_change + PRESENCE_DELAY,
            presence.first_change + PRESENCE_DELAY_MAX,
        );
        if Instant::now() >= due {
            clients.count();
            return true;
        }
        clients.node.restart_timer(clients.server, timer, due);
        clients.presence = Some(presence);
        false
    }
}

impl<L> Drop for Clients<L> {
    fn drop(&mut self) {
        Counts::of(&self.node).remove(self.server);
    }
}
