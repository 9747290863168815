//! `PendingCalls`: the calls of this node that wait for a reply from another one.

use slab::Slab;

use super::{Answer, LocalReplier, ReplyHandleOwner, Step};
use crate::id::{CallRef, Creation};
use crate::node::LocalNode;
use crate::sorted::{SortedMap, SortedSet};
use crate::sync::Mutex;

/// The calls from this node whose reply handle is on another node.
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
    /// The call is still open.
    Open {
        /// The node that has its reply handle.
        holder: Creation,
        /// The node that has sent the handle there, if the call still depends on that node.
        sender: Option<Creation>,
    },
    /// The call is over, and its caller must be told.
    Answered(LocalReplier, ReplyHandleOwner, Answer),
}

impl PendingCalls {
    /// Registers a call made on `node`, because its reply handle is being sent to another node.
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
        let call = call_ref(index, generation);

        // Keep the lock, so that no answer arrives before the handle is marked as exported.
        let wanted = table.entries[index].replier.export(node, call);
        let given_up = if wanted {
            None
        } else {
            Some(table.entries.remove(index))
        };

        drop(table);
        drop(given_up);
        call
    }

    /// Removes a call if it is still open. Returns where its reply handle is.
    pub(crate) fn close(&self, call: CallRef) -> Option<ReplyHandleOwner> {
        let mut table = self.0.lock();
        let (index, _) = table.find(call)?;
        let entry = table.entries.remove(index);
        drop(table);
        Some(entry.handle_owner)
    }

    pub(crate) fn is_open(&self, call: CallRef) -> bool {
        self.0.lock().find(call).is_some()
    }

    /// Records that the reply handle of a call is being sent to the node `to` instead of the node
    /// `planned`. Returns `false` if the call is over, or if `planned` does not have the handle.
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
            None => StepOutcome::Open {
                holder: entry.handle_owner.holder(),
                sender: entry.handle_owner.sender(),
            },
            Some(answer) => {
                let entry = table.entries.remove(index);
                StepOutcome::Answered(entry.replier, entry.handle_owner, answer)
            }
        }
    }

    /// Returns the calls whose reply handle may have been lost together with the node `lost`.
    pub(crate) fn depending_on(&self, lost: Creation) -> Vec<CallRef> {
        let table = self.0.lock();
        table
            .entries
            .iter()
            .filter(|(_, entry)| entry.handle_owner.depends_on(lost))
            .map(|(index, entry)| call_ref(index, entry.generation))
            .collect()
    }

    /// Records that `node` has left the cluster. Returns the calls whose reply handles `node` had
    /// forwarded to another node, but which are not known to have arrived there. The calls are
    /// grouped by that other node.
    pub(crate) fn left(&self, node: Creation) -> SortedMap<Creation, Vec<CallRef>> {
        let mut adrift: SortedMap<Creation, Vec<CallRef>> = SortedMap::new();
        for (index, entry) in &mut self.0.lock().entries {
            if entry.handle_owner.left(node) {
                let calls = adrift.entry(entry.handle_owner.holder()).or_default();
                calls.push(call_ref(index, entry.generation));
            }
        }
        adrift
    }

    /// Like [`left`](Self::left), for one call. Returns `true` if `node` had forwarded the call's
    /// reply handle, and the handle is not known to have arrived.
    pub(crate) fn sender_left(&self, call: CallRef, node: Creation) -> bool {
        let mut table = self.0.lock();
        let Some((_, entry)) = table.find(call) else {
            return false;
        };
        entry.handle_owner.left(node)
    }

    /// Keeps only the calls whose reply handles the departed node `sender` had forwarded, and which
    /// are still not known to have arrived.
    pub(crate) fn retain_adrift(&self, calls: &mut Vec<CallRef>, sender: Creation) {
        let mut table = self.0.lock();
        calls.retain(|call| {
            let entry = table.find(*call);
            entry.is_some_and(|(_, entry)| entry.handle_owner.is_adrift_from(sender))
        });
    }

    /// Returns the nodes that have the reply handles.
    pub(crate) fn holders(&self) -> SortedSet<Creation> {
        let table = self.0.lock();
        table
            .entries
            .iter()
            .map(|(_, entry)| entry.handle_owner.holder())
            .collect()
    }

    /// Returns the nodes that hold the reply handles for the calls of the process at the address
    /// `caller`.
    pub(super) fn holders_for(&self, caller: usize) -> SortedSet<Creation> {
        let table = self.0.lock();
        table
            .entries
            .iter()
            .filter(|(_, entry)| entry.replier.caller() == caller)
            .map(|(_, entry)| entry.handle_owner.holder())
            .collect()
    }

    /// Returns the holder and the number of each call of a process, by the address of its reply cell.
    pub(super) fn by_cell(&self) -> SortedMap<usize, (Creation, CallRef)> {
        let mut calls = Vec::new();
        for (index, entry) in &self.0.lock().entries {
            if entry.replier.caller() != 0 {
                let call = call_ref(index, entry.generation);
                let holder = entry.handle_owner.holder();
                calls.push((entry.replier.cell_addr(), (holder, call)));
            }
        }
        // Sorting takes longer than copying, so it is done without the lock.
        calls.into_iter().collect()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.lock().entries.len()
    }
}

impl Table {
    fn find(&mut self, call: CallRef) -> Option<(usize, &mut Entry)> {
        let index = usize::try_from(call.bits() & u64::from(u32::MAX)).ok()?;
        let entry = self.entries.get_mut(index)?;
        if u64::from(entry.generation) != call.bits() >> 32 {
            return None;
        }
        Some((index, entry))
    }
}

fn call_ref(index: usize, generation: u32) -> CallRef {
    let index = u64::try_from(index).expect("a slab index is no wider than 64 bits");
    CallRef::from_bits(u64::from(generation) << 32 | index)
}
