//! Pure: `Collected`, the auxiliary rows of one server that are not stored yet.

use std::collections::VecDeque;
use std::sync::Arc;

use super::birth::Birth;
use super::history::History;
use crate::backend::Version;
use crate::backend::auxiliary::{AuxiliaryRows, Load, ROW_BYTES_MAX, Receipt, VALUE_BYTES_MAX};
use crate::receipts::ReadAhead;

/// The limits of the messages, timers and entries in one commit of a handler.
const HANDLER_MAX: Load = Load {
    rows: 8_192,
    bytes: 8 << 20,
};

/// A server takes no message while this much waits for the store.
const QUEUED_MAX: Load = Load {
    rows: 1_024,
    bytes: 1 << 20,
};

/// A server has this from its first auxiliary row on.
#[derive(Debug, Default)]
pub(crate) struct Collected {
    /// The rows of the running handler.
    pub(super) current: AuxiliaryRows,
    load: Load,
    /// The part of `load` that counts towards [`HANDLER_MAX`].
    limited: Load,
    /// A receipt that is only stored if there is a commit anyway.
    pub(crate) incidental: Option<Receipt>,
    /// Why the commit of the running handler must fail.
    error: Option<String>,
    /// The rows of earlier handlers.
    queued: VecDeque<Queued>,
    queued_load: Load,
    pub(super) history: History,
    pub(super) birth: Birth,
    pub(crate) read_ahead: ReadAhead,
}

/// What a handler adds to its commit.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Added {
    Message,
    Job,
    Entry,
    Timer,
    Reply,
    View,
    Trim,
    /// A row that the server has read, and stores again or removes.
    Stored,
}

/// The rows of a commit that is not confirmed yet.
#[derive(Debug)]
struct Queued {
    version: Version,
    rows: Arc<AuxiliaryRows>,
    load: Load,
}

impl Collected {
    /// Lets `add` put a row with a value of `size` bytes into the next commit. If a limit forbids
    /// that, the commit fails instead.
    pub(crate) fn add(&mut self, what: Added, size: usize, add: impl FnOnce(&mut AuxiliaryRows)) {
        self.add_single(what, size, add);
        self.limited.add(size);
        let Load { rows, bytes } = HANDLER_MAX;
        if self.error.is_none() && (self.limited.rows > rows || self.limited.bytes > bytes) {
            self.refuse(format!(
                "one commit can't have more than {rows} messages, timers and entries, or more than \
                 {bytes} bytes of them; do a part, and deliver the rest to this server in the same \
                 commit, as in \"Many receivers\" in the guide"
            ));
        }
    }

    /// Like [`add`](Self::add), for a row of which a commit has only one, such as the view. It does
    /// not count towards the totals of the commit.
    pub(crate) fn add_single(
        &mut self,
        what: Added,
        size: usize,
        add: impl FnOnce(&mut AuxiliaryRows),
    ) {
        self.load.add(size);
        let (name, limit) = what.name_and_limit();
        if size > limit {
            self.refuse(format!(
                "{name} of {size} bytes is over the limit of {limit}"
            ));
        } else if self.error.is_none() {
            add(&mut self.current);
        }
    }

    /// Like [`add`](Self::add), for a receipt with a reply of `size` bytes. If it `is_incidental` and
    /// has a reply, it causes no commit.
    pub(crate) fn add_receipt(&mut self, receipt: Receipt, size: usize, is_incidental: bool) {
        self.read_ahead.handle_receipt(&receipt.id);
        if is_incidental && receipt.reply.is_some() && size <= ROW_BYTES_MAX {
            self.incidental = Some(receipt);
        } else {
            self.add_single(Added::Reply, size, |rows| rows.receipts.push(receipt));
        }
    }

    /// Fails the next commit. The first cause is the one that is reported.
    pub(crate) fn refuse(&mut self, cause: String) {
        self.error.get_or_insert(cause);
    }

    /// Returns why the commit of the running handler must fail.
    pub(super) fn error(&self) -> Option<&str> {
        self.error.as_deref()
    }

    /// Returns `true` if there must be a commit, even if the state has not changed.
    pub(super) const fn has_changes(&self) -> bool {
        self.load.rows > 0 || self.error.is_some()
    }

    /// Takes the rows of the running handler, for its commit.
    pub(super) fn take(&mut self) -> Result<(AuxiliaryRows, Load), String> {
        if let Some(receipt) = self.incidental.take() {
            self.load.add(receipt.size());
            self.current.receipts.push(receipt);
        }
        self.limited = Load::default();
        match &self.error {
            Some(cause) => Err(cause.clone()),
            None => Ok((
                std::mem::take(&mut self.current),
                std::mem::take(&mut self.load),
            )),
        }
    }

    /// Records that the rows from [`take`](Self::take) are written with `version`.
    pub(super) fn queue(&mut self, version: Version, rows: Arc<AuxiliaryRows>, load: Load) {
        if load.rows > 0 {
            self.queued_load.rows += load.rows;
            self.queued_load.bytes += load.bytes;
            self.queued.push_back(Queued {
                version,
                rows,
                load,
            });
        }
    }

    /// Forgets the rows that are stored with `version` or before it.
    pub(super) fn stored(&mut self, version: Version) {
        while let Some(Queued { load, .. }) =
            self.queued.pop_front_if(|queued| queued.version <= version)
        {
            self.queued_load.rows -= load.rows;
            self.queued_load.bytes -= load.bytes;
        }
    }

    /// Returns the receipts of earlier handlers that are not confirmed yet, the oldest first.
    pub(crate) fn queued_receipts(&self) -> impl Iterator<Item = &Receipt> {
        self.queued.iter().flat_map(|queued| &queued.rows.receipts)
    }

    /// Returns the unconfirmed rows that are written with `version` or before it.
    pub(super) fn queued_until(
        &self,
        version: Version,
    ) -> impl Iterator<Item = &AuxiliaryRows> + Clone {
        let until = self
            .queued
            .iter()
            .take_while(move |queued| queued.version <= version);
        until.map(|queued| &*queued.rows)
    }

    /// Returns `true` if the server may take its next message.
    pub(super) const fn has_room(&self) -> bool {
        self.queued_load.rows < QUEUED_MAX.rows && self.queued_load.bytes < QUEUED_MAX.bytes
    }
}

impl Added {
    /// Returns the subject of an error, and the maximum size.
    const fn name_and_limit(self) -> (&'static str, usize) {
        match self {
            Self::Message => ("a message", VALUE_BYTES_MAX),
            Self::Job => ("a job", VALUE_BYTES_MAX),
            Self::Entry => ("a log entry", VALUE_BYTES_MAX),
            Self::Timer => ("a timer", ROW_BYTES_MAX),
            Self::Reply => ("a stored reply", ROW_BYTES_MAX),
            Self::View => ("a view", ROW_BYTES_MAX),
            Self::Trim => ("a trim", 0),
            // Its sender has checked its size. A refusal would end the receiver at each attempt.
            Self::Stored => ("a stored row", usize::MAX),
        }
    }
}
