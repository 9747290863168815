//! Pure: `Ledger`, the steps that are stored, and what must follow from them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Identifies a step, a call, a letter or a timer. Later ones have higher ids, and none has 0.
pub(super) type Id = u64;

/// The key of an account.
pub(super) type Key = u8;

/// Returns the broken promise, unless the condition holds.
macro_rules! ensure {
    ($condition:expr, $($text:tt)+) => {
        if !$condition {
            return Err(format!($($text)+));
        }
    };
}
pub(super) use ensure;

/// What a handler has done, up to its end or to `cx.commit`.
#[derive(Debug, Clone)]
pub(super) struct Step {
    /// The last step that had changed the state, or 0 after `init`.
    pub(super) parent: Id,
    pub(super) facts: Vec<Fact>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fact {
    Called(Id),
    Received {
        from: Key,
        letter: Id,
    },
    Rang {
        name: u8,
        timer: Id,
    },
    /// The handler of this call, letter or timer has gone on after `cx.commit`.
    Resumed(Id),
    Sent {
        to: Key,
        letter: Id,
        cents: i64,
    },
    Set {
        name: u8,
        timer: Id,
    },
    Cancelled {
        name: u8,
    },
    Appended(u64),
    Trimmed(u64),
    /// The state was deleted, and these cents were paid out.
    Closed(i64),
    /// The store refuses each commit with this step.
    Bad,
    Panicked,
}

/// What a commit contains.
#[derive(Debug)]
pub(super) struct Written {
    pub(super) key: Key,
    /// The last step and the cents in the state, or `None` if it is deleted.
    pub(super) state: Option<(Id, i64)>,
    /// The numbers of the new entries, and the steps that have appended them.
    pub(super) entries: Vec<(u64, Id)>,
    /// The cents in the new view.
    pub(super) view: Option<i64>,
}

impl Written {
    /// Returns the last step that has changed the state, or has deleted it.
    fn newest(&self) -> Id {
        let closing = self.entries.last().map(|it| it.1);
        self.state.map(|it| it.0).or(closing).unwrap_or(0)
    }
}

#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// All steps, including those that are never stored.
    pub(super) steps: BTreeMap<Id, Step>,
    pub(super) stored: BTreeSet<Id>,
    pub(super) accounts: BTreeMap<Key, Stored>,
    /// The stored step of each call, letter and timer that was handled.
    pub(super) handled: BTreeMap<Id, Id>,
    pub(super) resumed: BTreeSet<Id>,
    /// The letters that were ever stored, with their cents.
    pub(super) letters: BTreeMap<Id, i64>,
    /// The letters that wait, by sender and receiver.
    lanes: BTreeMap<(Key, Key), VecDeque<Id>>,
    timers: BTreeMap<(Key, u8), Id>,
    /// The cents of closed accounts and of discarded letters.
    pub(super) paid_out: i64,
}

/// What the store must have for an account.
#[derive(Debug, Default)]
pub(super) struct Stored {
    pub(super) last: Id,
    /// `None` if there is no state.
    pub(super) cents: Option<i64>,
    view: Option<i64>,
    /// All entries that were ever stored. The first one has the number 1. `None` is a number that
    /// a deletion has left out.
    pub(super) log: Vec<Option<Id>>,
    /// How many of them are trimmed.
    pub(super) trimmed: u64,
}

impl Stored {
    pub(super) fn entries_after(&self, number: u64) -> impl Iterator<Item = (u64, Id)> {
        let numbered = (1..).zip(&self.log).skip(number as usize);
        numbered.filter_map(|(number, step)| Some((number, (*step)?)))
    }
}

impl Ledger {
    /// Records a commit, and returns the steps that it stores.
    pub(super) fn write(&mut self, commit: &Written) -> Result<Vec<Id>, String> {
        let key = commit.key;
        let steps = self.steps_of(commit);
        let known = self.accounts.entry(key).or_default().log.len();
        for &id in &steps {
            let Step { parent, facts } = self.steps[&id].clone();
            let last = self.accounts[&key].last;
            ensure!(self.stored.insert(id), "step {id} is stored twice");
            ensure!(parent == last, "step {id} follows {parent}, not {last}");
            if self.ancestors(commit.newest()).any(|it| it == id) {
                self.accounts.entry(key).or_default().last = id;
            }
            (facts.into_iter()).try_for_each(|fact| self.apply(key, id, fact))?;
        }
        let account = self.accounts.entry(key).or_default();
        let appended = account.entries_after(known as u64);
        let appended = Vec::from_iter(appended);
        let entries = &commit.entries;
        ensure!(appended == *entries, "{entries:?} are not {appended:?}");
        let (last, cents) = commit.state.unzip();
        ensure!(
            last.unwrap_or(0) == account.last,
            "account {key} goes from step {} to {last:?}",
            account.last
        );
        account.cents = cents;
        account.view = commit.view.or(account.view).filter(|_| cents.is_some());
        ensure!(
            account.view == cents,
            "the view of {key} is {:?}",
            account.view
        );
        let total = self.total();
        ensure!(total == 0, "the money adds up to {total}");
        Ok(steps)
    }

    /// Records that an operator discards a letter. It must be the first one of its lane.
    pub(super) fn discard(&mut self, letter: Id) -> Result<(), String> {
        let mut lanes = self.lanes.values_mut();
        let lane = lanes.find(|it| it.front() == Some(&letter));
        lane.ok_or_else(|| format!("letter {letter} is parked out of its turn"))?
            .pop_front();
        self.paid_out += self.letters[&letter];
        Ok(())
    }

    /// Returns the new steps of a commit, in their order. A step that leaves no trace in the state
    /// always appends an entry.
    pub(super) fn steps_of(&self, commit: &Written) -> Vec<Id> {
        let chain = self.ancestors(commit.newest());
        let new = chain.take_while(|it| !self.stored.contains(it));
        let all: BTreeSet<Id> = new.chain(commit.entries.iter().map(|it| it.1)).collect();
        all.into_iter().collect()
    }

    /// Returns `step` and the steps that have led to its state, the newest first.
    pub(super) fn ancestors(&self, step: Id) -> impl Iterator<Item = Id> {
        let parent = |it: &Id| self.steps.get(it).map(|step| step.parent);
        std::iter::successors(Some(step), parent).take_while(|it| *it != 0)
    }

    /// Returns the letters and timers that are not handled yet.
    pub(super) fn waiting(&self) -> Vec<Id> {
        let letters = self.lanes.values().flatten();
        letters.chain(self.timers.values()).copied().collect()
    }

    fn total(&self) -> i64 {
        let kept = self.accounts.values().filter_map(|it| it.cents);
        let on_the_way = self.lanes.values().flatten().map(|it| self.letters[it]);
        kept.chain(on_the_way).sum::<i64>() + self.paid_out
    }

    fn apply(&mut self, key: Key, step: Id, fact: Fact) -> Result<(), String> {
        let account = self.accounts.entry(key).or_default();
        match fact {
            Fact::Called(call) => self.handle(call, step)?,
            Fact::Received { from, letter } => {
                self.handle(letter, step)?;
                let next = self.lanes.entry((from, key)).or_default().pop_front();
                ensure!(
                    next == Some(letter),
                    "letter {letter} is handled, not {next:?}"
                );
            }
            Fact::Rang { name, timer } => {
                self.handle(timer, step)?;
                let set = self.timers.remove(&(key, name));
                ensure!(set == Some(timer), "timer {timer} has rung, not {set:?}");
            }
            Fact::Resumed(cause) => {
                ensure!(self.resumed.insert(cause), "{cause} has ended twice");
            }
            Fact::Sent { to, letter, cents } => {
                self.letters.insert(letter, cents);
                self.lanes.entry((key, to)).or_default().push_back(letter);
            }
            Fact::Set { name, timer } => drop(self.timers.insert((key, name), timer)),
            Fact::Cancelled { name } => drop(self.timers.remove(&(key, name))),
            Fact::Appended(number) => {
                account.log.push(Some(step));
                let next = account.log.len() as u64;
                ensure!(
                    number == next,
                    "entry {next} of {key} has the number {number}"
                );
            }
            Fact::Trimmed(first) => account.trimmed = account.trimmed.max(first - 1),
            Fact::Closed(cents) => {
                account.log.push(None);
                (account.last, account.trimmed) = (0, account.log.len() as u64);
                self.timers.retain(|(owner, _), _| *owner != key);
                self.paid_out += cents;
            }
            Fact::Bad | Fact::Panicked => return Err(format!("the failed step {step} is stored")),
        }
        Ok(())
    }

    fn handle(&mut self, cause: Id, step: Id) -> Result<(), String> {
        let earlier = self.handled.insert(cause, step);
        ensure!(
            earlier.is_none(),
            "{cause} is applied by {earlier:?} and {step}"
        );
        Ok(())
    }
}
