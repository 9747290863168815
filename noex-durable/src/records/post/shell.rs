//! `PostShell`: performs what the [`Post`] of a server decides.

use std::sync::Weak;
use std::time::Duration;

use bytes::Bytes;
use noex_core::mailbox::Info;
use noex_core::{effects, task};
use noex_gen_server::durable::{CastDigest, Destination, Prompted, WakeUp, has_if_exists};

use super::aftermath::report_failure;
use super::handler_watch::watch;
use super::pacing::check_lane;
use super::state::Post;
use crate::backend::auxiliary::{AuxiliaryRows, Message, MessageId, NextAttempt, Receiver};
use crate::backend::message_page::LaneRead;
use crate::backend::{Key, RowLane, StoredTime, Version, timer_id};
use crate::jobs::report_dropped_result;
use crate::messages::{
    FailedCounts, MessageSource, Output, Task, after_crashes, after_failure, before_attempt,
    next_run, receiver_of, slot_of,
};
use crate::records::Record;
use crate::records::birth::is_for_predecessor;
use crate::records::collected::Added;

/// The highest result of `cx.backlog`. Its cost grows with this.
const BACKLOG_MAX: usize = 10_000;

/// What a server posts to itself.
#[derive(Clone, Copy)]
pub(crate) enum Prompt {
    /// Resumes the page, at the end of the mailbox.
    Resume,
    /// Resumes it earlier, after a call or a cast.
    Between,
    /// A row may be due.
    Ring,
}

/// Sends and receives the messages and timers of the server with this record.
#[derive(Clone, Copy)]
pub(crate) struct PostShell<'a>(pub(crate) &'a Record);

impl PostShell<'_> {
    /// Lets the wake-ups on this node reach the record directly, so that they can't fill the mailbox.
    pub(crate) fn accept_wake_ups(self) {
        let Self(record) = self;
        record
            .lease()
            .set_writer(record.key(), Weak::clone(&record.this));
    }

    /// Lets the server read its rows.
    pub(crate) fn wake(self) {
        self.step(|post| post.intake.handle_wake_up());
    }

    /// Returns `true` if the entity was started for rows that are due.
    pub(crate) fn is_summoned(self) -> bool {
        self.0.with_post(|post| post.is_summoned)
    }

    /// Queues the prompt that resumes the page, unless it is queued. Called between two handlers.
    pub(crate) fn queue_resume(self) {
        self.step(|_| ());
    }

    /// Gives the page the turn after the call or the cast that the server has just taken.
    pub(crate) fn take_turn_next(self) {
        let prompt = Info::Other(Box::new(Prompt::Between));
        self.0.node().post_urgent(self.0.pid(), prompt);
    }

    /// Handles a prompt, and passes the cast that is due to `decode`.
    pub(crate) fn take_row(
        self,
        prompt: Prompt,
        decode: &mut dyn FnMut(&[u8]) -> Result<(), String>,
    ) -> Prompted {
        let Self(record) = self;
        let lease = record.lease();
        let now = record.now();

        let mut is_unwatched = false;
        let task = self.step(|post| {
            match prompt {
                Prompt::Resume => post.intake.handle_resume(),
                Prompt::Between => {}
                Prompt::Ring => post.intake.handle_timeout(),
            }
            let task = post.intake.take(now, lease.crashed_at(), |company| {
                post.permit = None;
                post.permit = record.shared.quarantine.ask(lease, record.key(), company);
                post.permit.is_some()
            });
            if let Some(Task::Run(_)) = task {
                is_unwatched = post.handle_begun(lease.node.uptime());
            }
            post.update_rewrite(task.as_ref());
            task
        });

        let row = match task {
            Some(Task::Run(row)) => row,
            Some(Task::Count(row)) => {
                if !self.holds_back(&row) {
                    self.change_stored(row.id.clone(), Some(before_attempt(row, now)));
                }
                return Prompted::Nothing;
            }
            Some(Task::Park(row)) => {
                self.fail(after_crashes(row), false);
                return Prompted::Nothing;
            }
            None => return Prompted::Nothing,
        };

        if is_unwatched {
            let limit = record.message_timeout.unwrap_or(Duration::MAX);
            let handler_watch = watch(Weak::clone(&record.this), lease.node.clone(), limit);
            drop(task::spawn_linked(&lease.node, record.pid(), handler_watch));
        }

        if is_for_predecessor(record, &row) {
            if !has_if_exists(&row.data) {
                report_dropped_result(record.node(), record.key(), &row);
            }
            self.change_stored(row.id, None);
            return Prompted::Nothing;
        }

        if self.holds_back(&row) {
            return Prompted::Nothing;
        }
        let next = match (next_run(&row, now), decode(&row.data)) {
            (Ok(next), Ok(())) => next,
            (_, Err(cause)) | (Err(cause), _) => {
                self.step(|post| post.intake.reject());
                if row.failures == 0 {
                    let what = format!("durable messages for {}", record.key().kind);
                    MessageSource::of(&row.id).note_undecodable(record.node(), what, row.since);
                }
                let was_parked = row.has_trials();
                let trial_delay = FailedCounts::delay_of(record.node(), record.key(), &row);
                self.fail(after_failure(row, &cause, trial_delay, now), was_parked);
                return Prompted::Nothing;
            }
        };

        crate::explorer::with(|explorer| explorer.row_taken(&row.id));
        let prompted = if row.id.is_timer() {
            Prompted::Timer
        } else {
            Prompted::Message
        };
        record.with_post(|post| {
            post.lineage
                .begin_handler(record.shared.origin, record.key(), &row);
        });
        // The first commit of the handler deletes the row, or stores the next run of its series.
        self.change_stored(row.id, next);
        prompted
    }

    /// Adds a message to the commit of the running handler.
    pub(crate) fn send(self, to: Destination, mut cast: Bytes, digest: &CastDigest) {
        let Self(record) = self;
        let receiver = receiver_of(&to);
        let key = receiver.key.clone();
        // A seed does not count towards the limits of the handler.
        let size = cast.len();
        if let Some(seed) = record.with_post(|post| post.lineage.next_message(&key, digest)) {
            cast = seed.add_to(cast);
        }

        let message = Message::sent(RowLane::of_sender(record.key()), cast, record.now());
        self.send_row(Added::Message, size, receiver, message, to.wake_up);
        // A server that pauses for itself would only delay its backlog.
        if key != *record.key() {
            record.with_post(|post| post.outflow.count(&key));
        }
    }

    /// Adds a row for another server to the commit of the running handler. It counts as `size` bytes.
    pub(crate) fn send_row(
        self,
        what: Added,
        size: usize,
        to: Receiver,
        row: Message,
        wake_up: WakeUp,
    ) {
        let row = (to.clone(), row);
        self.0.with_collected(|collected| {
            collected.add(what, size, |rows| rows.sent.push(row));
        });
        self.step(|post| post.outflow.handle_sent(to, wake_up));
    }

    /// Handles a commit in a handler, which pauses if it is far ahead of a receiver.
    pub(crate) fn pace(self) {
        let Self(record) = self;
        if let Some(to) = record.with_post(|post| post.outflow.handle_commit()) {
            let check = check_lane(
                Weak::clone(&record.this),
                to,
                RowLane::of_sender(record.key()),
            );
            drop(task::spawn_linked(record.node(), record.pid(), check));
        }
    }

    /// Counts the stored messages of this server that wait for `to`.
    pub(crate) fn backlog(self, to: Destination) -> impl Future<Output = usize> + use<> {
        let Self(record) = self;
        let to = Key::new(to.protocol, to.key);
        let read = LaneRead::new(to, RowLane::of_sender(record.key()).into_id(), BACKLOG_MAX);
        let front = record.lease().reads.lanes.ask(read);
        async {
            match front.await {
                Ok(front) => front.map_or(0, |front| front.length),
                // The server is being ended with its lease.
                Err(_lease_lost) => std::future::pending().await,
            }
        }
    }

    /// Lets the commit of the running handler set the timer `name`.
    pub(crate) fn set_timer(self, name: &str, due: Duration, cast: Bytes, digest: &CastDigest) {
        let Self(record) = self;
        let due = NextAttempt::at(StoredTime::ceil(due));
        let seed = record.with_post(|post| {
            let derived = post.lineage.next_timer(name, due.time(), digest);
            derived.unwrap_or_else(|| {
                let creation = record.node().creation().bits();
                post.lineage
                    .next_fresh(&format!("{creation} {}", record.pid()))
            })
        });

        self.set_backdated(name, due.is_due_by(record.now()));
        self.change_timer(name, cast.len(), |rows, id| {
            rows.set_own(id.clone(), Some(Message::timer(id, due, seed.add_to(cast))));
        });
    }

    /// Like [`set_timer`](Self::set_timer), but keeps a stored time that is earlier.
    pub(crate) fn set_series(self, name: &str, due: Duration, data: Bytes) {
        let due = NextAttempt::at(StoredTime::ceil(due));
        self.change_timer(name, data.len(), |rows, id| {
            rows.set_kept(Message::timer(id, due, data));
        });
    }

    /// Lets the commit of the running handler remove the timer `name`.
    pub(crate) fn cancel_timer(self, name: &str) {
        self.set_backdated(name, false);
        self.change_timer(name, 0, |rows, id| rows.set_own(id, None));
    }

    /// Handles the confirmation of `version`: wakes the receivers of its messages, and lets this
    /// server read its next page. A queue on this node gets the `job` without a read.
    pub(crate) fn stored(self, version: Version, job: Option<&(Receiver, Message)>) {
        let Self(record) = self;
        let now = record.now();
        let receivers = self.step(|post| {
            post.handle_stored(version, now);
            post.outflow.handle_stored(version)
        });
        for (to, wake_up) in receivers {
            let row = job.filter(|(queue, _)| *queue == to).map(|(_, row)| row);
            let runs_here = record.lease().wake_with(&to.key, row);
            if !runs_here {
                wake_up.send(record.node(), &to.key.key);
            }
        }
    }

    fn set_backdated(self, name: &str, is_backdated: bool) {
        // An invalid name fails the commit.
        if let Ok(id) = timer_id(name) {
            self.0
                .with_post(|post| post.lineage.set_backdated(&id, is_backdated));
        }
    }

    /// Lets the commit of the running handler `change` the timer `name`, with data of this `size`.
    fn change_timer(
        self,
        name: &str,
        size: usize,
        change: impl FnOnce(&mut AuxiliaryRows, MessageId),
    ) {
        let id = match timer_id(name) {
            Ok(id) => id,
            Err(cause) => return self.0.with_collected(|collected| collected.refuse(cause)),
        };
        let slot = slot_of(self.0.home);
        // The intake must exist, to learn of the commit.
        self.step(|_| ());
        self.0.with_collected(|collected| {
            collected.add(Added::Timer, size, |rows| {
                change(rows, id);
                rows.slot = slot;
            });
        });
    }

    /// Lets the commit of the running handler replace or remove a row that the server has read. It
    /// does not count towards the limits of the handler.
    pub(crate) fn change_stored(self, id: MessageId, row: Option<Message>) {
        let size = row.as_ref().map_or(0, |row| row.data.len());
        let slot = slot_of(self.0.home);
        self.0.with_collected(|collected| {
            collected.add_single(Added::Stored, size, |rows| {
                rows.expected.insert(id.clone());
                rows.set_own(id, row);
                rows.slot = slot;
            });
        });
    }

    /// Reports and stores a `row` that has failed before its handler has run.
    fn fail(self, row: Message, was_parked: bool) {
        let Self(record) = self;
        report_failure(record.node(), record.key(), &row, was_parked);
        self.change_stored(row.id.clone(), Some(row));
    }

    /// Runs `work` under the lock of the record, and then performs the outputs of the intake.
    pub(super) fn step<T>(self, work: impl FnOnce(&mut Post) -> T) -> T {
        let (result, outputs) = self.0.with_post(|post| {
            let result = work(post);
            // There are at most two: a read or a resumption, and a ring.
            let outputs = [post.intake.poll_output(), post.intake.poll_output()];
            (result, outputs)
        });
        let node = self.0.node();
        let pid = self.0.pid();
        for output in outputs.into_iter().flatten() {
            match output {
                Output::Read(after) => self.read_page(after, None),
                Output::Resume => {
                    node.post(pid, Info::Other(Box::new(Prompt::Resume)));
                }
                Output::RingAt(due) => {
                    let delay = due.to_duration().saturating_sub(self.0.lease().now());
                    let ring = Box::new(Prompt::Ring);
                    effects::immediately(|| node.post_after(pid, pid, delay, ring));
                }
            }
        }
        result
    }
}
