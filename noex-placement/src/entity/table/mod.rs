//! The table of one entity type on this node: where each key is, how its process starts, and what
//! happens when that ends.
//!
//! A table records that a key is on its way to another node, but `moves/` takes the steps.

pub(super) mod phase;
pub(super) mod departure;
mod failures;
mod restarts;
mod search;
mod processes;
mod shared;
mod new_entity;
mod kind;
mod slot;
mod locked_slot;
mod common;
mod keys;
mod entities;
mod room;
mod failing_keys;
pub(super) mod starting;
mod lookup;
mod table_ref;
mod memory_limit;
mod life;

pub(super) use common::Common;
pub(super) use entities::{Entities, Found, Later};
pub(super) use keys::Keys;
pub(super) use kind::{Kind, StateKind};
pub(super) use life::{ended, interrupts};
pub(super) use lookup::Table;
pub(super) use new_entity::{EntityStart, Entry, UnstartedEntity};
pub(super) use processes::EntityProcess;
pub(super) use room::make_room;
pub(super) use shared::Shared;
pub(super) use slot::{Away, Slot, Step, WaitingKey};
pub(super) use table_ref::TableRef;
