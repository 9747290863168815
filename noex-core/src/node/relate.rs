//! Links, monitors and exit signals between processes.

use std::iter::once;
use std::sync::Arc;

use parking_lot::Mutex;

use super::observe::missing_pid;
use crate::exit::ExitReason;
use crate::id::{Creation, MonitorRef, Pid};
use crate::mailbox::{Down, Exit, Info};
use crate::node::LocalNode;
use crate::process::{AnyProcess, FailedExit, Relations};
use crate::router::RouteError;
use crate::signal::{Signal, Target};

/// A link of which one process has ended.
#[derive(Debug, Clone, Copy)]
pub(super) struct BrokenLink {
    pub(super) ended: Pid,
    pub(super) survivor: Pid,
}

impl LocalNode {
    /// Makes `watcher`, a process on this node, monitor `target`. The watcher receives exactly one
    /// [`Down`] when the target exits. The notification is sent immediately if the target is not
    /// running or its node can't be reached.
    pub fn monitor(&self, watcher: Pid, target: Pid) -> MonitorRef {
        let monitor = self.inner().observers.next_ref();
        let process = self.process(watcher);
        let add = |relations: &mut Relations| relations.monitor(monitor, target);
        let set = process.map(|process| self.relate(&*process, target, add));
        if matches!(set, Some(Ok(()))) {
            self.send_monitor(watcher, monitor, target);
            // If the watcher has just ended, its cleanup may have sent `Demonitor` before the
            // `Monitor` above, which would leave the monitor set. Send `Demonitor` again.
            if self.process(watcher).is_none() {
                self.send_demonitor(watcher, monitor, target);
            }
        }
        monitor
    }

    /// Removes a monitor that was created for `watcher`. A [`Down`] that is already in the mailbox
    /// stays there.
    pub fn demonitor(&self, watcher: Pid, monitor: MonitorRef) {
        let Some(process) = self.process(watcher) else {
            return;
        };
        let mut relations = process.relations().lock();
        let Some(target) = relations.take_monitor(monitor) else {
            return;
        };
        self.forget_relations(watcher, once(target));
        drop(relations);
        self.send_demonitor(watcher, monitor, target);
    }

    /// Returns `true` if this monitor of `watcher` is set on `process`, which is on this node.
    #[doc(hidden)]
    #[must_use]
    pub fn is_monitored_by(&self, process: Pid, watcher: Pid, monitor: MonitorRef) -> bool {
        self.process(process)
            .is_some_and(|process| process.relations().lock().has_watcher(watcher, monitor))
    }

    /// Returns `true` if `process`, which is on this node, has a link to `other`.
    #[doc(hidden)]
    #[must_use]
    pub fn is_linked(&self, process: Pid, other: Pid) -> bool {
        self.process(process)
            .is_some_and(|process| process.relations().lock().is_linked_to(other))
    }

    /// Returns `true` if `process` has a monitor in either direction or a link besides that to its
    /// parent, or has ever had a cluster-wide name, joined a group or watched one.
    #[doc(hidden)]
    #[must_use]
    pub fn has_ties(&self, process: Pid) -> bool {
        let Some(process) = self.process(process) else {
            return false;
        };
        let parent = process.parent();
        let relations = process.relations().lock();
        let to_parent = parent.is_some_and(|parent| relations.is_linked_to(parent));
        relations.is_known || relations.len() > usize::from(to_parent)
    }

    /// Links `process`, which is on this node, with `other`. If either process exits, the other
    /// receives an exit signal. If `other` is not running, `process` receives an exit signal with
    /// [`ExitReason::NoProcess`].
    pub fn link(&self, process: Pid, other: Pid) {
        if process == other {
            return;
        }
        let linked = self
            .process(process)
            .map(|process| self.relate(&*process, other, |relations| relations.link(other)));
        if !matches!(linked, Some(Ok(()))) {
            return;
        }
        if let Err(error) = self.send(&Target::Process(other), Signal::Link { from: process }) {
            let reason = self.unreachable_reason(other, error);
            self.exit_signal(process, other, reason, true);
        } else if self.process(process).is_none() {
            // If the process ended in between, it may have sent its exit signal before this `Link`.
            // Send another exit signal.
            self.announce_end(process, [other.creation()]);
            let link = BrokenLink {
                ended: process,
                survivor: other,
            };
            self.send_linked_exit(link, ExitReason::NoProcess);
        }
    }

    /// Removes the link between `process`, which is on this node, and `other`.
    pub fn unlink(&self, process: Pid, other: Pid) {
        if let Some(process) = self.process(process) {
            self.relate(&*process, other, |relations| relations.unlink(other));
        }
        self.notify(other, Signal::Unlink { from: process });
    }

    /// Sends an exit signal to the process `to`. [`ExitReason::Killed`] can't be trapped.
    /// [`ExitReason::Normal`] has no effect unless it is trapped.
    ///
    /// When calling this method from outside of a process, pass the [pid of the node](Self::pid) as
    /// `from`.
    ///
    /// # Errors
    /// Returns [`RouteError`] if the signal could not be sent to the target process's node.
    pub fn exit(&self, from: Pid, to: Pid, reason: ExitReason) -> Result<(), RouteError> {
        self.send(
            &Target::Process(to),
            Signal::Exit {
                from,
                reason,
                linked: false,
            },
        )
    }

    /// Sets whether `process`, which is on this node, receives exit signals as messages, instead of
    /// being terminated by them.
    pub fn trap_exit(&self, process: Pid, trap: bool) {
        if let Some(process) = self.process(process) {
            process.relations().lock().trap_exit(trap);
        }
    }

    /// Returns the processes of this node below `root` that are linked to their parents.
    pub(crate) fn linked_descendants(&self, root: Pid) -> Vec<Arc<dyn AnyProcess>> {
        let mut descendants = Vec::new();
        let mut parents = Vec::from_iter(self.process(root));
        while let Some(parent) = parents.pop() {
            let links = parent.relations().lock().snapshot().links;
            for other in links.into_iter().filter_map(|pid| self.process(pid)) {
                if other.parent() == Some(parent.pid()) {
                    parents.push(Arc::clone(&other));
                    descendants.push(other);
                }
            }
        }
        descendants
    }

    /// Returns the pids of the owned and linked children of `root`, and of their descendants.
    #[doc(hidden)]
    #[must_use]
    pub fn descendants(&self, root: Pid) -> Vec<Pid> {
        let descendants = self.linked_descendants(root);
        descendants.iter().map(|process| process.pid()).collect()
    }

    /// Sends a `Monitor` signal. If that fails, the watcher receives a [`Down`].
    pub(super) fn send_monitor(&self, from: Pid, monitor: MonitorRef, target: impl Into<Target>) {
        let target = target.into();
        if let Err(error) = self.send(&target, Signal::Monitor { from, monitor }) {
            let pid = missing_pid(&target);
            let reason = self.unreachable_reason(pid, error);
            self.down(from, &Down::new(pid, monitor, reason));
        }
    }

    pub(super) fn send_demonitor(&self, from: Pid, monitor: MonitorRef, target: impl Into<Target>) {
        self.notify(target, Signal::Demonitor { from, monitor });
    }

    /// Tells the watcher `to` that `pid` has ended.
    pub(super) fn send_down(&self, to: Pid, pid: Pid, monitor: MonitorRef, reason: ExitReason) {
        let signal = Signal::Down {
            pid,
            monitor,
            reason,
        };
        self.notify(to, signal);
    }

    /// Tells the survivor of a link that the other process has ended.
    pub(super) fn send_linked_exit(&self, link: BrokenLink, reason: ExitReason) {
        let signal = Signal::Exit {
            from: link.ended,
            reason,
            linked: true,
        };
        self.notify(link.survivor, signal);
    }

    /// Returns the exit reason to report when the node of `target` can't be reached: `NoProcess` if
    /// the node has restarted, and `NoConnection` if the process may still be running.
    pub(crate) fn unreachable_reason(&self, target: Pid, error: RouteError) -> ExitReason {
        match error {
            RouteError::NoConnection if self.is_superseded(target.creation()) => {
                ExitReason::NoProcess
            }
            RouteError::NoConnection | RouteError::Full | RouteError::TooLarge { .. } => {
                ExitReason::NoConnection
            }
        }
    }

    /// Whether a later run of the same node is known, so that no process of `creation` can be
    /// running.
    pub(super) fn is_superseded(&self, creation: Creation) -> bool {
        self.inner().peers.lock().is_superseded(creation)
    }

    /// Sends a signal that needs no answer, and ignores errors. Sending only fails if the
    /// connection is lost, which the other node notices by itself.
    pub(super) fn notify(&self, to: impl Into<Target>, signal: Signal) {
        let to = to.into();
        if let Err(error) = self.send(&to, signal) {
            crate::debug!(
                ?to, %error,
                "signal not sent: the other node will notice that the connection is lost"
            );
        }
    }

    /// Sends a [`Down`] to `watcher`, which is on this node, unless the monitor was removed.
    pub(super) fn down(&self, watcher: Pid, down: &Down) {
        if watcher == self.pid() {
            self.inner().observers.down(down);
            return;
        }
        let Some(process) = self.process(watcher) else {
            return;
        };
        let expected = self.relate(&*process, down.pid, |relations| {
            relations.remove_monitor_of(down.monitor, down.pid)
        });
        if expected {
            process.post(Info::Down(down.clone()));
        }
    }

    /// Frees the names of a process that has ended.
    pub(crate) fn free_names(&self, pid: Pid, relations: &Mutex<Relations>) {
        let names = relations.lock().end_names();
        for name in names {
            self.inner()
                .names
                .remove_if(&*name, |_, holder| *holder == pid);
        }
        if let Some(hook) = self.inner().exit_hook.get() {
            hook.process_ended(self, pid);
        }
    }

    /// Notifies all processes that have a relation with `process` of its exit. Returns `true` if one
    /// of them takes the `failed` exit.
    pub(super) fn notify_exit(
        &self,
        process: &dyn AnyProcess,
        reason: &ExitReason,
        failed: Option<&FailedExit>,
    ) -> bool {
        let pid = process.pid();
        let mut relations = process.relations().lock();
        let Some(notifications) = relations.end() else {
            return false;
        };
        self.forget_relations(pid, notifications.others());
        let is_known = relations.is_known;
        drop(relations);
        if is_known {
            let watchers = notifications.watchers.iter().map(|(watcher, _)| watcher);
            let observers = watchers.chain(&notifications.links);
            self.announce_end(pid, observers.map(|observer| observer.creation()));
        }

        // On a running node, a restart can follow `Shutdown`, and need the names of the children.
        let is_graceful = *reason == ExitReason::Normal
            || (*reason == ExitReason::Shutdown && self.is_stopping_processes());
        if is_graceful && process.is_server() {
            for other in &notifications.links {
                self.stop_linked_child(pid, *other, reason);
            }
        }
        for (watcher, monitor) in notifications.watchers {
            self.send_down(watcher, pid, monitor, reason.clone());
        }

        let mut is_taken = false;
        for other in notifications.links {
            let link = BrokenLink {
                ended: pid,
                survivor: other,
            };
            match failed {
                Some(failed) => is_taken |= self.send_failed_exit(link, reason.clone(), failed),
                None => self.send_linked_exit(link, reason.clone()),
            }
        }

        for (monitor, target) in notifications.monitoring {
            self.send_demonitor(pid, monitor, target);
        }
        is_taken
    }

    /// Asks `other` to stop if it is a child server of `parent`, and does not trap exits. The
    /// request replaces the exit signal.
    fn stop_linked_child(&self, parent: Pid, other: Pid, reason: &ExitReason) {
        let Some(child) = self.process(other) else {
            return;
        };
        // The table of an entity decides when it stops.
        if !child.is_server() || child.key().is_some() || child.parent() != Some(parent) {
            return;
        }
        let relations = child.relations().lock();
        let is_tied = relations.is_linked_to(parent) && !relations.is_trapping_exits();
        drop(relations);
        if is_tied {
            child.mailbox().mark_lost_parent();
            self.relate(&*child, parent, |relations| relations.unlink(parent));
            child.post(Info::Stop(reason.clone()));
        }
    }

    /// Like [`send_linked_exit`](Self::send_linked_exit). Returns `true` if the survivor takes the exit.
    #[cold]
    fn send_failed_exit(&self, link: BrokenLink, reason: ExitReason, failed: &FailedExit) -> bool {
        let is_parent = failed.parent == Some(link.survivor);
        if link.survivor.creation() != self.creation() {
            self.send_linked_exit(link, reason);
            // If the parent ends because of this signal, its own node logs that.
            return is_parent;
        }
        let failure = if is_parent {
            Some(&failed.failure)
        } else {
            None
        };
        self.exit_signal_with(link.survivor, Exit::new(link.ended, reason), true, failure)
    }
}
