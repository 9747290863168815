//! Pure: `Queue`, which decides what one queue reads, which jobs begin, and what it stores.
//!
//! It works in *rounds* of some reads and one commit. These never overlap, so the only changes of
//! the queue that a read lacks are those in its [`NextCommit`].

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem;

use noex_core::Creation;
use noex_gen_server::durable::{JobId, JobOptions};

use super::interface::{Answer, Input, Outcome, Output, Request};
use super::limits::Limits;
use super::reads::Reads;
use super::running::Running;
use crate::backend::auxiliary::{Message, MessageId, NextAttempt};
use crate::backend::auxiliary_tables::PAGE_ROWS;
use crate::backend::message_page::has_reached_a_limit;
use crate::backend::{JobState, Lane, RowKind, Stage, StoredTime};
use crate::jobs::JobError;
use crate::jobs::functions::Next;
use crate::jobs::orders::{Kind, Notice, Order, Page, Read, only};
use crate::jobs::rows::{
    Abandoned, Cancellation, Change, Effect, End, JobRow, NextCommit, Reason, Setback, Step,
    cancelled_by, is_discarded, is_over, purge_all, write,
};

pub(crate) const DISCARDED: &str = "an operator has discarded it";

pub(crate) struct Queue {
    setup: Setup,
    phase: Phase,
    reads: Reads,
    limits: Limits,
    order: Box<dyn Order>,
    /// The attempts that take a place.
    running: BTreeMap<JobId, Running>,
    commit: NextCommit,
    chores: Chores,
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
///   Idle ──► FirstPage ──► Cancelling ──► Purging or Sweeping ──► Placing
///   ▲  └───► TakingOver ──┐                                          │
///   │                     ▼                                          ▼
///   └──────────────── Committing ◄── Isolating (repeats) ◄── Ordering (repeats)
/// ```
enum Phase {
    Idle,
    TakingOver,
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
    purges: BTreeSet<MessageId>,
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
                purges: BTreeSet::new(),
            },
            order,
            running: BTreeMap::new(),
            commit: NextCommit::default(),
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
            Input::WakeUp => self.reads.has_more = true,
            Input::Arrived(job) => self.handle_arrived(job, now),
            Input::Stop => self.is_stopping = true,
            Input::Controls {
                changed,
                is_suspended,
            } => {
                self.limits.is_suspended = is_suspended;
                if let Some(controls) = changed {
                    self.limits.handle_controls(&controls, now);
                    self.order.handle_notice(Notice::Controls(&controls));
                }
            }
            Input::Series(id, read) => {
                if let Some(running) = self.running.get_mut(&id) {
                    running.handle_read(read);
                }
            }
            Input::Step {
                id,
                attempt,
                step,
                began,
            } => self.handle_step(id, attempt, step, began, now),
            Input::Ended(id, outcome) => self.handle_ended(id, outcome, now),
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
        let times = [beginning, self.order.poll_timeout(), self.reads.next_due];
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
                self.store();
            }
            // Only the controls were due.
            (Phase::FirstPage, Answer::Pages(parts)) if parts.is_empty() => {
                // A place has become free during the read of the controls, so new rows are urgent.
                if self.reads.has_more && self.limits.room() > 0 {
                    self.read_first_page(now);
                } else {
                    self.do_chore(now);
                }
            }
            (Phase::FirstPage, Answer::Pages(parts)) => self.handle_first_page(parts, now),
            (Phase::Cancelling(cancellations, mut page), Answer::Ranges(found)) => {
                let found = found.chunks(Stage::ALL.len());
                for (cancellation, rows) in cancellations.into_iter().zip(found) {
                    self.cancel(cancellation, rows.iter().flatten().next(), now);
                }
                page.jobs.retain(|row| !self.commit.has(&row.id));
                self.reads.has_more |= page.is_full;
                self.order.handle_page(page);
                self.do_chore(now);
            }
            (Phase::Purging(purge), Answer::Purged { rows, is_last }) => {
                let removals = rows.into_iter().map(|row| (row.id, None));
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
                let rows = found.concat();
                self.chores.needs_sweep = !rows.is_empty();
                self.commit
                    .order_writes
                    .extend(rows.into_iter().map(|row| (row.id, None)));
                self.take_places(now);
            }
            (Phase::Placing, Answer::Places(_)) if self.is_stopping => self.begin_jobs(0, now),
            (Phase::Placing, Answer::Places(count)) => self.read_for_order(count, now),
            (Phase::Ordering(count), Answer::Pages(parts)) => {
                let page = self.page_of(parts, now);
                self.order.handle_notice(Notice::Page(page));
                self.read_for_order(count, now);
            }
            (Phase::Ordering(count), Answer::Ranges(found)) => {
                // No page has a filed job that is owed an attempt, but a pause can still end it.
                for row in found.iter().flatten().filter(|row| row.due.is_filed()) {
                    self.screen(row, now);
                }
                self.order.handle_notice(Notice::Ranges(found));
                self.read_for_order(count, now);
            }
            (Phase::Isolating(job, count), Answer::Permit(true)) => {
                self.begin(*job, now);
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
    fn take_over(&mut self, row: Message, is_up: &dyn Fn(Creation) -> bool, now: StoredTime) {
        if row.id.kind() == RowKind::Purge {
            self.chores.purges.insert(row.id);
            return;
        }
        if row.job_state() != Some(JobState::Running) {
            return self.order.handle_notice(Notice::LeftRetries);
        }
        let Some(job) = self.commit.decode_or_park(&row) else {
            return;
        };

        // A node that is still up has only lost its lease.
        let (setback, reason) = if job.data.node.map(Creation::from_bits).is_some_and(is_up) {
            job.evicted(&self.setup.options, now)
        } else {
            (job.crashed(&self.setup.options, now), Reason::Crash)
        };
        self.commit.set_back(row.id, setback, reason, now);
    }

    fn read_first_page(&mut self, now: StoredTime) {
        self.reads.has_more |= self.order.poll_page();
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
            self.ask(
                Request::Pages {
                    parts,
                    with_controls,
                },
                Phase::FirstPage,
            );
        } else {
            self.do_chore(now);
        }
    }

    fn handle_first_page(&mut self, mut parts: Vec<Vec<Message>>, now: StoredTime) {
        // Each part has the same requests to cancel, besides its rows with a time.
        let requests = Vec::from_iter(parts[0].extract_if(.., |row| row.due.is_at_once()));
        let timed = parts.iter().flatten().filter(|row| !row.due.is_at_once());
        let mut cancellations = Vec::new();
        for row in requests.iter().chain(timed) {
            cancellations.extend(self.cancellation_in(row));
        }

        // No job begins before all requests are known.
        self.reads.may_miss_requests = has_reached_a_limit(&requests) && !cancellations.is_empty();
        self.reads.has_more |= self.reads.may_miss_requests;

        let page = self.page_of(parts, now);
        self.reads.start.end(page.first, page.read_at, now);
        if cancellations.is_empty() {
            self.order.handle_page(page);
            return self.do_chore(now);
        }
        let places = cancellations.iter().flat_map(|one| &one.places);
        let ranges = places.map(|id| only(&id.lane())).collect();
        self.ask(
            Request::Ranges(ranges),
            Phase::Cancelling(cancellations, page),
        );
    }

    /// Returns a request to cancel whose job must be looked up. Handles any other row except a job.
    fn cancellation_in(&mut self, row: &Message) -> Option<Cancellation> {
        match row.id.kind() {
            RowKind::Job { .. } => return None,
            RowKind::Steps | RowKind::Purge | RowKind::Turn | RowKind::Head | RowKind::Ticket => {
                // The tools of release 0.1.2 take it for a timer, and can make it due.
                let never_due = write(row.id.clone(), row.data.clone(), row.since);
                self.commit.steps_of(&row.id).push(never_due);
                self.commit.change(row.id.clone(), Effect::Stay);
                return None;
            }
            RowKind::Message | RowKind::Result | RowKind::Timer => {}
        }
        let Some(id) = cancelled_by(row) else {
            self.commit.change(row.id.clone(), Effect::Remove);
            return None;
        };

        let is_running = self
            .running_job(id)
            .is_some_and(|job| job.owner == row.id.owner());
        if is_running && self.setup.options.is_abortable {
            // The request stays until the job has ended, so that no crash loses it.
            self.outputs.push_back(Output::Interrupt(id));
            return None;
        }
        Some(Cancellation::new(id, row.clone()))
    }

    /// Handles a request to cancel, with the `row` of its job if this queue has one.
    fn cancel(&mut self, cancellation: Cancellation, row: Option<&Message>, now: StoredTime) {
        let Cancellation { request, id, .. } = cancellation;
        let Some(row) = row else {
            let old = request.id.clone();
            return match self.forwards_to(id) {
                Some(function) => self.commit.change(old, Effect::Forward(request, function)),
                None => self.commit.change(old, Effect::Remove),
            };
        };

        let has_begun = row.id.stage() != Some(Stage::New);
        if has_begun && !self.setup.options.is_abortable {
            return self.commit.change(request.id, Effect::Refuse(id));
        }
        if self.commit.has(&row.id) {
            // The job has just ended, or gets another row. The next round finds the request again.
            self.reads.has_more = true;
            return;
        }

        if has_begun {
            self.commit.steps_of(&row.id).push(purge_all(id, now));
        }
        let effect = Effect::Abandon(Abandoned::without_arguments(row), JobError::Cancelled);
        self.commit.change(row.id.clone(), effect);
        self.commit.change(request.id, Effect::Remove);
    }

    /// Returns the page for the order, and handles the jobs that need no place.
    fn page_of(&mut self, parts: Vec<Vec<Message>>, now: StoredTime) -> Page {
        let mut rows = Vec::from_iter(parts.into_iter().flatten());
        rows.retain(|row| !row.due.is_at_once());
        rows.sort_by(|one, other| (one.due, &one.id).cmp(&(other.due, &other.id)));
        let seen = rows.iter().map(|row| row.since).fold(now, StoredTime::max);
        self.reads.seen_until = self.reads.seen_until.max(seen);
        let mut page = Page {
            first: rows.first().map_or(NextAttempt::LATEST, |row| row.due),
            last: rows.last().map_or(NextAttempt::EARLIEST, |row| row.due),
            is_full: has_reached_a_limit(&rows),
            read_at: self.reads.page_at,
            jobs: rows,
        };

        let changes = self.commit.effects.len();
        page.jobs.retain(|row| self.screen(row, now));
        // The rows that this has changed make room in the next page.
        self.reads.has_more |= page.is_full && self.commit.effects.len() > changes;
        page
    }

    /// Returns `true` for a job that only waits for a place. Handles any other job.
    fn screen(&mut self, row: &Message, now: StoredTime) -> bool {
        let RowKind::Job { id, stage } = row.id.kind() else {
            return false;
        };
        // An operator has retried it, and its last attempt has not ended yet.
        if self.running.contains_key(&id) || self.commit.has(&row.id) {
            return false;
        }

        if is_discarded(row) {
            let job = Abandoned::without_arguments(row);
            self.commit.steps_of(&row.id).push(purge_all(job.id, now));
            let effect = match self.setup.options.give_up_after {
                Some(_) => Effect::Abandon(job, JobError::GaveUp(DISCARDED.into())),
                None => Effect::Remove,
            };
            self.commit.change(row.id.clone(), effect);
        } else if stage != Stage::New && !row.due.is_due_by(now) {
            // A new job is never early, because the clock of its owner may be ahead.
            self.reads.expect(row.due);
        } else if let Some(setback) = self.expiry(row, now) {
            self.commit
                .set_back(row.id.clone(), setback, Reason::Failure, now);
        } else if self.order.files_jobs() && row.job_state() == Some(JobState::Retried) {
            // Only `due` says that an operator has retried it, and filing would overwrite that.
            if let Some(job) = self.commit.decode_or_park(row) {
                let due = NextAttempt::at(self.limits.pace_retried(now).unwrap_or(now));
                self.commit
                    .change(row.id.clone(), Effect::put_back(job.again_at(due)));
            }
        } else {
            return true;
        }
        false
    }

    /// Returns what becomes of a waiting job if its time is over, unless it gets another attempt.
    fn expiry(&mut self, row: &Message, now: StoredTime) -> Option<Setback> {
        let Setup {
            options, started, ..
        } = &self.setup;
        if !is_over(row.since, options, now) {
            return None;
        }
        let job = JobRow::decode(row).ok()?;
        match job.obstacle(options, *started, now) {
            None if self.limits.is_paused() || self.order.is_paused(row) => {
                // An operator may have resumed the function just before retrying this job.
                if row.job_state() == Some(JobState::Retried) && !self.reads.confirm_controls() {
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
        } else if self.chores.needs_sweep && !self.reads.has_more && self.order.waiting() == 0 {
            // No filed job is left, so the next release with `per` needs none of these rows.
            self.ask(
                Request::Ranges(vec![(Lane::KEY_ROWS, PAGE_ROWS)]),
                Phase::Sweeping,
            );
        } else {
            self.take_places(now);
        }
    }

    fn take_places(&mut self, now: StoredTime) {
        let mut wanted = self.limits.begin_round(self.order.waiting(), now);
        if self.reads.may_miss_requests {
            wanted = 0;
        }
        self.ask(Request::Places(wanted), Phase::Placing);
    }

    fn read_for_order(&mut self, count: usize, now: StoredTime) {
        let request = match self
            .order
            .poll_read(count, self.limits.share(), self.limits.round)
        {
            Some(Read::Page(from)) => Request::Pages {
                parts: vec![from..=NextAttempt::LATEST],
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
            let Some(job) = self.clear_to_begin(row, now) else {
                continue;
            };
            if let Some(isolation) = job.isolation() {
                let request = Request::Permit(job.id, isolation);
                return self.ask(request, Phase::Isolating(Box::new(job), count));
            }
            self.begin(job, now);
            count -= 1;
        }
        self.order.end_round(&mut self.commit);
        self.store();
    }

    /// Returns the job if it can begin. Otherwise stores what happens instead.
    fn clear_to_begin(&mut self, mut row: Message, now: StoredTime) -> Option<JobRow> {
        // The order has read it by itself, and it ends in this round.
        if self.commit.has(&row.id) {
            return None;
        }
        let job = self.commit.decode_or_park(&row)?;

        // A series can't leave its queue, and nor can a ticket.
        if let Some(function) = self.forwards_to(job.id)
            && job.series().is_none()
        {
            if row.due.is_filed() {
                row.due = NextAttempt::at(row.since);
            }
            self.commit
                .change(row.id.clone(), Effect::Forward(row, function));
        } else if self.running.contains_key(&job.id) {
            // Two rows can have one derived id. A page leaves this one out until the attempt has
            // ended.
            self.commit.put(row);
        } else if let Some(setback) = job.obstacle(&self.setup.options, self.setup.started, now) {
            self.commit.set_back(row.id, setback, Reason::Failure, now);
        } else if row.job_state() == Some(JobState::Retried)
            && let Some(time) = self.limits.pace_retried(now)
        {
            self.commit.change(
                row.id,
                Effect::put_back(job.again_at(NextAttempt::at(time))),
            );
        } else {
            return Some(job);
        }
        None
    }

    fn begin(&mut self, job: JobRow, now: StoredTime) {
        let kind = Kind::of(job.due, job.since, job.failures);
        self.limits.handle_begun(kind, &job);
        self.order.handle_notice(Notice::Begun(job.id, kind));

        let old = job.row_id();
        let job = job.begun(&self.setup.options, self.setup.node, now);
        self.running.insert(job.id, Running::new(job.clone(), kind));
        self.commit.change(old, Effect::Begin(job));
    }

    /// Asks for the commit, unless it is empty.
    fn store(&mut self) {
        let changes = self.commit.take_changes();
        let order_writes = mem::take(&mut self.commit.order_writes);
        if changes.is_empty() && order_writes.is_empty() {
            return;
        }

        // No wake-up follows the queue's own rows.
        for change in &changes {
            if let Effect::Keep { job, .. } = &change.effect
                && !job.due.is_parked()
            {
                let kind = Kind::of(job.due, job.since, job.failures);
                self.order.handle_notice(Notice::Waits(kind, job.due));
                self.reads.expect(job.due);
            }
            if let Effect::Put(row) = &change.effect
                && !row.due.is_filed()
            {
                self.reads.start.expect(row.due);
                self.reads.has_more = true;
            }
            let written = change.steps.iter().map(|(id, _)| id);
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
                debug_assert_eq!(job.stage, Stage::Running, "an attempt is stored as running");
                debug_assert_eq!(job.due, NextAttempt::RUNNING, "a running row is never due");
                self.limits.handle_spawned(now);
                self.order.handle_notice(Notice::Spawned(job.id, now));
                self.outputs.push_back(Output::Spawn(Box::new(job)));
            }
        }
    }

    /// Saves the read for a job that would be alone in the first page. The next round still reads
    /// that after a wake-up, or if the last one is stale, and the order then forgets this job.
    fn handle_arrived(&mut self, job: Message, now: StoredTime) {
        // A read since its start may have found it, and it may have ended already.
        let is_unread = job.since > self.reads.seen_until;
        self.reads.has_more |= self.order.poll_page();
        // The store may have an older job that this queue has not read yet. With a limit, that job
        // must begin first.
        let is_limited = self.setup.options.has_one_queue();
        if is_unread && self.order.waiting() == 0 && !is_limited {
            self.reads.start.expect(job.due);
            let page = self.page_of(vec![vec![job]], now);
            self.order.handle_page(page);
        } else {
            self.reads.has_more = true;
        }
    }

    fn handle_step(
        &mut self,
        id: JobId,
        attempt: u32,
        step: Step,
        began: StoredTime,
        now: StoredTime,
    ) {
        let running = match self.running.get_mut(&id) {
            Some(running) if running.job.data.attempt == attempt && !running.is_taken_away => {
                running
            }
            Some(_) | None => return self.outputs.push_back(Output::RefuseSteps(id, attempt)),
        };

        running.job.data.trail.add_step(&step.0, began, now);
        let row = running.job.row_id();
        if running.add_step(step, now, self.commit.steps_of(&row)) {
            self.commit
                .change(row, Effect::Advance(running.job.clone()));
        } else if !self.commit.has(&row) {
            self.commit.change(row, Effect::Stay);
        }
    }

    fn handle_ended(&mut self, id: JobId, outcome: Outcome, now: StoredTime) {
        let Some(mut running) = self.free_place(id) else {
            return;
        };
        if running.is_taken_away {
            return;
        }
        let old = running.job.row_id();
        let writes = self.commit.steps_of(&old);

        match outcome {
            Outcome::Done(cast) => {
                running.job.end_attempt(End::Done, now);
                let effect = Effect::Finish(running.finish(now, writes), cast);
                self.commit.change(old, effect);
            }
            // What it calls may have stopped with this node.
            Outcome::Failed(failure) if !self.is_stopping || failure.next == Next::End => {
                let job = running.pause(now, writes);
                let setback = job.failed(&failure, &self.setup.options, now);
                self.commit
                    .set_back(old.clone(), setback, Reason::Failure, now);
                if let Some(Effect::Abandon(job, _)) = self.commit.effects.get_mut(&old) {
                    job.has_just_failed = true;
                }
            }
            Outcome::Failed(_) | Outcome::Interrupted => {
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
            self.outputs.push_back(Output::Interrupt(id));
        }
    }

    fn free_place(&mut self, id: JobId) -> Option<Running> {
        let running = self.running.remove(&id)?;
        self.limits.handle_ended(running.kind);
        self.order.handle_notice(Notice::Ended(id, running.kind));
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
