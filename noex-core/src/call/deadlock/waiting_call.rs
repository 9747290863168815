//! `WaitingCall`: a call that was waiting at the time of a check for deadlocks.

use std::cmp::Ordering;

use super::probes::{Callee, Wait};
use crate::call::call_edge::CallEdge;
use crate::call::cell::{Generation, ReplyCell};
use crate::call::{ReplyAddress, pool};
use crate::node::LocalNode;

#[derive(Debug, Clone, Copy)]
pub(super) struct WaitingCall {
    cell: &'static ReplyCell,
    generation: Generation,
    edge: CallEdge,
}

/// Returns the calls for which the processes of `node` wait. `owner` is the id of its `Deadlines`.
pub(super) fn waits_of(node: &LocalNode, owner: u32) -> Vec<Wait<WaitingCall>> {
    let mut calls = Vec::new();
    pool::for_each(|_chunk, cells| {
        calls.extend(cells.iter().filter_map(|cell| WaitingCall::of(cell, owner)));
    });
    let mut waits = Vec::new();
    if calls.is_empty() {
        return waits;
    }

    let encoded = node.outbound_calls().by_cell();
    let fails_all = node.deadlock_reports().fails_calls();
    for call in calls {
        let callee = match encoded.get(&call.cell_addr()) {
            Some(&(holder, number)) if holder == node.creation() => {
                let address = ReplyAddress::new(holder, number);
                node.inbound_calls().receiver(address).map(Callee::Process)
            }
            Some(&(holder, number)) => Some(Callee::Remote(holder, number)),
            None if call.edge.is_edge() => Some(Callee::Process(call.edge.callee())),
            None => None,
        };

        // Check the generation again: if the call has ended in the meantime, the values read above may
        // belong to another call.
        if let Some(callee) = callee
            && call.cell.waiting() == Some(call.generation)
        {
            waits.push(Wait {
                call,
                caller: call.edge.caller(),
                callee,
                fails: (fails_all && call.is_call()) || call.asks_to_fail(),
            });
        }
    }
    waits
}

impl WaitingCall {
    fn of(cell: &'static ReplyCell, owner: u32) -> Option<Self> {
        let generation = cell.waiting()?;
        let edge = cell.edge().get();
        if !cell.timeout_info().is_of(owner) || edge.caller() == 0 {
            return None;
        }
        Some(Self {
            cell,
            generation,
            edge,
        })
    }

    pub(super) const fn asks_to_fail(&self) -> bool {
        self.edge.fails_on_deadlock()
    }

    /// Returns `false` if the caller waits for a process to start or exit. Only a call can fail.
    pub(super) const fn is_call(&self) -> bool {
        self.edge.is_call()
    }

    pub(super) fn fail(&self) {
        self.cell.fail_deadlocked(self.generation, self.edge);
    }

    fn cell_addr(&self) -> usize {
        std::ptr::from_ref(self.cell).addr()
    }

    fn key(&self) -> (usize, u64) {
        (self.cell_addr(), self.generation.number())
    }
}

impl PartialEq for WaitingCall {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}

impl Eq for WaitingCall {}

impl PartialOrd for WaitingCall {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for WaitingCall {
    fn cmp(&self, other: &Self) -> Ordering {
        self.key().cmp(&other.key())
    }
}
