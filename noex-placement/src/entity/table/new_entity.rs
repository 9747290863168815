//! `NewEntity`: the process of an entity before it runs, and what it is started with.

use std::num::NonZeroU32;
use std::time::Duration;

use noex_core::Pid;
use noex_core::id::EncodedKey;
use noex_gen_server::moving::State;

use super::processes::EntityProcess;
use super::shared::Shared;
use crate::courier::SLOTS;

/// An entity whose process is already in the table, but whose task has not been spawned yet.
pub(crate) struct NewEntity {
    pub(crate) unstarted: Box<dyn UnstartedEntity>,
    pub(crate) start: EntityStart,
}

/// What an entity is started with.
pub(crate) struct EntityStart {
    pub(crate) entry: Entry,
    pub(crate) key: EncodedKey,
    pub(crate) state: Option<State>,
    pub(crate) shared: Shared,
    pub(crate) host: Pid,
    pub(crate) init_timeout: Duration,
}

/// A process without a task, independent of the type of its entity.
pub(crate) trait UnstartedEntity: Send {
    fn process(&self) -> EntityProcess;
    fn start(self: Box<Self>, with: EntityStart);
}

/// Where a process is in its table.
#[derive(Clone, Copy)]
pub(crate) struct Entry {
    pub(crate) slot: u16,
    /// The number of the process in that slot.
    pub(crate) number: u32,
}

impl Entry {
    pub(crate) fn unpack(packed: NonZeroU32) -> Self {
        let packed = packed.get() - 1;
        Self {
            slot: (packed % u32::from(SLOTS)) as u16,
            number: packed / u32::from(SLOTS),
        }
    }

    pub(crate) fn pack(self) -> NonZeroU32 {
        NonZeroU32::MIN.saturating_add(self.number * u32::from(SLOTS) + u32::from(self.slot))
    }
}
