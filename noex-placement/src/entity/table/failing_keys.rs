//! Buffers the casts of keys that keep failing to start.
//!
//! The casts of a key that has only failed for a short time are limited like all waiting messages,
//! which slows their senders. That must not last, because it also slows the senders of other keys.
//! So the casts of an *overdue* key count for this buffer instead. If it is full, the key that has
//! failed for the longest time loses its casts, and is no longer retried.
//!
//! A key is overdue after 10 failures and 50 s, so a short outage drops no casts. It then loses its
//! wake-ups, so that an active entity that never starts is given up. A failing key has no process
//! between its attempts, so it moves at once, and its count begins again on the next node.

use std::sync::atomic::Ordering;

use noex_core::id::EncodedKey;
use noex_core::sorted::sort_by_key;
use noex_core::{CallError, EventKind, ExitReason, report};

use super::entities::Entities;
use crate::clock::now;
use crate::courier::{Held, SLOTS};

/// The size of the buffer, for each entity type.
const BYTES_MAX: usize = 16 << 20;

/// A full buffer is reduced to this size, because finding the oldest keys visits all slots.
const BYTES_KEPT: usize = BYTES_MAX / 16 * 15;

/// What a key counts for besides its casts. This also limits the rate of the retries, to about 500
/// per second.
const KEY_BYTES: usize = 1 << 10;

/// Counts the casts of one overdue key for the buffer, until they are delivered or leave the node.
pub(super) fn charge(entities: Entities<'_>, casts: &mut [Held]) {
    let mut extra = KEY_BYTES;
    for held in casts {
        held.charge_with(&entities.common.failing_bytes, extra);
        extra = 0;
    }
}

/// Drops casts if the buffer is full. The caller must have locked no slot.
pub(super) fn trim(entities: Entities<'_>) {
    let size = || entities.common.failing_bytes.load(Ordering::Relaxed);
    if size() <= BYTES_MAX {
        return;
    }

    let now = now();
    let mut overdue = Vec::new();
    for number in 0..SLOTS {
        let slot = entities.table.lock_slot(number);
        for key in slot.waiting.keys() {
            if let Some(failures) = slot.failures.get(key)
                && let Some(since) = failures.overdue_since(now)
            {
                overdue.push((since, number, key.clone()));
            }
        }
    }
    sort_by_key(&mut overdue, |(since, ..)| *since);

    for (_, number, key) in overdue {
        if size() <= BYTES_KEPT {
            return;
        }
        drop_casts(entities, number, &key);
    }
}

fn drop_casts(entities: Entities<'_>, number: u16, key: &EncodedKey) {
    let error = CallError::Exited(ExitReason::error("the entity does not start"));
    let dropped = entities.locked(number, |slot, later| {
        // The key may have started, or begun to leave, since it was found.
        if !slot.is_open() {
            return 0;
        }
        let Some(waiting) = slot.waiting.get_mut(key) else {
            return 0;
        };
        if waiting.is_moving() || slot.failures.remove(key).is_none() {
            return 0;
        }
        for held in waiting.queue.take() {
            if held.mail.is_cast() {
                later.failed.push((held, error.clone()));
            } else {
                waiting.queue.push(held);
            }
        }
        entities.visit_soon(number);
        later.failed.len()
    });

    if dropped > 0 {
        let entity = entities.common.name;
        report!(
            warn,
            entities.node,
            EventKind::EntityUnavailable,
            entity,
            ?key,
            dropped,
            "too many casts wait for entities that fail to start: dropping those of the key that \
             has failed longest; fix the error in the `entity failed` lines"
        );
    }
}
