//! Pure: `Window` divides the flow control credit of a session among the receivers.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use noex_core::Target;
use noex_core::mailbox::CAPACITY_DEFAULT;

use super::rules::{FlowError, RESERVE, WINDOW_MAX, WINDOW_MIN, is_registry};
use crate::proto::wire::Returned;

/// Unused accounts are kept to remember the mailbox capacity of their receivers, but only while
/// there are at most about this many accounts.
const KEPT_MAX: usize = 4_096;

/// The credit for the small or the large messages of a session. `W` is the type of a message that
/// waits for credit.
///
/// A receiver gets more credit as long as it holds no more than what is still free in the window.
/// So the first blocked receiver holds half of the window, the next one a quarter, and so on.
#[derive(Debug)]
pub(crate) struct Window<W> {
    size: usize,
    used: usize,
    accounts: BTreeMap<Target, Account<W>>,
    /// The receivers whose waiting messages only need credit, because there is room in the mailbox.
    /// Ordered by how many bytes of credit each receiver holds.
    next: BTreeSet<(usize, Target)>,
}

/// The credit that one receiver holds for messages that have not left its mailbox yet, and the
/// messages that wait for more credit.
#[derive(Debug)]
struct Account<W> {
    bytes: usize,
    messages: usize,
    capacity: usize,
    waiting: VecDeque<W>,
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

    fn waits_for_bytes(&self) -> bool {
        !self.waiting.is_empty() && self.messages < self.capacity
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
            accounts: BTreeMap::new(),
            next: BTreeSet::new(),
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
        let reserve = if is_registry(to) { RESERVE } else { 0 };
        let left = (self.size + reserve).checked_sub(self.used)?;
        let account = self.accounts.get_mut(to);
        let is_full = |it: &Account<W>| {
            it.bytes > left || it.messages >= it.capacity || !it.waiting.is_empty()
        };
        if account.as_deref().is_some_and(is_full) {
            return None;
        }
        let sent = send();
        if sent.is_ok() {
            self.used += cost;
            match account {
                Some(account) => account.add(cost),
                None => self.change(to, |account| account.add(cost)),
            }
        }
        Some(sent)
    }

    /// Queues a message until there is credit, after the other waiting messages for its receiver.
    pub(crate) fn wait(&mut self, to: &Target, message: W) {
        self.change(to, |account| account.waiting.push_back(message));
    }

    /// Frees the credit that the peer has returned. Call [`admit_waiting`](Self::admit_waiting)
    /// afterwards.
    pub(crate) fn release(&mut self, credit: &Returned) -> Result<(), FlowError> {
        self.change(&credit.to, |account| {
            let bytes = account.bytes.checked_sub(credit.bytes)?;
            let messages = account.messages.checked_sub(credit.messages)?;
            (account.bytes, account.messages) = (bytes, messages);
            if credit.capacity > 0 {
                account.capacity = credit.capacity;
            }
            ((bytes == 0) == (messages == 0)).then_some(())
        })
        .ok_or(FlowError::UnusedCredit)?;
        self.used -= credit.bytes;
        if self.accounts.len() > KEPT_MAX && self.used == 0 {
            self.accounts.retain(|_, account| !account.is_unused());
        }
        Ok(())
    }

    /// Passes waiting messages to `send` while there is credit, starting with the receiver that
    /// holds the least credit. `send` returns the cost of the message, or `None` if it was
    /// withdrawn.
    pub(crate) fn admit_waiting(&mut self, mut send: impl FnMut(&Target, W) -> Option<usize>) {
        while let Some((held, to)) = self.next.first()
            && self.left().is_some_and(|left| *held <= left)
        {
            let to = to.clone();
            let cost = self.change(&to, |account| {
                send(&to, account.waiting.pop_front()?).inspect(|cost| account.add(*cost))
            });
            self.used += cost.unwrap_or(0);
        }
    }

    /// Drops the waiting messages for which `keep` returns `false`. Returns how many are left.
    pub(crate) fn retain_waiting(&mut self, keep: impl Fn(&W) -> bool) -> usize {
        let accounts = self
            .accounts
            .iter()
            .filter(|(_, it)| !it.waiting.is_empty());
        let targets: Vec<Target> = accounts.map(|(to, _)| to.clone()).collect();
        let retain = |account: &mut Account<W>| {
            account.waiting.retain(&keep);
            account.waiting.len()
        };
        targets.iter().map(|to| self.change(to, retain)).sum()
    }

    /// Returns all waiting messages, with their receivers.
    pub(crate) fn into_waiting(self) -> impl Iterator<Item = (Target, VecDeque<W>)> {
        self.accounts.into_iter().map(|(to, it)| (to, it.waiting))
    }

    pub(crate) const fn used(&self) -> usize {
        self.used
    }

    const fn left(&self) -> Option<usize> {
        self.size.checked_sub(self.used)
    }

    /// Applies `change` to the account of `to`, and updates `next`. Creates the account if it is
    /// missing, and removes it if it is no longer needed.
    fn change<T>(&mut self, to: &Target, change: impl FnOnce(&mut Account<W>) -> T) -> T {
        let can_keep = self.accounts.len() <= KEPT_MAX + 1;
        let account = self.accounts.entry(to.clone()).or_insert(Account::NEW);
        if account.waits_for_bytes() {
            self.next.remove(&(account.bytes, to.clone()));
        }
        let result = change(account);
        if account.waits_for_bytes() {
            self.next.insert((account.bytes, to.clone()));
        }
        if account.is_unused() && !(can_keep && account.capacity != CAPACITY_DEFAULT.get()) {
            self.accounts.remove(to);
        }
        result
    }
}
