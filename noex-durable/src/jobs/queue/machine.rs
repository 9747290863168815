//! Pure: `Queue`, which decides what one queue reads, which jobs begin, and what it stores.
//!
//! It works in *rounds* of some reads and one commit. These never overlap, so the only changes of
//! the queue that a read lacks are those in its [`NextCommit`].
//!
//! Before a failure or an interruption is stored, its row is looked up, and the new row is parked
//! if the old one is. Otherwise an operator could not park a job with short attempts.

use std::collections::VecDeque;
use std::mem;

use noex_core::Creation;
use noex_core::sorted::{SortedMap, SortedSet};
use noex_gen_server::durable::{JobId, JobOptions};

use super::interface::{Answer, Input, NewStep, Outcome, Output, Request};
use super::limits::Limits;
use super::reads::Reads;
use super::residents::Residents;
use super::running::Running;
use crate::backend::auxiliary::{MessageId, NextAttempt};
use crate::backend::auxiliary_tables::{PAGE_BYTES, PAGE_ROWS};
use crate::backend::{JobState, KeyHash, RowKind, RowLane, Stage, StoredTime};
use crate::jobs::orders::{Order, OrderNotice, Read};
use crate::jobs::rows::{
    Cancellation, Change, Effect, End, JobRow, LineKind, News, NextCommit, Page, PagePart,
    QueueRow, Reason, ResidenceId, Setback, StoredJob, Update, UpdateEntry, Write, is_over, only,
    purge_all,
};
use crate::jobs::{Failure, JobError};

pub(crate) const DISCARDED: &str = "an operator has discarded it";

pub(crate) struct Queue {
    setup: Setup,
    phase: Phase,
    reads: Reads,
    limits: Limits,
    order: Box<dyn Order>,
    /// The attempts that take a place.
    running: SortedMap<JobId, Running>,
    /// Those of them that this queue does not run itself, and any that have lost their rows.
    residents: Residents,
    commit: NextCommit,
    chores: Chores,
    /// See [`Input::FailedCount`].
    failed_count: u64,
    /// Whether the store may have requests to cancel that the last page has not.
    may_miss_requests: bool,
    is_stopping: bool,
    /// Whether the last round has stored something, or has read something for the order.
    is_busy: bool,
    outputs: VecDeque<Output>,
}

/// What is known when a queue starts.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Setup {
    pub(crate) options: JobOptions,
    /// Its number among the queues of its function.
    pub(crate) number: u8,
    pub(crate) node: Creation,
    pub(crate) started: StoredTime,
    /// Whether an earlier queue may have left rows.
    pub(crate) has_commits: bool,
}

/// The answer that a round waits for. A round skips the phases that it does not need.
///
/// ```text
///   Idle ──► Updating ──► FirstPage ──► Cancelling ──► Purging or Sweeping ──► Placing
///   ▲  │        └─────────┐                                                       │
///   │  └───► TakingOver ──┤                                                       │
///   │                     ▼                                                       ▼
///   └──────────────── Committing ◄──────── Isolating (repeats) ◄──────── Ordering (repeats)
/// ```
enum Phase {
    Idle,
    TakingOver,
    Updating,
    FirstPage,
    /// The page waits for the rows of the jobs that are to be cancelled.
    Cancelling(Vec<Cancellation>, Page),
    Purging(MessageId),
    Sweeping,
    Placing,
    /// The order reads what it needs to fill this many places.
    Ordering(usize),
    /// The job needs a permit for the first of this many places.
    Isolating(Box<JobRow>, usize),
    Committing,
}

/// The rows that no page has, and that the queue must handle all the same.
struct Chores {
    /// Whether an earlier queue may have left running jobs or purges.
    needs_takeover: bool,
    /// Whether a release with `per` may have left its turns, heads and tickets.
    needs_sweep: bool,
    purges: SortedSet<MessageId>,
}

impl Queue {
    pub(crate) fn new(setup: Setup, order: Box<dyn Order>) -> Self {
        Self {
            setup,
            phase: Phase::Idle,
            reads: Reads::NEW,
            limits: Limits::new(setup.options),
            chores: Chores {
                needs_takeover: setup.has_commits,
                needs_sweep: setup.has_commits && setup.number == 0 && !order.files_jobs(),
                purges: SortedSet::new(),
            },
            order,
            running: SortedMap::new(),
            residents: Residents::default(),
            commit: NextCommit::default(),
            failed_count: 0,
            may_miss_requests: false,
            is_stopping: false,
            is_busy: false,
            outputs: VecDeque::new(),
        }
    }

    pub(crate) fn handle_input(&mut self, input: Input, now: StoredTime) {
        debug_assert!(
            matches!(input, Input::Answer(_)) || !matches!(self.phase, Phase::Committing),
            "a step that arrives during a commit would be confirmed with it"
        );
        match input {
            Input::Residents(stored) => self.residents = Residents::new(stored),
            Input::WakeUp => self.reads.expect_more(),
            Input::Arrived(job) => self.handle_arrived(job, now),
            Input::Stop => self.is_stopping = true,
            Input::Leave(residence) => self.handle_leave(residence),
            Input::Controls {
                changed,
                is_suspended,
            } => {
                self.limits.is_suspended = is_suspended;
                if let Some(controls) = changed {
                    self.limits.handle_controls(&controls, now);
                    self.order.handle_notice(OrderNotice::Controls(&controls));
                }
            }
            Input::FailedCount(count) => self.failed_count = count,
            Input::Series(id, read) => {
                if let Some(running) = self.running.get_mut(&id) {
                    running.handle_read(read, &self.setup.options);
                }
            }
            Input::Step(new, began) => self.handle_step(new, began, now),
            Input::Ended(id, outcome) => self.handle_ended(id, outcome, now),
            // Its steps return before they get here, so they must be stored in a parked row too.
            Input::TakenAway(id) if self.residents.contains(id) => self.interrupt(id),
            Input::TakenAway(id) => self.handle_taken_away(id),
            Input::Answer(answer) => self.handle_answer(answer, now),
        }
    }

    /// Begins a round. One is also due after other inputs than answers, so that these share a
    /// commit, and while the queue [is busy](Self::is_busy).
    pub(crate) fn handle_timeout(&mut self, now: StoredTime) {
        debug_assert!(matches!(self.phase, Phase::Idle), "rounds don't overlap");
        self.is_busy = self.chores.needs_takeover;
        if self.chores.needs_takeover {
            self.ask(Request::Left, Phase::TakingOver);
        } else if self.is_stopping {
            // This withdraws an open request for a place, which another queue may need.
            self.ask(Request::Places(0), Phase::Placing);
        } else if let Some(residences) = self.residents.poll_read(now) {
            self.ask(Request::Update(residences), Phase::Updating);
        } else {
            self.read_first_page(now);
        }
    }

    pub(crate) fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    pub(crate) fn poll_timeout(&self) -> Option<StoredTime> {
        if self.is_stopping {
            return None;
        }
        let beginning = self
            .limits
            .next_beginning()
            .filter(|_| self.order.waiting() > 0);
        let times = [
            beginning,
            self.order.poll_timeout(),
            self.reads.poll_timeout(),
            self.residents.poll_timeout(),
        ];
        times.into_iter().flatten().min()
    }

    /// Returns `true` if the next round must follow at once.
    pub(crate) const fn is_busy(&self) -> bool {
        self.is_busy
    }

    pub(crate) const fn is_reading_first_page(&self) -> bool {
        matches!(self.phase, Phase::FirstPage)
    }

    /// Returns the job of a running attempt, unless an operator has taken its row away.
    pub(crate) fn running_job(&self, id: JobId) -> Option<&JobRow> {
        let running = self.running.get(&id)?;
        Some(&running.job).filter(|_| !running.is_taken_away)
    }

    pub(crate) const fn residents(&self) -> &Residents {
        &self.residents
    }

    /// Returns `true` if it is ready for [`Input::Leave`].
    pub(crate) fn can_leave(&self) -> bool {
        let mut all = self.running.iter();
        all.all(|(id, running)| running.can_stay() || self.residents.contains(*id))
    }

    fn ask(&mut self, request: Request, phase: Phase) {
        self.phase = phase;
        self.outputs.push_back(Output::Ask(request));
    }

    /// Ends a phase, and continues the round until it needs the next answer.
    fn handle_answer(&mut self, answer: Answer, now: StoredTime) {
        match (mem::replace(&mut self.phase, Phase::Idle), answer) {
            (
                Phase::TakingOver,
                Answer::Left {
                    rows,
                    is_last,
                    is_up,
                },
            ) => {
                self.chores.needs_takeover = !is_last;
                for row in rows {
                    self.take_over(row, &is_up, now);
                }
                if is_last {
                    for id in self.residents_without_rows() {
                        self.interrupt(id);
                    }
                }
                self.store();
            }
            (Phase::Updating, Answer::Update { row, ended, is_up }) => {
                match row {
                    Some(row) => self.handle_update(row, now),
                    // These residences have written all that they ever will.
                    None => self.handle_ended_residences(&ended, &is_up, now),
                }
                // An interrupted job is older than those that wait, so a page must have it first.
                let mut effects = self.commit.effects.values();
                if effects.any(|effect| matches!(effect, Effect::Keep { .. })) {
                    self.store();
                } else {
                    self.read_first_page(now);
                }
            }
            // Only the controls were due.
            (Phase::FirstPage, Answer::Pages(None)) => {
                // A place has become free during the read of the controls, so new rows are urgent.
                if self.reads.has_more() && self.limits.room() > 0 {
                    self.read_first_page(now);
                } else {
                    self.do_chore(now);
                }
            }
            (Phase::FirstPage, Answer::Pages(Some(page))) => self.handle_first_page(page, now),
            (Phase::Cancelling(cancellations, mut page), Answer::Ranges(found)) => {
                let found = found.chunks(Stage::ALL.len());
                for (cancellation, rows) in cancellations.into_iter().zip(found) {
                    self.cancel(cancellation, rows.iter().flatten().next(), now);
                }
                page.jobs.retain(|row| !self.commit.has(&row.row_id));
                if page.is_full {
                    self.reads.expect_more();
                }
                self.order.handle_page(page);
                self.do_chore(now);
            }
            (Phase::Purging(purge), Answer::Purged { rows, is_last }) => {
                let removals = rows.into_iter().map(Write::removal);
                self.commit.steps_of(&purge).extend(removals);
                if is_last {
                    self.chores.purges.remove(&purge);
                    self.commit.change(purge, Effect::Remove);
                } else {
                    self.commit.change(purge, Effect::Stay);
                }
                self.take_places(now);
            }
            (Phase::Sweeping, Answer::Ranges(found)) => {
                self.chores.needs_sweep = found.iter().any(|rows| !rows.is_empty());
                let removals = found.iter().flatten().map(|row| Write::removal(row.id()));
                self.commit.order_writes.extend(removals);
                self.take_places(now);
            }
            (Phase::Placing, Answer::Places(_)) if self.is_stopping => self.begin_jobs(0, now),
            (Phase::Placing, Answer::Places(count)) => self.read_for_order(count, now),
            (Phase::Ordering(count), Answer::Pages(Some(page))) => {
                let notice = OrderNotice::Page(self.screen_page(page, now), self.reads.page_at());
                self.order.handle_notice(notice);
                self.read_for_order(count, now);
            }
            (Phase::Ordering(count), Answer::Ranges(found)) => {
                // No page has a filed job that is owed an attempt, but a pause can still end it.
                for row in found.iter().flatten() {
                    match row {
                        QueueRow::Job(job) if job.state() == JobState::Filed => {
                            self.screen(job, now);
                        }
                        QueueRow::Discarded(job) if job.state() == JobState::Filed => {
                            self.end_discarded(job, now);
                        }
                        QueueRow::Job(_)
                        | QueueRow::Discarded(_)
                        | QueueRow::Cancellation(_)
                        | QueueRow::Steps(..)
                        | QueueRow::Purge(_)
                        | QueueRow::Turn(_)
                        | QueueRow::Head(_)
                        | QueueRow::Ticket(_)
                        | QueueRow::Update(..)
                        | QueueRow::WronglyDue(_)
                        | QueueRow::Unknown(_) => {}
                    }
                }
                self.order.handle_notice(OrderNotice::Ranges(found));
                self.read_for_order(count, now);
            }
            (Phase::Isolating(job, count), Answer::Permit(true)) => {
                self.begin(job.row_id(), *job, now);
                self.begin_jobs(count - 1, now);
            }
            (Phase::Isolating(job, count), Answer::Permit(false)) => {
                self.commit
                    .change(job.row_id(), Effect::put_back(job.postponed(now)));
                self.begin_jobs(count, now);
            }
            (Phase::Committing, Answer::Commit { stored, dropped }) => {
                self.handle_committed(stored, &dropped, now);
            }
            _ => unreachable!("the shell answers the last request"),
        }
    }

    /// Handles a row that an earlier queue has left.
    fn take_over(&mut self, row: QueueRow, is_up: &dyn Fn(Creation) -> bool, now: StoredTime) {
        if let QueueRow::Job(job) = &row
            && self.adopt(job)
        {
            return;
        }
        let row = match row {
            QueueRow::Purge(id) => {
                self.chores.purges.insert(id);
                return;
            }
            QueueRow::Job(job) | QueueRow::Discarded(job) if job.state() == JobState::Running => {
                job
            }
            QueueRow::Job(_)
            | QueueRow::Discarded(_)
            | QueueRow::Cancellation(_)
            | QueueRow::Steps(..)
            | QueueRow::Turn(_)
            | QueueRow::Head(_)
            | QueueRow::Ticket(_)
            | QueueRow::Update(..)
            | QueueRow::WronglyDue(_)
            | QueueRow::Unknown(_) => return self.order.handle_notice(OrderNotice::LeftRetries),
        };
        if let Some(job) = self.commit.open_or_park(&row) {
            self.handle_lost(job, is_up, now);
        }
    }

    /// Returns `true` if the job is that of a resident, which then takes a place.
    fn adopt(&mut self, row: &StoredJob) -> bool {
        if let Some(resident) = self.residents.get(row.id)
            && row.stage == Stage::Running
            && !self.running.contains_key(&row.id)
            && let Ok(job) = row.open()
            && job.data.attempt == resident.attempt
        {
            self.limits.take_place(resident.line(), &job);
            self.order
                .handle_notice(OrderNotice::Adopted(row, resident.line()));
            self.running.insert(row.id, Running::adopted(job, resident));
            return true;
        }
        false
    }

    /// Handles an attempt that has lost its node or its lease, and so reports no end.
    fn handle_lost(&mut self, job: JobRow, is_up: &dyn Fn(Creation) -> bool, now: StoredTime) {
        let old = job.row_id();
        // A node that is still up has only lost its lease.
        let (setback, reason) = if job.data.node.map(Creation::from_bits).is_some_and(is_up) {
            job.evicted(&self.setup.options, now)
        } else {
            (job.crashed(&self.setup.options, now), Reason::Crash)
        };
        self.commit.set_back(old, setback, reason, now);
    }

    fn handle_leave(&mut self, residence: ResidenceId) {
        debug_assert!(self.can_leave(), "the next queue must know each series");
        for (id, running) in &self.running {
            if !self.residents.contains(*id) {
                self.residents.add(running.as_resident(residence));
            }
        }
    }

    /// Applies an update in the commit that removes it.
    fn handle_update(&mut self, row: QueueRow, now: StoredTime) {
        self.commit.order_writes.push(Write::removal(row.id()));
        self.residents.expect_more();
        let QueueRow::Update(_, update) = row else {
            return;
        };
        let Update {
            residence,
            time,
            entries,
        } = update;
        let time = time.min(now);

        for UpdateEntry { job, attempt, news } in entries {
            let resident = self.residents.get(job);
            let Some(resident) =
                resident.filter(|own| own.residence == residence && own.attempt == attempt)
            else {
                continue;
            };
            let is_marked = resident.is_interrupted;
            match news {
                News::Step { name, value, began } => {
                    let step = (name, value);
                    let step = NewStep {
                        id: job,
                        attempt,
                        step,
                    };
                    self.handle_step(step, began, time);
                }
                News::Done(cast) => self.handle_ended(job, Outcome::Done(cast), time),
                // A job that an operator has parked must not give up.
                News::Failed { cause, next } if !is_marked => {
                    let cause = cause.into();
                    self.handle_ended(job, Outcome::Failed(Failure { cause, next }), time);
                }
                News::Failed { .. } | News::Interrupted => {
                    self.handle_ended(job, Outcome::Interrupted, time);
                }
            }
        }
    }

    fn handle_ended_residences(
        &mut self,
        ended: &[ResidenceId],
        is_up: &dyn Fn(Creation) -> bool,
        now: StoredTime,
    ) {
        let residents = self.residents.iter();
        let lost = residents.filter(|resident| ended.contains(&resident.residence));
        let mut bytes = 0;
        for id in Vec::from_iter(lost.map(|resident| resident.job)) {
            // The commit writes the row of each job, with its arguments.
            if bytes >= PAGE_BYTES {
                return self.residents.expect_more();
            }
            if let Some(running) = self.free_place(id)
                && !running.is_taken_away
            {
                bytes += running.job.size();
                self.handle_lost(running.job, is_up, now);
            }
        }
    }

    /// Returns the jobs that still run on an earlier node of this queue, but have no row in the
    /// store. They were discarded before this queue started.
    fn residents_without_rows(&self) -> Vec<JobId> {
        let jobs = self.residents.iter().map(|resident| resident.job);
        jobs.filter(|id| !self.running.contains_key(id)).collect()
    }

    fn read_first_page(&mut self, now: StoredTime) {
        self.limits.residents = self.residents.len();
        if self.order.poll_page() {
            self.reads.expect_more();
        }
        let has_jobs = self.order.waiting() > 0;
        // Without room, a read can only find attempts to abort, and rows that end or are filed.
        let is_urgent =
            self.limits.room() > 0 || self.setup.options.is_abortable || self.order.files_jobs();
        let parts = match self.reads.poll_page(has_jobs, is_urgent, now) {
            Some(start) => self.order.page_parts(start, now),
            None => Vec::new(),
        };

        // An idle queue reads no controls.
        let with_controls = (has_jobs || !parts.is_empty()) && self.reads.poll_controls(now);
        if with_controls || !parts.is_empty() {
            let request = Request::Pages {
                parts,
                with_controls,
            };
            self.ask(request, Phase::FirstPage);
        } else {
            self.do_chore(now);
        }
    }

    fn handle_first_page(&mut self, page: Page, now: StoredTime) {
        let mut cancellations = Vec::new();
        for row in &page.others {
            match row {
                QueueRow::Cancellation(request) if self.must_interrupt(request) => {
                    // The request stays until the job has ended, so that no crash loses it.
                    self.interrupt(request.job);
                }
                QueueRow::Cancellation(request) => cancellations.push(request.clone()),
                QueueRow::WronglyDue(write) => {
                    self.commit.steps_of(&write.id).push(write.clone());
                    self.commit.change(row.id(), Effect::Stay);
                }
                // It would be in each page, and could hide the requests after it. A turn, a head or
                // a ticket only gets here if its number is damaged.
                QueueRow::Unknown(_)
                | QueueRow::Turn(_)
                | QueueRow::Head(_)
                | QueueRow::Ticket(_) => self.commit.change(row.id(), Effect::Remove),
                // Jobs are screened below, and the others are only in a page as `WronglyDue`.
                QueueRow::Job(_)
                | QueueRow::Discarded(_)
                | QueueRow::Steps(..)
                | QueueRow::Purge(_)
                | QueueRow::Update(..) => {}
            }
        }

        // No job begins before all requests are known.
        self.may_miss_requests = page.is_full_of_requests && !cancellations.is_empty();
        if self.may_miss_requests {
            self.reads.expect_more();
        }

        let page = self.screen_page(page, now);
        self.reads.handle_first_page(&page, now);
        if cancellations.is_empty() {
            self.order.handle_page(page);
            return self.do_chore(now);
        }
        let rows = cancellations.iter().flat_map(Cancellation::job_rows);
        let request = Request::JobsToCancel(rows.map(|id| only(&id.lane())).collect());
        self.ask(request, Phase::Cancelling(cancellations, page));
    }

    fn must_interrupt(&self, request: &Cancellation) -> bool {
        let is_of_sender = |job: &JobRow| job.owner == request.row_id().owner();
        self.setup.options.is_abortable && self.running_job(request.job).is_some_and(is_of_sender)
    }

    /// Handles a request to cancel, with the `row` of its job if this queue has one.
    fn cancel(&mut self, request: Cancellation, row: Option<&QueueRow>, now: StoredTime) {
        let id = request.job;
        let old = request.row_id();
        let Some(QueueRow::Job(row) | QueueRow::Discarded(row)) = row else {
            let effect = match self.forwards_to(id) {
                Some(function) => Effect::Forward(request.into(), function),
                None => Effect::Remove,
            };
            return self.commit.change(old, effect);
        };

        let has_begun = row.stage != Stage::New;
        if has_begun && !self.setup.options.is_abortable {
            return self.commit.change(old, Effect::Refuse(id));
        }
        if self.commit.has(&row.row_id) {
            // The job has just ended, or gets another row. The next round finds the request again.
            self.reads.expect_more();
            return;
        }

        if has_begun {
            self.commit.steps_of(&row.row_id).push(purge_all(id, now));
        }
        let effect = Effect::abandon(row.without_arguments(), JobError::Cancelled);
        self.commit.change(row.row_id.clone(), effect);
        self.commit.change(old, Effect::Remove);
    }

    /// Returns the page for the order, and handles the jobs that need no place.
    fn screen_page(&mut self, mut page: Page, now: StoredTime) -> Page {
        self.reads.handle_seen(&page, now);
        let changes = self.commit.effects.len();
        for row in mem::take(&mut page.others) {
            if let QueueRow::Discarded(job) = row {
                self.end_discarded(&job, now);
            }
        }
        page.jobs.retain(|row| self.screen(row, now));
        // The rows that this has changed make room in the next page.
        if page.is_full && self.commit.effects.len() > changes {
            self.reads.expect_more();
        }
        page
    }

    /// Returns `true` if the next commit changes the row, or if the last attempt of its job has not
    /// ended yet, as after an operator's retry.
    fn is_in_use(&self, row: &StoredJob) -> bool {
        self.running.contains_key(&row.id)
            || self.residents.contains(row.id)
            || self.commit.has(&row.row_id)
    }

    fn end_discarded(&mut self, row: &StoredJob, now: StoredTime) {
        if self.is_in_use(row) {
            return;
        }
        let job = row.without_arguments();
        let old = row.row_id.clone();
        self.commit.steps_of(&old).push(purge_all(job.id, now));
        let effect = Effect::abandon(job, JobError::GaveUp(DISCARDED.into()));
        self.commit.change(old, effect);
    }

    /// Returns `true` for a job that only waits for a place. Handles any other job.
    fn screen(&mut self, row: &StoredJob, now: StoredTime) -> bool {
        if self.is_in_use(row) {
            return false;
        }

        if row.stage != Stage::New && !row.due.is_due_by(now) {
            // A new job is never early, because the clock of its owner may be ahead.
            self.reads.expect(row.due);
        } else if let Some(setback) = self.expiry(row, now) {
            self.commit
                .set_back(row.row_id.clone(), setback, Reason::Failure, now);
        } else if self.order.files_jobs() && row.state().is_forced() {
            // Only `due` says that an operator has retried it, and filing would overwrite that.
            if let Some(job) = self.commit.open_or_park(row) {
                let due = NextAttempt::at(self.limits.pace_retried(now).unwrap_or(now));
                self.commit
                    .change(row.row_id.clone(), Effect::put_back(job.again_at(due)));
            }
        } else {
            return true;
        }
        false
    }

    /// Returns what becomes of a waiting job if its time is over, unless it gets another attempt.
    fn expiry(&mut self, row: &StoredJob, now: StoredTime) -> Option<Setback> {
        let Setup {
            options, started, ..
        } = &self.setup;
        if !is_over(row.since, options, now) {
            return None;
        }
        let job = row.open().ok()?;
        match job.obstacle(options, *started, now) {
            None if self.limits.is_paused() || self.order.is_paused(row) => {
                // An operator may have resumed the function just before retrying this job.
                if row.state().is_forced() && !self.reads.confirm_controls() {
                    return None;
                }
                job.expired_in_pause()
            }
            obstacle => obstacle,
        }
    }

    /// Reads at most one page of rows that are no longer needed.
    fn do_chore(&mut self, now: StoredTime) {
        if let Some(purge) = self.chores.purges.first().cloned() {
            self.ask(Request::Purged(purge.clone()), Phase::Purging(purge));
        } else if self.chores.needs_sweep && !self.reads.has_more() && self.order.waiting() == 0 {
            // No filed job is left, so the next release with `per` needs none of these rows.
            let request = Request::Ranges(vec![(RowLane::KEY_ROWS, PAGE_ROWS)]);
            self.ask(request, Phase::Sweeping);
        } else {
            self.take_places(now);
        }
    }

    fn take_places(&mut self, now: StoredTime) {
        let mut wanted = self.limits.begin_round(self.order.waiting(), now);
        // A resident without a row may have the place of any key.
        if self.may_miss_requests || !self.residents_without_rows().is_empty() {
            wanted = 0;
        }
        self.ask(Request::Places(wanted), Phase::Placing);
    }

    fn read_for_order(&mut self, count: usize, now: StoredTime) {
        let share = self.limits.share();
        let request = match self.order.poll_read(count, share, self.limits.round) {
            Some(Read::Page(from)) => Request::Pages {
                parts: vec![PagePart::From(from)],
                with_controls: false,
            },
            Some(Read::Ranges(ranges)) => Request::Ranges(ranges),
            None => return self.begin_jobs(count, now),
        };
        // The answer may show that the order needs other rows, or more places.
        self.is_busy = true;
        self.ask(request, Phase::Ordering(count));
    }

    /// Fills up to `count` places, and ends the round.
    fn begin_jobs(&mut self, mut count: usize, now: StoredTime) {
        // The first job after a gradual resume lowers the rate within its round.
        while count.min(self.limits.allowed()) > 0
            && let Some(row) = self.order.pop(self.limits.share())
        {
            let old = row.row_id.clone();
            let Some(job) = self.clear_to_begin(row, now) else {
                continue;
            };
            if let Some(isolation) = job.isolation() {
                let request = Request::Permit(job.id, isolation);
                return self.ask(request, Phase::Isolating(Box::new(job), count));
            }
            self.begin(old, job, now);
            count -= 1;
        }
        self.order.end_round(&mut self.commit);
        self.store();
    }

    /// Returns the job if it can begin. Otherwise stores what happens instead.
    fn clear_to_begin(&mut self, mut row: StoredJob, now: StoredTime) -> Option<JobRow> {
        // The order has read it by itself, and it ends in this round.
        if self.commit.has(&row.row_id) {
            return None;
        }
        let job = self.commit.open_or_park(&row)?;

        // A series can't leave its queue, and nor can a ticket.
        if let Some(function) = self.forwards_to(job.id)
            && job.series().is_none()
        {
            if row.state() == JobState::Filed {
                row.due = NextAttempt::at(row.since);
            }
            self.commit
                .change(row.row_id.clone(), Effect::Forward(row.into(), function));
        } else if self.running.contains_key(&job.id) {
            // Two rows can have one derived id. A page leaves this one out until the attempt has
            // ended.
            self.commit.put(row);
        } else if let Some(setback) = job.obstacle(&self.setup.options, self.setup.started, now) {
            self.commit
                .set_back(row.row_id, setback, Reason::Failure, now);
        } else if (row.state().is_forced() || job.is_trial_overdue(now))
            && let Some(time) = self.limits.pace_retried(now)
        {
            let effect = Effect::put_back(job.again_at(NextAttempt::at(time)));
            self.commit.change(row.row_id, effect);
        } else {
            return Some(job);
        }
        None
    }

    /// Replaces the `old` row of a job with a running one.
    fn begin(&mut self, old: MessageId, job: JobRow, now: StoredTime) {
        let kind = LineKind::of(job.due, job.since, job.failures);
        self.limits.handle_begun(kind, &job);
        self.order.handle_notice(OrderNotice::Begun(job.id, kind));

        let mut job = job.begun(&self.setup.options, self.setup.node, now);
        job.data.key = self.order.popped_key().map(KeyHash::to_stored);
        self.running.insert(job.id, Running::new(job.clone(), kind));
        self.commit.change(old, Effect::Begin(job));
    }

    /// Asks for the commit, unless it is empty.
    fn store(&mut self) {
        let changes = self.commit.take_changes();
        let order_writes = mem::take(&mut self.commit.order_writes);
        let has_new_list = self.residents.poll_change();
        if changes.is_empty() && order_writes.is_empty() && !has_new_list {
            return;
        }

        // No wake-up follows the queue's own rows.
        for change in &changes {
            if let Effect::Keep { job, .. } = &change.effect
                && !job.due.is_parked()
            {
                let kind = LineKind::of(job.due, job.since, job.failures);
                self.order.handle_notice(OrderNotice::Waits(kind, job.due));
                self.reads.expect(job.due);
            }
            if let Effect::Put(row) = &change.effect
                && row.state() != JobState::Filed
            {
                self.reads.include(row.due);
                self.reads.expect_more();
            }
            let written = change.steps.iter().map(|write| &write.id);
            self.chores
                .purges
                .extend(written.filter(|id| id.kind() == RowKind::Purge).cloned());
        }
        self.is_busy = true;
        self.ask(Request::Commit(changes, order_writes), Phase::Committing);
    }

    fn handle_committed(&mut self, stored: Vec<Change>, dropped: &[Change], now: StoredTime) {
        for change in dropped {
            if let Effect::Begin(job) = &change.effect {
                self.free_place(job.id);
            } else if let Some(id) = change.attempt() {
                self.handle_taken_away(id);
            }
        }

        // A step returns only after its commit, so that a finished one never runs again.
        self.outputs.push_back(Output::ConfirmSteps);

        // An attempt begins only now that it is stored as running, so that a crash is counted.
        for change in stored {
            if let Effect::Begin(job) = change.effect {
                debug_assert_eq!(JobState::of(job.stage, job.due), JobState::Running);
                self.limits.handle_spawned(now);
                self.order.handle_notice(OrderNotice::Spawned(job.id, now));
                self.outputs.push_back(Output::Spawn(Box::new(job)));
            }
        }
    }

    /// Saves the read for a job that would be alone in the first page. The next round still reads
    /// that after a wake-up, or if the last one is stale, and the order then forgets this job.
    fn handle_arrived(&mut self, job: StoredJob, now: StoredTime) {
        // A read since its start may have found it, and it may have ended already.
        let is_unread = self.reads.is_unread(job.since);
        if self.order.poll_page() {
            self.reads.expect_more();
        }
        // The store may have an older job that this queue has not read yet. With a limit, that job
        // must begin first.
        let is_limited = self.setup.options.has_one_queue();
        if is_unread && self.order.waiting() == 0 && !is_limited {
            self.reads.include(job.due);
            let page = self.screen_page(Page::with_only(job), now);
            self.order.handle_page(page);
        } else {
            self.reads.expect_more();
        }
    }

    fn handle_step(&mut self, new: NewStep, began: StoredTime, now: StoredTime) {
        let NewStep { id, attempt, step } = new;
        let running = match self.running.get_mut(&id) {
            Some(running) if running.job.data.attempt == attempt && !running.is_taken_away => {
                running
            }
            Some(_) | None => return self.outputs.push_back(Output::RefuseSteps(id, attempt)),
        };

        running.job.data.trail.add_step(&step.0, began, now);
        let row = running.job.row_id();
        // A tool may be removing the job. Its series must then grow only together with its row.
        let is_marked = self.residents.get(id).is_some_and(|own| own.is_interrupted);
        if running.add_step(step, now, self.commit.steps_of(&row)) || is_marked {
            self.commit
                .change(row, Effect::Advance(running.job.clone()));
        } else if !self.commit.has(&row) {
            self.commit.change(row, Effect::Stay);
        }
        self.residents.set_series_rows(id, running.series_rows());
    }

    fn handle_ended(&mut self, id: JobId, mut outcome: Outcome, now: StoredTime) {
        let Some(mut running) = self.free_place(id) else {
            return;
        };
        if running.is_taken_away {
            return;
        }
        let old = running.job.row_id();
        let writes = self.commit.steps_of(&old);
        if self.is_stopping {
            outcome = outcome.in_stop();
        }

        match outcome {
            Outcome::Done(cast) => {
                running.job.end_attempt(End::Done, now);
                let effect = Effect::Finish(running.finish(now, writes), cast);
                self.commit.change(old, effect);
            }
            Outcome::Failed(failure) => {
                let job = running.pause(now, writes);
                let was_trial = job.has_trials;
                let setback = job.failed(&failure, &self.setup.options, self.failed_count, now);
                let reason = match &setback {
                    Setback::Kept(job) if was_trial && job.has_trials => Reason::Trial,
                    Setback::Kept(_) | Setback::GaveUp(_) => Reason::Failure,
                };
                self.commit.set_back(old.clone(), setback, reason, now);
                if let Some(Effect::Abandon {
                    has_just_failed, ..
                }) = self.commit.effects.get_mut(&old)
                {
                    *has_just_failed = true;
                }
            }
            Outcome::Interrupted => {
                running.job.end_attempt(End::Interrupted, now);
                let effect = Effect::put_back(running.pause(now, writes).interrupted());
                self.commit.change(old, effect);
            }
        }
    }

    /// The attempt stores nothing more, but keeps its place until it has ended.
    fn handle_taken_away(&mut self, id: JobId) {
        if let Some(running) = self.running.get_mut(&id) {
            running.is_taken_away = true;
            self.commit.forget(&running.job.row_id());
            self.interrupt(id);
        }
    }

    fn interrupt(&mut self, id: JobId) {
        self.residents.interrupt(id);
        self.outputs.push_back(Output::Interrupt(id));
    }

    fn free_place(&mut self, id: JobId) -> Option<Running> {
        self.residents.remove(id);
        let running = self.running.remove(&id)?;
        self.limits.handle_ended(running.kind, &running.job);
        self.order
            .handle_notice(OrderNotice::Ended(id, running.kind));
        Some(running)
    }

    /// Only the first queue of a function counts its limits. If the job must move to that queue,
    /// returns the name of the function.
    fn forwards_to(&self, id: JobId) -> Option<&'static str> {
        let options = &self.setup.options;
        match options.alias_of {
            _ if !options.has_one_queue() => None,
            // The releases of a deployment can disagree about the name. So a job moves only once.
            Some(function) if id.may_be_of(options) => Some(function),
            _ if self.setup.number != 0 => Some(options.name),
            _ => None,
        }
    }
}

#[cfg(test)]
#[path = "machine_tests.rs"]
mod tests;
