//! Starts the process of an entity, and passes its mailbox on when the process ends.

use std::marker::PhantomData;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use noex_core::id::EncodedKey;
use noex_core::process::Unstarted;
use noex_core::{CallError, EventKind, ExitReason, LocalNode, Pid, report};
use noex_durable::Blame;
use noex_gen_server::Request;
use noex_gen_server::durable::{Home, StateLocation, is_durable};
use noex_gen_server::ending::{Cause, Ending, ExitHook, Interrupt, Phase};
use noex_gen_server::entity::{start, start_durable};
use noex_gen_server::mail::Mail;
use noex_gen_server::moving::State;

use super::Entity;
use super::departure::Urgency;
use super::entities::Entities;
use super::failures::Mailbox;
use super::kind::Kind;
use super::names::{host_name, slot_name};
use super::processes::{EntityProcess, Keyed};
use super::slot::{Slot, Step, WaitingKey};
use super::table::{Shared, Table};
use crate::clock::now;
use crate::courier::{Held, Queue, SLOTS};
use crate::log_target::entity::LIFE as LOG;

/// An entity whose process is already in the table, but whose task has not been spawned yet.
pub(super) struct NewEntity {
    pub(super) unstarted: Box<dyn UnstartedEntity>,
    pub(super) start: EntityStart,
}

impl NewEntity {
    pub(super) fn spawn(self) {
        self.unstarted.start(self.start);
    }
}

/// What an entity is started with.
pub(super) struct EntityStart {
    pub(super) kind: &'static Kind,
    pub(super) entry: Entry,
    pub(super) key: EncodedKey,
    pub(super) state: Option<State>,
    pub(super) shared: Shared,
    pub(super) host: Pid,
    pub(super) init_timeout: Duration,
}

impl EntityStart {
    fn location(&self) -> StateLocation {
        let slot = self.entry.slot;
        StateLocation {
            item: slot_name(&host_name((self.kind.protocol)()), slot),
            key: self.key.clone(),
            host: Some(self.host),
            home: Home::Entity(self.kind.entity_slot(slot)),
        }
    }
}

/// A process without a task, independent of the type of its entity.
pub(super) trait UnstartedEntity: Send {
    fn process(&self) -> EntityProcess;
    fn start(self: Box<Self>, with: EntityStart);
}

impl<E: Entity> UnstartedEntity for Unstarted<Request<E>> {
    fn process(&self) -> EntityProcess {
        Arc::clone(Self::process(self)) as _
    }

    fn start(self: Box<Self>, with: EntityStart) {
        let guard = EntryGuard::<E> {
            entry: Some(with.entry.pack()),
            entity: PhantomData,
        };
        if const { is_durable::<E>() } {
            let location = with.location();
            let args = init_args::<E>(with.key, with.shared);
            start_durable(*self, location, args, with.init_timeout, guard);
        } else {
            let args = init_args::<E>(with.key, with.shared);
            start(*self, with.state, args, with.init_timeout, guard);
        }
    }
}

/// Returns the function that makes the arguments of `init`. It runs code of the user.
fn init_args<E: Entity>(
    key: EncodedKey,
    shared: Shared,
) -> impl FnOnce() -> Result<E::Args, ExitReason> {
    move || match key.decode() {
        Ok(key) => Ok(E::init_args(key, shared.value())),
        Err(error) => Err(invalid_key(&key, &error)),
    }
}

fn invalid_key(key: &EncodedKey, error: &CallError) -> ExitReason {
    ExitReason::error(format_args!("invalid key {key:?}: {error}"))
}

/// Where a process is in its table.
#[derive(Clone, Copy)]
pub(super) struct Entry {
    pub(super) slot: u16,
    /// The number of the process in that slot.
    pub(super) number: u32,
}

impl Entry {
    fn unpack(packed: NonZeroU32) -> Self {
        let packed = packed.get() - 1;
        Self {
            slot: (packed % u32::from(SLOTS)) as u16,
            number: packed / u32::from(SLOTS),
        }
    }

    fn pack(self) -> NonZeroU32 {
        NonZeroU32::MIN.saturating_add(self.number * u32::from(SLOTS) + u32::from(self.slot))
    }
}

/// The hook of an entity's process, which removes the process from the table.
struct EntryGuard<E: Entity> {
    /// The [`Entry`] of the process, packed into one integer, or `None` after the end. The guard
    /// has no pointer to the table, to keep idle entities small.
    entry: Option<NonZeroU32>,
    entity: PhantomData<fn() -> E>,
}

impl<E: Entity> ExitHook for EntryGuard<E> {
    const IDLE_TIMEOUT: Option<Duration> = E::IDLE_TIMEOUT;

    fn ended(&mut self, ending: &mut Ending<'_>) {
        if let Some(entry) = self.entry.take() {
            ended(Kind::of::<E>(), Entry::unpack(entry), ending);
        }
    }
}

impl<E: Entity> Interrupt for EntryGuard<E> {
    fn interrupts(&self, phase: Phase) -> bool {
        match self.entry {
            Some(entry) => interrupts(Kind::of::<E>(), Entry::unpack(entry), phase),
            None => false,
        }
    }
}

fn interrupts(kind: &'static Kind, entry: Entry, phase: Phase) -> bool {
    let node = LocalNode::current().expect("a guard is only used inside a process");
    let table = Table::of(kind, &node).expect("the table that created this guard still exists");
    table.entities(&node).interrupts(entry.slot, phase)
}

/// Removes a process from its table, and passes on what it leaves behind.
fn ended(kind: &'static Kind, entry: Entry, ending: &mut Ending<'_>) {
    let node = ending.node();
    let table = Table::of(kind, node).expect("the table that created this guard still exists");
    let entities = table.entities(node);
    let has_progressed = ending.has_progressed();
    let cause = match ending.reason {
        Some(reason) if Blame::of(reason) == Blame::Eviction => Cause::Killed,
        Some(_) | None => ending.cause,
    };

    let mut slot = table.seats.slot(entry.slot).lock();
    let (process, was_current) = slot.processes.remove(entry.number);
    let key = Keyed::key(&process);
    let mut dropped = Vec::new();
    if was_current && !table.erased().is_abandoned() {
        let count = ending.take();
        let mailbox = Entities::note_end(&mut slot, key, cause, has_progressed);
        let restarts = if mailbox != Mailbox::Passed {
            false
        } else if slot.is_open() {
            count > 0 || ending.state.is_some()
        } else {
            // A resident works off its mailbox here, as it would have done without this end.
            let is_urgent = slot.departure.urgency >= Urgency::Now;
            cause == Cause::Itself && !is_urgent && ending.has_work_before_stop()
        };

        if restarts && entities.start(&mut slot, key, &mut ending.state).is_some() {
            let next = slot.processes.find(key).expect("it was just started");
            ending.pass_to(&**next);
        } else {
            let mail = match mailbox {
                Mailbox::Passed | Mailbox::Delayed(_) => ending.mail(),
                Mailbox::CastsWait(_) | Mailbox::Dropped => ending.casts(),
            };
            dropped = entities.keep_waiting(&mut slot, key, mailbox, mail, ending.state.take());
        }
    }

    entities.common.running.fetch_sub(1, Ordering::SeqCst);
    Entities::unlock(slot);
    entities.report_end(key, ending.cause, ending.reason, dropped);
}

impl Entities<'_> {
    fn note_end(slot: &mut Slot, key: &EncodedKey, cause: Cause, has_progressed: bool) -> Mailbox {
        let mut failures = slot.failures.remove(key).unwrap_or_default();
        let mailbox = failures.ended(cause, has_progressed, now());
        if !failures.is_none() && mailbox != Mailbox::Dropped {
            slot.failures.insert(key.clone(), failures);
        }
        mailbox
    }

    /// Keeps what a process has left behind. Returns the messages that are dropped instead.
    fn keep_waiting(
        self,
        slot: &mut Slot,
        key: &EncodedKey,
        mailbox: Mailbox,
        mail: Vec<Mail>,
        state: Option<State>,
    ) -> Vec<Held> {
        if slot.is_open() && mail.is_empty() && state.is_none() {
            slot.failures.remove(key);
            return Vec::new();
        }

        let to = self.courier.id(slot.number, key.clone());
        let mail = mail
            .into_iter()
            .map(|mail| Held::new(Arc::clone(&to), mail));
        let mut queue = Queue::default();
        let mut dropped = Vec::new();
        if mailbox == Mailbox::Dropped {
            dropped.extend(mail);
        } else {
            queue.prepend(mail);
        }

        let at = match mailbox {
            Mailbox::Delayed(at) | Mailbox::CastsWait(at) if slot.is_open() => at,
            Mailbox::Passed | Mailbox::Delayed(_) | Mailbox::CastsWait(_) | Mailbox::Dropped => {
                now()
            }
        };
        // A resident is kept even without messages, because its holder has to forget it.
        slot.waiting
            .insert(key.clone(), WaitingKey::new(Step::Ready(at), state, queue));
        self.visit_soon(slot.number);
        dropped
    }

    /// Logs the end of a process if it has failed, and fails the `dropped` messages.
    fn report_end(
        self,
        key: &EncodedKey,
        cause: Cause,
        exit: Option<&ExitReason>,
        dropped: Vec<Held>,
    ) {
        let failure = match exit {
            Some(ExitReason::NameConflict(_)) => None,
            Some(reason) if reason.is_orderly() => None,
            Some(reason) => Some(reason.to_string()),
            None if cause == Cause::Killed => None,
            None => Some("panicked".to_owned()),
        };
        if let Some(reason) = failure {
            let entity = self.common.name;
            let dropped = dropped.iter().filter(|held| held.mail.is_cast()).count();
            let state = if self.common.is_durable() {
                "unstored changes"
            } else {
                "state"
            };
            report!(
                target: LOG, warn, self.node, EventKind::EntityFailed,
                entity, ?key, reason, dropped,
                "entity failed: dropping its {state}; its other messages wait for its next start"
            );
        }

        let error = CallError::Exited(exit.cloned().unwrap_or(ExitReason::Killed));
        for held in dropped {
            self.courier.fail(self.node, held, &error);
        }
    }

    /// Returns `true` if an entity of this slot must give up its start, which is in this `phase`.
    fn interrupts(self, slot: u16, phase: Phase) -> bool {
        let slot = self.table.slot(slot).lock();
        if slot.is_open() {
            return false;
        }
        let urgency = slot.departure.urgency;
        match phase {
            // The next holder may already have the claim in the store, and keep it.
            Phase::Load => slot.phase().is_claimed_elsewhere() || urgency >= Urgency::Now,
            Phase::Init => urgency == Urgency::EvenInInit,
        }
    }
}
