//! `Kept`: the states and casts of children that have no host, because their last one has stopped.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use noex_core::codec::decode_value;
use noex_core::sorted::SortedMap;
use noex_core::{Creation, EventKind, LocalNode, Pid, report, task};
use noex_registry::Registry;
use parking_lot::Mutex;
use serde::Deserialize;
use tokio::time::sleep;

use super::local_child::has_content;
use super::table::{courier_of, kept_on};
use crate::courier::{
    Answer, Contact, Control, Courier, Key, KeyMessage, Request, SLOTS, ask, is_out_of_time,
};

/// How soon a holder is checked again if it was not found to be running.
const RECHECK_DELAY: Duration = Duration::from_millis(200);

/// The encoded parcels that this node keeps for the next hosts of their children.
#[derive(Default)]
pub(super) struct Kept {
    parcels: Mutex<SortedMap<Key, Bytes>>,
    /// How often this node has begun to ask the members for their parcels.
    rounds: AtomicU64,
    /// Locked during a round, so that the children that start meanwhile share the next one.
    last_round: tokio::sync::Mutex<FinishedRound>,
    /// Whether a time limit has stopped a child of this node before the end of its mailbox.
    is_cut_short: AtomicBool,
}

/// The result of asking all members for their parcels.
#[derive(Default)]
struct FinishedRound {
    number: u64,
    /// The node that had the parcel of each child.
    keepers: SortedMap<Key, Creation>,
}

/// The part of a parcel that a caretaker reads.
#[derive(Deserialize)]
struct Sender {
    from: Creation,
}

impl Kept {
    /// Keeps the parcel of a child.
    pub(super) fn keep(&self, node: &LocalNode, child: Key, parcel: Bytes) {
        self.parcels.lock().insert(child.clone(), parcel.clone());
        courier_of(node).visit_soon(node, child.clone());
        let own = node.clone();
        // After a panic, the parcel stays until its child takes it.
        drop(task::spawn(node, async move {
            tokio::select! {
                () = drop_if_outdated(&own, child, parcel) => {}
                () = courier_of(&own).abandoned() => {}
            }
        }));
    }

    pub(super) fn take(&self, child: &Key) -> Option<Bytes> {
        self.parcels.lock().remove(child)
    }

    /// Drops this parcel, but not a later one of its child. Returns `true` if it was still here.
    fn discard(&self, child: &Key, parcel: &Bytes) -> bool {
        let mut kept = self.parcels.lock();
        if !is_same(kept.get(child), parcel) {
            return false;
        }
        kept.remove(child);
        true
    }

    fn has(&self, child: &Key, parcel: &Bytes) -> bool {
        is_same(self.parcels.lock().get(child), parcel)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.parcels.lock().is_empty()
    }

    pub(super) fn in_slots(&self, slots: &[u16]) -> Vec<Key> {
        let kept = self.parcels.lock();
        let in_slot = |slot: &u16| kept.range(Key::slot(*slot)..Key::slot(slot.saturating_add(1)));
        slots
            .iter()
            .flat_map(in_slot)
            .map(|(child, _)| child.clone())
            .collect()
    }

    /// Gives the parcels of a slot to the caretaker, if this node stops and has found one.
    pub(super) fn pass_on(&self, courier: &Courier, node: &LocalNode, slot: u16) {
        let Some(caretaker) = courier.caretaker(node) else {
            return;
        };
        let mut kept = self.parcels.lock();
        let range = Key::slot(slot)..Key::slot(slot + 1);
        for (child, parcel) in kept.extract_if(range, |_, _| true) {
            let size = parcel.len();
            let keep = Control::Keys(KeyMessage::Keep(child, Some(parcel)));
            courier.send_control(node, caretaker, &keep);
            courier.count_deposit(size);
        }
    }

    /// Returns the member that keeps the parcel of a child. Children that start together share a
    /// round of questions.
    async fn keeper(&self, node: &LocalNode, child: &Key) -> Option<Creation> {
        let outdated = self.rounds.load(Ordering::SeqCst);
        let mut last_round = self.last_round.lock().await;
        if last_round.number <= outdated {
            let number = self.rounds.fetch_add(1, Ordering::SeqCst) + 1;
            let found = ask(courier_of(node), node, &Vec::from_iter(0..SLOTS)).await;
            let keepers = found.into_iter().collect();
            *last_round = FinishedRound { number, keepers };
        }
        last_round.keepers.get(child).copied()
    }

    pub(super) fn abandon(&self, node: &LocalNode) {
        let parcels = std::mem::take(&mut *self.parcels.lock());
        let count = parcels
            .values()
            .filter(|parcel| has_content(parcel))
            .count();
        report_dropped(node, count);
        if count > 0 && (self.is_cut_short.load(Ordering::Relaxed) || is_out_of_time(node)) {
            node.count_overdue_kills(1);
        }
    }

    /// Records that a child has run out of time. The stop has failed unless a node takes its parcel.
    pub(super) fn note_cut_short(&self) {
        self.is_cut_short.store(true, Ordering::Relaxed);
    }
}

pub(super) fn report_dropped(node: &LocalNode, children: usize) {
    if children > 0 {
        report!(
            warn,
            node,
            EventKind::StateLost,
            children,
            "states and casts of children dropped: no node that stays has taken them"
        );
    }
}

/// Watches the holders of a child for as long as its parcel is here. Drops the parcel if the child
/// ends permanently, or runs without it, so that no later start gets an outdated state.
async fn drop_if_outdated(node: &LocalNode, child: Key, parcel: Bytes) {
    let Some(registry) = Registry::of(node) else {
        return;
    };
    let Ok(name) = str::from_utf8(&child.key.0) else {
        return;
    };
    let Ok(Sender { from }) = decode_value(&parcel) else {
        // The next host reports that it can't decode the parcel.
        return;
    };

    let kept = kept_on(node);
    let mut ignored = None;
    while kept.has(&child, &parcel) {
        registry.holder_change(name, ignored).await;
        if registry.is_finished(name) {
            if kept.discard(&child, &parcel) {
                report!(
                    warn, node, EventKind::StateLost, %name,
                    "state and casts dropped: their child has finished or was terminated"
                );
            }
            return;
        }

        let Some(holder) = registry.whereis(name) else {
            continue;
        };
        // If the sender's host was killed, the child's last process may still be stopping.
        if holder.creation() == from {
            ignored = Some(holder);
            continue;
        }

        // A start takes the parcel before its process has the name. But the registry of this node
        // may still show an earlier process, so the holder's own node is asked.
        if kept.has(&child, &parcel)
            && is_running(node, holder).await
            && kept.discard(&child, &parcel)
        {
            report!(
                warn, node, EventKind::StateLost, %name,
                "state and casts dropped: their child has started again without them"
            );
            return;
        }
        sleep(RECHECK_DELAY).await;
    }
}

/// Returns `true` if the node of a process answers, and has not reported the exit of the process.
async fn is_running(node: &LocalNode, pid: Pid) -> bool {
    let peer = pid.creation();
    if peer == node.creation() {
        return node.is_alive(pid);
    }
    let courier = courier_of(node);
    if courier.contact(node, peer).await != Contact::Open {
        return false;
    }
    let ended = node.ended(pid);
    tokio::select! {
        biased;
        _ = ended => false,
        answer = courier.request(node, peer, Request::Flush) => answer.is_some(),
    }
}

fn is_same(kept: Option<&Bytes>, parcel: &Bytes) -> bool {
    kept.is_some_and(|kept| kept.as_ptr() == parcel.as_ptr())
}

/// Returns the parcel of a child that this node has claimed, if any member keeps one.
pub(super) async fn fetch(node: &LocalNode, child: Key) -> Option<Bytes> {
    let courier = courier_of(node);
    let kept = kept_on(node);
    loop {
        let was_here = kept.take(&child);
        if was_here.is_some() {
            return was_here;
        }
        let Some(keeper) = kept.keeper(node, &child).await else {
            return kept.take(&child);
        };
        if let Some(Answer::Taken(parcel)) = courier
            .request(node, keeper, Request::Take(child.clone()))
            .await
        {
            return Some(parcel);
        }
    }
}
