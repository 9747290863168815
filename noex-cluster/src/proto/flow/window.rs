//! Pure: `Window` divides the flow control credit of a session among the receivers.

use std::collections::VecDeque;

use noex_core::Target;
use noex_core::mailbox::CAPACITY_DEFAULT;
use noex_core::sorted::{SortedMap, SortedSet};

use super::rules::{Control, FlowError, RESERVE, WINDOW_MAX, WINDOW_MIN};
use crate::proto::wire::Returned;

/// Unused accounts are kept to remember the mailbox capacity of their receivers, but only while
/// there are at most about this many accounts.
const KEPT_MAX: usize = 4_096;

/// The credit for the small or the large messages of a session. `W` is the type of a message that
/// waits for credit. [`Demand::free_needed`] says which receiver gets credit.
#[derive(Debug)]
pub(crate) struct Window<W> {
    size: usize,
    used: usize,
    /// The part of `used` that each [`Control`] holds.
    used_by_control: [usize; 2],
    accounts: SortedMap<Target, Account<W>>,
    /// The receivers whose waiting messages only need credit, because there is room in the mailbox.
    next: SortedSet<(Demand, Target)>,
}

/// A receiver's request for credit. A greater one needs more of the window to be free.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Demand {
    /// The receiver holds no credit, and its message costs this many bytes.
    First { cost: usize },
    /// The receiver holds this many bytes.
    More { held: usize },
}

impl Demand {
    const fn new(held: usize, cost: usize) -> Self {
        match held {
            0 => Self::First { cost },
            _ => Self::More { held },
        }
    }

    /// Returns how many bytes of a window of this `size` must be free to meet the demand.
    ///
    /// - A receiver holds no more than what is free. So the first blocked receiver holds half of
    ///   the window, and the next one a quarter.
    /// - It leaves half of what it holds, in addition to the last eighth. So after receivers have
    ///   blocked together, another one still gets a third of what each of them holds.
    /// - Of the second to last sixteenth, a receiver holds no more than 1/16 of what is free.
    /// - The last sixteenth is for receivers that hold nothing. A message takes no more than 1/8 of
    ///   what is free, so that larger messages always leave room for smaller ones.
    #[inline]
    fn free_needed(self, size: usize) -> usize {
        let last = size / 16;
        match self {
            Self::First { cost } => cost.saturating_mul(8).min(last),
            Self::More { held } => {
                let floor = last + held.saturating_mul(16).min(last) + held / 2;
                held.max(floor)
            }
        }
    }
}

/// The credit that one receiver holds for messages that have not left its mailbox yet, and the
/// messages that wait for more credit.
#[derive(Debug)]
struct Account<W> {
    bytes: usize,
    messages: usize,
    capacity: usize,
    /// The messages, with their costs.
    waiting: VecDeque<(usize, W)>,
}

impl<W> Account<W> {
    const NEW: Self = Self {
        bytes: 0,
        messages: 0,
        capacity: CAPACITY_DEFAULT.get(),
        waiting: VecDeque::new(),
    };

    const fn add(&mut self, cost: usize) {
        self.bytes += cost;
        self.messages += 1;
    }

    /// Returns the demand of the first waiting message, if there is room for it in the mailbox.
    fn demand(&self) -> Option<Demand> {
        let (cost, _) = self.waiting.front()?;
        if self.messages < self.capacity {
            Some(Demand::new(self.bytes, *cost))
        } else {
            None
        }
    }

    fn is_unused(&self) -> bool {
        self.messages == 0 && self.waiting.is_empty()
    }
}

impl<W> Window<W> {
    pub(crate) const fn new() -> Self {
        Self {
            size: WINDOW_MIN,
            used: 0,
            used_by_control: [0; 2],
            accounts: SortedMap::new(),
            next: SortedSet::new(),
        }
    }

    pub(crate) fn resize(&mut self, size: usize) {
        self.size = size.clamp(WINDOW_MIN, WINDOW_MAX);
    }

    /// Calls `send` if there is credit for another message to `to`, and charges `cost` if `send`
    /// succeeds. Returns `None` if there is no credit.
    #[inline]
    pub(crate) fn admit<E>(
        &mut self,
        to: &Target,
        cost: usize,
        send: impl FnOnce() -> Result<(), E>,
    ) -> Option<Result<(), E>> {
        let left = self.left();
        let control = Control::of(to);
        let account = self.accounts.get_mut(to);
        let is_full = |account: &Account<W>| {
            account.messages >= account.capacity || !account.waiting.is_empty()
        };
        let held = account.as_deref().map_or(0, |account| account.bytes);

        let has_credit = match control {
            None => Some(Demand::new(held, cost).free_needed(self.size)) <= left,
            Some(control) => {
                Some(held) <= left || self.used_by_control[control as usize] + cost <= RESERVE
            }
        };
        if !has_credit || account.as_deref().is_some_and(is_full) {
            return None;
        }

        let sent = send();
        if sent.is_ok() {
            match account {
                Some(account) => account.add(cost),
                None => self.change(to, |account| account.add(cost)),
            }
            self.charge(control, cost);
        }
        Some(sent)
    }

    /// Queues a message until there is credit, after the other waiting messages for its receiver.
    pub(crate) fn wait(&mut self, to: &Target, cost: usize, message: W) {
        self.change(to, |account| account.waiting.push_back((cost, message)));
    }

    /// Returns the last of the messages that wait for `to`.
    pub(crate) fn last_waiting(&self, to: &Target) -> Option<&W> {
        let (_, message) = self.accounts.get(to)?.waiting.back()?;
        Some(message)
    }

    /// Drops the withdrawn messages at the front of the queue of `to`, because a smaller message
    /// may get the credit that they did not. Returns `true` if there were any. Call
    /// [`admit_waiting`](Self::admit_waiting) then.
    pub(crate) fn skip_withdrawn(
        &mut self,
        to: &Target,
        is_withdrawn: impl Fn(&W) -> bool,
    ) -> bool {
        let first = self
            .accounts
            .get(to)
            .and_then(|account| account.waiting.front());
        if !first.is_some_and(|(_, message)| is_withdrawn(message)) {
            return false;
        }
        self.change(to, |Account { waiting, .. }| {
            let count = waiting
                .iter()
                .take_while(|(_, message)| is_withdrawn(message))
                .count();
            waiting.drain(..count);
        });
        true
    }

    /// Frees the credit that the peer has returned. Call [`admit_waiting`](Self::admit_waiting)
    /// afterwards.
    pub(crate) fn release(&mut self, credit: &Returned) -> Result<(), FlowError> {
        self.change(&credit.to, |account| {
            let bytes = account.bytes.checked_sub(credit.bytes)?;
            let messages = account.messages.checked_sub(credit.messages)?;
            account.bytes = bytes;
            account.messages = messages;
            if credit.capacity > 0 {
                account.capacity = credit.capacity;
            }
            if (bytes == 0) == (messages == 0) {
                Some(())
            } else {
                None
            }
        })
        .ok_or(FlowError::UnusedCredit)?;

        self.used -= credit.bytes;
        if let Some(control) = Control::of(&credit.to) {
            self.used_by_control[control as usize] -= credit.bytes;
        }

        if self.accounts.len() > KEPT_MAX && self.used == 0 {
            self.accounts.retain(|_, account| !account.is_unused());
        }
        Ok(())
    }

    /// Passes waiting messages to `send` while there is credit, starting with the receiver that
    /// holds the least credit. `send` returns `false` if it has not sent the message.
    pub(crate) fn admit_waiting(&mut self, mut send: impl FnMut(&Target, W) -> bool) {
        while let Some((demand, to)) = self.next.first()
            && Some(demand.free_needed(self.size)) <= self.left()
        {
            let to = to.clone();
            let cost = self.change(&to, |account| {
                let (cost, message) = account.waiting.pop_front()?;
                if !send(&to, message) {
                    return None;
                }
                account.add(cost);
                Some(cost)
            });
            self.charge(Control::of(&to), cost.unwrap_or(0));
        }
    }

    /// Drops the waiting messages for which `keep` returns `false`. Returns how many are left.
    pub(crate) fn retain_waiting(&mut self, keep: impl Fn(&W) -> bool) -> usize {
        let targets: Vec<Target> = self
            .accounts
            .iter()
            .filter(|(_, account)| !account.waiting.is_empty())
            .map(|(to, _)| to.clone())
            .collect();
        let retain = |account: &mut Account<W>| {
            account.waiting.retain(|(_, message)| keep(message));
            account.waiting.len()
        };
        targets.iter().map(|to| self.change(to, retain)).sum()
    }

    /// Returns all waiting messages, with their receivers and costs.
    pub(crate) fn into_waiting(self) -> impl Iterator<Item = (Target, VecDeque<(usize, W)>)> {
        self.accounts
            .into_iter()
            .map(|(to, account)| (to, account.waiting))
    }

    /// Whether there is room for another message in the mailbox of `to`. A message that gets no
    /// credit then lacks bytes.
    pub(crate) fn has_room_in_mailbox(&self, to: &Target) -> bool {
        let account = self.accounts.get(to);
        account.is_none_or(|account| account.messages < account.capacity)
    }

    /// Returns the messages that wait for bytes, and not for room in a mailbox.
    pub(crate) fn waiting_for_bytes(&self) -> impl Iterator<Item = &W> {
        self.next
            .iter()
            .filter_map(|(_, to)| self.accounts.get(to))
            .flat_map(|account| account.waiting.iter().map(|(_, message)| message))
    }

    /// Returns the receiver that holds the most credit.
    pub(crate) fn largest_holder(&self) -> Option<&Target> {
        self.accounts
            .iter()
            .max_by_key(|(_, account)| account.bytes)
            .map(|(to, _)| to)
    }

    pub(crate) const fn size(&self) -> usize {
        self.size
    }

    pub(crate) const fn used(&self) -> usize {
        self.used
    }

    const fn left(&self) -> Option<usize> {
        self.size.checked_sub(self.used)
    }

    #[inline]
    fn charge(&mut self, control: Option<Control>, cost: usize) {
        self.used += cost;
        if let Some(control) = control {
            self.used_by_control[control as usize] += cost;
        }
    }

    /// Applies `change` to the account of `to`, and updates `next`. Creates the account if it is
    /// missing, and removes it if it is no longer needed.
    fn change<T>(&mut self, to: &Target, change: impl FnOnce(&mut Account<W>) -> T) -> T {
        let can_keep = self.accounts.len() <= KEPT_MAX + 1;
        let account = self.accounts.entry(to.clone()).or_insert(Account::NEW);
        if let Some(demand) = account.demand() {
            self.next.remove(&(demand, to.clone()));
        }
        let result = change(account);
        if let Some(demand) = account.demand() {
            self.next.insert((demand, to.clone()));
        }
        if account.is_unused() && !(can_keep && account.capacity != CAPACITY_DEFAULT.get()) {
            self.accounts.remove(to);
        }
        result
    }
}
