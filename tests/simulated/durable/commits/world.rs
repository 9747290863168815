//! `World`: what all nodes of one schedule share. They run on one thread.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Arguments;
use std::ops::Range;
use std::time::Duration;

use noex_core::testing::Rng;
use test_servers::lists::millis;
use tokio::time::Instant;

use super::clients::{Follower, Outcome};
use super::ledger::{Id, Key, Ledger};

pub(super) const ACCOUNTS: Key = 8;

thread_local! {
    static WORLD: RefCell<Option<World>> = const { RefCell::new(None) };
}

pub(super) fn world<T>(work: impl FnOnce(&mut World) -> T) -> T {
    WORLD.with_borrow_mut(|it| work(it.as_mut().unwrap()))
}

pub(super) fn replace_world(new: Option<World>) -> Option<World> {
    WORLD.replace(new)
}

/// How often each fault has happened, and each path was taken.
pub(super) type Counts = BTreeMap<&'static str, u64>;

pub(super) struct World {
    pub(super) ledger: Ledger,
    pub(super) calls: BTreeMap<Id, Outcome>,
    pub(super) followers: Vec<Follower>,
    /// The calls, letters and timers for which the handler fails.
    pub(super) flaws: BTreeMap<Id, Flaw>,
    /// For each parked letter or timer, whether the operator discards it.
    pub(super) verdicts: BTreeMap<Id, bool>,
    /// How often each account has ended because of a panic or a refused commit.
    pub(super) failures: BTreeMap<Key, u32>,
    /// Whether the time of new faults and new work is over.
    pub(super) is_calm: bool,
    pub(super) counts: Counts,
    pub(super) history: Vec<String>,
    /// The first broken promise. The history ends with it.
    pub(super) violation: Option<String>,
    began: Instant,
    last_id: Id,
    rng: Rng,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Flaw {
    pub(super) effect: Effect,
    /// Otherwise only the first attempt fails.
    pub(super) is_lasting: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    Panic,
    Refusal,
    /// The stored letter can't be decoded.
    Garbled,
}

impl World {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            ledger: Ledger::default(),
            calls: BTreeMap::new(),
            followers: Vec::new(),
            flaws: BTreeMap::new(),
            verdicts: BTreeMap::new(),
            failures: BTreeMap::new(),
            is_calm: false,
            counts: Counts::new(),
            history: Vec::new(),
            violation: None,
            began: Instant::now(),
            last_id: 0,
            // The network and the store use the seed as it is.
            rng: Rng::new(!seed),
        }
    }

    pub(super) const fn next_id(&mut self) -> Id {
        self.last_id += 1;
        self.last_id
    }

    /// Returns the id of a new call, letter or timer. A few of them get one of the `effects`.
    pub(super) fn next_cause(&mut self, effects: &[Effect]) -> Id {
        let id = self.next_id();
        if self.happens(6) {
            let effect = self.choose(effects);
            let is_lasting = effect == Effect::Garbled || self.happens(25);
            let flaw = Flaw { effect, is_lasting };
            self.note(format_args!("{id} has a {flaw:?}"));
            self.flaws.insert(id, flaw);
        }
        id
    }

    pub(super) const fn number(&mut self, range: Range<u64>) -> u64 {
        range.start + self.rng.next_u64() % (range.end - range.start)
    }

    /// Returns `true` with this chance, but never once it is calm.
    pub(super) const fn happens(&mut self, percent: u64) -> bool {
        !self.is_calm && self.number(0..100) < percent
    }

    pub(super) const fn choose<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.number(0..all.len() as u64) as usize]
    }

    pub(super) const fn time(&mut self, range_millis: Range<u64>) -> Duration {
        millis(self.number(range_millis))
    }

    /// Returns an account. The lower ones are busier.
    pub(super) fn key(&mut self) -> Key {
        let mut any = || self.number(0..ACCOUNTS.into()) as Key;
        any().min(any())
    }

    pub(super) fn count(&mut self, what: &'static str) {
        *self.counts.entry(what).or_default() += 1;
    }

    pub(super) fn note(&mut self, text: Arguments<'_>) {
        if self.violation.is_none() {
            self.history.push(format!("{:>6} {text}", self.now()));
        }
    }

    /// Runs a check, unless an earlier one has failed.
    pub(super) fn check(&mut self, check: impl FnOnce(&mut Self) -> Result<(), String>) {
        if self.violation.is_none() {
            self.violation = check(self).err();
        }
    }

    pub(super) fn is_lasting(&self, cause: Id) -> bool {
        self.flaws.get(&cause).is_some_and(|it| it.is_lasting)
    }

    /// Returns the milliseconds since the start of the schedule.
    pub(super) fn now(&self) -> u128 {
        self.began.elapsed().as_millis()
    }
}

/// Returns a text by which the stored row of a letter or timer is recognized.
pub(super) fn tag_of(id: Id) -> String {
    format!("tag-{id};")
}

pub(super) fn id_in(data: &[u8]) -> Id {
    let text = String::from_utf8_lossy(data);
    let (_, rest) = text.split_once("tag-").unwrap();
    rest.split_once(';').unwrap().0.parse().unwrap()
}
