//! `Checker`, which finds the first event of a history that breaks a promise of entities.

use std::collections::{BTreeMap, HashMap};

use crate::ledger_history::{Event, Key, Message, Run, State};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Violation {
    WrongAnswer,
    /// A message was handled, although its error says that it was not.
    UntrueError,
    NeverSent,
    HandledTwice,
    OutOfOrder,
    TwoCopies,
    /// A state was lost or changed, although no crashed node had it or was receiving it.
    StateLost,
    /// A message has failed, although it was not on its way during a crash.
    MessageFailed,
    /// A message was never handled, although it was not on its way during a crash.
    MessageLost,
}

/// What has happened in a correct history.
#[derive(Debug, Default)]
pub struct Totals {
    pub handled: usize,
    pub errors: BTreeMap<&'static str, usize>,
    pub states_moved: usize,
    pub states_lost: usize,
}

/// Checks a history that ends after all messages have arrived. The error has the index of an event.
pub fn check(history: &[Event]) -> Result<Totals, (Violation, usize)> {
    let mut checker = Checker::default();
    for (index, event) in history.iter().enumerate() {
        checker.add(event, index).map_err(|it| (it, index))?;
    }
    let is_lost = |it: &&Delivery| it.result.is_none() && !checker.has_met_crash(it.sent_at);
    let lost = checker.messages.values().filter(is_lost);
    match lost.map(|it| it.sent_at).min() {
        Some(index) => Err((Violation::MessageLost, index)),
        None => Ok(checker.totals),
    }
}

/// Like [`check`], but panics with the last events of the entity.
pub fn assert_correct(history: &[Event]) -> Totals {
    check(history).unwrap_or_else(|(violation, index)| {
        let key = key_of(&history[index]);
        let events = history[..=index].iter().enumerate().rev();
        let events = events.filter(|(_, it)| [None, key].contains(&key_of(it)));
        let lines = events.take(30).map(|(at, it)| format!("\n{at}: {it:?}"));
        let lines: String = lines.collect();
        panic!("{violation:?}; the latest event is first:{lines}")
    })
}

const fn key_of(event: &Event) -> Option<Key> {
    match event {
        Event::Sent(message)
        | Event::Handled(message, ..)
        | Event::Answered(message, _)
        | Event::Failed(message, _) => Some(message.key),
        Event::Started(key, ..) | Event::Ended(key, _) => Some(*key),
        Event::Crashed(..) | Event::Recovered => None,
    }
}

#[derive(Default)]
struct Checker {
    entities: BTreeMap<Key, Entity>,
    crashed: Vec<Run>,
    messages: HashMap<Message, Delivery>,
    /// The last number that was handled for each sender and key. The number in the map's key is 0.
    last_numbers: HashMap<Message, u32>,
    /// The index of the last recovery, or `usize::MAX` between a crash and its recovery.
    recovered_at: usize,
    totals: Totals,
}

/// The latest copy of an entity.
#[derive(Default)]
struct Entity {
    run: Run,
    is_live: bool,
    state: State,
    /// The state that the copy has started with.
    first_state: State,
    /// Whether a crashed node had the state or was receiving it.
    may_be_lost: bool,
}

#[derive(Default)]
struct Delivery {
    sent_at: usize,
    /// The state after the handler.
    result: Option<State>,
    is_refused: bool,
}

impl Checker {
    fn add(&mut self, event: &Event, index: usize) -> Result<(), Violation> {
        match *event {
            Event::Sent(message) => self.messages.entry(message).or_default().sent_at = index,
            Event::Handled(message, run, state) => self.handled(message, run, state)?,
            Event::Answered(message, state) => {
                let result = self.delivery(message)?.result;
                require(result == Some(state), Violation::WrongAnswer)?;
            }
            Event::Failed(message, ref error) => {
                *self.totals.errors.entry(error.name()).or_default() += 1;
                let delivery = self.delivery(message)?;
                delivery.is_refused = error.is_not_executed();
                let is_true = !delivery.is_refused || delivery.result.is_none();
                require(is_true, Violation::UntrueError)?;
                let sent_at = delivery.sent_at;
                require(self.has_met_crash(sent_at), Violation::MessageFailed)?;
            }
            Event::Started(key, run, state) => self.started(key, run, state)?,
            // The test cluster drops the states of a killed node after its crash.
            Event::Ended(_, run) if self.crashed.contains(&run) => {}
            Event::Ended(key, run) => self.live_copy(key, run)?.is_live = false,
            Event::Crashed(run, ref incoming) => {
                self.recovered_at = usize::MAX;
                self.crashed.push(run);
                for (key, entity) in &mut self.entities {
                    entity.is_live &= entity.run != run;
                    entity.may_be_lost |= entity.run == run || incoming.contains(key);
                }
            }
            Event::Recovered => self.recovered_at = self.recovered_at.min(index),
        }
        Ok(())
    }

    fn handled(&mut self, message: Message, run: Run, state: State) -> Result<(), Violation> {
        self.totals.handled += 1;
        let delivery = self.delivery(message)?;
        let earlier = delivery.result.replace(state);
        require(earlier.is_none(), Violation::HandledTwice)?;
        require(!delivery.is_refused, Violation::UntrueError)?;

        let mut sender_and_key = message;
        sender_and_key.number = 0;
        let last = self.last_numbers.insert(sender_and_key, message.number);
        require(last < Some(message.number), Violation::OutOfOrder)?;

        let entity = self.live_copy(message.key, run)?;
        entity.state = entity.state.after(message);
        require(entity.state == state, Violation::StateLost)
    }

    fn started(&mut self, key: Key, run: Run, state: State) -> Result<(), Violation> {
        let next = Entity {
            run,
            is_live: true,
            state,
            first_state: state,
            may_be_lost: false,
        };
        let last = self.entities.insert(key, next).unwrap_or_default();
        require(!last.is_live, Violation::TwoCopies)?;
        if state == last.state {
            self.totals.states_moved += usize::from(state != State::default());
            return Ok(());
        }
        self.totals.states_lost += 1;
        // If a node crashes before the old host has seen its claim, that host still has the state
        // that it has sent.
        let is_known = [State::default(), last.first_state].contains(&state);
        require(last.may_be_lost && is_known, Violation::StateLost)
    }

    fn delivery(&mut self, message: Message) -> Result<&mut Delivery, Violation> {
        self.messages.get_mut(&message).ok_or(Violation::NeverSent)
    }

    fn live_copy(&mut self, key: Key, run: Run) -> Result<&mut Entity, Violation> {
        let entity = self.entities.get_mut(&key);
        let entity = entity.filter(|it| it.is_live && it.run == run);
        entity.ok_or(Violation::TwoCopies)
    }

    /// Whether a crash has affected the cluster at any time since the event with this index.
    const fn has_met_crash(&self, index: usize) -> bool {
        index < self.recovered_at
    }
}

fn require(condition: bool, violation: Violation) -> Result<(), Violation> {
    condition.then_some(()).ok_or(violation)
}
