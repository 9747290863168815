//! `Calls`: how a durable server handles a call with an id.
//!
//! After a panic or a rejected commit, the retry gets its own commit, so that a bad call can't use
//! up the retries of a good one.

use std::future::ready;
use std::mem;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{self, Poll, ready};

use noex_core::call::{Inbound, ReplyAddress};
use noex_core::effects::CopiedReply;
use noex_core::explorer::{self, Seen};
use noex_core::sorted::SortedSet;
use noex_core::{CallError, ExitReason};
use noex_gen_server::durable::RequestId;
use noex_gen_server::moving::cause_of;
use parking_lot::Mutex;

use super::Record;
use crate::backend::auxiliary::{Receipt, RequestHash};
use crate::backend::{BackendError, StoredTime};
use crate::receipts::{Handling, ReadAhead, answer_of};

/// The call with an id that a server is working on. There is at most one.
#[derive(Default)]
pub(crate) struct Calls {
    /// Whether there is a stage, so that other messages need no lock.
    is_busy: AtomicBool,
    stage: Mutex<Option<Box<Stage>>>,
}

/// ```text
///   none ──► Waiting ──► Found ──► Running ──► Alone ──► none
///     └── no lookup is needed ───────┘
/// ```
enum Stage {
    /// The server takes no other message until the store has answered.
    Waiting {
        call: Box<Inbound>,
        id: RequestId,
        /// It begins at the first poll, which can see the mailbox.
        lookup: Option<Lookup>,
    },
    /// The call is the server's next message.
    Found(Vec<Receipt>),
    Running(Handling),
    /// The server takes no message until the commit of the call is stored.
    Alone,
}

type Lookup = Pin<Box<dyn Future<Output = Result<ReadAhead, BackendError>> + Send>>;

impl Calls {
    /// Returns `true` if the receipts of `id` are needed, and were neither found nor read ahead.
    pub(crate) fn would_look_up(&self, record: &Record, id: &RequestId) -> bool {
        id.needs_lookup()
            && !self.is_busy.load(Ordering::Relaxed)
            && record.with_collected(|collected| collected.read_ahead.receipts(&id.hash).is_none())
    }

    /// Returns the call if it must be executed now. Otherwise it is answered, or is kept until
    /// [`poll_kept`](Self::poll_kept) returns it.
    pub(crate) fn admit(&self, record: &Record, call: Inbound, id: &RequestId) -> Option<Inbound> {
        let receipts = match self.take().map(|stage| *stage) {
            Some(Stage::Found(receipts)) => receipts,
            Some(Stage::Waiting { .. } | Stage::Running(_) | Stage::Alone) | None => {
                let receipts = unconfirmed_receipts(record, id);
                if receipts.is_empty() && id.needs_lookup() {
                    self.put(Stage::Waiting {
                        call: Box::new(call),
                        id: *id,
                        lookup: None,
                    });
                    return None;
                }
                receipts
            }
        };
        let Some(answer) = answer_of(id, &receipts, now(record)) else {
            return Some(call);
        };
        explorer::sees(Seen::RepeatedId(id.hash));
        record.await_earlier_commits(call.deadline());
        call.answer(answer);
        None
    }

    /// Records that the handler of an admitted call is about to run.
    pub(crate) fn begin(&self, record: &Record, id: RequestId, reply: ReplyAddress) {
        self.put(Stage::Running(Handling::new(id)));
        record.effects.copy_reply(Some(reply));
    }

    /// Waits until the server may take a message. Returns the call that has waited for its lookup,
    /// if there is one.
    pub(crate) fn poll_kept(
        &self,
        record: &Record,
        queued_ids: &dyn Fn() -> Vec<RequestId>,
        cx: &mut task::Context<'_>,
    ) -> Poll<Option<Box<Inbound>>> {
        let Some(mut stage) = self.take() else {
            return Poll::Ready(None);
        };
        let Poll::Ready(found) = stage.poll(record, queued_ids, cx) else {
            self.put(stage);
            return Poll::Pending;
        };
        let Stage::Waiting { call, .. } = *stage else {
            return Poll::Ready(None);
        };

        match found {
            Ok(receipts) => {
                self.put(Stage::Found(receipts));
                Poll::Ready(Some(call))
            }
            // This ends the server.
            Err(_lease_is_lost) => {
                call.fail(&CallError::NoProcess);
                Poll::Ready(None)
            }
        }
    }

    /// Adds the receipt of the running call, if any, to a commit in the middle of its handler.
    pub(crate) fn add_receipt(&self, record: &Record) {
        if let Some(mut stage) = self.take() {
            if let Stage::Running(handling) = &mut *stage {
                collect_receipt(record, handling, false);
            }
            self.put(stage);
        }
    }

    /// Lets `save` end a handler, with the receipt of its call if that has an id. `continues` returns
    /// whether the handler has left work for later.
    #[inline]
    pub(crate) fn with_receipt(
        &self,
        record: &Record,
        continues: impl FnOnce() -> bool,
        save: impl FnOnce() -> Result<(), ExitReason>,
    ) -> Result<(), ExitReason> {
        let Some(mut stage) = self.take() else {
            return save();
        };
        let Stage::Running(handling) = &mut *stage else {
            self.put(stage);
            return save();
        };
        let is_quiet = handling.can_be_forgotten() && record.effects.held() == 1 && !continues();
        collect_receipt(record, handling, is_quiet);
        record.effects.copy_reply(None);
        if handling.is_alone() {
            self.put(Stage::Alone);
        }
        let saved = save();
        record.with_collected(|collected| collected.incidental = None);
        saved
    }

    /// Fails the call that waits for its lookup, because the server ends.
    pub(crate) fn refuse_kept(&self) {
        if let Some(stage) = self.take()
            && let Stage::Waiting { call, .. } = *stage
        {
            call.fail(&CallError::NoProcess);
        }
    }

    #[inline]
    fn take(&self) -> Option<Box<Stage>> {
        if !self.is_busy.load(Ordering::Relaxed) {
            return None;
        }
        self.is_busy.store(false, Ordering::Relaxed);
        self.stage.lock().take()
    }

    fn put(&self, stage: impl Into<Box<Stage>>) {
        *self.stage.lock() = Some(stage.into());
        self.is_busy.store(true, Ordering::Relaxed);
    }
}

impl Stage {
    /// Waits until the stage is over. Returns the receipts that its lookup has found, if it has one.
    fn poll(
        &mut self,
        record: &Record,
        queued_ids: &dyn Fn() -> Vec<RequestId>,
        cx: &mut task::Context<'_>,
    ) -> Poll<Result<Vec<Receipt>, BackendError>> {
        match self {
            Self::Waiting { id, lookup, .. } => {
                let lookup = lookup.get_or_insert_with(|| look_up(record, id.hash, queued_ids));
                if id.is_alone {
                    record.await_earlier_commits(None);
                    ready!(record.effects.poll_released(cx));
                }
                let mut read = ready!(lookup.as_mut().poll(cx))?;
                let receipts = read.receipts(&id.hash).expect("a lookup has its own id");
                read.handle_taken(&id.hash);
                record.with_collected(|collected| collected.read_ahead = read);
                return Poll::Ready(Ok(receipts));
            }
            Self::Alone => {
                record.await_earlier_commits(None);
                ready!(record.effects.poll_released(cx));
            }
            Self::Found(_) | Self::Running(_) => {}
        }
        Poll::Ready(Ok(Vec::new()))
    }
}

/// Takes what was read ahead, if that has `id`. Otherwise reads the receipts of `id` and of the queued
/// calls. `id` must have no unconfirmed receipt, and no handler may run until the result is put back.
pub(crate) fn look_up(
    record: &Record,
    id: RequestHash,
    queued_ids: &dyn Fn() -> Vec<RequestId>,
) -> Lookup {
    let known = record.with_collected(|collected| mem::take(&mut collected.read_ahead));
    if known.receipts(&id).is_some() {
        return Box::pin(ready(Ok(known)));
    }

    // The read could miss such a receipt, which may be confirmed before its repeat is taken.
    let unconfirmed: SortedSet<RequestHash> = record.with_collected(|collected| {
        collected
            .queued_receipts()
            .map(|receipt| receipt.id)
            .collect()
    });
    let mut calls = vec![id];
    for queued in queued_ids() {
        if !unconfirmed.contains(&queued.hash) {
            calls.push(queued.hash);
        }
    }

    let distinct = SortedSet::from_iter(&calls);
    let questions = distinct.into_iter().map(|id| (record.key().clone(), *id));
    let answers = record.lease().reads.receipts.ask_all(questions.collect());
    Box::pin(async move {
        let receipts = answers.await?.concat();
        Ok(ReadAhead::new(calls, receipts))
    })
}

/// Puts the receipt into the next commit. If the handler `is_quiet` and has replied, the receipt
/// alone causes no commit.
fn collect_receipt(record: &Record, handling: &mut Handling, is_quiet: bool) {
    let answer = match record.effects.take_copied_reply() {
        None => None,
        Some(CopiedReply::Sent(answer)) => Some(answer),
        Some(CopiedReply::Unencodable(error)) => {
            let cause = cause_of(&error);
            let cause = format!("the reply to a call with an id can't be stored: {cause}");
            record.with_collected(|collected| collected.refuse(cause));
            return;
        }
    };
    let Some(receipt) = handling.commit(answer.as_ref(), now(record)) else {
        return;
    };
    let size = match answer {
        Some(Ok(reply)) => reply.len(),
        Some(Err(_)) | None => 0,
    };
    record.with_collected(|collected| collected.add_receipt(receipt, size, is_quiet));
}

fn unconfirmed_receipts(record: &Record, id: &RequestId) -> Vec<Receipt> {
    record.with_collected(|collected| {
        collected
            .queued_receipts()
            .filter(|receipt| receipt.id == id.hash)
            .cloned()
            .collect()
    })
}

fn now(record: &Record) -> StoredTime {
    StoredTime::ceil(record.lease().now())
}
