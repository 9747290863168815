//! How the timers of `cast_after` move with a state: as the first cast in its mailbox.
//!
//! `#[noex::server]` decides which timers can move. They still stay behind if the next process begins
//! any work before its first message, or has clients, because that work may set them again.
//!
//! The cast has a protocol of its own, which a node of an older release drops.
//!
//! The next process decides whether they stay, because it can be of a new version that adds a
//! continuation. Any continuation counts, because it may send a cast that sets the timer. A program
//! that sets a timer again in another way, such as when a process sees the entity exit, gets one
//! more cast.

use std::any::Any;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::mem::discriminant;
use std::time::Duration;

use bytes::Bytes;
use noex_core::call::Inbound;
use noex_core::codec::{self, Payload};
use noex_core::flow::Order;
use noex_core::process::{Contained, current_server};
use noex_core::sorted::SortedMap;
use noex_core::{Encoded, EventKind, ExitReason, LocalNode, Pid, TimerRef, report};
use serde::{Deserialize, Serialize};

use super::origin::Origin;
use super::pending_work::{Entry, Message, Once, PendingWork};
use crate::GenServer;
use crate::run::request::protocol_id;
use crate::versions::contained;

pub(crate) const PROTOCOL: u64 = protocol_id("noex.timers");

/// The size of all casts that move with one state.
const SIZE_MAX: usize = 1 << 20;

/// What each timer counts for, besides its cast.
const TIMER_SIZE: usize = 64;

/// The timers that have moved to this process. Some may have fired.
pub(super) struct MovedTimers {
    codec: &'static CastCodec,
    by_variant: SortedMap<u64, Vec<TimerRef>>,
}

/// Encodes and decodes the casts of one type of server.
#[derive(Debug)]
pub(crate) struct CastCodec {
    encode: fn(&dyn Any) -> Option<Bytes>,
    decode: fn(&[u8]) -> Option<Message>,
    variant: fn(&dyn Any) -> Option<u64>,
}

impl CastCodec {
    /// Returns `None` if the state of an `S` can't move. Call it in a `const` block.
    pub(crate) const fn of<S: GenServer>() -> Option<&'static Self> {
        if S::STATE_CODEC.is_none() {
            return None;
        }
        Some(&Self {
            encode: encode_cast::<S>,
            decode: decode_cast::<S>,
            variant: variant_of_cast::<S>,
        })
    }

    fn encode(&self, message: &Message) -> Option<Bytes> {
        let Message::Cast(cast) = message else {
            return None;
        };
        contained(|| (self.encode)(&**cast)).ok()?
    }

    fn variant(&self, message: &Message) -> Option<u64> {
        let Message::Cast(cast) = message else {
            return None;
        };
        (self.variant)(&**cast)
    }
}

/// Returns a number for the variant of a cast. It only has a meaning in this program.
fn variant_of_cast<S: GenServer>(cast: &dyn Any) -> Option<u64> {
    let cast = cast.downcast_ref::<Option<S::Cast>>()?.as_ref()?;
    Some(BuildHasherDefault::<DefaultHasher>::default().hash_one(discriminant(cast)))
}

fn encode_cast<S: GenServer>(cast: &dyn Any) -> Option<Bytes> {
    match cast.downcast_ref::<Option<S::Cast>>() {
        Some(Some(cast)) => codec::encode_state_within(cast, SIZE_MAX).ok(),
        Some(None) | None => None,
    }
}

fn decode_cast<S: GenServer>(data: &[u8]) -> Option<Message> {
    match codec::decode_state(data) {
        Ok(cast) => Some(Message::cast::<S>(cast)),
        Err(_counted_as_dropped) => None,
    }
}

/// The payload of the cast.
#[derive(Serialize, Deserialize)]
struct MovingTimers {
    /// In the order in which they are due.
    timers: Vec<MovingTimer>,
    /// The number of all plain timers of the previous process.
    pending: usize,
}

#[derive(Serialize, Deserialize)]
struct MovingTimer {
    /// The time that is left. The clocks of two nodes can differ, so this is not a deadline.
    left: Duration,
    cast: Bytes,
    delays_idle_stop: bool,
}

impl PendingWork {
    /// Cancels the moved timers with the variant of `message`, which belongs to a new timer that a flag
    /// guards. If the flag is a skipped field, it says that no timer is running.
    pub(super) fn replace_moved_timers(&self, node: &LocalNode, pid: Pid, message: &Message) {
        let mut replaced = Vec::new();
        if let Some(moving) = &mut self.state.lock().moving
            && let Some(moved) = &mut moving.timers
            && let Some(variant) = moved.codec.variant(message)
        {
            replaced = moved.by_variant.remove(&variant).unwrap_or_default();
        }

        let mut dropped = 0_usize;
        for timer in replaced {
            if self.forget(timer) {
                node.cancel_timer(pid, timer);
                dropped += 1;
            }
        }
        if dropped > 0 {
            let server = current_server();
            report!(
                warn, node, EventKind::CastsUnhandled, server?, %pid, dropped,
                "server may have set a timer from before its move again: cancelling the moved timers \
                 for the same handler, so that none fires twice"
            );
        }
    }

    /// Returns the cast for the next process of a server that has stopped for this `reason`.
    pub(crate) fn pack_timers(
        &self,
        node: &LocalNode,
        owner: Pid,
        reason: &ExitReason,
    ) -> Option<Box<Inbound>> {
        let entries = std::mem::take(&mut self.state.lock().timers);
        let is_move = *reason == ExitReason::Moved;
        if entries
            .values()
            .all(|entry| entry.origin() == Origin::Start)
            || (!is_move && node.peers().is_empty())
        {
            return None;
        }

        let mut timers = Vec::new();
        let mut size = 0;
        for (timer, entry) in &entries {
            if let Entry::Once(once) = &**entry
                && once.origin != Origin::Start
                && let Some(codec) = once.codec
                && let Some(cast) = codec.encode(&once.message)
                && size + TIMER_SIZE + cast.len() <= SIZE_MAX
            {
                size += TIMER_SIZE + cast.len();
                timers.push(MovingTimer {
                    // A timer that is not running has expired, and waits in the mailbox.
                    left: node.read_timer(owner, *timer).unwrap_or_default(),
                    cast,
                    delays_idle_stop: once.origin == Origin::Request,
                });
            }
        }
        if timers.is_empty() && !is_move {
            // The whole cluster may be stopping, and would report the cast as lost.
            return None;
        }
        noex_core::sorted::sort_by_key(&mut timers, |timer| timer.left);

        let pending = entries.len();
        let payload = codec::encode_value(&MovingTimers { timers, pending });
        let payload = payload.expect("plain data can be encoded");
        let mut flow = Encoded::new(None, PROTOCOL, None, Vec::new(), Payload::EMPTY).flow;
        flow.order = Order::ToMovable;
        flow.is_accepted = true;
        Some(Inbound::cast(None, PROTOCOL, flow, &payload))
    }

    /// Starts the timers in the result of [`pack_timers`](Self::pack_timers), and logs those that
    /// are lost.
    pub(crate) fn unpack_timers(
        &self,
        node: &LocalNode,
        pid: Pid,
        payload: &[u8],
        codec: Option<&'static CastCodec>,
    ) {
        let Ok(MovingTimers { timers, pending }) = codec::decode_value(payload) else {
            return report_dropped(node, pid, 1);
        };
        let may_set_timers =
            self.state.lock().origins.has_start_work || self.clients.get().is_some();
        if let Some(codec) = codec
            && !may_set_timers
        {
            let mut moved = MovedTimers {
                codec,
                by_variant: SortedMap::new(),
            };
            for timer in &timers {
                self.continue_timer(node, pid, timer, &mut moved);
            }
            self.state.lock().moving().timers = Some(moved);
        }

        // A server that has as many timers as before has set them again.
        let dropped = pending.saturating_sub(self.state.lock().timers.len());
        if dropped > 0 {
            report_dropped(node, pid, dropped);
        }
    }

    fn continue_timer(
        &self,
        node: &LocalNode,
        owner: Pid,
        arrived: &MovingTimer,
        moved: &mut MovedTimers,
    ) {
        let codec = moved.codec;
        let Ok(Some(message)) = contained(|| (codec.decode)(&arrived.cast)) else {
            return;
        };
        let Some(variant) = codec.variant(&message) else {
            return;
        };
        let entry = Entry::Once(Once {
            message,
            trace: None,
            origin: if arrived.delays_idle_stop {
                Origin::Request
            } else {
                Origin::Other
            },
            codec: Some(codec),
        });
        let mut state = self.state.lock();
        let timer = node.start_timer(owner, arrived.left);
        state.timers.insert(timer, Contained::new(entry));
        moved.by_variant.entry(variant).or_default().push(timer);
    }
}

fn report_dropped(node: &LocalNode, pid: Pid, dropped: usize) {
    let server = current_server();
    let key = node.key_of(pid);
    report!(
        warn, node, EventKind::CastsUnhandled, server?, %pid, ?key, dropped,
        "server has moved without some of its plain timers: they will not fire; keep their \
         deadlines in the state, and set them again in #[continue_]"
    );
}
