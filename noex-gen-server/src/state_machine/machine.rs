//! Pure: decides which event a state machine handles next, and tracks its time-outs.
//!
//! The rules are those of OTP's `gen_statem`.
//!
//! ```text
//!    push(e) ─► queue ─► Handle(e) ─► Handled(step) ─┬─ the same state ─► the next in the queue
//!                 ▲                                  └─ another ─► Enter ─► Entered(step) ─┐
//!                 └── inserted events, then postponed ones, then what was there before ◄───┘
//! ```

use std::collections::VecDeque;
use std::fmt::Debug;
use std::mem;
use std::time::{Duration, Instant};

use noex_core::ExitReason;
use noex_core::sorted::{SortedMap, sort};

/// Identifies a time-out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TimeoutKey {
    /// Is cancelled when the state changes.
    State,
    /// Is cancelled by the next event.
    Event,
    /// Runs until it expires, in any state, unless the machine cancels it.
    Named(&'static str),
}

/// The next state.
#[derive(Debug, PartialEq)]
pub(super) enum Next<S> {
    Keep,
    /// Stay in the same state, but enter it again.
    Repeat,
    To(S),
    Stop(ExitReason),
}

/// The result of handling one event.
#[derive(Debug, PartialEq)]
pub(super) struct Step<S, E> {
    pub(super) next: Next<S>,
    pub(super) postponed: Option<E>,
    pub(super) inserted: Vec<E>,
    /// The time-outs to start, in the order in which they were requested. `None` cancels a time-out
    /// instead.
    pub(super) timeouts: Vec<(TimeoutKey, Option<Duration>)>,
}

impl<S, E> Step<S, E> {
    pub(super) const fn new(next: Next<S>) -> Self {
        Self {
            next,
            postponed: None,
            inserted: Vec::new(),
            timeouts: Vec::new(),
        }
    }

    /// Converts the events with `change`.
    pub(super) fn map<F>(self, change: impl Fn(E) -> F) -> Step<S, F> {
        Step {
            next: self.next,
            postponed: self.postponed.map(&change),
            inserted: self.inserted.into_iter().map(&change).collect(),
            timeouts: self.timeouts,
        }
    }
}

/// An input of the machine.
#[derive(Debug)]
pub(super) enum Input<S, E> {
    /// The event of the last `Output::Handle` was handled.
    Handled(Step<S, E>),
    /// The event of the last `Output::Enter` was handled.
    Entered { from: S, step: Step<S, E> },
}

/// An action that must be performed before the next input.
#[derive(Debug, PartialEq)]
pub(super) enum Output<S, E> {
    Enter { from: S },
    Handle(E),
    Stop(ExitReason),
}

#[derive(Debug)]
pub(super) struct Machine<S, E> {
    state: S,
    enter_calls: bool,
    /// The previous state, until [`poll_output`](Self::poll_output) returns it in
    /// [`Output::Enter`].
    entering: Option<S>,
    /// The inserted and released events, which come before `queue`. There can be any number of
    /// them, so they are kept out of the queue that each event searches for a time-out.
    ahead: VecDeque<E>,
    queue: VecDeque<Queued<E>>,
    postponed: Vec<E>,
    timeouts: SortedMap<TimeoutKey, Instant>,
    stop: Option<ExitReason>,
}

#[derive(Debug)]
enum Queued<E> {
    Event(E),
    /// An expired time-out. It is removed if the time-out is cancelled before it is handled.
    Timeout(TimeoutKey),
}

impl<S: Eq + Clone, E: From<TimeoutKey>> Machine<S, E> {
    pub(super) fn new(state: S, enter_calls: bool) -> Self {
        Self {
            entering: if enter_calls {
                Some(state.clone())
            } else {
                None
            },
            state,
            enter_calls,
            ahead: VecDeque::new(),
            queue: VecDeque::new(),
            postponed: Vec::new(),
            timeouts: SortedMap::new(),
            stop: None,
        }
    }

    /// Queues an event that has arrived. This is not an [`Input`], because it needs no time, and
    /// reading the clock costs more than queueing.
    pub(super) fn push(&mut self, event: E) {
        self.queue.push_back(Queued::Event(event));
    }

    pub(super) fn handle_input(&mut self, input: Input<S, E>, now: Instant) {
        match input {
            Input::Handled(step) => self.handled(step, now),
            Input::Entered { from, step } => self.entered(from, step, now),
        }
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        let mut due: Vec<_> = self.timeouts.iter().map(|(key, at)| (*at, *key)).collect();
        due.retain(|(at, _)| *at <= now);
        sort(&mut due);
        for (_, key) in due {
            self.timeouts.remove(&key);
            self.queue.push_back(Queued::Timeout(key));
        }
    }

    pub(super) fn poll_output(&mut self) -> Option<Output<S, E>> {
        if let Some(reason) = self.stop.take() {
            return Some(Output::Stop(reason));
        }
        if let Some(from) = self.entering.take() {
            return Some(Output::Enter { from });
        }
        let event = match self.ahead.pop_front() {
            Some(event) => event,
            None => match self.queue.pop_front()? {
                Queued::Event(event) => event,
                Queued::Timeout(key) => key.into(),
            },
        };
        // Any event cancels the event time-out.
        self.cancel(TimeoutKey::Event);
        Some(Output::Handle(event))
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.timeouts.values().min().copied()
    }

    pub(super) const fn state(&self) -> &S {
        &self.state
    }

    /// Returns the events that are postponed or queued.
    pub(super) fn unhandled(&self) -> impl Iterator<Item = &E> {
        let queued = self.queue.iter().filter_map(|queued| match queued {
            Queued::Event(event) => Some(event),
            Queued::Timeout(_) => None,
        });
        self.postponed.iter().chain(&self.ahead).chain(queued)
    }

    /// Returns how many entries are searched when a time-out is cancelled.
    #[cfg(test)]
    pub(super) fn search_len(&self) -> usize {
        self.queue.len()
    }

    fn handled(&mut self, step: Step<S, E>, now: Instant) {
        self.postponed.extend(step.postponed);
        match step.next {
            Next::Repeat if self.enter_calls => self.entering = Some(self.state.clone()),
            Next::Keep | Next::Repeat => {}
            Next::To(state) => self.change(state),
            Next::Stop(reason) => self.stop = Some(reason),
        }
        self.put_first(step.inserted);
        self.set_timeouts(step.timeouts, now);
    }

    fn change(&mut self, state: S) {
        if state == self.state {
            return;
        }
        let from = mem::replace(&mut self.state, state);
        self.cancel(TimeoutKey::State);
        let postponed = mem::take(&mut self.postponed);
        self.put_first(postponed);
        self.entering = if self.enter_calls { Some(from) } else { None };
    }

    fn entered(&mut self, from: S, step: Step<S, E>, now: Instant) {
        let is_changing = matches!(&step.next, Next::To(state) if *state != self.state);
        if is_changing || step.postponed.is_some() || !step.inserted.is_empty() {
            self.stop = Some(ExitReason::error(
                "the handler of Event::Enter can't change the state, postpone or insert events",
            ));
            return;
        }
        match step.next {
            Next::Keep | Next::To(_) => {}
            Next::Repeat => self.entering = Some(from),
            Next::Stop(reason) => self.stop = Some(reason),
        }
        self.set_timeouts(step.timeouts, now);
    }

    /// Puts `events` before all other events, in their order.
    fn put_first(&mut self, events: Vec<E>) {
        for event in events.into_iter().rev() {
            self.ahead.push_front(event);
        }
    }

    fn set_timeouts(&mut self, timeouts: Vec<(TimeoutKey, Option<Duration>)>, now: Instant) {
        for (key, after) in timeouts {
            self.cancel(key);
            match after {
                // A time-out of zero needs no timer. It is handled after the events that are
                // already in the queue, and before later ones.
                Some(Duration::ZERO) => self.queue.push_back(Queued::Timeout(key)),
                // If `Instant` can't represent the time, the time-out never expires.
                Some(after) => {
                    if let Some(at) = now.checked_add(after) {
                        self.timeouts.insert(key, at);
                    }
                }
                None => {}
            }
        }
    }

    /// Cancels a time-out, even if it has expired but was not handled yet.
    fn cancel(&mut self, key: TimeoutKey) {
        self.timeouts.remove(&key);
        self.queue
            .retain(|queued| !matches!(queued, Queued::Timeout(over) if *over == key));
    }
}
