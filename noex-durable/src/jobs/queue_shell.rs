//! `JobQueue`: a task that performs what a [`Queue`] decides.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use noex_core::stop_budget::{JOB_GRACE_TIME, JOB_INTERRUPT_TIME};
use noex_core::{ExitReason, LocalNode, Pid, task};
use noex_gen_server::durable::JobId;
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};

use super::JobFunction;
use super::attempt::{Attempt, Event};
use super::changes::Effect;
use super::queue::Queue;
use super::queue_rows::QueueRows;
use super::row::Turn;
use crate::backend::BackendError;
use crate::conflicts::Conflicts;
use crate::messages::{Company, Permit, Quarantine};

/// How often the rows of running attempts are looked up. A shorter attempt costs no request.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// A commit takes no further events once it has this many, or steps and results of this size.
const EVENTS_MAX: usize = 1_024;
const EVENT_BYTES_MAX: usize = 4 << 20;

/// What the queues of a node share.
#[derive(Debug)]
pub struct Jobs {
    pub(crate) conflicts: Conflicts,
    pub(crate) quarantine: Arc<Quarantine>,
}

/// A running queue. If it is dropped, its attempts end, and count as crashed.
#[derive(Debug)]
pub struct JobQueue {
    task: JoinHandle<()>,
    woken: Arc<Notify>,
    stop: watch::Sender<bool>,
}

struct Shell {
    function: JobFunction,
    queue: Queue,
    rows: QueueRows,
    tasks: BTreeMap<JobId, AttemptTask>,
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
    began: Instant,
    /// Dropped to interrupt the attempt.
    interrupt: Option<oneshot::Sender<Infallible>>,
}

impl JobQueue {
    /// Starts the queue `number` of a function. It is bound to the process `pid`, which ends if the
    /// queue fails.
    #[must_use]
    pub fn start(
        jobs: Jobs,
        node: &LocalNode,
        pid: Pid,
        function: JobFunction,
        number: u8,
    ) -> Self {
        let woken = Arc::new(Notify::new());
        let (stop, mut is_stopped) = watch::channel(false);
        let own_node = node.clone();
        let own_woken = Arc::clone(&woken);

        let run = async move {
            let open = QueueRows::open(
                &jobs.conflicts,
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

            let mut shell = Shell::new(function, number, rows, jobs.quarantine);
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
        Self { task, woken, stop }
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
    fn new(
        function: JobFunction,
        number: u8,
        rows: QueueRows,
        quarantine: Arc<Quarantine>,
    ) -> Self {
        #[expect(clippy::disallowed_methods, reason = "each step waits for its commit")]
        let (events_tx, events) = mpsc::unbounded_channel();
        Self {
            queue: Queue::new(function.options, number),
            function,
            rows,
            tasks: BTreeMap::new(),
            quarantine,
            permits: BTreeMap::new(),
            storing: Vec::new(),
            events,
            events_tx,
            looked_at: Instant::now(),
            stopping: None,
        }
    }

    async fn run(
        &mut self,
        woken: &Notify,
        mut is_stopped: watch::Receiver<bool>,
    ) -> Result<(), BackendError> {
        let mut after = None;
        while let Some(page) = self.rows.running_page(&mut after).await? {
            for row in page {
                self.queue.handle_left_running(row);
            }
            self.commit().await?;
        }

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
                let pause = self.pause();
                tokio::select! {
                    biased;
                    _changed = is_stopped.changed(), if !is_asked => {}
                    Some(event) = self.events.recv() => drop(self.handle_event(event)),
                    () = woken.notified() => self.queue.handle_wake_up(),
                    () = pause => {}
                }
            }
        }
    }

    /// Does what is due. Returns `false` if there was nothing to store.
    async fn work(&mut self) -> Result<bool, BackendError> {
        if self
            .stopping
            .is_some_and(|since| since.elapsed() >= JOB_GRACE_TIME)
        {
            for task in self.tasks.values_mut() {
                task.interrupt = None;
            }
        }

        self.look_at_running().await;
        self.take_events();
        if self.queue.poll_read(self.rows.now()) {
            self.read().await?;
            self.take_events();
        }

        let lease = self.rows.lease();
        // Otherwise another node may run the jobs of this queue.
        if lease.is_valid() {
            self.queue.begin_jobs(self.rows.now(), |id, turn| {
                let key = self.rows.key();
                let permit = match turn {
                    Turn::Group(group) => self.quarantine.ask_for_group(lease, key, group),
                    Turn::Alone => self.quarantine.ask(lease, key, Company::None).map(Arc::new),
                };
                let Some(permit) = permit else { return false };
                self.permits.insert(id, permit);
                true
            });
        }

        self.commit().await
    }

    async fn read(&mut self) -> Result<(), BackendError> {
        self.queue.handle_read_begun(self.rows.now());
        let page = self.rows.page().await?;
        let (aborted, cancellations) = self.queue.handle_page(page, self.rows.now());
        for id in aborted {
            self.interrupt(id);
        }
        let places = cancellations.iter().flat_map(|one| one.places.clone());
        let found = self.rows.look_up(places.collect()).await?;
        for cancellation in cancellations {
            let row = cancellation
                .places
                .iter()
                .find(|id| found.contains_key(id))
                .cloned();
            self.queue.handle_found(cancellation, row);
        }
        Ok(())
    }

    /// Stores the changes, and then acts on them. Returns `false` if there were none.
    async fn commit(&mut self) -> Result<bool, BackendError> {
        let changes = self.queue.take_changes();
        if changes.is_empty() {
            self.storing.clear();
            return Ok(false);
        }

        let (stored, dropped) = self.rows.commit(changes).await?;
        for change in &dropped {
            self.queue.handle_dropped(change);
            if let Effect::Begin(job) | Effect::Advance(job) = &change.effect {
                self.interrupt(job.id);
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
                let lease = Arc::clone(self.rows.lease());
                let node = lease.node.clone();
                let (interrupt, interrupted) = oneshot::channel();
                let task = AttemptTask {
                    began: Instant::now(),
                    interrupt: Some(interrupt),
                };
                self.tasks.insert(job.id, task);
                let events = self.events_tx.clone();
                let attempt = Attempt::new(lease, &self.function, job, events);
                // It ends when `interrupt` is dropped, at the latest.
                drop(task::spawn(&node, attempt.run(self.function, interrupted)));
            }
        }

        // A job that has ended is a suspect until that is stored.
        self.permits.retain(|id, _| self.tasks.contains_key(id));
        Ok(true)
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
            Event::Step {
                id,
                attempt,
                name,
                value,
                stored,
            } => {
                if self.queue.handle_step(id, attempt, name, value, now) {
                    self.storing.push((id, stored));
                }
                self.queue.size_of(id)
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
        let mut deadlines = Vec::new();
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
