//! `PendingCalls`: the calls of this node that wait for a reply from another one.

use std::collections::BTreeSet;

use slab::Slab;

use super::{Answer, CallError, LocalReplier, ReplyHandleOwner, Step};
use crate::id::{CallRef, Creation};
use crate::node::LocalNode;
use crate::sync::Mutex;

/// The calls of this node that have their reply handle on another node.
#[derive(Debug, Default)]
pub(crate) struct PendingCalls(Mutex<Table>);

#[derive(Debug, Default)]
struct Table {
    entries: Slab<Entry>,
    /// The number of entries ever added. It is the upper half of a [`CallRef`], so a late reply to
    /// a call that is over finds no entry.
    generation: u32,
}

#[derive(Debug)]
struct Entry {
    replier: LocalReplier,
    handle_owner: ReplyHandleOwner,
    generation: u32,
}

/// The effect of a report from another node on a call.
#[derive(Debug)]
pub(crate) enum StepOutcome {
    /// The call was already over.
    Ended,
    /// The call is still open. Contains the node that has its reply handle.
    Open(Creation),
    /// The call is over, and its caller must be told.
    Answered(LocalReplier, Answer),
}

impl PendingCalls {
    /// Adds a call of `node`, because its reply handle is sent to another node.
    pub(crate) fn open(
        &self,
        node: &LocalNode,
        replier: LocalReplier,
        handle_owner: ReplyHandleOwner,
    ) -> CallRef {
        let mut table = self.0.lock();
        table.generation = table.generation.wrapping_add(1);
        let generation = table.generation;
        let index = table.entries.insert(Entry {
            replier,
            handle_owner,
            generation,
        });
        let wide = u64::try_from(index).expect("a slab index is no wider than 64 bits");
        let call = CallRef::from_bits(u64::from(generation) << 32 | wide);
        // Keep the lock, so that no answer arrives before the handle is marked as exported.
        let wanted = table.entries[index].replier.export(node, call);
        let given_up = (!wanted).then(|| table.entries.remove(index));
        drop(table);
        drop(given_up);
        call
    }

    /// Removes a call if it is still open. Returns the node that has its reply handle.
    pub(crate) fn close(&self, call: CallRef) -> Option<Creation> {
        let mut table = self.0.lock();
        let (index, _) = table.find(call)?;
        let entry = table.entries.remove(index);
        drop(table);
        Some(entry.handle_owner.holder())
    }

    pub(crate) fn is_open(&self, call: CallRef) -> bool {
        self.0.lock().find(call).is_some()
    }

    /// Records that the reply handle of a call is sent to the node `to` instead of `planned`.
    /// Returns `false` if the call is over, or if `planned` does not have the handle.
    pub(crate) fn redirect(&self, call: CallRef, planned: Creation, to: Creation) -> bool {
        let mut table = self.0.lock();
        let entry = table.find(call);
        entry.is_some_and(|(_, entry)| entry.handle_owner.redirect(planned, to))
    }

    /// Handles a report from the node `from` about the reply handle of a call.
    pub(crate) fn handle_step(&self, call: CallRef, from: Creation, step: Step) -> StepOutcome {
        let mut table = self.0.lock();
        let Some((index, entry)) = table.find(call) else {
            return StepOutcome::Ended;
        };
        match entry.handle_owner.take(from, step) {
            None => StepOutcome::Open(entry.handle_owner.holder()),
            Some(answer) => StepOutcome::Answered(table.entries.remove(index).replier, answer),
        }
    }

    /// Fails all calls that have their reply handle on the node `lost`.
    pub(crate) fn disconnect(&self, lost: Creation) {
        let mut table = self.0.lock();
        let gone: Vec<usize> = table
            .entries
            .iter()
            .filter(|(_, entry)| entry.handle_owner.holder() == lost)
            .map(|(index, _)| index)
            .collect();
        let gone: Vec<Entry> = gone
            .into_iter()
            .map(|index| table.entries.remove(index))
            .collect();
        drop(table);
        for entry in gone {
            entry.replier.fail(CallError::NoConnection { sent: true });
        }
    }

    /// Returns the nodes that have the reply handles.
    pub(crate) fn holders(&self) -> BTreeSet<Creation> {
        let table = self.0.lock();
        let entries = table.entries.iter();
        entries
            .map(|(_, entry)| entry.handle_owner.holder())
            .collect()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.lock().entries.len()
    }
}

impl Table {
    fn find(&mut self, call: CallRef) -> Option<(usize, &mut Entry)> {
        let index = usize::try_from(call.bits() & u64::from(u32::MAX)).ok()?;
        let entry = self.entries.get_mut(index)?;
        (u64::from(entry.generation) == call.bits() >> 32).then_some((index, entry))
    }
}
