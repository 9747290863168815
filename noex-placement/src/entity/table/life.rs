//! What the process of an entity asks its table: whether to give up its start, and what follows
//! its end.
//!
//! What fails on a node with a share may work on the others. So there, a resident that fails does
//! not restart, and its mailbox goes to the holder. Its `init` is interrupted after 10 s, as in a
//! stop. Failed starts drop no casts, and an active entity is not given up at its tenth failure.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use noex_core::id::EncodedKey;
use noex_core::inspect::MessageKind;
use noex_core::process::{catch_future, current_pid};
use noex_core::{EventKind, ExitReason, LocalNode, Pid, report, task};
use noex_durable::{Blame, Store};
use noex_gen_server::connections::Counts;
use noex_gen_server::ending::{Activity, Cause, Ending, Phase};
use noex_gen_server::mail::Mail;
use noex_gen_server::moving::State;

use super::departure::Urgency;
use super::entities::Entities;
use super::failures::Mailbox;
use super::kind::Kind;
use super::lookup::Table;
use super::new_entity::Entry;
use super::processes::{EntityProcess, Keyed};
use super::restarts::{End, Outcome};
use super::slot::{Slot, Step, WaitingKey};
use super::{failing_keys, starting};
use crate::clock::now;
use crate::courier::{Held, Queue};
use crate::named_children::NamedChildren;
use crate::start_limits::{FAILED_STARTS_MAX, RESTART_DELAY_MIN};

/// Removes a process from its table, and passes on what it leaves behind.
pub(crate) fn ended(kind: &'static Kind, entry: Entry, ending: &mut Ending<'_>) {
    let node = ending.node();
    let table = Table::of(kind, node).expect("the table that created this guard still exists");
    let entities = table.entities(node);
    let has_progressed = ending.has_progressed();
    let cause = match ending.reason {
        Some(reason) if Blame::of(reason) == Blame::Eviction => Cause::Killed,
        Some(_) | None => ending.cause,
    };

    let is_moving = cause == Cause::Asked
        && entities.common.is_movable()
        && !table.seats.lock_slot(entry.slot).is_open();
    // The registry must not be locked under a slot.
    let named_children = match current_pid() {
        Some(pid) if is_moving => NamedChildren::of(node, pid),
        Some(_) | None => NamedChildren::default(),
    };

    let mut slot = table.seats.lock_slot_mut(entry.slot);
    let is_woken = slot.processes.tag(entry.number).is_woken();
    let (process, was_current) = slot.processes.remove(entry.number);
    let key = Keyed::key(&process);
    if let Some(memory) = &entities.common.memory {
        memory.note_end(process.pid());
    }
    if entities.common.is_movable() {
        Counts::of(node).take_successor(process.pid());
    }
    let mut is_given_up = false;
    let mut is_buffered = false;
    if table.erased().is_abandoned() {
        // Nothing starts on this node any more, and nothing leaves it.
    } else if !was_current {
        if end_of(entities, &slot, &process, is_woken, ending) != End::Final {
            continue_evicted(entities, &mut slot, key);
        } else if slot.processes.pid(key).is_none() && !slot.waiting.contains_key(key) {
            slot.restarts.remove(key);
        }
    } else {
        let count = ending.take();
        let end = match end_of(entities, &slot, &process, is_woken, ending) {
            // A canary never gives up, so that the entity continues when its slot goes back.
            End::Failed | End::Unclear if entities.is_canary() => End::Interrupted,
            end => end,
        };
        let outcome = slot.restarts.ended(key, end, now());
        if let Some(failures) = slot.failures.get_mut(key)
            && entities.is_canary()
        {
            failures.extend_time();
        }
        let mailbox = match note_end(&mut slot, key, cause, has_progressed) {
            // Its events may have sent these messages, which would then restart it in a hot loop.
            Mailbox::Passed if slot.is_open() && ending.has_failed_in_event() => {
                Mailbox::Delayed(now() + RESTART_DELAY_MIN)
            }
            mailbox => mailbox,
        };
        is_buffered = matches!(mailbox, Mailbox::CastsBuffered(_));
        let restarts = if mailbox != Mailbox::Passed {
            false
        } else if slot.is_open() {
            count > 0 || ending.state.is_some()
        } else if entities.is_canary() {
            false
        } else {
            // A resident works off its mailbox here, as it would have done without this end.
            let is_urgent = slot.departure.urgency >= Urgency::Now;
            cause == Cause::Itself && !is_urgent && ending.has_work_before_stop()
        };

        if restarts && starting::start(entities, &mut slot, key, &mut ending.state).is_some() {
            let next = slot.processes.find(key).expect("it was just started");
            ending.pass_to(&**next);
        } else {
            let mail = match mailbox {
                Mailbox::Passed | Mailbox::Delayed(_) => ending.mail(),
                Mailbox::CastsWait(_) | Mailbox::CastsBuffered(_) => ending.casts(),
            };
            keep_waiting(entities, &mut slot, key, mailbox, mail, ending.state.take());
            if !slot.is_open() && !named_children.is_empty() {
                await_children(kind, entities, &mut slot, key, named_children);
            }
            match outcome {
                Outcome::Stopped => {}
                Outcome::Restarts => entities.visit_soon(slot.number),
                Outcome::GivenUp => is_given_up = true,
            }
        }
    }

    entities.common.running.fetch_sub(1, Ordering::SeqCst);
    drop(slot);
    report_end(entities, key, ending.cause, ending.reason);
    if is_buffered {
        failing_keys::trim(entities);
    }
    if is_given_up {
        report_given_up(entities, key);
    }
}

/// Keeps a waiting key on this node until the global names of its children are free.
fn await_children(
    kind: &'static Kind,
    entities: Entities<'_>,
    slot: &mut Slot,
    key: &EncodedKey,
    children: NamedChildren,
) {
    if entities.common.is_overdue.load(Ordering::SeqCst) {
        return;
    }
    let waiting = slot.waiting.get_mut(key).expect("a resident is kept");
    waiting.named_children = children.clone();
    waiting.awaits_children = true;
    entities
        .common
        .awaiting_children
        .fetch_add(1, Ordering::SeqCst);

    let own = entities.node.clone();
    let number = slot.number;
    let key = key.clone();
    let wait = async move {
        // Only the logging in this wait runs other code, and its panic must not strand the key.
        let _logged = catch_future(children.exited(&own)).await;
        let table = Table::of(kind, &own).expect("a table lasts as long as its node");
        let entities = table.entities(&own);
        entities
            .common
            .awaiting_children
            .fetch_sub(1, Ordering::SeqCst);
        entities.locked(number, |slot, _| {
            if let Some(waiting) = slot.waiting.get_mut(&key)
                && waiting.named_children.parent() == children.parent()
            {
                waiting.awaits_children = false;
                entities.visit_soon(number);
            }
        });
    };
    // The task catches a panic itself.
    drop(task::spawn(entities.node, wait));
}

/// Restarts an active entity after another node took its slot without a handover. Its key follows
/// the slot like any resident, so this node remembers it until a holder has answered.
fn continue_evicted(entities: Entities<'_>, slot: &mut Slot, key: &EncodedKey) {
    slot.restarts.remove(key);
    slot.restarts.arrived(key, now());
    if slot.processes.pid(key).is_some() {
        slot.restarts.started(key, now);
    } else if !slot.is_open() {
        slot.waiting
            .entry(key.clone())
            .or_insert_with(|| WaitingKey::empty(Step::Ready(now())));
    }
    entities.visit_soon(slot.number);
}

/// Returns what the end of a process means for its restart without a message.
fn end_of(
    entities: Entities<'_>,
    slot: &Slot,
    process: &EntityProcess,
    is_woken: bool,
    ending: &Ending<'_>,
) -> End {
    if !entities.common.is_durable() {
        return End::Final;
    }
    let is_active = match ending.activity() {
        Activity::Idle => false,
        // The handler that has failed, or the `Down` that is lost, might have started the next
        // task.
        Activity::HadTasks => ending.cause == Cause::Itself || ending.has_down(),
        // It has had no time to become active, so it counts as what it was before.
        Activity::Starting => slot.restarts.contains(Keyed::key(process)),
        Activity::Active => true,
    };
    if is_active {
        return end_of_active(entities, slot, process.pid(), ending);
    }

    // A wake-up may be all that is left of the activity, so it outlasts an interrupted start.
    if is_woken
        && ending.activity() == Activity::Starting
        && end_of_active(entities, slot, process.pid(), ending) == End::Interrupted
    {
        return End::Interrupted;
    }
    End::Final
}

fn end_of_active(entities: Entities<'_>, slot: &Slot, pid: Pid, ending: &Ending<'_>) -> End {
    match ending.reason {
        Some(ExitReason::Moved) => End::Interrupted,
        Some(ExitReason::Shutdown) if entities.common.must_go() => End::Interrupted,
        Some(reason) if reason.is_orderly() => End::Final,
        Some(reason) => match Blame::of(reason) {
            Blame::Eviction | Blame::Outage => End::Interrupted,
            Blame::Server | Blame::Message => end_of_failure(pid, ending),
        },
        // A kill has no reason here. It can also come from a link, or from the store, which refuses
        // the commit of a message or of a tick.
        None if !slot.is_open() || has_lost_lease(entities.node) => End::Interrupted,
        None => End::Unclear,
    }
}

/// Tells the failure of an entity's own work from one that any sender could cause.
fn end_of_failure(pid: Pid, ending: &Ending<'_>) -> End {
    let summary = ending.node().process_summary(pid);
    match summary.and_then(|summary| summary.last_message) {
        Some(MessageKind::Call | MessageKind::RemoteCall | MessageKind::RemoteCast) => {
            End::Disturbed
        }
        // The entity itself or one of its tasks may have sent it.
        Some(MessageKind::Cast) => End::Unclear,
        Some(_) | None => End::Failed,
    }
}

fn has_lost_lease(node: &LocalNode) -> bool {
    Store::of(node).is_ok_and(|store| store.leases().overdue_lease().is_some())
}

fn report_given_up(entities: Entities<'_>, key: &EncodedKey) {
    let entity = entities.common.name;
    report!(
        warn,
        entities.node,
        EventKind::EntityNotRestarted,
        entity,
        ?key,
        failures = FAILED_STARTS_MAX,
        "entity not restarted: it has failed too often in a row; its timers, tasks and streams stay \
         stopped until a message starts it"
    );
}

fn note_end(slot: &mut Slot, key: &EncodedKey, cause: Cause, has_progressed: bool) -> Mailbox {
    let mut failures = slot.failures.remove(key).unwrap_or_default();
    let mailbox = failures.ended(cause, has_progressed, now());
    if !failures.is_none() {
        slot.failures.insert(key.clone(), failures);
    }
    mailbox
}

/// Keeps what a process has left behind.
fn keep_waiting(
    entities: Entities<'_>,
    slot: &mut Slot,
    key: &EncodedKey,
    mailbox: Mailbox,
    mut mail: Vec<Mail>,
    state: Option<State>,
) {
    let is_buffered = matches!(mailbox, Mailbox::CastsBuffered(_));
    if is_buffered {
        // Wake-ups have their own retries, which must be able to end.
        mail.retain(Mail::is_cast);
    }
    if slot.is_open() && mail.is_empty() && state.is_none() {
        slot.failures.remove(key);
        return;
    }

    let to = entities.courier.id(slot.number, key.clone());
    let mut held = Vec::from_iter(
        mail.into_iter()
            .map(|mail| Held::new(Arc::clone(&to), mail)),
    );
    if is_buffered {
        failing_keys::charge(entities, &mut held);
    }
    let mut queue = Queue::default();
    queue.prepend(held.into_iter());

    let at = match mailbox {
        _ if !slot.is_open() => now(),
        Mailbox::Passed => now(),
        Mailbox::Delayed(at) | Mailbox::CastsWait(at) | Mailbox::CastsBuffered(at) => at,
    };
    // A resident is kept even without messages, because its holder has to forget it.
    slot.waiting
        .insert(key.clone(), WaitingKey::new(Step::Ready(at), state, queue));
    entities.visit_soon(slot.number);
}

/// Logs the end of a process if it has failed.
fn report_end(entities: Entities<'_>, key: &EncodedKey, cause: Cause, exit: Option<&ExitReason>) {
    let failure = match exit {
        Some(ExitReason::NameConflict(_)) => None,
        Some(reason) if reason.is_orderly() => None,
        Some(reason) => Some(reason.to_string()),
        None if cause == Cause::Killed => None,
        None => Some("panicked".to_owned()),
    };
    if let Some(reason) = failure {
        let entity = entities.common.name;
        let state = if entities.common.is_durable() {
            "unstored changes"
        } else {
            "state"
        };
        report!(
            warn,
            entities.node,
            EventKind::EntityFailed,
            entity,
            ?key,
            reason,
            "entity failed: dropping its {state}; its other messages wait for its next start"
        );
    }
}

/// Returns `true` if an entity must give up its start, which is in this `phase`.
pub(crate) fn interrupts(kind: &'static Kind, entry: Entry, phase: Phase) -> bool {
    let node = LocalNode::current().expect("a guard is only used inside a process");
    let table = Table::of(kind, &node).expect("the table that created this guard still exists");
    if phase == Phase::Init
        && let Some(memory) = &table.seats.common.memory
        && let Some(pid) = current_pid()
    {
        memory.note_init(pid);
    }

    let slot = table.seats.lock_slot(entry.slot);
    if slot.is_open() {
        return false;
    }
    let urgency = slot.departure.urgency;
    match phase {
        // The next holder may already have the claim in the store, and keep it.
        Phase::Load => slot.phase().is_claimed_elsewhere() || urgency >= Urgency::Now,
        Phase::Init if table.entities(&node).is_canary() => slot.departure.is_init_overdue(now()),
        Phase::Init => urgency == Urgency::EvenInInit,
    }
}
