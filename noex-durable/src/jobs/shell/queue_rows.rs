//! `QueueRows`: the reads and the commits of one queue.

use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use noex_core::sorted::SortedMap;
use noex_core::{ExitReason, Pid};
use noex_gen_server::durable::{WakeUp, encode_if_exists};
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc};

use crate::backend::auxiliary::{Message, MessageId, NextAttempt, Receiver, ReceiverSlot};
use crate::backend::auxiliary_tables::MessageList;
use crate::backend::message_page::{LaneRead, MessageRead, RangeRead};
use crate::backend::{
    BackendError, Commit, Key, Replacement, Row, RowKind, RowLane, Stage, StoredTime, Version,
    encode_key, read_row,
};
use crate::conflicts::Conflicts;
use crate::jobs::functions::{Controls, Declared, QueueAddress, Setting, job_kind};
use crate::jobs::queue::DISCARDED;
use crate::jobs::reports::{
    Activity, Summary, report_changes, report_one_node, report_other_keys, report_unfit_key,
};
use crate::jobs::rows::{
    Change, Effect, JobRow, PagePart, QueueRow, Reason, ResidenceId, Resident, Sought, StoredJob,
    Write, rows_of, rows_under,
};
use crate::jobs::{JobError, JobFunction};
use crate::leases::{Lease, Load, OpenKey, TaskClaim, Writer};

/// How often a queue tries to store its declaration while others write the row.
const DECLARATIONS_MAX: usize = 5;

/// The activity of each kind of jobs on a node.
pub(crate) type Activities = Arc<Mutex<SortedMap<Arc<str>, Activity>>>;

pub(super) struct QueueRows {
    activities: Activities,
    /// It is `false` if the queue only passes its jobs on to the first one.
    runs_jobs: bool,
    /// Whether it is the queue that stores the declaration, and checks the settings.
    pub(super) is_first: bool,
    function: JobFunction,
    pub(super) receiver: Receiver,
    /// The version of the last commit, or 0. It fences the commits.
    version: Version,
    /// The version of the controls that were read last, and their setting for the function.
    controls: Option<(Version, Setting)>,
    /// Whether they pause the function or a key.
    pub(super) has_pause: bool,
    /// The last row that [`left_page`](Self::left_page) has returned, if more may follow.
    left_after: Option<MessageId>,
    handle: Arc<Handle>,
    outcomes: mpsc::Receiver<Result<(), String>>,
    /// Holds one job that an owner on this node has stored. Further ones are left to a read.
    pub(super) arrivals: mpsc::Receiver<StoredJob>,
}

/// What the lease has of a queue. A queued commit keeps it, and so keeps the next queue waiting.
struct Handle {
    open: OpenKey,
    woken: Arc<Notify>,
    outcomes: mpsc::Sender<Result<(), String>>,
    arrivals: mpsc::Sender<StoredJob>,
}

/// A row for another server, and how that learns of it.
struct Sent {
    to: Receiver,
    row: Message,
    wake_up: WakeUp,
}

impl QueueRows {
    /// Waits until the process `pid` is the only one for the queue `number`. Also returns the
    /// residents of that queue.
    pub(super) async fn open(
        conflicts: &Conflicts,
        activities: Activities,
        pid: Pid,
        function: JobFunction,
        number: u8,
        woken: Arc<Notify>,
    ) -> Result<(Self, Vec<Resident>), ExitReason> {
        let address = address_of(&function, number);
        let receiver = address.receiver();
        let item = address.item().into();
        let (open, stored) = conflicts
            .claim_and_read(pid, &item, receiver.key.clone(), Load::default())
            .await?;

        let residents =
            Resident::decode_all(stored.row.as_ref().and_then(|row| row.data.as_deref()));

        let (outcomes_tx, outcomes) = mpsc::channel(1);
        let (arrivals_tx, arrivals) = mpsc::channel(1);
        let rows = Self {
            activities,
            runs_jobs: number == 0 || !function.options.has_one_queue(),
            is_first: number == 0 && function.options.alias_of.is_none(),
            function,
            receiver,
            controls: None,
            has_pause: false,
            left_after: None,
            version: stored.row.map_or(Version::NONE, |row| row.version),
            handle: Arc::new(Handle {
                open,
                woken,
                outcomes: outcomes_tx,
                arrivals: arrivals_tx,
            }),
            arrivals,
            outcomes,
        };
        rows.with_activity(|activity| activity.queues += usize::from(rows.runs_jobs));
        rows.lease()
            .set_writer(rows.key(), Arc::downgrade(&rows.handle));
        Ok((rows, residents))
    }

    pub(super) fn lease(&self) -> &Arc<Lease> {
        &self.handle.open.fenced.claim.lease
    }

    pub(super) const fn key(&self) -> &Key {
        &self.receiver.key
    }

    pub(super) fn now(&self) -> StoredTime {
        StoredTime::floor(self.lease().now())
    }

    /// Returns `true` if the queue was woken since it last asked.
    pub(super) fn take_wake_up(&self) -> bool {
        pin!(self.handle.woken.notified()).enable()
    }

    pub(super) fn has_commits(&self) -> bool {
        self.version != Version::NONE
    }

    /// Returns the id for the attempts that this queue leaves behind now.
    pub(super) fn next_residence(&self) -> ResidenceId {
        ResidenceId::new(self.lease().node.creation(), self.version)
    }

    /// Returns the `residences` that have ended. A residence has a claim in the store while it
    /// runs, so it has ended if that claim has no owner.
    pub(super) async fn ended(
        &self,
        residences: Vec<ResidenceId>,
    ) -> Result<Vec<ResidenceId>, BackendError> {
        let claims = Vec::from_iter(residences.iter().map(|id| id.claim(self.key())));
        let are_free = TaskClaim::are_free(self.lease(), &claims).await?;
        let mut ended = Vec::new();
        for (id, is_free) in residences.into_iter().zip(are_free) {
            if is_free {
                ended.push(id);
            }
        }
        Ok(ended)
    }

    pub(super) async fn first_update(&self) -> Result<Option<QueueRow>, BackendError> {
        let found = self.ranges(vec![(RowLane::UPDATES, 1)]).await?;
        Ok(found.into_iter().flatten().next())
    }

    /// Begins to read the earliest jobs of each part that are due soon, and the requests to cancel.
    pub(super) fn pages(
        &self,
        parts: &[PagePart],
    ) -> impl Future<Output = Result<Vec<Vec<Message>>, BackendError>> + use<> {
        let times = parts.iter().map(|part| part.encode());
        let reads = times.map(|times| MessageRead {
            from: *times.start(),
            until: *times.end(),
            ..self.receiver.clone().into()
        });
        self.lease().reads.messages.ask_all(reads.collect())
    }

    /// Returns the rows of each range.
    pub(super) async fn ranges(
        &self,
        all: Vec<Sought>,
    ) -> Result<Vec<Vec<QueueRow>>, BackendError> {
        let key = self.key();
        let reads = all
            .into_iter()
            .map(|(lanes, limit)| RangeRead::new(key.clone(), lanes, limit));
        let found = self.lease().reads.ranges.ask_all(reads.collect()).await?;
        Ok(found.into_iter().map(QueueRow::decode_all).collect())
    }

    /// Like [`ranges`](Self::ranges), but drops the arguments of each job when it arrives. Those of
    /// all jobs that one page cancels can have hundreds of megabytes.
    pub(super) async fn jobs_to_cancel(
        &self,
        all: Vec<Sought>,
    ) -> Result<Vec<Vec<QueueRow>>, BackendError> {
        let mut answers = Vec::new();
        for (lanes, limit) in all {
            let read = RangeRead::new(self.key().clone(), lanes, limit);
            answers.push(self.lease().reads.ranges.ask(read));
        }

        let mut found = Vec::new();
        for answer in answers {
            let mut rows = QueueRow::decode_all(answer.await?);
            if let [QueueRow::Job(job)] = &mut rows[..] {
                job.drop_arguments();
            }
            found.push(rows);
        }
        Ok(found)
    }

    /// Returns the controls if they have changed. An alias obeys those of its function.
    pub(crate) async fn controls(&mut self) -> Result<Option<Controls>, BackendError> {
        let JobFunction { owner, options, .. } = self.function;
        let kind = job_kind(owner(), options.alias_of.unwrap_or(options.name));
        let key = Key::job_controls(&kind);
        let lease = self.lease();
        let read = || read_row(lease.backend(), &key);
        let row = lease.until_known(read).await?;

        let mut changed = None;
        if self
            .controls
            .is_none_or(|(version, _)| version != row.version)
        {
            let controls = Controls::decode(&row);
            if self.is_first {
                self.check(&controls);
                let mut declared = controls.clone();
                self.add_texts(&mut declared);
                if declared != controls {
                    self.declare().await?;
                }
            }
            self.controls = Some((row.version, controls.function));
            self.has_pause =
                controls.function.is_paused || controls.keys.values().any(|key| key.is_paused);
            changed = Some(controls);
        }

        let is_paused = self.controls.is_some_and(|(_, setting)| setting.is_paused);
        let paused_at = is_paused.then(|| self.now());
        self.with_activity(|activity| activity.paused_at = paused_at);
        Ok(changed)
    }

    /// Warns of settings that don't have the effect that they suggest.
    fn check(&self, controls: &Controls) {
        let JobFunction { options, key, .. } = &self.function;
        let node = &self.lease().node;
        // The pause of a key that an earlier `per` has had does hold back jobs.
        if options.per.is_some()
            && controls.earlier.is_empty()
            && let Some(unfit) = controls.keys.keys().find(|stored| !key.fits(stored))
        {
            report_unfit_key(node, self.key(), unfit);
        }

        let limit = controls.function.limit;
        let is_new = self.controls.is_none_or(|(_, last)| last.limit != limit);
        if is_new
            && options.has_one_queue()
            && let Some(per_node) = options.limit_per_node
            && limit.or(options.limit).is_none_or(|limit| limit > per_node)
        {
            report_one_node(node, self.key(), per_node);
        }
    }

    /// Stores what the function declares, for the tools and for later releases. Returns `true` if
    /// jobs may wait under the paused keys of an earlier `per`.
    pub(super) async fn declare(&self) -> Result<bool, BackendError> {
        let lease = self.lease();
        let declare = || async {
            let old = read_row(lease.backend(), &Key::job_controls(&self.key().kind)).await?;
            let stored = Controls::decode(&old);
            let mut controls = stored.clone();
            if controls.declare(Declared::of(&self.function)) {
                report_other_keys(&lease.node, self.key());
            }
            self.add_texts(&mut controls);

            let mut is_stored = old.data.is_some() && controls == stored;
            if !is_stored {
                let new = controls.encode(&old).expect("it has no more keys");
                // Only the first queue creates the row.
                let change = Replacement::new(old, new, None);
                is_stored = change.apply(lease.backend(), lease.number).await?;
            }
            Ok((is_stored, !controls.earlier.is_empty()))
        };
        // If the row is locked for long, the tools go by the last release until the next start.
        let mut attempts = 0;
        loop {
            let (is_stored, has_held_keys) = lease.until_known(declare).await?;
            attempts += 1;
            if is_stored || attempts == DECLARATIONS_MAX {
                return Ok(has_held_keys);
            }
        }
    }

    fn add_texts(&self, controls: &mut Controls) {
        if self.function.options.per.is_some() {
            controls.add_texts(self.function.key);
        }
    }

    /// Returns the next rows that a `purge` removes, and whether none follow.
    pub(super) async fn purged_by(
        &self,
        purge: &MessageId,
    ) -> Result<(Vec<MessageId>, bool), BackendError> {
        let lease = self.lease();
        let start = purge.target_of_purge();
        let list = || rows_under(lease.auxiliary(), self.key(), &start, start.clone());
        let (rows, is_last) = lease.until_known(list).await?;
        Ok((rows.into_iter().map(|row| row.id).collect(), is_last))
    }

    /// Returns the next purges and jobs in the stage `Running`, and then the first one in `Again`.
    /// Also returns whether none follow.
    pub(crate) async fn left_page(&mut self) -> Result<(Vec<QueueRow>, bool), BackendError> {
        let start = self
            .left_after
            .take()
            .unwrap_or_else(|| RowLane::FIRST_PURGE.into_id());
        let after = Some((self.key().key.clone(), start));
        let list = MessageList::all(Arc::clone(&self.key().kind), after);
        let lease = self.lease();
        let listed = lease
            .until_known(|| lease.auxiliary().list_messages(&list))
            .await?;

        let mut page = Vec::new();
        for (to, row) in listed {
            let stage = row.id.stage();
            self.left_after = None;
            // The first other row ends the takeover, so none may sort among these.
            let is_left = match row.id.kind() {
                RowKind::Purge => true,
                RowKind::Job { stage, .. } => stage != Stage::New,
                RowKind::Message
                | RowKind::Result
                | RowKind::Timer
                | RowKind::Steps
                | RowKind::Turn
                | RowKind::Head
                | RowKind::Ticket
                | RowKind::Update => false,
            };
            if to.key != *self.key() || !is_left {
                break;
            }
            page.push(QueueRow::decode(row.clone()));
            if stage == Some(Stage::Again) {
                break;
            }
            self.left_after = Some(row.id);
        }
        Ok((page, self.left_after.is_none()))
    }

    /// Returns those of the rows that are stored, each with its `due`.
    /// Fails if the store is unavailable.
    pub(super) async fn try_look_up(
        &self,
        rows: Vec<MessageId>,
    ) -> Result<SortedMap<MessageId, NextAttempt>, BackendError> {
        let mut found = SortedMap::new();
        if rows.is_empty() {
            return Ok(found);
        }
        let read_of = |row| LaneRead::new(self.key().clone(), row, 1);
        let reads = Vec::from_iter(rows.into_iter().map(read_of));
        let fronts = self.lease().auxiliary().lanes(&reads).await?;
        for (read, front) in reads.into_iter().zip(fronts) {
            if let Some(front) = front.filter(|front| front.number == read.from.number) {
                found.insert(read.from, front.due);
            }
        }
        Ok(found)
    }

    /// Stores the changes and the `state`. Returns the stored changes, and those of discarded rows.
    pub(super) async fn commit(
        &mut self,
        mut changes: Vec<Change>,
        order_writes: &[Write],
        state: &Bytes,
    ) -> Result<(Vec<Change>, Vec<Change>), BackendError> {
        self.keep_parked(&mut changes).await;
        let mut dropped = Vec::new();
        while let Err(cause) = self.write(&changes, order_writes, state).await? {
            let old = Vec::from_iter(changes.iter().map(|change| change.old.clone()));
            let look = || self.try_look_up(old.clone());
            let found = self.lease().until_known(look).await?;
            let count = dropped.len();
            dropped.extend(changes.extract_if(.., |change| !found.contains_key(&change.old)));
            // Otherwise no delayed copy of the commit can be stored, so its version is still free.
            if dropped.len() == count {
                self.lease().set_unsettled(self.key());
                return Err(BackendError::BadData(cause));
            }
        }
        report_changes(&self.lease().node, self.key(), &changes);
        self.count(&changes);
        Ok((changes, dropped))
    }

    fn count(&self, changes: &[Change]) {
        let now = self.now();
        self.with_activity(|activity| {
            for change in changes {
                activity.handle(&change.effect, now);
            }
        });
    }

    pub(super) fn with_activity(&self, change: impl FnOnce(&mut Activity)) {
        let kind = Arc::clone(&self.key().kind);
        change(self.activities.lock().entry(kind).or_default());
    }

    /// Parks the jobs that an operator has parked during their attempts. The store does not,
    /// because they get other rows. These are not reported: a deletion parks its jobs first too.
    async fn keep_parked(&self, changes: &mut [Change]) {
        let mut kept = SortedMap::new();
        for Change { old, effect, .. } in changes {
            if let Effect::Keep { job, reason } = effect
                && (*reason != Reason::None || old.stage() == Some(Stage::Running))
            {
                kept.insert(old.clone(), (job, reason));
            }
        }

        if kept.is_empty() {
            return;
        }
        let rows = Vec::from_iter(kept.keys().cloned());
        let look = || self.try_look_up(rows.clone());
        // After an error that lasts, the commit fails too.
        let Ok(found) = self.lease().until_known(look).await else {
            return;
        };
        for (old, (job, reason)) in kept {
            if found.get(&old).is_some_and(|due| due.is_parked()) {
                job.due = NextAttempt::PARKED;
                job.has_trials = false;
                job.failures = job.failures.max(1);
                // A tool that is about to discard an interrupted job must find it in the same row.
                if *reason == Reason::None {
                    job.stage = old.stage().unwrap_or(job.stage);
                }
                *reason = Reason::None;
            }
        }
    }

    /// Returns the cause if the store refuses the commit.
    async fn write(
        &mut self,
        changes: &[Change],
        order_writes: &[Write],
        state: &Bytes,
    ) -> Result<Result<(), String>, BackendError> {
        let mut sent = Vec::new();
        let mut wake_ups = SortedMap::new();
        for Sent { to, row, wake_up } in changes.iter().filter_map(|change| self.sent_by(change)) {
            wake_ups.insert(to.key.clone(), wake_up);
            sent.push((to, row));
        }

        let row = Row::plain(self.key().clone(), self.version.next(), Some(state.clone()));
        let mut rows = rows_of(changes, sent, self.receiver.slot);
        rows.own.extend(order_writes.iter().map(Write::encode));
        let now = self.now();
        for Change { effect, .. } in changes {
            if let Some((owner, row)) = Summary::row_for(effect, &self.function.options, now) {
                let kind = (self.function.owner)().into();
                let key = owner.source().key();
                rows.summaries.push((Key { kind, key }, row));
            }
        }
        let auxiliary = Some(Arc::new(rows));
        let lease = Arc::clone(self.lease());
        let handle = Arc::clone(&self.handle);
        let version = lease.write(Commit { row, auxiliary }, handle)?;

        // If the lease ends, so does the process of this queue.
        let outcome = self.outcomes.recv().await.expect("`self` has the sender");
        if outcome.is_ok() {
            self.version = version;
            for (to, wake_up) in wake_ups {
                if !lease.wake(&to) {
                    wake_up.send(&lease.node, &to.key);
                }
            }
        }
        Ok(outcome)
    }

    fn sent_by(&self, change: &Change) -> Option<Sent> {
        match &change.effect {
            Effect::Finish(job, cast) => Some(self.result(job, cast.clone()?)),
            Effect::Abandon { job, error, .. } => {
                let arguments = &job.data.stored;
                let mut cast = (self.function.encode_error)(job.id, error.clone(), arguments)?;
                // An owner that cancels its job and deletes itself has lost nothing to report.
                // A discarded job has lost its stamp, so it would create a deleted owner again.
                let needs_owner = match error {
                    JobError::Cancelled => true,
                    JobError::GaveUp(cause) => cause == DISCARDED,
                };
                if needs_owner {
                    cast = encode_if_exists(cast).expect("an id and an error are small");
                }
                Some(self.result(job, cast))
            }
            Effect::Forward(row, function) => {
                let first = QueueAddress {
                    function,
                    ..address_of(&self.function, 0)
                };
                Some(Sent {
                    to: first.receiver(),
                    row: row.clone(),
                    wake_up: first.wake_up(&self.lease().node),
                })
            }
            Effect::Begin(_)
            | Effect::Advance(_)
            | Effect::Stay
            | Effect::Keep { .. }
            | Effect::Put(_)
            | Effect::Park(_)
            | Effect::Remove
            | Effect::Refuse(_) => None,
        }
    }

    /// Returns the message with the result of a job. It has a lane of its own, so that its failure
    /// holds back no other result.
    fn result(&self, job: &JobRow, mut cast: Bytes) -> Sent {
        if let Some(stamp) = job.data.stamp {
            cast = stamp.add_to(&cast);
        }
        let key = job.owner.source().key();
        let slot = (self.function.slot_of)(&key);
        let id = encode_key(&job.id).expect("a text can be encoded");
        let job = Key::new(Arc::clone(&self.key().kind), id);
        let kind = (self.function.owner)().into();
        Sent {
            to: Receiver {
                key: Key { kind, key },
                slot: ReceiverSlot::entity(slot.number),
            },
            row: Message::sent(RowLane::of_sender(&job), cast, self.now()),
            wake_up: WakeUp::Entity(slot),
        }
    }
}

impl Drop for QueueRows {
    fn drop(&mut self) {
        self.with_activity(|activity| activity.queues -= usize::from(self.runs_jobs));
    }
}

fn address_of(function: &JobFunction, number: u8) -> QueueAddress<'static> {
    QueueAddress {
        owner: (function.owner)(),
        function: function.options.name,
        number,
    }
}

impl Writer for Handle {
    fn stored(&self, version: Version) {
        self.outcomes.stored(version);
    }

    fn refused(&self, reason: &str) {
        self.outcomes.refused(reason);
    }

    fn take_row(&self, row: &Message) -> bool {
        match QueueRow::decode(row.clone()) {
            QueueRow::Job(job) => self.arrivals.try_send(job).is_ok(),
            _ => false,
        }
    }

    fn woken(self: Arc<Self>) {
        self.woken.notify_one();
    }
}
