//! `Post`: the messages and timers of one running server. This is the shell of its [`Intake`] and
//! its [`Outflow`].

use std::sync::{Arc, Weak};
use std::task::{self, Poll, Waker};
use std::time::Duration;

use bytes::Bytes;
use noex_core::mailbox::Info;
use noex_core::process::Process;
use noex_core::task::spawn;
use noex_core::trace::Step;
use noex_core::{ExitReason, TraceContext, effects};
use tokio::time::{sleep, timeout};

use super::aftermath::report_failure;
use super::delivery::{Route, Wake};
use super::failure::after_failure;
use super::intake::{Intake, Output};
use super::named_scan::scan_for_names;
use super::outflow::{LANE_MAX, Outflow};
use super::stored_cast::decode_cast;
use super::wake_up::{take_wake_up, wake_up};
use crate::durable::Record;
use crate::store::auxiliary::{AuxiliaryRows, Message, MessageId, Receiver};
use crate::store::backend::Key;
use crate::{Context, GenServer};

/// The longest pause of a sender. Without a limit, two servers could wait for each other for ever.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// How often a paused sender checks its lane.
const PAUSE_STEP: Duration = Duration::from_millis(25);

/// What a server posts to itself.
#[derive(Clone, Copy)]
pub(crate) enum Prompt {
    /// The turn of the page, at the end of the mailbox.
    Turn,
    /// A further turn of the page, after a call or a cast.
    Between,
    /// A row may be due.
    Ring,
}

/// A server has this from its first message, timer or wake-up on.
pub(crate) struct Post {
    pub(super) intake: Intake,
    outflow: Outflow<Wake>,
    paused: Option<Waker>,
    /// Whether the server was started for rows that are due.
    pub(super) is_summoned: bool,
}

impl Post {
    /// See [`Intake::new`].
    pub(crate) const fn new(versions: (u64, u64)) -> Self {
        Self {
            intake: Intake::new(versions),
            outflow: Outflow::new(),
            paused: None,
            is_summoned: false,
        }
    }

    /// Records that the running handler has queued a commit with these `rows`.
    pub(crate) fn queued(&mut self, version: u64, rows: Option<&AuxiliaryRows>) {
        self.intake.handle_queued(version, rows);
        self.outflow.handle_queued(version);
    }

    /// Waits while the server pauses for a receiver.
    pub(crate) fn poll_unpaused(&mut self, cx: &task::Context<'_>) -> Poll<()> {
        if self.outflow.is_paused() {
            self.paused = Some(cx.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(())
    }

    /// Returns `true` if the server must wait for its commits before it takes any message.
    pub(crate) const fn is_retrying(&self) -> bool {
        self.intake.is_retrying()
    }

    /// See [`Intake::is_handling`].
    pub(crate) const fn is_handling(&self) -> bool {
        self.intake.is_handling()
    }

    /// See [`Intake::is_committing`].
    pub(crate) fn is_committing(&self) -> bool {
        self.intake.is_committing()
    }

    /// Returns `true` if rows of a page wait for their turn.
    pub(crate) const fn has_page(&self) -> bool {
        self.intake.has_page()
    }
}

/// The trace of a row, and whether the row is a message or a timer.
type RowTrace = (Step, TraceContext);

/// Handles a prompt. Returns the stored cast that the server must handle now, with its trace.
pub(crate) fn next_cast<S: GenServer>(
    prompt: Prompt,
    cx: &Context<S>,
) -> Option<(S::Cast, Option<RowTrace>)> {
    let record = cx.record();
    let cast = record.take_row(prompt).and_then(|(id, data)| {
        let decoded = decode_cast::<S>(&data);
        let step = if id.is_timer() {
            Step::Timer
        } else {
            Step::Delivery
        };
        match &decoded {
            // The first commit of the handler deletes the row.
            Ok(_) => record.change_own(id, None),
            Err(cause) => record.reject_row(cause),
        }
        let (cast, trace) = decoded.ok()?;
        Some((cast, Some(step).zip(trace)))
    });
    if cast.is_none() {
        cx.keep_idle_timer();
        record.set_read_only();
    }
    cast
}

impl Record {
    /// Lets the server read its rows.
    pub(crate) fn wake(&self) {
        self.step(|post| post.intake.handle_wake_up());
    }

    /// Waits while the server pauses for a receiver.
    pub(crate) fn poll_unpaused(&self, cx: &task::Context<'_>) -> Poll<()> {
        if !self.has_post() {
            return Poll::Ready(());
        }
        self.with_post(|post| post.poll_unpaused(cx))
    }

    /// Queues the next turn of the page, unless it is queued. Called between two handlers.
    pub(crate) fn queue_turn(&self) {
        self.step(|_| ());
    }

    /// Gives the page the next turn. Called when the server takes a call or a cast.
    pub(crate) fn alternate(&self) {
        if self.has_page() {
            let prompt = Info::Other(Box::new(Prompt::Between));
            self.node().post_urgent(self.pid(), prompt);
        }
    }

    /// Prepares a named server, which is not started by its rows, and so can't know of them.
    pub(crate) fn begin_named(&self) {
        self.accept_wake_ups();
        scan_for_names(self.lease(), &self.key().kind);
        self.wake();
    }

    /// Prepares an entity. If it was started by a wake-up, this reads its first page.
    pub(crate) async fn begin_entity<M: Send + 'static>(
        &self,
        process: &Process<M>,
        has_state: bool,
    ) -> Result<(), ExitReason> {
        if !take_wake_up(process) {
            self.accept_wake_ups();
            return Ok(());
        }
        self.step(|post| post.intake.handle_first_read());
        self.accept_wake_ups();
        let page = self.lease().reads.messages.ask(self.receiver());
        let mut page = page.await.map_err(ExitReason::error)?;
        if !has_state && page.iter().any(|it| it.id.is_timer()) {
            // An older release has deleted the state, and left its timers.
            page.retain(|it| !it.id.is_timer());
            self.delete_again().await?;
        }
        let now = self.millis();
        self.step(|post| {
            post.intake.handle_page(page, now);
            post.is_summoned = post.has_page();
        });
        if self.is_summoned() && !has_state {
            // `init` runs for a message in the mailbox. It also needs one to get a delay after a
            // failure, and more time if it is slow.
            let _has_other_messages = self.node().try_deliver(self.pid(), wake_up());
        }
        Ok(())
    }

    /// Returns `true` if the entity was started for rows that are due.
    pub(crate) fn is_summoned(&self) -> bool {
        self.with_post(|post| post.is_summoned)
    }

    /// Takes a wake-up that is newer than the first page. If the entity ends, it is sent again.
    pub(crate) fn pass_on_wake_up<M: Send + 'static>(&self, process: &Process<M>) {
        take_wake_up(process);
        self.wake();
    }

    /// Handles the confirmation of `version`: wakes the receivers of its messages, and lets this
    /// server read its next page.
    pub(crate) fn post_stored(&self, version: u64) {
        let now = self.millis();
        let receivers = self.step(|post| {
            post.intake.handle_stored(version, now);
            post.outflow.handle_stored(version)
        });
        for (to, wake) in receivers {
            if !self.lease().wake(&to.key) {
                wake(self.node(), &to);
            }
        }
    }

    /// Adds a message to the commit of the running handler.
    pub(super) fn send(&self, Route { to, wake }: Route, message: Message) {
        let (lane, size, key) = (message.id.lane.clone(), message.data.len(), to.key.clone());
        let row = (to.clone(), message);
        self.auxiliary(|it| it.add("a message", size, |rows| rows.sent.push(row)));
        let is_checked = self.step(|post| {
            post.outflow.handle_sent(to, wake);
            // A server that pauses for itself would only delay its backlog.
            key != *self.key() && post.outflow.count()
        });
        if is_checked {
            drop(spawn(self.node(), check_lane(self.weak(), key, lane)));
        }
    }

    /// Lets the commit of the running handler store or remove a row for this server.
    pub(super) fn change_own(&self, id: MessageId, row: Option<Message>) {
        let (size, slot) = (row.as_ref().map_or(0, |it| it.data.len()), self.home.slot);
        // The intake must exist, to learn of the commit.
        self.step(|_| ());
        self.auxiliary(|it| {
            it.add("a timer", size, |rows| {
                rows.own.insert(id, row);
                rows.slot = slot;
            });
        });
    }

    /// Returns the time in the unit of the store. It is rounded down, so that no timer is early.
    pub(super) fn millis(&self) -> u64 {
        u64::try_from(self.node().wall_clock().as_millis()).unwrap_or(u64::MAX)
    }

    fn receiver(&self) -> Receiver {
        Receiver {
            key: self.key().clone(),
            slot: self.home.slot,
        }
    }

    fn take_row(&self, prompt: Prompt) -> Option<(MessageId, Bytes)> {
        self.step(|Post { intake, .. }| {
            match prompt {
                Prompt::Turn => intake.handle_turn(),
                Prompt::Between => {}
                Prompt::Ring => intake.handle_timeout(),
            }
            intake.take().map(|it| (it.id.clone(), it.data.clone()))
        })
    }

    fn reject_row(&self, cause: &str) {
        let row = self.step(|post| post.intake.reject());
        let row = after_failure(row.expect("a row was taken"), cause, self.millis());
        report_failure(self.node(), self.key(), &row);
        self.change_own(row.id.clone(), Some(row));
    }

    /// Runs `work` under the lock of the record, and then performs the outputs of the intake.
    fn step<T>(&self, work: impl FnOnce(&mut Post) -> T) -> T {
        let (result, outputs) = self.with_post(|post| {
            let result = work(post);
            // A read or a turn, and a ring.
            (result, [(); 2].map(|()| post.intake.poll_output()))
        });
        let (node, pid) = (self.node(), self.pid());
        for output in outputs.into_iter().flatten() {
            match output {
                Output::Read => self.read_page(),
                Output::Turn => {
                    node.post(pid, Info::Other(Box::new(Prompt::Turn)));
                }
                Output::RingAt(due) => {
                    let delay = Duration::from_millis(due).saturating_sub(node.wall_clock());
                    let ring = Box::new(Prompt::Ring);
                    effects::immediately(|| node.post_after(pid, pid, delay, ring));
                }
            }
        }
        result
    }

    fn read_page(&self) {
        let (page, record) = (
            self.lease().reads.messages.ask(self.receiver()),
            self.weak(),
        );
        // The task ends with the answer, or with the lease.
        drop(spawn(self.node(), async move {
            if let (Ok(page), Some(record)) = (page.await, record.upgrade()) {
                let now = record.millis();
                record.step(|post| post.intake.handle_page(page, now));
            }
        }));
    }
}

/// Pauses a sender while its `lane` of the server `to` is too long.
async fn check_lane(sender: Weak<Record>, to: Key, lane: Bytes) -> Option<()> {
    let lease = Arc::clone(sender.upgrade()?.lease());
    let check = async {
        loop {
            // Without an answer, the sender goes on. Its commits wait for the store anyway.
            let length = lease
                .auxiliary()
                .lane_length(&to, &lane, LANE_MAX + 1)
                .await;
            let handle = |post: &mut Post| post.outflow.handle_length(length.unwrap_or(0));
            if !sender.upgrade().is_some_and(|it| it.step(handle)) {
                return;
            }
            sleep(PAUSE_STEP).await;
        }
    };
    let _goes_on_anyway = timeout(PAUSE_MAX, check).await;
    let paused = sender.upgrade()?.step(|post| {
        post.outflow.handle_check_ended();
        post.paused.take()
    });
    paused.map(Waker::wake)
}
