//! `Clients`: the list of one server's connections, with the timer of its `#[presence]` handler.

use std::any::Any;
use std::borrow::Borrow;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use noex_core::mailbox::Down;
use noex_core::{ExitReason, LocalNode, MonitorRef, Pid, TimerRef, Wire, effects};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::list::{Addressed, List, Removal};
use super::outlet::Outlet;
use super::presence::Presence;
use crate::connections::message::{Occasion, Push};
use crate::connections::{ClientId, Counts};

/// How often an optimized program measures a snapshot for its own node, which takes as long as
/// encoding it.
const SIZE_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// What the loop of a server needs of its [`Clients`].
pub(crate) trait AnyClients: Any + Send + Sync {
    /// Removes the client that has left. Returns `false` if the monitor is one of the program.
    fn handle_down(&self, down: &Down) -> bool;

    /// Records that the server has loaded its state. Nothing stores whether it had clients before.
    fn handle_loaded(&self);

    /// Returns `None` if the timer is one of the program.
    fn handle_timer(&self, timer: TimerRef) -> Option<OnTimer>;

    /// Returns `true` if `#[presence]` must run before the server stops for this `reason`, but only
    /// once.
    fn handle_stop(&self, reason: &ExitReason) -> bool;

    /// Records that the running handler has deleted the state.
    fn set_deleted(&self);

    /// Tells the clients if the entity is deleted. No value may follow.
    fn announce_deletion(&self);

    /// Returns `true` if the server has clients, or `#[presence]` has yet to see that they have left.
    fn is_in_use(&self) -> bool;

    /// Returns `false` while the clients of the previous process may be on their way.
    fn is_complete(&self) -> bool;
}

/// What a server does when the timer of its clients has expired.
pub(crate) enum OnTimer {
    RunPresence,
    Nothing,
}

pub(super) struct Clients<L> {
    node: LocalNode,
    counts: Arc<Counts>,
    server: Pid,
    is_durable_entity: bool,
    list: List<L>,
    /// Shared with the snapshots that wait for a commit.
    presence: Arc<Mutex<Presence>>,
    /// With the time for which it is set.
    timer: Option<(TimerRef, Instant)>,
    next_size_check: Option<Instant>,
    is_deleted: bool,
    is_stopping: bool,
    /// Whether the running `#[connect]` handler has called `close_all`.
    pub(super) has_closed_all: bool,
}

impl<L: Ord + Clone + Wire> Clients<L> {
    pub(super) fn new(node: &LocalNode, server: Pid, is_durable: bool, has_presence: bool) -> Self {
        let is_entity = node.key_of(server).is_some();
        let counts = Counts::of(node);
        let mut presence = Presence::new(has_presence);
        // Nothing records whether a durable server with a name had clients before this start.
        if counts.take_successor(server) || (is_durable && !is_entity) {
            presence.handle_cut(Instant::now().into_std());
        }
        Self {
            node: node.clone(),
            counts,
            server,
            is_durable_entity: is_durable && is_entity,
            list: List::default(),
            presence: Arc::new(Mutex::new(presence)),
            timer: None,
            next_size_check: None,
            is_deleted: false,
            is_stopping: false,
            has_closed_all: false,
        }
    }

    pub(super) fn add(&mut self, client: ClientId, label: L) -> (Arc<Outlet>, MonitorRef) {
        let occasion = Occasion::of(client);
        // The handler may push the value that the client can't decode, and so cause the next
        // replacement.
        let is_change = occasion != Occasion::Replacement || self.list.find(&label).is_none();
        if is_change && occasion != Occasion::First {
            note_return(&self.presence);
        }

        let ClientId(receiver, _) = client;
        let monitor = self.node.monitor(self.server, receiver);
        let new_outlet = || Outlet::new(&self.node, self.server, receiver, monitor);
        let outlet = self.list.add(client, label, monitor, new_outlet);
        self.update(is_change);
        (outlet, monitor)
    }

    pub(super) fn close<Q: Ord + ?Sized>(&mut self, label: &Q) -> Addressed
    where
        L: Borrow<Q>,
    {
        let closed = self.list.close(label);
        self.update(!closed.is_empty());
        closed
    }

    pub(super) fn close_all(&mut self) -> Addressed {
        self.has_closed_all = true;
        let closed = self.list.close_all();
        self.update(!closed.is_empty());
        closed
    }

    /// Sets the timer if it is needed, and publishes the count. Call it after each change of the list.
    pub(super) fn update(&mut self, is_change_for_presence: bool) {
        let now = Instant::now();
        let mut presence = self.presence.lock();
        if is_change_for_presence {
            presence.handle_change(now.into_std());
        }
        if let Some(expiry) = presence.poll_timeout(now.into_std()).map(Instant::from_std)
            && self.timer.is_none_or(|(_, set_for)| expiry < set_for)
        {
            if let Some((later, _)) = self.timer {
                self.node.cancel_timer(self.server, later);
            }
            let timer = self.node.start_timer(self.server, expiry - now);
            self.timer = Some((timer, expiry));
        }
        drop(presence);

        if self.is_in_use() {
            self.counts.set(self.server, self.list.len());
        } else {
            self.counts.remove(self.server);
        }
    }

    /// Returns `true` if the size of a snapshot for this node should be measured.
    pub(super) fn take_size_check(&mut self) -> bool {
        let now = Instant::now();
        // A test may take all of its snapshots in one moment.
        let is_due = cfg!(debug_assertions) || self.next_size_check.is_none_or(|at| at <= now);
        if is_due {
            self.next_size_check = Some(now + SIZE_CHECK_INTERVAL);
        }
        is_due
    }

    pub(super) const fn list(&self) -> &List<L> {
        &self.list
    }

    /// Returns `false` if clients may be missing from the list that have not left.
    pub(super) fn has_all(&self) -> bool {
        let presence = self.presence.lock();
        let is_doubtful = self.list.len() == 0 && (presence.has_doubt() || self.is_shutting_down());
        presence.is_complete() && !is_doubtful
    }

    fn is_shutting_down(&self) -> bool {
        self.counts.is_shutting_down()
    }

    /// A program drops its connections just before its node stops. A run of the handler on such a
    /// node is therefore not the last word, and the entity must continue on its next host.
    fn prepare_run(&self) {
        if self.is_shutting_down() {
            self.presence.lock().handle_cut(Instant::now().into_std());
        }
    }

    fn is_in_use(&self) -> bool {
        self.list.len() > 0 || self.presence.lock().is_run_pending()
    }

    /// Returns `true` if a stop for this `reason` could leave clients in the state that have gone.
    fn needs_last_run(&self, reason: &ExitReason) -> bool {
        // Any other server with a state starts again by itself, and its handler runs then.
        self.is_durable_entity
            && reason.is_orderly()
            && *reason != ExitReason::Moved
            && self.presence.lock().needs_last_run()
    }
}

/// Keeps the list incomplete until the snapshot of the running handler has left.
fn note_return(presence: &Arc<Mutex<Presence>>) {
    if presence.lock().is_complete() {
        return;
    }
    presence.lock().handle_return();
    let presence = Arc::clone(presence);
    effects::hold_or_run(move || presence.lock().handle_sent(Instant::now().into_std()));
}

impl<L: Ord + Clone + Wire> AnyClients for Mutex<Clients<L>> {
    fn handle_down(&self, down: &Down) -> bool {
        let mut clients = self.lock();
        // A stopping node ends its receivers before its entities, and that is no leave.
        let is_cut_by_own_node = down.reason != ExitReason::Normal
            && down.pid.creation() == clients.node.creation()
            && clients.node.is_stopping_processes();
        if is_cut_by_own_node && clients.list.contains(down.monitor) {
            return true;
        }

        let Some(removal) = clients.list.remove(down) else {
            return false;
        };
        if down.reason != ExitReason::Normal {
            let now = Instant::now().into_std();
            clients.presence.lock().handle_cut(now);
        }
        clients.update(removal == Removal::Label);
        true
    }

    fn handle_loaded(&self) {
        let mut clients = self.lock();
        let now = Instant::now().into_std();
        clients.presence.lock().handle_cut(now);
        clients.update(false);
    }

    fn handle_timer(&self, timer: TimerRef) -> Option<OnTimer> {
        let mut clients = self.lock();
        let (_, expiry) = clients.timer.take_if(|(own, _)| *own == timer)?;
        let now = Instant::now().into_std();
        let is_empty = clients.list.len() == 0;
        let is_due = clients
            .presence
            .lock()
            .handle_timeout(expiry.into_std(), now, is_empty);
        if is_due {
            clients.prepare_run();
        }
        clients.update(false);
        Some(if is_due {
            OnTimer::RunPresence
        } else {
            OnTimer::Nothing
        })
    }

    fn handle_stop(&self, reason: &ExitReason) -> bool {
        let mut clients = self.lock();
        let is_repeat = mem::replace(&mut clients.is_stopping, true);
        if is_repeat || !clients.needs_last_run(reason) {
            return false;
        }

        clients.presence.lock().handle_last_run();
        clients.prepare_run();
        true
    }

    fn set_deleted(&self) {
        self.lock().is_deleted = true;
    }

    fn announce_deletion(&self) {
        let clients = self.lock();
        // A server with a name starts again, and its clients follow the name.
        if !clients.is_deleted || !clients.is_durable_entity {
            return;
        }
        for outlet in clients.list.outlets() {
            effects::hold_or_run(move || outlet.send_or_cut(Push::Deleted));
        }
    }

    fn is_in_use(&self) -> bool {
        self.lock().is_in_use()
    }

    fn is_complete(&self) -> bool {
        self.lock().presence.lock().is_complete()
    }
}

impl<L> Drop for Clients<L> {
    fn drop(&mut self) {
        self.counts.remove(self.server);
    }
}
