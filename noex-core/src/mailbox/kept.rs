//! Passes a supervised child's messages to its next process, and tracks those that it sent itself.
//!
//! The restart rules only excuse a crash in the message of another process. Otherwise, a child that
//! fails on a cast from its own `init` would restart in a hot loop. So after a restart, its mailbox
//! records the positions of the messages that come from the child, its tasks and its linked
//! children, and the handover carries them along. A mark in the message would make the messages of
//! all servers larger.

use std::mem;
use std::num::NonZeroUsize;
use std::sync::Arc;

use super::items::{AnyItems, Items};
use super::positions::Positions;
use super::shared::{Header, Locked, State};
use super::{AnyMailbox, Batch, Incoming, Mailbox};
use crate::id::Pid;
use crate::inspect::MessageKind;
use crate::process::{Fault, KeptMailbox, SpawnOptions, is_current_process_or_its_child};
use crate::sync::Ordering;

/// What a child's mailbox records after a restart. The first process pays nothing for it, so a
/// message to itself that it fails on costs one restart without a backoff.
#[derive(Debug)]
pub(super) struct Restart {
    pid: Pid,
    /// The number of messages that came from the previous process.
    inherited: u64,
    /// The messages that the child has sent to itself, also through its tasks and linked children.
    own: Positions,
    /// The inherited names that the start of this process has not registered yet.
    unclaimed: Vec<Arc<str>>,
    /// Only counts until the process first asks for a message.
    refuses_calls: bool,
}

impl Restart {
    fn new(pid: Pid) -> Box<Self> {
        Box::new(Self {
            pid,
            inherited: 0,
            own: Positions::default(),
            unclaimed: Vec::new(),
            refuses_calls: false,
        })
    }
}

impl State {
    #[inline]
    pub(super) fn restart(&mut self) -> Option<&mut Restart> {
        self.control.as_mut()?.restart.as_deref_mut()
    }
}

impl Header {
    #[inline]
    pub(super) fn refuses_calls(&self, state: &mut State) -> bool {
        state.restart().is_some_and(|restart| restart.refuses_calls) && self.last_kind.is_starting()
    }

    /// Records the sender of a message that joins `queued` items.
    #[inline]
    pub(super) fn note_sender(&self, state: &mut State, queued: usize) {
        let received = state.received;
        if let Some(restart) = state.restart()
            && is_current_process_or_its_child(restart.pid)
        {
            let handled = received - u64::from(self.taken.load(Ordering::Relaxed));
            restart.own.advance_to(handled.saturating_sub(1));
            restart.own.push(received + queued as u64);
        }
    }
}

impl AnyMailbox<'_> {
    /// Makes this the mailbox of a supervised child, which accepts calls from now on.
    pub(crate) fn set_kept(&self, kept: &KeptMailbox) {
        let state = &mut self.locked.lock().state;
        state.control().kept.get_or_insert_with(|| kept.clone());
        if let Some(restart) = state.restart() {
            restart.refuses_calls = false;
        }
    }

    pub(crate) fn kept(&self) -> Option<KeptMailbox> {
        self.locked.lock().state.control.as_ref()?.kept.clone()
    }

    pub(crate) fn kept_or_else(&self, create: &dyn Fn() -> KeptMailbox) -> KeptMailbox {
        let state = &mut self.locked.lock().state;
        state.control().kept.get_or_insert_with(create).clone()
    }

    /// Shows the names that a restarted child has inherited and not registered again.
    pub(crate) fn with_unclaimed_names<R>(
        &self,
        change: impl FnOnce(&mut Vec<Arc<str>>) -> R,
    ) -> Option<R> {
        Some(change(&mut self.locked.lock().state.restart()?.unclaimed))
    }

    /// Drops the way to the successor if that `is_unshared`, unless the child was restarted.
    pub(crate) fn forget_kept(&self, is_unshared: &dyn Fn() -> bool) -> bool {
        let state = &mut self.locked.lock().state;
        if state.restart().is_some() || !is_unshared() {
            return false;
        }
        state.control().kept = None;
        state.control.take_if(|control| control.is_unused());
        true
    }

    /// Returns the options for a mailbox with the same capacity and overflow.
    pub(crate) fn limits(&self) -> SpawnOptions {
        let capacity = NonZeroUsize::new(self.header.capacity as usize).expect("it has room");
        let overflow = self.locked.lock().state.overflow;
        SpawnOptions::default()
            .capacity(capacity)
            .overflow(overflow)
    }
}

impl<M> Mailbox<M> {
    /// Seals this mailbox, and moves its calls and casts to `next`, which is empty. `batch` has the
    /// items that the receiver has taken, and gets the other items. Returns what has caused a
    /// failure of the current handler.
    pub(crate) fn pass_to(
        &self,
        batch: &mut Batch<M>,
        next: &Self,
        next_pid: Pid,
        look: impl Fn(&Incoming<M>),
    ) -> Fault {
        self.seal();
        let mut locked = self.locked.lock();
        let handled = locked.state.received.saturating_sub(batch.len() as u64);
        let (inherited, mut own) = match locked.state.restart() {
            Some(restart) => (restart.inherited, mem::take(&mut restart.own)),
            None => (0, Positions::default()),
        };
        let fault = self.header.fault(handled, inherited, &mut own);
        locked.items.move_to(batch);
        drop(locked);

        let mut items = Items::new();
        let mut restart = Restart::new(next_pid);
        for position in handled..handled + batch.len() as u64 {
            let item = batch.pop_front().expect("it was counted");
            if matches!(item, Incoming::Info(_)) {
                batch.push_back(item);
                continue;
            }
            if own.reach(position) {
                restart.own.push(items.len() as u64);
            }
            look(&item);
            self.header.release(item.view());
            next.header.charge(item.view());
            items.push_back(item);
        }

        restart.inherited = items.len() as u64;
        let mut locked = next.locked.lock();
        locked.state.control().restart = Some(restart);
        // A signal can have arrived, because the process is in the node's table.
        let mut early = Batch::new();
        mem::replace(&mut locked.items, items).move_to(&mut early);
        while let Some(item) = early.pop_front() {
            locked.items.push_back(item);
        }
        fault
    }

    /// Refuses calls from now on, and returns the queued ones.
    pub(crate) fn refuse_calls(
        &self,
        pid: Pid,
        is_call: fn(&Incoming<M>) -> bool,
    ) -> Vec<Incoming<M>> {
        let mut locked = self.locked.lock();
        let Locked { state, items } = &mut *locked;
        let first = state.received;
        let mut calls = Vec::new();
        let restart = state
            .control()
            .restart
            .get_or_insert_with(|| Restart::new(pid));
        restart.refuses_calls = true;

        let mut own = mem::take(&mut restart.own);
        let inherited = restart.inherited;
        let mut queue = Batch::new();
        items.move_to(&mut queue);
        let mut position = first;
        while let Some(item) = queue.pop_front() {
            if is_call(&item) {
                restart.inherited -= u64::from(position < inherited);
                self.header.release(item.view());
                calls.push(item);
            } else {
                if own.reach(position) {
                    restart.own.push(first + items.len() as u64);
                }
                items.push_back(item);
            }
            position += 1;
        }

        let queued = items.len();
        self.shared().wake_senders(locked, queued);
        calls
    }
}

impl Header {
    /// Returns what is to blame if the process ends now, after it has taken so many items.
    fn fault(&self, handled: u64, inherited: u64, own: &mut Positions) -> Fault {
        use MessageKind::{Call, Cast, RemoteCall, RemoteCast};
        let is_message = self.last_kind.is_handling()
            && matches!(
                self.last_kind.get(),
                Some(Call | Cast | RemoteCall | RemoteCast)
            );
        if !is_message || own.reach(handled.saturating_sub(1)) {
            Fault::Own
        } else if handled <= inherited {
            Fault::InheritedMessage
        } else {
            Fault::Message
        }
    }
}
