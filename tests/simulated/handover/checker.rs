//! Checks a history without crashes against the promise. Of its exceptions, only the failure of a
//! handler is allowed.

use std::collections::{BTreeMap, BTreeSet};

use noex::prelude::*;

use crate::history::{Entry, Event, Id, Kind, Target};

#[derive(Debug, PartialEq)]
pub(crate) enum Violation {
    CastRefused(String),
    CastLost(Id),
    HandledTwice(Id),
    /// The message was handled, but its sender got an error that says otherwise.
    HandledDespiteError(Id),
    AnsweredWithoutHandler(Id),
    /// The call failed, and neither a time-out nor a failure of the program explains it.
    CallLost(Id, CallError),
    Overtaken {
        id: Id,
        by: Id,
    },
    WrongState {
        id: Id,
        count: u64,
        expected: u64,
    },
    KilledInHandler(Id),
    TwoLives(Id),
}

/// Returns the first violation of each key that has one.
pub(crate) fn check(history: &[Entry]) -> Vec<(Target, Violation)> {
    let mut events: BTreeMap<Target, Vec<&Event>> = BTreeMap::new();
    for entry in history {
        events.entry(entry.target).or_default().push(&entry.event);
    }
    let check = |(target, events): (Target, Vec<&Event>)| {
        Some((target, check_key(target.kind, events).err()?))
    };
    events.into_iter().filter_map(check).collect()
}

pub(crate) fn check_key<'a>(
    kind: Kind,
    events: impl IntoIterator<Item = &'a Event>,
) -> Result<(), Violation> {
    let mut checker = Checker::default();
    for event in events {
        checker.handle(kind, event)?;
    }
    let lost = checker.casts.difference(&checker.handled).next();
    match lost {
        Some(id) => Err(Violation::CastLost(*id)),
        None => Ok(()),
    }
}

/// What is known about one key.
#[derive(Default)]
struct Checker {
    casts: BTreeSet<Id>,
    /// The sender of each message that may be handled.
    senders: BTreeMap<Id, Id>,
    handled: BTreeSet<Id>,
    /// The message that was handled last, for each sender.
    latest: BTreeMap<Id, Id>,
    /// The count that the next handler must find.
    count: u64,
    is_alive: bool,
    /// The message of the handler that is running.
    current: Option<Id>,
    /// The messages that have demanded the end of their server.
    doomed: BTreeSet<Id>,
    is_life_doomed: bool,
    has_init_failed: bool,
}

impl Checker {
    fn handle(&mut self, kind: Kind, event: &Event) -> Result<(), Violation> {
        match *event {
            Event::Cast { id, sender } => {
                self.casts.insert(id);
                self.senders.insert(id, sender);
            }
            Event::Refused(ref error) => return Err(Violation::CastRefused(error.clone())),
            Event::Called { id, sender } => drop(self.senders.insert(id, sender)),
            Event::Answered(id) if self.handled.contains(&id) => {}
            Event::Answered(id) => return Err(Violation::AnsweredWithoutHandler(id)),
            Event::Failed(id, ref error) => self.handle_failure(id, error)?,
            Event::Started { life, .. } if self.is_alive => return Err(Violation::TwoLives(life)),
            Event::Started { .. } => self.is_alive = true,
            Event::InitFailed => self.has_init_failed = true,
            Event::Began { id, count } => self.handle_beginning(id, count)?,
            Event::Doomed => {
                self.doomed.extend(self.current);
                self.is_life_doomed = true;
            }
            Event::Finished { count } => {
                self.count = count;
                self.current = None;
            }
            Event::Ended { is_node_stopping } => {
                let is_doomed = std::mem::take(&mut self.is_life_doomed);
                if let Some(id) = self.current.take()
                    && !is_doomed
                {
                    return Err(Violation::KilledInHandler(id));
                }
                let is_state_lost = match kind {
                    Kind::Plain => is_doomed || is_node_stopping,
                    Kind::Movable | Kind::Child => is_doomed,
                    Kind::Durable => false,
                };
                self.count = if is_state_lost { 0 } else { self.count };
                self.is_alive = false;
            }
        }
        Ok(())
    }

    fn handle_beginning(&mut self, id: Id, count: u64) -> Result<(), Violation> {
        if !self.handled.insert(id) {
            return Err(Violation::HandledTwice(id));
        }
        let sender = self.senders.get(&id);
        let sender = sender.ok_or(Violation::HandledDespiteError(id))?;
        if let Some(by) = self.latest.insert(*sender, id).filter(|last| *last > id) {
            return Err(Violation::Overtaken { id, by });
        }
        let expected = self.count;
        if count != expected {
            return Err(Violation::WrongState {
                id,
                count,
                expected,
            });
        }
        self.current = Some(id);
        Ok(())
    }

    fn handle_failure(&mut self, id: Id, error: &CallError) -> Result<(), Violation> {
        if error.is_not_executed() {
            self.senders.remove(&id);
            if self.handled.contains(&id) {
                return Err(Violation::HandledDespiteError(id));
            }
        }
        let is_late = matches!(
            error,
            CallError::Timeout
                | CallError::DeadlineInherited
                | CallError::NoHost
                | CallError::NoConnection { sent: false }
        );
        let is_refused = matches!(
            error,
            CallError::Full | CallError::Draining | CallError::TooManyEntities
        );
        let is_program = self.doomed.contains(&id) || self.has_init_failed;
        if is_late || is_refused || (is_program && matches!(error, CallError::Exited(_))) {
            return Ok(());
        }
        Err(Violation::CallLost(id, error.clone()))
    }
}
