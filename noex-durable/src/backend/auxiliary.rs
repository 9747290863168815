//! Pure: `AuxiliaryRows`, the rows that a commit stores together with a state: receipts, messages, entries
//! of the log, and the view. This is not part of the public API.
//!
//! All times are at most [`StoredTime::MAX`].
#![expect(clippy::exhaustive_structs, reason = "only noex-store uses them")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use super::interface::Key;
use super::last_run::{last_run_in, with_last_run};
use super::layouts::timer_layout;
use super::{RowLane, StoredTime};

pub use noex_gen_server::durable::View;

pub use super::message_number::MessageNumber;
pub use super::next_attempt::NextAttempt;
pub use super::receiver_slot::ReceiverSlot;

/// Why a commit is refused that has handled a message which is no longer stored.
pub const DISCARDED: &str = "a message was discarded while it was handled";

/// The beginning of the kind of each queue of jobs.
pub const JOB_KINDS: &str = "noex.job:";

/// The maximum size of a message, an entry, and the arguments, each step and the result of a job.
pub(crate) const VALUE_BYTES_MAX: usize = noex_gen_server::durable::VALUE_BYTES_MAX;

/// The maximum size of a timer, a stored reply or a view. Release 0.1.5 stores no larger row at all.
pub(crate) const ROW_BYTES_MAX: usize = timer_layout!(size_max);

/// Returns `true` if a value or a commit of this `size` is *large*. Where a count limits the small
/// ones, the large ones have a limit of bytes.
#[must_use]
pub const fn is_large(size: usize) -> bool {
    size > ROW_BYTES_MAX
}

/// The lane of the messages that no server has sent. Their sender is `noex.sql "outside"`.
///
/// It has many writers, so a lower number can be committed after a higher one.
pub const OUTSIDE_LANE: &[u8] = b"\x01noex.sql\xff\xa7outside";

/// What a commit changes besides the state. All rows except `sent`, `summaries` and `birth` belong
/// to the state's key.
///
/// If a commit deletes the state, with or without these rows, the store also removes the key's timers,
/// its view and [its log](Self::changes_log). `own` then sets no timer, and `view` sets no view.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AuxiliaryRows {
    /// If one of them is already stored, the commit is bad data.
    pub receipts: Vec<Receipt>,
    /// The [summaries](Receipt::SUMMARY) of jobs, each with the key of its owner. It is no error if
    /// one is already stored.
    pub summaries: Vec<(Key, Receipt)>,
    /// Says when an entity was created again. It has a key of its own, and replaces the stored one.
    pub birth: Option<Box<(Key, Receipt)>>,
    /// New messages and their receivers. The store gives them rising numbers in this order, which are
    /// higher than those of earlier commits. A row that [needs none](MessageId::needs_number) is stored as it is.
    pub sent: Vec<(Receiver, Message)>,
    /// The messages and timers for this server that are stored or replaced (`Some`), or removed.
    pub own: BTreeMap<MessageId, Option<Message>>,
    /// The rows in `own` that the server has read from the store. If one of them is no longer stored,
    /// the commit is bad data, with the cause [`DISCARDED`]. If it is parked, a new row with its id
    /// is parked too.
    pub expected: BTreeSet<MessageId>,
    /// The timers in `own` that are stored [over](Message::over) the stored ones, instead of
    /// replacing them. None of them is `expected`.
    pub kept: BTreeSet<MessageId>,
    /// The slot of this server, for the rows in `own`.
    pub slot: ReceiverSlot,
    /// New entries of the log, with their numbers.
    pub entries: Vec<(u64, Bytes)>,
    /// The number below which the log is trimmed. It is higher than the stored one. If the commit
    /// deletes the state, the store also raises the [remnant](Key::remnant) of the log to it.
    pub first: Option<u64>,
    /// The new view.
    pub view: Option<View>,
}

impl AuxiliaryRows {
    /// Stores or removes a row of this server, whatever is stored.
    pub fn set_own(&mut self, id: MessageId, row: Option<Message>) {
        self.kept.remove(&id);
        self.own.insert(id, row);
    }

    /// Stores `timer` [over](Message::over) the one that is stored, or that these rows store.
    pub fn set_kept(&mut self, timer: Message) {
        let id = timer.id.clone();
        let timer = match self.own.get(&id) {
            Some(Some(earlier)) => timer.over(earlier),
            Some(None) => timer,
            None => {
                self.kept.insert(id.clone());
                timer
            }
        };
        self.own.insert(id, Some(timer));
    }

    /// Returns `true` if these rows append to the log or trim it. If those of a deletion do not, the
    /// program may not know the log, so the store deletes it: see [`trim_of_deletion`].
    #[must_use]
    pub const fn changes_log(&self) -> bool {
        self.first.is_some() || !self.entries.is_empty()
    }

    /// Returns `true` if what is stored for this row of `own` depends on the stored one.
    #[must_use]
    pub fn is_merged(&self, id: &MessageId) -> bool {
        self.kept.contains(id) || self.expected.contains(id)
    }

    /// Returns what is stored for a `new` row that [is merged](Self::is_merged).
    #[must_use]
    pub fn merge(&self, new: Message, stored: &Message) -> Message {
        if self.kept.contains(&new.id) {
            new.over(stored)
        } else if stored.due.is_parked() {
            Message {
                due: NextAttempt::PARKED,
                failures: new.failures.max(1),
                ..new
            }
        } else {
            new
        }
    }

    /// Adds the rows of a `later` commit of the same server.
    pub fn append(&mut self, later: &Self) {
        self.receipts.extend_from_slice(&later.receipts);
        self.summaries.extend_from_slice(&later.summaries);
        if later.birth.is_some() {
            self.birth.clone_from(&later.birth);
        }
        self.sent.extend_from_slice(&later.sent);
        if !later.own.is_empty() {
            for (id, row) in &later.own {
                match row {
                    Some(timer) if later.kept.contains(id) => self.set_kept(timer.clone()),
                    Some(_) | None => self.set_own(id.clone(), row.clone()),
                }
            }
            self.expected.extend(later.expected.iter().cloned());
            self.slot = later.slot;
        }
        self.entries.extend_from_slice(&later.entries);
        self.first = later.first.or(self.first);
        self.view = later.view.clone().or_else(|| self.view.take());
    }

    /// Drops what goes with a deleted state.
    pub fn delete_state(&mut self) {
        self.own.retain(|id, _| id.has_number());
        self.kept.clear();
        for id in self.expected.iter().filter(|id| !id.has_number()) {
            self.own.insert(id.clone(), None);
        }
        self.view = None;
    }

    /// Returns the number of rows, and their size in bytes.
    #[must_use]
    pub fn load(&self) -> Load {
        let mut load = Load::default();
        let others = self.summaries.iter().chain(self.birth.as_deref());
        for receipt in self.receipts.iter().chain(others.map(|(_, row)| row)) {
            load.add(receipt.size());
        }
        for (to, message) in &self.sent {
            load.add(to.key.key.0.len() + message.id.lane.len() + message.data.len());
        }
        for (id, message) in &self.own {
            load.add(id.lane.len() + message.as_ref().map_or(0, |message| message.data.len()));
        }
        for (_, data) in &self.entries {
            load.add(data.len());
        }
        if self.first.is_some() {
            load.add(0);
        }
        if let Some(view) = &self.view {
            load.add(view.json.len());
        }
        load
    }
}

/// Returns the [`first`](AuxiliaryRows::first) that deletes a stored log, which has this `newest`
/// entry, `trim` and `remnant`. The last two are 1 if they are not stored. Returns `None` if there is
/// no log, or if it is deleted already.
#[must_use]
pub fn trim_of_deletion(newest: Option<u64>, trim: u64, remnant: u64) -> Option<u64> {
    match newest {
        Some(newest) if newest >= trim => first_after_deletion(newest + 1),
        Some(_) | None if trim > remnant => first_after_deletion(trim),
        Some(_) | None => None,
    }
}

/// Returns the number at which a log goes on after its deletion, if `next` was its next number.
/// Returns `None` if the log has never had an entry.
///
/// One number is left out. So each follower is below the new beginning, and is told, even if it has
/// seen all entries.
pub(crate) const fn first_after_deletion(next: u64) -> Option<u64> {
    if next > 1 { Some(next + 1) } else { None }
}

/// An amount of auxiliary rows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Load {
    /// Their number.
    pub rows: usize,
    /// The total size of their values.
    pub bytes: usize,
}

impl Load {
    /// Counts a row of this size.
    pub const fn add(&mut self, bytes: usize) {
        self.rows += 1;
        self.bytes += bytes;
    }
}

/// The hash of a request id.
pub type RequestHash = [u8; 16];

/// The proof that a call with an id was handled.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Receipt {
    /// Identifies the call among those of its server.
    pub id: RequestHash,
    /// 0, 1 for the reply of a handler that has committed before its end, or [`Self::SUMMARY`].
    pub part: u8,
    /// The digest of the method and the arguments.
    pub digest: u64,
    /// The encoded reply.
    pub reply: Option<Bytes>,
    /// From when the receipt may be purged. It counts until it is.
    pub expires: StoredTime,
}

impl Receipt {
    /// The `part` of a row that is the summary of a job, and belongs to no call.
    pub const SUMMARY: u8 = 2;

    /// The lowest id of a summary. So the summaries of a server follow its other receipts.
    pub const FIRST_SUMMARY: RequestHash = (0xffff_ffff_u128 << 96).to_be_bytes();

    /// Returns the size of the reply.
    #[must_use]
    pub fn size(&self) -> usize {
        self.reply.as_ref().map_or(0, Bytes::len)
    }
}

/// The server that a message is for.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Receiver {
    /// The key of its state.
    pub key: Key,
    /// The slot under which its messages are stored.
    pub slot: ReceiverSlot,
}

/// Identifies a message among those for one server.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct MessageId {
    /// Stands for the sender of a message, or for the name of a timer.
    pub lane: Bytes,
    /// Orders the messages of a lane.
    pub number: MessageNumber,
}

impl MessageId {
    /// The id that sorts before all others.
    pub const MIN: Self = Self {
        lane: Bytes::new(),
        number: MessageNumber::TIMER,
    };
}

/// A durable message, a timer or a job: see [`MessageId::kind`].
///
/// It is *ready* unless an earlier message of its lane has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message {
    /// Identifies it.
    pub id: MessageId,
    /// When it is tried next. Only a message that has not failed is tried at once.
    pub due: NextAttempt,
    /// When the message was sent, or the time for which the timer was set.
    pub since: StoredTime,
    /// How often its handling has failed.
    pub failures: u32,
    /// The [cause](Self::cause) of the last failure, in its stored form.
    pub error: Option<Arc<str>>,
    /// The encoded cast.
    pub data: Bytes,
}

impl Message {
    /// Returns a message that is sent at the time `now`.
    pub(crate) fn sent(lane: RowLane, data: Bytes, now: StoredTime) -> Self {
        Self {
            id: MessageId {
                lane: lane.0,
                number: MessageNumber::UNASSIGNED,
            },
            due: NextAttempt::AT_ONCE,
            since: now,
            failures: 0,
            error: None,
            data,
        }
    }

    /// Returns a timer that has not failed.
    #[must_use]
    pub const fn timer(id: MessageId, due: NextAttempt, data: Bytes) -> Self {
        Self {
            id,
            due,
            since: due.time(),
            failures: 0,
            error: None,
            data,
        }
    }

    /// Returns the `stored` timer with the data of this one, if it is due no later or is parked.
    /// Otherwise returns this one. Either has the last run of the stored one.
    #[must_use]
    pub fn over(mut self, stored: &Self) -> Self {
        self.data = with_last_run(self.data, last_run_in(&stored.data));
        if stored.due <= self.due || stored.due.is_parked() {
            Self {
                data: self.data,
                ..stored.clone()
            }
        } else {
            self
        }
    }
}
