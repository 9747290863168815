//! `Quarantine`: lets the messages that were in several crashes of the program run one at a time on
//! a node. Otherwise the one that causes the crashes would park those that run beside it. An attempt
//! after which a crash parks its message also runs beside none that was in fewer crashes.

use std::ptr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use noex_core::sorted::SortedSet;
use noex_core::task;
use parking_lot::{Mutex, MutexGuard};

use super::failure::Company;
use crate::backend::Key;
use crate::leases::Lease;

/// How long a message may keep the others waiting, because it may hang. It gets more time for an
/// attempt after which a crash would park it.
const PATIENCE: Duration = Duration::from_secs(30);
const LAST_PATIENCE: Duration = Duration::from_mins(10);

#[derive(Debug, Default)]
pub(crate) struct Quarantine(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The lease that the other fields are about. Its end has ended all their attempts.
    lease: Weak<Lease>,
    /// The uptime of the node until which the last permit keeps others out.
    until: Option<Duration>,
    /// The same for the attempts that need no permit of their own otherwise.
    alone_until: Option<Duration>,
    /// How many of these run, and until when the last one keeps others out.
    shared: usize,
    shared_until: Duration,
    /// The servers that were kept out. Each scan wakes them too.
    waiting: SortedSet<Key>,
    /// The last group that has got a permit.
    group: Option<(u8, Weak<Permit>)>,
}

/// The right to run such a message.
pub(crate) struct Permit {
    quarantine: Arc<Quarantine>,
    lease: Weak<Lease>,
    /// `None` for [`Company::Any`].
    until: Option<Duration>,
}

impl Quarantine {
    /// Returns `None` if another message keeps this one out. The server `key` is woken when that has
    /// ended.
    pub(crate) fn ask(
        self: &Arc<Self>,
        lease: &Arc<Lease>,
        key: &Key,
        company: Company,
    ) -> Option<Permit> {
        let now = lease.node.uptime();
        let mut state = self.state_of(lease)?;

        let is_ahead = |until: Option<Duration>| until.is_some_and(|until| now < until);
        let has_shared = state.shared > 0 && now < state.shared_until;
        let is_kept_out = match company {
            Company::Any => is_ahead(state.alone_until),
            Company::LessSuspect => is_ahead(state.until),
            Company::None => is_ahead(state.until) || has_shared,
        };
        if is_kept_out {
            state.waiting.insert(key.clone());
            return None;
        }

        state.waiting.remove(key);
        let until = match company {
            Company::Any => {
                state.shared += 1;
                state.shared_until = now + PATIENCE;
                None
            }
            Company::LessSuspect => Some(now + PATIENCE),
            Company::None => {
                state.alone_until = Some(now + PATIENCE);
                Some(now + LAST_PATIENCE)
            }
        };
        state.until = until.or(state.until);
        Some(Permit {
            quarantine: Arc::clone(self),
            lease: Arc::downgrade(lease),
            until,
        })
    }

    /// Like [`ask`](Self::ask), but all that ask with the same `group` share one permit.
    pub(crate) fn ask_for_group(
        self: &Arc<Self>,
        lease: &Arc<Lease>,
        key: &Key,
        group: u8,
    ) -> Option<Arc<Permit>> {
        let (last, until) = {
            let state = self.state_of(lease)?;
            (state.group.clone(), state.until)
        };
        if let Some((last_group, permit)) = last
            && last_group == group
            && let Some(permit) = permit.upgrade()
            // Otherwise its time is over, and another permit has followed.
            && permit.until == until
        {
            return Some(permit);
        }
        let permit = Arc::new(self.ask(lease, key, Company::LessSuspect)?);
        self.state_of(lease)?.group = Some((group, Arc::downgrade(&permit)));
        Some(permit)
    }

    /// Returns `None` if a later lease has replaced `lease`.
    fn state_of(&self, lease: &Arc<Lease>) -> Option<MutexGuard<'_, State>> {
        let mut state = self.0.lock();
        if !ptr::eq(state.lease.as_ptr(), &**lease) {
            if lease.has_ended() {
                return None;
            }
            *state = State {
                lease: Arc::downgrade(lease),
                ..State::default()
            };
        }
        Some(state)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let Some(lease) = self.lease.upgrade() else {
            return;
        };
        let Some(mut state) = self.quarantine.state_of(&lease) else {
            return;
        };
        if self.until.is_none() {
            state.shared -= 1;
        } else if state.until == self.until {
            state.until = None;
            state.alone_until = None;
        }
        let next = state.waiting.pop_first();
        drop(state);
        if let Some(next) = next {
            // The caller may hold the lock of a record.
            let node = lease.node.clone();
            // After a panic, a scan finds the stored message.
            drop(task::spawn(&node, async move { lease.wake(&next) }));
        }
    }
}
