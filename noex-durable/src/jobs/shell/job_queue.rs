//! `JobQueue`: a task that performs what a [`Queue`] decides.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use noex_core::inspect::Status;
use noex_core::stop_budget::{JOB_GRACE_TIME, JOB_INTERRUPT_TIME};
use noex_core::{ExitReason, LocalNode, Pid, task};
use noex_gen_server::durable::JobId;
use tokio::sync::{Notify, Semaphore, mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};

use super::places::Places;
use super::queue_rows::{Activities, QueueRows};
use super::vacating::{Vacate, Vacating};
use crate::backend::auxiliary::NextAttempt;
use crate::backend::auxiliary_tables::PAGE_ROWS;
use crate::backend::{BackendError, StoredTime};
use crate::conflicts::Conflicts;
use crate::jobs::JobFunction;
use crate::jobs::attempts::{Attempt, Event};
use crate::jobs::functions::Controls;
use crate::jobs::orders::{all_turn_rows, only};
use crate::jobs::queue::Queue;
use crate::jobs::reports::{report_interrupted, report_unfit_key};
use crate::jobs::rows::{Effect, Isolation, JobRow};
use crate::messages::{Company, Permit, Quarantine};

/// How often the rows of running attempts are looked up. A shorter attempt costs no request.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// A commit takes no further events once it has this many, or steps and results of this size.
const EVENTS_MAX: usize = 1_024;
const EVENT_BYTES_MAX: usize = 4 << 20;

/// How many pages a queue reads between two commits to look ahead.
const EXTRA_PAGES_MAX: usize = 8;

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
    task: JoinHandle<()>,
    woken: Arc<Notify>,
    stop: watch::Sender<bool>,
    events: mpsc::UnboundedSender<Event>,
}

struct Shell {
    pid: Pid,
    function: JobFunction,
    queue: Queue,
    rows: QueueRows,
    tasks: BTreeMap<JobId, AttemptTask>,
    places: Places,
    vacating: Vacating,
    quarantine: Arc<Quarantine>,
    /// The permits of the jobs that take turns.
    permits: BTreeMap<JobId, Arc<Permit>>,
    /// The steps that wait for the next commit.
    storing: Vec<(JobId, oneshot::Sender<()>)>,
    events: mpsc::UnboundedReceiver<Event>,
    events_tx: mpsc::UnboundedSender<Event>,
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
        #[expect(clippy::disallowed_methods, reason = "each step waits for its commit")]
        let (events_tx, events) = mpsc::unbounded_channel();
        let own_events = events_tx.clone();
        let woken = Arc::new(Notify::new());
        let (stop, mut is_stopped) = watch::channel(false);
        let own_node = node.clone();
        let own_woken = Arc::clone(&woken);

        let run = async move {
            let open = QueueRows::open(
                &jobs.conflicts,
                jobs.activities,
                pid,
                function,
                number,
                Arc::clone(&own_woken),
            );
            let rows = tokio::select! {
                biased;
                _stopped = is_stopped.changed() => return Ok(()),
                rows = open => rows?,
            };

            let node = rows.lease().node.creation();
            let mut queue = Queue::new(function.options, number, node, rows.now());
            queue.open_turns(function.key, rows.has_commits());
            let mut shell = Shell {
                pid,
                queue,
                function,
                rows,
                tasks: BTreeMap::new(),
                places: Places::new(places),
                vacating: Vacating::Open { tried: None },
                quarantine: jobs.quarantine,
                permits: BTreeMap::new(),
                storing: Vec::new(),
                events,
                events_tx: own_events,
                looked_at: Instant::now(),
                stopping: None,
            };
            shell
                .run(&own_woken, is_stopped)
                .await
                .map_err(ExitReason::error)
        };

        let task = task::spawn(node, async move {
            if let Err(reason) = Box::pin(run).await {
                own_node.end_process(pid, reason);
            }
        });
        Self {
            task,
            woken,
            stop,
            events: events_tx,
        }
    }

    /// Asks the queue to run empty, so that it can move.
    pub fn vacate(&self, request: Vacate) {
        let _has_ended = self.events.send(Event::Vacate(request));
    }

    /// Lets the queue read its rows.
    pub fn wake(&self) {
        self.woken.notify_one();
    }

    /// Begins no other job, and waits until the attempts have ended or are interrupted.
    pub async fn stop(&mut self) {
        self.stop.send_replace(true);
        let _has_ended_anyway = (&mut self.task).await;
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
        if self.queue.number == 0 && self.function.options.alias_of.is_none() {
            self.rows.declare().await?;
        }
        self.take_over().await?;

        loop {
            let is_asked = *is_stopped.borrow_and_update();
            if is_asked || self.rows.lease().node.is_draining() {
                self.stopping.get_or_insert_with(Instant::now);
                self.queue.handle_stop();
            }

            if self.work().await? {
                if self.rows.take_wake_up() {
                    self.queue.handle_wake_up();
                }
            } else if is_asked && self.has_stopped() {
                return Ok(());
            } else {
                self.vacating.handle_idle(!self.tasks.is_empty());
                let pause = self.pause();
                tokio::select! {
                    biased;
                    _changed = is_stopped.changed(), if !is_asked => {}
                    Some(event) = self.events.recv() => drop(self.handle_event(event)),
                    () = woken.notified() => self.queue.handle_wake_up(),
                    () = self.places.granted() => {}
                    () = pause => {}
                }
            }
        }
    }

    /// Handles the jobs that the last queue has left running.
    async fn take_over(&mut self) -> Result<(), BackendError> {
        let node = self.rows.lease().node.clone();
        let mut after = None;
        loop {
            for row in self.rows.left_page(&mut after).await? {
                let is_up = |creation| node.node_of(creation).is_some();
                self.queue.handle_left(row, is_up, self.rows.now());
            }
            self.commit().await?;
            if after.is_none() {
                return Ok(());
            }
        }
    }

    /// Does what is due. Returns `false` if nothing is left until the next event.
    async fn work(&mut self) -> Result<bool, BackendError> {
        if self
            .stopping
            .is_some_and(|since| since.elapsed() >= JOB_GRACE_TIME)
        {
            let tasks = self.tasks.values_mut();
            let count = tasks.filter_map(|task| task.interrupt.take()).count();
            if count > 0 {
                report_interrupted(self.rows.key(), count);
            }
        }

        self.look_at_running().await;
        self.take_events();
        self.read().await?;
        self.take_events();

        if self.queue.poll_sweep() {
            let found = self.rows.ranges(vec![(all_turn_rows(), PAGE_ROWS)]).await?;
            self.queue.handle_swept(found.concat());
        }
        if let Some(purge) = self.queue.poll_purge() {
            let (rows, is_last) = self.rows.purged_by(&purge).await?;
            self.queue.handle_purged(purge, rows, is_last);
        }

        let count = self.take_places();
        let has_read = self.read_turns(count).await?;
        self.begin_jobs(count);
        Ok(self.commit().await? || has_read)
    }

    /// Returns how many jobs may begin.
    fn take_places(&mut self) -> usize {
        self.vacating.handle_timeout(Instant::now());
        let wanted = self.queue.places_wanted(self.rows.now());
        // Without a valid lease, another node may run the jobs of this queue.
        let is_open = self.rows.lease().is_valid() && self.vacating.is_open();
        self.places.take(if is_open { wanted } else { 0 })
    }

    fn begin_jobs(&mut self, count: usize) {
        let lease = self.rows.lease();
        self.queue.begin_jobs(count, self.rows.now(), |id, turn| {
            let key = self.rows.key();
            let permit = match turn {
                Isolation::Group(group) => self.quarantine.ask_for_group(lease, key, group),
                Isolation::Alone => self.quarantine.ask(lease, key, Company::None).map(Arc::new),
            };
            let Some(permit) = permit else { return false };
            self.permits.insert(id, permit);
            true
        });
    }

    /// Reads the controls and the first page, as far as these are due.
    async fn read(&mut self) -> Result<(), BackendError> {
        let now = self.rows.now();
        let pages = self.queue.poll_read(now).then(|| {
            let (page, front) = self.queue.handle_read_begun(now);
            (
                self.rows.page(&page),
                front.map(|front| self.rows.page(&front)),
            )
        });
        if self.queue.poll_controls(pages.is_some(), now) {
            let controls = self.rows.controls().await?;
            if self.queue.turns.is_some() && self.queue.controls_version != Some(controls.version) {
                let mut keys = Controls::decode(&controls).keys.into_keys();
                if let Some(key) = keys.find(|key| !self.function.key.fits(key)) {
                    report_unfit_key(&self.rows.lease().node, self.rows.key(), &key);
                }
            }
            let process = self.rows.lease().node.process_summary(self.pid);
            let is_suspended = process.is_some_and(|process| process.status == Status::Suspended);
            self.queue.handle_controls(&controls, is_suspended);
            let time = self.queue.setting.is_paused.then_some(now);
            self.rows
                .with_activity(|activity| activity.paused_at = time);
        }

        let Some((page, front)) = pages else {
            return Ok(());
        };
        let mut page = page.await?;
        if let Some(front) = front {
            page.extend(self.queue.handle_front(front.await?));
        }
        let errands = self.queue.handle_page(page, self.rows.now());
        for id in errands.aborted {
            self.interrupt(id);
        }

        for _page in 0..EXTRA_PAGES_MAX {
            let Some(from) = self.queue.poll_ahead() else {
                break;
            };
            let page = self.rows.page(&(from..=NextAttempt::LATEST)).await?;
            self.queue.handle_ahead(page);
        }

        // This comes last, because a cancelled job can be in any of the pages.
        let cancellations = errands.cancellations;
        let places = cancellations.iter().flat_map(|one| &one.places);
        let found = self.rows.ranges(places.map(|id| only(&id.lane)).collect());
        let mut found = found.await?.into_iter();
        for cancellation in cancellations {
            let rows = found.by_ref().take(cancellation.places.len());
            let row = Vec::from_iter(rows.flatten()).into_iter().next();
            self.queue.handle_found(cancellation, row, self.rows.now());
        }
        Ok(())
    }

    /// Reads what the next `count` jobs of a function with `per` need. Returns `true` if that has
    /// changed what it knows.
    async fn read_turns(&mut self, count: usize) -> Result<bool, BackendError> {
        let places = self.queue.places();
        let Some(turns) = &mut self.queue.turns else {
            return Ok(false);
        };

        let sought = turns.seek_turns(count, places);
        let has_read_turns = !sought.is_empty();
        if has_read_turns {
            turns.handle_turns(self.rows.ranges(sought).await?.concat());
        }
        let heads = self.rows.ranges(turns.seek_heads()).await?;
        turns.handle_heads(&heads.concat());

        let tickets = self.rows.ranges(turns.seek_tickets(count, places)).await?;
        let has_read_tickets = !tickets.is_empty();
        let jobs = self.rows.ranges(turns.seek_jobs(tickets)).await?;
        for row in turns.handle_jobs(jobs) {
            self.queue.put(row.due, row);
        }
        Ok(has_read_turns || has_read_tickets)
    }

    /// Stores the changes, and then acts on them. Returns `false` if there were none.
    async fn commit(&mut self) -> Result<bool, BackendError> {
        let changes = self.queue.take_changes();
        let turn_writes = self.queue.take_turn_writes();
        if changes.is_empty() && turn_writes.is_empty() {
            self.storing.clear();
            self.places.release();
            return Ok(false);
        }

        let (stored, dropped) = self.rows.commit(changes, &turn_writes).await?;
        for change in &dropped {
            self.queue.handle_dropped(change);
            if let Some(id) = change.attempt() {
                self.interrupt(id);
            }
        }

        // A step returns only after its commit, so that a finished one never runs again.
        for (id, step) in self.storing.drain(..) {
            if self
                .tasks
                .get(&id)
                .is_some_and(|task| task.interrupt.is_some())
            {
                let _attempt_has_ended = step.send(());
            }
        }

        // An attempt begins only now that it is stored as running, so that a crash is counted.
        for change in stored {
            if let Effect::Advance(job) = &change.effect {
                self.permits.remove(&job.id);
            }
            if let Effect::Begin(job) = change.effect {
                self.spawn(job);
            }
        }
        self.places.release();

        // A job that has ended is a suspect until that is stored.
        self.permits.retain(|id, _| self.tasks.contains_key(id));
        Ok(true)
    }

    fn spawn(&mut self, job: JobRow) {
        self.queue.handle_spawned(job.id, self.rows.now());
        let lease = Arc::clone(self.rows.lease());
        let queue = self.rows.key().clone();
        let attempt = Attempt::new(lease, queue, &self.function, job, self.events_tx.clone());
        let (interrupt, interrupted) = oneshot::channel();

        // It ends when `interrupt` is dropped, at the latest.
        let place = self.places.next();
        let run = attempt.clone().run(self.function, interrupted, place);
        drop(task::spawn(attempt.node(), run));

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
        let mut rows = BTreeMap::new();
        for (id, task) in &self.tasks {
            if task.began.elapsed() >= LOOK_INTERVAL
                && let Some(row) = self.queue.row_of(*id)
            {
                rows.insert(row, *id);
            }
        }
        // After an error, the next look finds the same rows.
        let Ok(found) = self.rows.try_look_up(rows.keys().cloned().collect()).await else {
            return;
        };
        for (row, id) in rows {
            if found.get(&row).is_none_or(|due| due.is_parked()) {
                self.queue.handle_taken_away(id);
                self.interrupt(id);
            }
        }
    }

    fn take_events(&mut self) {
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
        let now = self.rows.now();
        match event {
            Event::Series(id, read) => {
                self.queue.handle_series(id, read);
                0
            }
            Event::Step {
                id,
                attempt,
                step,
                time,
                stored,
            } => {
                let size = step.1.len() + self.queue.size_of(id);
                let began = StoredTime::floor(now.to_duration().saturating_sub(time));
                if self.queue.handle_step(id, attempt, step, (began, now)) {
                    self.storing.push((id, stored));
                }
                size
            }
            Event::Vacate(request) => {
                let oldest = self.tasks.values().map(|task| task.began).min();
                self.vacating
                    .handle_request(request, oldest, Instant::now());
                if self.vacating.is_leaving() {
                    self.tasks.values().for_each(|task| task.attempt.leave());
                }
                0
            }
            Event::Ended(id, outcome) => {
                let size = outcome.size() + self.queue.size_of(id);
                self.tasks.remove(&id);
                self.queue.handle_ended(id, outcome, now);
                size
            }
        }
    }

    fn interrupt(&mut self, id: JobId) {
        if let Some(task) = self.tasks.get_mut(&id) {
            task.interrupt = None;
        }
    }

    fn has_stopped(&self) -> bool {
        self.stopping.is_some_and(|since| {
            self.tasks.is_empty() || since.elapsed() >= JOB_GRACE_TIME + JOB_INTERRUPT_TIME
        })
    }

    /// Returns a future that completes when something is due without an event.
    fn pause(&self) -> impl Future<Output = ()> + use<> {
        let now = self.rows.now();
        let delay = self.queue.poll_timeout().map(|due| due.duration_since(now));
        let mut deadlines = Vec::from_iter(self.vacating.poll_timeout());
        if !self.tasks.is_empty() {
            deadlines.push(self.looked_at + LOOK_INTERVAL);
        }
        if let Some(since) = self.stopping {
            let ends = [
                since + JOB_GRACE_TIME,
                since + JOB_GRACE_TIME + JOB_INTERRUPT_TIME,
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
