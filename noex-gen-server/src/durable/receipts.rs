//! `Receipts`: how a durable server handles a call with an id. [`wrapped`](crate::wrapped) has the
//! decisions.

use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{self, Poll, ready};

use noex_core::call::{Inbound, ReplyAddress};
use noex_core::effects::CopiedReply;
use noex_core::process::Process;
use noex_core::{CallError, ExitReason};
use parking_lot::Mutex;

use super::record::Record;
use crate::store::auxiliary::Receipt;
use crate::store::backend::{BackendError, due_of};
use crate::wrapped::{Absent, Answer, Handling, RequestId, answer_first, answer_of};

/// The call with an id that a server is working on. There is at most one.
#[derive(Default)]
pub(crate) struct Receipts {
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
        is_alone: bool,
        lookup: Lookup,
    },
    /// The call is the server's next message.
    Found(Vec<Receipt>),
    Running(Handling),
    /// The server takes no message until the commit of the call is stored.
    Alone,
}

type Lookup = Pin<Box<dyn Future<Output = Result<Vec<Receipt>, BackendError>> + Send>>;

impl Receipts {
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

impl Record {
    /// Returns the call if it must be executed now. Otherwise it is answered, or is kept until
    /// [`poll_receipt`](Self::poll_receipt) returns it.
    pub(crate) fn admit(&self, call: Inbound, id: &RequestId) -> Option<Inbound> {
        let receipts = match self.receipts.take().map(|it| *it) {
            Some(Stage::Found(receipts)) => receipts,
            _ => match self.unconfirmed_receipts(id) {
                none if none.is_empty() && id.needs_lookup() => {
                    self.receipts.put(Stage::Waiting {
                        call: Box::new(call),
                        is_alone: id.is_alone,
                        lookup: Box::pin(self.look_up(id)),
                    });
                    return None;
                }
                receipts => receipts,
            },
        };
        let Some(answer) = answer_of(id, &receipts, self.now()) else {
            return Some(call);
        };
        call.answer(answer);
        None
    }

    /// Records that the handler of an admitted call is about to run.
    pub(crate) fn begin_call(&self, id: RequestId, reply: ReplyAddress) {
        self.receipts.put(Stage::Running(Handling::new(id)));
        self.effects.copy_reply(Some(reply));
    }

    /// Waits until the server may take a message. Returns the call that has waited for its lookup,
    /// if there is one.
    #[inline]
    pub(crate) fn poll_receipt(&self, cx: &mut task::Context<'_>) -> Poll<Option<Box<Inbound>>> {
        match self.receipts.take() {
            None => Poll::Ready(None),
            Some(stage) => self.poll_stage(stage, cx),
        }
    }

    /// Adds the receipt of the running call, if any, to a commit in the middle of its handler.
    pub(super) fn add_receipt(&self) {
        if let Some(mut stage) = self.receipts.take() {
            if let Stage::Running(handling) = &mut *stage {
                self.collect_receipt(handling, false);
            }
            self.receipts.put(stage);
        }
    }

    /// Lets `save` end a handler, with the receipt of its call if that has an id. `continues` returns
    /// whether the handler has left work for later.
    #[inline]
    pub(super) fn with_receipt(
        &self,
        continues: impl FnOnce() -> bool,
        save: impl FnOnce() -> Result<(), ExitReason>,
    ) -> Result<(), ExitReason> {
        let Some(mut stage) = self.receipts.take() else {
            return save();
        };
        let Stage::Running(handling) = &mut *stage else {
            self.receipts.put(stage);
            return save();
        };
        let is_quiet = handling.can_be_forgotten() && self.effects.held() == 1 && !continues();
        self.collect_receipt(handling, is_quiet);
        self.effects.copy_reply(None);
        if handling.is_alone() {
            self.receipts.put(Stage::Alone);
        }
        let saved = save();
        self.auxiliary(|it| it.incidental = None);
        saved
    }

    /// Fails the call that waits for its lookup, because the server ends.
    pub(crate) fn refuse_waiting_call(&self) {
        if let Some(Stage::Waiting { call, .. }) = self.receipts.take().map(|it| *it) {
            call.fail(&CallError::NoProcess);
        }
    }

    /// Answers the calls that are first in the mailbox of an entity without a state, and need none.
    /// Returns `true` if there were some, or a wake-up that has found no row, and no other
    /// message waits.
    pub(crate) async fn answer_absent<M: Send + 'static>(
        &self,
        process: &Process<M>,
    ) -> Result<bool, ExitReason> {
        let mut has_answered = self.has_post();
        loop {
            // A deleted state keeps its version for as long as its receipts are kept.
            let answer = match Absent::of(process, self.version() > 0) {
                Absent::Empty => return Ok(has_answered),
                Absent::Needed => None,
                Absent::Woken if self.is_summoned() => None,
                Absent::Woken => {
                    self.pass_on_wake_up(process);
                    has_answered = true;
                    continue;
                }
                Absent::Asked => Some(Err(Absent::error())),
                Absent::Lookup { id, if_exists } => {
                    let receipts = self.look_up(&id).await.map_err(ExitReason::error)?;
                    let answer = answer_of(&id, &receipts, self.now());
                    answer.or_else(|| if_exists.then(|| Err(Absent::error())))
                }
            };
            let Some(answer) = answer else {
                return Ok(false);
            };
            // If the node was paused, another node may have created the state.
            let is_valid = self.lease().is_valid();
            answer_first(
                process,
                if is_valid {
                    answer
                } else {
                    Err(CallError::NoProcess)
                },
            );
            has_answered = true;
        }
    }

    fn poll_stage(
        &self,
        mut stage: Box<Stage>,
        cx: &mut task::Context<'_>,
    ) -> Poll<Option<Box<Inbound>>> {
        let mut poll = |stage: &mut Stage| {
            if matches!(stage, Stage::Alone | Stage::Waiting { is_alone: true, .. }) {
                ready!(self.effects.poll_released(cx));
            }
            match stage {
                Stage::Waiting { lookup, .. } => lookup.as_mut().poll(cx),
                Stage::Found(_) | Stage::Running(_) | Stage::Alone => Poll::Ready(Ok(Vec::new())),
            }
        };
        let Poll::Ready(found) = poll(&mut stage) else {
            self.receipts.put(stage);
            return Poll::Pending;
        };
        Poll::Ready(match (*stage, found) {
            (Stage::Waiting { call, .. }, Ok(receipts)) => {
                self.receipts.put(Stage::Found(receipts));
                Some(call)
            }
            // The lease is lost, which ends the server.
            (Stage::Waiting { call, .. }, Err(_)) => {
                call.fail(&CallError::NoProcess);
                None
            }
            (Stage::Found(_) | Stage::Running(_) | Stage::Alone, _) => None,
        })
    }

    /// Puts the receipt into the next commit. If the handler `is_quiet` and has replied, the receipt
    /// alone causes no commit.
    fn collect_receipt(&self, handling: &mut Handling, is_quiet: bool) {
        let answer: Option<Answer> = match self.effects.take_copied_reply() {
            None => None,
            Some(CopiedReply::Sent(answer)) => Some(answer),
            Some(CopiedReply::Unencodable(error)) => {
                let cause = format!("the reply to a call with an id can't be stored: {error}");
                return self.auxiliary(|it| it.refuse(cause));
            }
        };
        let Some(receipt) = handling.commit(answer.as_ref(), self.now()) else {
            return;
        };
        let size = answer.and_then(Result::ok).map_or(0, |it| it.len());
        self.auxiliary(|it| it.add_receipt(receipt, size, is_quiet));
    }

    fn unconfirmed_receipts(&self, id: &RequestId) -> Vec<Receipt> {
        self.auxiliary(|it| {
            let receipts = it.queued().flat_map(|rows| &rows.receipts);
            receipts.filter(|it| it.id == id.hash).cloned().collect()
        })
    }

    fn look_up(
        &self,
        id: &RequestId,
    ) -> impl Future<Output = Result<Vec<Receipt>, BackendError>> + use<> {
        let receipts = &self.lease().reads.receipts;
        receipts.ask((self.key().clone(), id.hash))
    }

    fn now(&self) -> u64 {
        due_of(self.node().wall_clock())
    }
}
