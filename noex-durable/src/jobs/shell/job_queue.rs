//! `JobQueue`: a task that performs what a [`Queue`] decides.

use std::convert::Infallible;
use std::future::pending;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use noex_core::inspect::Status;
use noex_core::sorted::SortedMap;
use noex_core::stop_budget::{JOB_GRACE_TIME, JOB_INTERRUPT_TIME, StopMark};
use noex_core::{Creation, ExitReason, LocalNode, Pid, task};
use noex_gen_server::durable::JobId;
use tokio::sync::{Notify, Semaphore, mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until};

use super::last_steps::{RunningAttempts, after_interrupt_time, attempts_ended, interrupt_time};
use super::places::Places;
use super::queue_rows::{Activities, QueueRows};
use super::residence::{Residence, ResidentTask};
use super::vacating::{Vacate, Vacating};
use crate::backend::{BackendError, StoredTime};
use crate::conflicts::Conflicts;
use crate::jobs::JobFunction;
use crate::jobs::attempts::{Attempt, Event};
use crate::jobs::orders::order_for;
use crate::jobs::queue::{Answer, Input, Output, Queue, Request, Setup};
use crate::jobs::reports::{report_interrupted, report_stuck};
use crate::jobs::rows::{Effect, Isolation, JobRow, Page, PagePart};
use crate::leases::TaskClaim;
use crate::messages::FailedCounts;
use crate::messages::{Company, Permit, Quarantine};

/// How often the rows of running attempts are looked up. A shorter attempt costs no request.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// How long a queue that stops waits for its last commit, after the attempts have ended.
const LAST_COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// A commit takes no further events once it has this many, or steps and results of this size.
const EVENTS_MAX: usize = 1_024;
const EVENT_BYTES_MAX: usize = 4 << 20;

/// What the queues of a node share.
#[derive(Debug)]
pub struct Jobs {
    pub(crate) conflicts: Conflicts,
    pub(crate) quarantine: Arc<Quarantine>,
    pub(crate) activities: Activities,
}

/// A running queue. If it is dropped, its attempts end, and count as crashed.
#[derive(Debug)]
pub struct JobQueue {
    node: LocalNode,
    task: JoinHandle<()>,
    woken: Arc<Notify>,
    stop: watch::Sender<bool>,
    requests: mpsc::UnboundedSender<Vacate>,
}

struct Shell {
    pid: Pid,
    function: JobFunction,
    queue: Queue,
    rows: QueueRows,
    tasks: SortedMap<JobId, AttemptTask>,
    running: Arc<RunningAttempts>,
    places: Places,
    vacating: Vacating,
    quarantine: Arc<Quarantine>,
    /// The permits of the jobs that run in isolation.
    permits: SortedMap<JobId, Arc<Permit>>,
    /// The steps that wait for the next commit, each with its job and its attempt.
    storing: Vec<(JobId, u32, oneshot::Sender<()>)>,
    events: mpsc::UnboundedReceiver<Event>,
    events_tx: mpsc::UnboundedSender<Event>,
    requests: mpsc::UnboundedReceiver<Vacate>,
    started: Instant,
    looked_at: Instant,
    /// When the queue was asked to stop, or has noticed that its node does. So the queues of all
    /// types wait at the same time.
    stopping: Option<Instant>,
}

struct AttemptTask {
    attempt: Attempt,
    began: Instant,
    /// Dropped to interrupt the attempt.
    interrupt: Option<oneshot::Sender<Infallible>>,
}

impl JobQueue {
    /// Starts the queue `number` of a function. It is bound to the process `pid`, which ends if the
    /// queue fails. `places` has the `limit_per_node` of the function, for all its queues on this
    /// node.
    #[must_use]
    pub fn start(
        jobs: Jobs,
        node: &LocalNode,
        pid: Pid,
        function: JobFunction,
        number: u8,
        places: Option<Arc<Semaphore>>,
    ) -> Self {
        // Only the host on this node sends requests, and a queue that is not blocked takes them in
        // each round. So they only pile up while it waits for the store, and each one is small.
        #[expect(
            clippy::disallowed_methods,
            reason = "a host asks twice a second at most"
        )]
        let (requests_tx, requests) = mpsc::unbounded_channel();
        let woken = Arc::new(Notify::new());
        let (stop, mut is_stopped) = watch::channel(false);
        let own_node = node.clone();
        let own_woken = Arc::clone(&woken);
        let running = node.extension_or_default::<RunningAttempts>();

        let run = async move {
            let open = QueueRows::open(
                &jobs.conflicts,
                jobs.activities,
                pid,
                function,
                number,
                Arc::clone(&own_woken),
            );
            let (rows, residents) = tokio::select! {
                biased;
                _stopped = is_stopped.changed() => return Ok(()),
                opened = open => opened?,
            };

            let setup = Setup {
                options: function.options,
                number,
                node: rows.lease().node.creation(),
                started: rows.now(),
                has_commits: rows.has_commits(),
            };
            let mut has_held_keys = false;
            if rows.is_first {
                has_held_keys = rows.declare().await.map_err(ExitReason::error)?;
            }
            let order = order_for(
                &setup.options,
                function.key,
                number,
                setup.has_commits,
                has_held_keys,
            );
            let (events_tx, events) = event_channel();
            let mut shell = Shell {
                pid,
                queue: Queue::new(setup, order),
                function,
                rows,
                tasks: SortedMap::new(),
                running,
                places: Places::new(places),
                vacating: Vacating::Open { tried: None },
                quarantine: jobs.quarantine,
                permits: SortedMap::new(),
                storing: Vec::new(),
                events,
                events_tx,
                requests,
                started: Instant::now(),
                looked_at: Instant::now(),
                stopping: None,
            };
            shell.tell(Input::Residents(residents));
            shell
                .run(&own_woken, is_stopped)
                .await
                .map_err(ExitReason::error)
        };

        let task = task::spawn_linked(node, pid, async move {
            if let Err(reason) = Box::pin(run).await {
                own_node.end_process(pid, reason);
            }
        });
        Self {
            node: node.clone(),
            task,
            woken,
            stop,
            requests: requests_tx,
        }
    }

    /// Asks the queue to run empty, so that it can move.
    pub fn vacate(&self, request: Vacate) {
        let _has_ended = self.requests.send(request);
    }

    /// Lets the queue read its rows.
    pub fn wake(&self) {
        self.woken.notify_one();
    }

    /// Begins no other job, and waits until the attempts have ended, stay behind as residents, or
    /// are interrupted. The wait has a limit, because the store may not answer.
    pub async fn stop(&mut self) {
        self.stop.send_replace(true);
        let is_idle = async {
            attempts_ended(&self.node).await;
            sleep(LAST_COMMIT_TIMEOUT).await;
        };
        let is_overdue = after_interrupt_time(&self.node, Instant::now(), 2 * JOB_INTERRUPT_TIME);
        tokio::select! {
            biased;
            _has_ended_anyway = &mut self.task => return,
            () = is_idle => {}
            () = is_overdue => {}
        }
        report_stuck(&self.node);
    }
}

impl Drop for JobQueue {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Shell {
    async fn run(
        &mut self,
        woken: &Notify,
        mut is_stopped: watch::Receiver<bool>,
    ) -> Result<(), BackendError> {
        loop {
            let is_asked = *is_stopped.borrow_and_update();
            let node = &self.rows.lease().node;
            if is_asked || node.is_draining() || node.stop_time(StopMark::Interrupt).is_some() {
                self.stop();
            }
            self.round().await?;
            self.leave_attempts().await?;
            let waits_for_residents = self.has_residents() && !self.vacating.can_leave();
            self.vacating
                .handle_idle(!self.tasks.is_empty() || waits_for_residents);
            if self.queue.is_busy() {
                continue;
            }
            if is_asked && self.has_stopped() {
                return Ok(());
            }

            let pause = self.pause();
            tokio::select! {
                biased;
                _changed = is_stopped.changed(), if !is_asked => {}
                Some(event) = self.events.recv() => drop(self.handle_event(event)),
                Some(request) = self.requests.recv() => self.handle_request(request),
                () = woken.notified() => self.tell(Input::WakeUp),
                Some(job) = self.rows.arrivals.recv() => self.tell(Input::Arrived(job)),
                () = self.places.granted() => {}
                () = pause => {}
            }
        }
    }

    /// Lets no job begin, and interrupts the attempts once they have had their time.
    fn stop(&mut self) {
        self.tell(Input::Stop);
        let since = *self.stopping.get_or_insert_with(Instant::now);
        // Short jobs can finish. The others must not use up the time of the whole stop.
        if since.elapsed() >= JOB_GRACE_TIME {
            self.tasks.values().for_each(|task| task.attempt.leave());
        }
        if Instant::now() >= self.interrupt_time(since) {
            let tasks = self.tasks.values_mut();
            let count = tasks.filter_map(|task| task.interrupt.take()).count();
            if count > 0 {
                report_interrupted(self.rows.key(), count);
            }
        }
    }

    /// Gives the attempts to a residence, if the queue may move without them. No step may be
    /// waiting for the next commit.
    async fn leave_attempts(&mut self) -> Result<(), BackendError> {
        if self.tasks.is_empty() {
            return Ok(());
        }
        let Some(residences) = self.vacating.residences() else {
            return Ok(());
        };
        let lease = Arc::clone(self.rows.lease());
        if !lease.is_shared() || !self.queue.can_leave() {
            return Ok(());
        }
        let id = self.rows.next_residence();
        let Some(claim) = TaskClaim::take(&lease, &id.claim(self.rows.key())).await else {
            return Ok(());
        };

        let mut attempts = SortedMap::new();
        for (job, task) in mem::take(&mut self.tasks) {
            let resident = ResidentTask {
                attempt: task.attempt.number(),
                size: self.queue.running_job(job).map_or(0, JobRow::size),
                interrupt: task.interrupt,
                _permit: self.permits.remove(&job),
            };
            attempts.insert(job, resident);
        }
        // The events that wait go with their attempts.
        let (events_tx, events) = event_channel();
        self.events_tx = events_tx;
        let events = mem::replace(&mut self.events, events);
        let queue = self.rows.receiver.clone();
        let listed = Residence::new(id, lease, queue, residences, attempts).start(claim, events);

        self.tell(Input::Leave(id));
        Box::pin(self.round()).await?;
        let _node_has_ended = listed.send(());
        Ok(())
    }

    /// Tells the queue what has happened, and performs its next round.
    async fn round(&mut self) -> Result<(), BackendError> {
        self.look_at_running().await;
        self.take_events();
        if let Ok(job) = self.rows.arrivals.try_recv() {
            self.tell(Input::Arrived(job));
        }
        if self.rows.take_wake_up() {
            self.tell(Input::WakeUp);
        }

        self.queue.handle_timeout(self.rows.now());
        while let Some(output) = self.queue.poll_output() {
            match output {
                Output::Ask(request) => self.answer(request).await?,
                Output::Spawn(job) => self.spawn(*job),
                Output::Interrupt(id) => self.interrupt(id),
                Output::RefuseSteps(id, attempt) => {
                    self.storing
                        .retain(|(job, number, _)| (*job, *number) != (id, attempt));
                }
                Output::ConfirmSteps => self.confirm_steps(),
            }
        }

        self.storing.clear();
        self.places.release();
        // A job that has ended is a suspect until that is stored.
        self.permits.retain(|id, _| self.tasks.contains_key(id));
        Ok(())
    }

    async fn answer(&mut self, request: Request) -> Result<(), BackendError> {
        let answer = match request {
            Request::Left => {
                let (rows, is_last) = self.rows.left_page().await?;
                let is_up = self.up_nodes();
                Answer::Left {
                    rows,
                    is_last,
                    is_up,
                }
            }
            Request::Update(residences) => {
                let ended = self.rows.ended(residences).await?;
                let row = self.rows.first_update().await?;
                let is_up = self.up_nodes();
                Answer::Update { row, ended, is_up }
            }
            Request::Pages {
                parts,
                with_controls,
            } => Answer::Pages(self.read_pages(&parts, with_controls).await?),
            Request::Ranges(ranges) => Answer::Ranges(self.rows.ranges(ranges).await?),
            Request::JobsToCancel(ranges) => {
                Answer::Ranges(self.rows.jobs_to_cancel(ranges).await?)
            }
            Request::Purged(purge) => {
                let (rows, is_last) = self.rows.purged_by(&purge).await?;
                Answer::Purged { rows, is_last }
            }
            Request::Places(wanted) => {
                self.vacating.handle_timeout(Instant::now());
                // Without a valid lease, another node may run the jobs of this queue.
                let is_open = self.rows.lease().is_valid() && self.vacating.is_open();
                Answer::Places(self.places.take(if is_open { wanted } else { 0 }))
            }
            Request::Permit(id, isolation) => Answer::Permit(self.take_permit(id, isolation)),
            Request::Commit(changes, order_writes) => {
                let state = self.queue.residents().encode();
                let (stored, dropped) = self.rows.commit(changes, &order_writes, &state).await?;
                for change in &stored {
                    // A job that stores a step is no suspect any more.
                    if let Effect::Advance(job) = &change.effect {
                        self.permits.remove(&job.id);
                    }
                }
                Answer::Commit { stored, dropped }
            }
        };
        // What has happened during the first read can still join this round.
        if self.queue.is_reading_first_page() {
            self.take_events();
        }
        self.tell(Input::Answer(answer));
        Ok(())
    }

    async fn read_pages(
        &mut self,
        parts: &[PagePart],
        with_controls: bool,
    ) -> Result<Option<Page>, BackendError> {
        let pages = self.rows.pages(parts);
        if !with_controls {
            return pages.await.map(Page::decode);
        }
        self.read_controls().await?;
        let pages = pages.await?;
        // A slow page can have a job that was retried after a resume. The pause must not end it.
        if self.rows.has_pause && !parts.is_empty() {
            self.read_controls().await?;
        }
        Ok(Page::decode(pages))
    }

    async fn read_controls(&mut self) -> Result<(), BackendError> {
        let changed = self.rows.controls().await?;
        let process = self.rows.lease().node.process_summary(self.pid);
        let is_suspended = process.is_some_and(|process| process.status == Status::Suspended);
        self.tell(Input::Controls {
            changed,
            is_suspended,
        });
        let failed_count = FailedCounts::of(&self.rows.lease().node, &self.rows.key().kind);
        self.tell(Input::FailedCount(failed_count));
        Ok(())
    }

    fn take_permit(&mut self, id: JobId, isolation: Isolation) -> bool {
        let lease = self.rows.lease();
        let key = self.rows.key();
        let permit = match isolation {
            Isolation::Group(group) => self.quarantine.ask_for_group(lease, key, group),
            Isolation::Alone => self.quarantine.ask(lease, key, Company::None).map(Arc::new),
        };
        let Some(permit) = permit else { return false };
        self.permits.insert(id, permit);
        true
    }

    fn confirm_steps(&mut self) {
        for (id, _, step) in self.storing.drain(..) {
            // The commit may have left out the step of an interrupted attempt.
            if self
                .tasks
                .get(&id)
                .is_some_and(|task| task.interrupt.is_some())
            {
                let _attempt_has_ended = step.send(());
            }
        }
    }

    fn tell(&mut self, input: Input) {
        self.queue.handle_input(input, self.rows.now());
    }

    fn spawn(&mut self, job: JobRow) {
        let lease = Arc::clone(self.rows.lease());
        let queue = self.rows.key().clone();
        let attempt = Attempt::new(lease, queue, &self.function, job, self.events_tx.clone());
        let (interrupt, interrupted) = oneshot::channel();

        // It ends when `interrupt` is dropped, at the latest.
        let place = (self.places.next(), self.running.count());
        let run = attempt.clone().run(self.function, interrupted, place);
        drop(task::spawn_linked(attempt.node(), self.pid, run));

        let task = AttemptTask {
            attempt,
            began: Instant::now(),
            interrupt: Some(interrupt),
        };
        self.tasks.insert(task.attempt.id(), task);
    }

    /// Interrupts an attempt if an operator has parked or removed its row.
    async fn look_at_running(&mut self) {
        if self.looked_at.elapsed() < LOOK_INTERVAL {
            return;
        }
        self.looked_at = Instant::now();
        let mut jobs = Vec::from_iter(self.queue.residents().iter().map(|resident| resident.job));
        for (id, task) in &self.tasks {
            if task.began.elapsed() >= LOOK_INTERVAL {
                jobs.push(*id);
            }
        }
        let mut rows = SortedMap::new();
        for id in jobs {
            if let Some(job) = self.queue.running_job(id) {
                rows.insert(job.row_id(), id);
            }
        }
        // After an error, the next look finds the same rows.
        let Ok(found) = self.rows.try_look_up(rows.keys().cloned().collect()).await else {
            return;
        };
        for (row, id) in rows {
            if found.get(&row).is_none_or(|due| due.is_parked()) {
                self.tell(Input::TakenAway(id));
            }
        }
    }

    fn take_events(&mut self) {
        while let Ok(request) = self.requests.try_recv() {
            self.handle_request(request);
        }
        let mut bytes = 0;
        for _event in 0..EVENTS_MAX {
            let Ok(event) = self.events.try_recv() else {
                return;
            };
            bytes += self.handle_event(event);
            if bytes >= EVENT_BYTES_MAX {
                return;
            }
        }
    }

    /// Returns the number of bytes that the event adds to the next commit.
    fn handle_event(&mut self, event: Event) -> usize {
        let size_of = |id| self.queue.running_job(id).map_or(0, JobRow::size);
        match event {
            Event::Series(id, read) => {
                self.tell(Input::Series(id, read));
                0
            }
            Event::Step { new, time, stored } => {
                let size = new.step.1.len() + size_of(new.id);
                let began = StoredTime::floor(self.rows.lease().now().saturating_sub(time));
                self.storing.push((new.id, new.attempt, stored));
                self.tell(Input::Step(new, began));
                size
            }
            Event::Ended(id, outcome) => {
                let size = outcome.size() + size_of(id);
                self.tasks.remove(&id);
                self.tell(Input::Ended(id, outcome));
                size
            }
        }
    }

    fn handle_request(&mut self, request: Vacate) {
        let mut oldest = self.tasks.values().map(|task| task.began).min();
        if self.has_residents() && !(request.can_leave)() {
            oldest = Some(self.started);
        }
        self.vacating
            .handle_request(request, oldest, Instant::now());
        if self.vacating.is_leaving() {
            self.tasks.values().for_each(|task| task.attempt.leave());
        }
    }

    fn interrupt(&mut self, id: JobId) {
        if let Some(task) = self.tasks.get_mut(&id) {
            task.interrupt = None;
        }
    }

    fn has_residents(&self) -> bool {
        !self.queue.residents().is_empty()
    }

    /// Returns a function that tells whether a node is up.
    fn up_nodes(&self) -> Box<dyn Fn(Creation) -> bool> {
        let node = self.rows.lease().node.clone();
        Box::new(move |creation| node.node_of(creation).is_some())
    }

    fn interrupt_time(&self, since: Instant) -> Instant {
        interrupt_time(&self.rows.lease().node, since)
    }

    fn has_stopped(&self) -> bool {
        self.stopping.is_some_and(|since| {
            self.tasks.is_empty()
                || Instant::now() >= self.interrupt_time(since) + JOB_INTERRUPT_TIME
        })
    }

    /// Returns a future that completes when something is due without an event.
    fn pause(&self) -> impl Future<Output = ()> + use<> {
        let now = self.rows.now();
        let delay = self.queue.poll_timeout().map(|due| due.duration_since(now));
        let mut deadlines = Vec::from_iter(self.vacating.poll_timeout());
        if !self.tasks.is_empty() || self.has_residents() {
            deadlines.push(self.looked_at + LOOK_INTERVAL);
        }
        if let Some(since) = self.stopping {
            let interrupt_time = self.interrupt_time(since);
            let ends = [
                since + JOB_GRACE_TIME,
                interrupt_time,
                interrupt_time + JOB_INTERRUPT_TIME,
            ];
            deadlines.extend(ends.into_iter().filter(|end| *end > Instant::now()));
        }
        if let Some(delay) = delay {
            deadlines.push(Instant::now() + delay);
        }
        async {
            match deadlines.into_iter().min() {
                Some(deadline) => sleep_until(deadline).await,
                None => pending().await,
            }
        }
    }
}

/// Returns the channel from the attempts to their queue, or to their residence.
///
/// Its senders bound it. A queue runs a limited number of attempts, and an attempt keeps its place
/// until the queue has taken its end. Before that end, it sends at most one series, and one event
/// for each step. A step then waits for its commit. If a job drops its steps instead of waiting,
/// the limits on the number and the size of a job's steps still apply.
#[expect(clippy::disallowed_methods, reason = "each step waits for its commit")]
fn event_channel() -> (mpsc::UnboundedSender<Event>, mpsc::UnboundedReceiver<Event>) {
    mpsc::unbounded_channel()
}
