//! Pure: `Item`, what a host knows about one of the items that it can run.
//!
//! ```text
//!              claimed, or taken over                       restart is due
//!   Elsewhere ─────────────────────────► Running ⇄ Waiting ◄──── server ended
//!       ▲                                   │
//!       │ the successor's claim is seen     │ handover begins
//!       │                                   ▼
//!   Offered ◄───── server ended ─────── Stopping ◄───── callers wait ───── Announced
//! ```
//!
//! A host that loses its claim to another node without a handover stops the server at once.

use std::time::Instant;

use noex_core::Creation;
use noex_registry::ItemHolder;

use super::event::ItemId;
use super::host_order::Seed;

/// What this host knows about an item. Only [`Items`](super::items::Items) changes it.
#[derive(Debug)]
pub(super) struct Item {
    pub(super) seed: Seed,
    pub(super) slot: Option<SlotId>,
    pub(super) holder: Option<ItemHolder>,
    pub(super) state: State,
    pub(super) server: Server,
    /// The number of restarts in a row. It is reset by a long run.
    pub(super) restarts: u32,
    /// Whether the item's server has ended on its last holder and will not be restarted. A finished
    /// item still has a holder, so that hosts that join later learn that it is finished.
    pub(super) is_finished: bool,
    /// The last request to its present server to run empty.
    pub(super) asked: Option<Asked>,
    /// Whether its present server has run empty, and waits for a host that can take it.
    pub(super) is_vacated: bool,
    /// Whether a state of this own item was too new for a host, since the share was last set.
    pub(super) is_needed: bool,
    /// When this host last asked for the item because of its share.
    pub(super) pulled_at: Option<Instant>,
}

/// What a slot has in common with the same slot of other entity types.
#[derive(Debug, Clone, Copy)]
pub(super) struct SlotId {
    pub(super) number: u16,
    pub(super) seed: Seed,
}

impl SlotId {
    fn of(id: &str) -> Option<Self> {
        let (_, digits) = id.rsplit_once('/')?;
        let number = digits.parse().ok()?;
        let seed = Seed::of_item(digits);
        Some(Self { number, seed })
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Asked {
    pub(super) at: Instant,
    pub(super) by: Creation,
    /// When the server gives up. `None` if it does not.
    pub(super) until: Option<Instant>,
    pub(super) is_for_share: bool,
}

impl Item {
    pub(super) fn new(id: &str, is_slot: bool) -> Self {
        Self {
            seed: Seed::of_item(id),
            slot: if is_slot { SlotId::of(id) } else { None },
            holder: None,
            state: State::Elsewhere,
            server: Server::Ended,
            restarts: 0,
            is_finished: false,
            asked: None,
            is_vacated: false,
            is_needed: false,
            pulled_at: None,
        }
    }

    pub(super) const fn is_running(&self) -> bool {
        matches!(self.state, State::Running { .. })
    }

    /// Returns `true` if this host has the item, and has not begun to hand it over.
    pub(super) const fn can_move(&self) -> bool {
        matches!(self.state, State::Running { .. } | State::Waiting)
    }

    pub(super) const fn is_moving(&self) -> bool {
        self.state.next_holder().is_some()
    }

    /// Returns `true` if its server was asked to run empty, and has not given up.
    pub(super) fn is_vacating(&self, now: Instant) -> bool {
        match self.asked {
            Some(asked) => asked.until.is_none_or(|until| now < until),
            None => false,
        }
    }
}

/// An item that should move to the host `to`.
pub(super) struct Move {
    pub(super) item: ItemId,
    pub(super) to: Creation,
}

/// The state of an item's server on this host. A new server does not start until the previous one
/// has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Server {
    Ended,
    Started,
    /// The server is being stopped, because another node owns the item.
    Evicted,
}

/// The state of an item from the point of view of this host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    /// The item belongs to another host, or to none.
    Elsewhere,
    /// The server runs or is being started.
    Running { since: Instant },
    /// The server has ended, and is either waiting for its restart or will not be restarted.
    Waiting,
    /// Callers are being told that the item is about to move, and that they have to wait.
    Announced { to: Creation },
    /// The server handles its last messages, and then ends.
    Stopping { to: Creation },
    /// The item was offered to another host.
    Offered { to: Creation, attempt: u32 },
}

impl State {
    /// Returns the host to which the item is being handed over.
    pub(super) const fn next_holder(self) -> Option<Creation> {
        match self {
            Self::Announced { to } | Self::Stopping { to } | Self::Offered { to, .. } => Some(to),
            Self::Elsewhere | Self::Running { .. } | Self::Waiting => None,
        }
    }
}
