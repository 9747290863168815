//! Pure: how a stopping node gives up its entries, and waits until other nodes confirm this.
//!
//! The names are not released at once, because calls between two holders would fail with
//! `NoProcess`, and the processes of this node would not find each other while they finish their
//! work. Nor are they kept until all calls are answered, which would delay the next holder for up
//! to 5 s.
//!
//! Callers repeat the refused calls themselves, because this node does not know by which name it
//! was called. Calls in progress don't fail with `Draining`, because they may have been handled.

use noex_core::Creation;
use noex_core::sorted::SortedSet;

use super::message::{Confirm, Message};
use crate::proto::entries::entry::{Entry, Key};
use crate::proto::event::Output;
use crate::proto::machine::Machine;

impl Machine {
    /// Lets other nodes take over the names of this node's processes, and removes the processes
    /// from their groups. Requests a confirmation of these changes from the nodes in `asked`, which
    /// may still be sending calls to this node.
    pub(in crate::proto) fn drain(&mut self, asked: SortedSet<Creation>, request: u64) {
        self.is_draining = true;
        let keys: Vec<Key> = self
            .local
            .pids()
            .flat_map(|pid| self.local.keys_of(pid))
            .collect();
        for key in keys {
            self.give_up(&key);
        }
        self.confirmations.add(request, asked);
    }

    fn give_up(&mut self, key: &Key) {
        match key {
            Key::Name(name) => {
                // Claims of items are not marked as draining: it is too late to hand them over, and
                // processes on this node still call their servers.
                let claim = self.table.claim(name, self.me);
                if claim.is_some_and(|claim| claim.is_reservation()) {
                    self.release_local(key);
                } else if let Some(claim) = claim
                    && claim.host.is_none()
                {
                    let name = name.clone();
                    let claim = claim.draining(true);
                    self.add_local(Entry::Claim { name, claim });
                }
            }
            Key::Member { .. } if !key.is_hidden() => self.release_local(key),
            Key::Member { .. } | Key::Rank => {}
        }
    }

    /// Handles a confirmation that the node `of` knows this node's entries up to `version`. This
    /// version can be newer than the requested one, because the entries may have changed since the
    /// request.
    pub(in crate::proto) fn confirmed(&mut self, of: Creation, version: u64) {
        self.confirmations.confirm(of, version);
        self.check_confirmations();
    }

    /// Stops waiting for the node `of`, because it is down.
    pub(in crate::proto) fn stop_waiting_for(&mut self, of: Creation) {
        self.confirmations.forget(of);
        self.check_confirmations();
    }

    /// Sends a confirmation to `origin` if it has requested one, and this node now knows its
    /// entries in the requested version or a newer one.
    pub(in crate::proto) fn confirm(&mut self, origin: Creation) {
        if let Some(version) = self.origins.take_confirmed(origin) {
            let message = Message::Confirmed(Confirm::new(version));
            self.outputs.push_back(Output::Send {
                to: origin,
                message,
            });
        }
    }

    pub(super) fn check_confirmations(&mut self) {
        for request in self.confirmations.take_complete() {
            self.outputs.push_back(Output::Confirmed { request });
        }
    }
}
