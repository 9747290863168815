//! `Residence`: the task that keeps the attempts of a queue which has left their node.
//!
//! It stores their steps and ends as updates, and obeys the list in the state of the queue.
//! `docs/design/jobs.md` has the rules.
//!
//! It stores nothing before that list is committed, and interrupts its attempts if the queue ends
//! meanwhile. Otherwise a step could return that no queue stores.
//!
//! It never calls the queue, because repeated calls would have to be recognized, a partition would
//! need a time limit after which steps are lost, and the last queue would have to outlast all
//! residents. It has a claim of its own, so that it can free its places while its node keeps the
//! lease.

use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use noex_core::sorted::SortedMap;
use noex_core::task;
use noex_gen_server::durable::JobId;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

use super::residences::Residences;
use crate::backend::StoredTime;
use crate::backend::auxiliary::Receiver;
use crate::jobs::attempts::Event;
use crate::jobs::queue::{NewStep, RESIDENTS_INTERVAL};
use crate::jobs::reports::{report_abandoned, report_interrupted};
use crate::jobs::rows::{News, ResidenceId, Resident, Update, UpdateEntry};
use crate::leases::{Lease, REFRESH_INTERVAL, TaskClaim};
use crate::messages::Permit;

/// An update takes no further events once it has this many, or once the queue would write this
/// much for it.
const ENTRIES_MAX: usize = 1_024;
const UPDATE_BYTES_MAX: usize = 1 << 20;

pub(super) struct Residence {
    id: ResidenceId,
    lease: Arc<Lease>,
    queue: Receiver,
    residences: Residences,
    /// The attempts that have not ended.
    attempts: Mutex<SortedMap<JobId, ResidentTask>>,
    /// Whether nothing more is stored. The jobs then begin again when the claim is released.
    is_abandoned: AtomicBool,
}

pub(super) struct ResidentTask {
    pub(super) attempt: u32,
    /// The size of the row of its job, at most.
    pub(super) size: usize,
    /// Dropped to interrupt the attempt.
    pub(super) interrupt: Option<oneshot::Sender<Infallible>>,
    pub(super) _permit: Option<Arc<Permit>>,
}

/// The events for one update.
#[derive(Default)]
struct Batch {
    entries: Vec<UpdateEntry>,
    /// The steps that return when it is stored.
    storing: Vec<oneshot::Sender<()>>,
    bytes: usize,
}

impl Residence {
    pub(super) const fn new(
        id: ResidenceId,
        lease: Arc<Lease>,
        queue: Receiver,
        residences: Residences,
        attempts: SortedMap<JobId, ResidentTask>,
    ) -> Self {
        Self {
            id,
            lease,
            queue,
            residences,
            attempts: Mutex::new(attempts),
            is_abandoned: AtomicBool::new(false),
        }
    }

    /// Starts the task, which ends after the last attempt. The result must be used when the queue
    /// has stored the list. If it is dropped instead, the attempts are interrupted.
    pub(super) fn start(
        self,
        claim: TaskClaim,
        events: mpsc::UnboundedReceiver<Event>,
    ) -> oneshot::Sender<()> {
        let (listed, is_listed) = oneshot::channel();
        self.residences.add(self.attempts.lock().len());
        let node = self.lease.node.clone();
        drop(task::spawn_vital(
            &node,
            "job queues",
            self.run(claim, events, is_listed),
        ));
        listed
    }

    async fn run(
        self,
        mut claim: TaskClaim,
        events: mpsc::UnboundedReceiver<Event>,
        is_listed: oneshot::Receiver<()>,
    ) {
        if is_listed.await.is_err() {
            self.abandon();
        }

        // A slow commit must not delay an interruption.
        let obey = async {
            tokio::join!(self.obey_list(), self.obey_stop());
            pending::<Infallible>().await
        };
        tokio::select! {
            biased;
            () = self.store_events(&mut claim, events) => {}
            never = obey => match never {},
        }

        claim.release().await;
        self.residences.remove(1);
    }

    /// Returns when all attempts have ended. One of them still counts in `residences` then.
    async fn store_events(
        &self,
        claim: &mut TaskClaim,
        mut events: mpsc::UnboundedReceiver<Event>,
    ) {
        for number in 0.. {
            let before = self.attempts.lock().len();
            let Ok(first) = timeout(REFRESH_INTERVAL, events.recv()).await else {
                if !claim.write(None).await {
                    self.abandon();
                }
                continue;
            };

            let mut batch = Batch::default();
            match first {
                Some(event) => self.handle_event(event, &mut batch),
                // The tasks of the attempts are gone.
                None => self.attempts.lock().clear(),
            }
            while batch.entries.len() < ENTRIES_MAX
                && batch.bytes < UPDATE_BYTES_MAX
                && let Ok(event) = events.try_recv()
            {
                self.handle_event(event, &mut batch);
            }
            self.store(batch, number, claim).await;

            let left = self.attempts.lock().len();
            self.residences.remove(before - left.max(1));
            if left == 0 {
                return;
            }
        }
    }

    fn handle_event(&self, event: Event, batch: &mut Batch) {
        let mut attempts = self.attempts.lock();
        match event {
            Event::Step { new, time, stored } => {
                let NewStep { id, attempt, step } = new;
                // A task that an earlier attempt has spawned can outlive it.
                let Some(task) = attempts.get_mut(&id).filter(|task| task.attempt == attempt)
                else {
                    return;
                };
                let (name, value) = step;
                task.size += name.len() + value.len();
                let began = StoredTime::floor(self.lease.now().saturating_sub(time));
                batch.add(id, task, News::Step { name, value, began });
                batch.storing.push(stored);
            }
            Event::Ended(id, mut outcome) => {
                let Some(task) = attempts.remove(&id) else {
                    return;
                };
                if self.residences.is_stopping() {
                    outcome = outcome.in_stop();
                }
                batch.bytes += outcome.size();
                batch.add(id, &task, outcome.into_news());
            }
            // A queue only leaves attempts that have read their series.
            Event::Series(..) => {}
        }
    }

    async fn store(&self, batch: Batch, number: u64, claim: &mut TaskClaim) {
        if batch.entries.is_empty() || self.is_abandoned.load(Ordering::Relaxed) {
            return;
        }
        let update = Update {
            residence: self.id,
            time: StoredTime::floor(self.lease.now()),
            entries: batch.entries,
        };
        let row = update.encode(number);
        if !claim.write(Some((self.queue.clone(), row))).await {
            return self.abandon();
        }
        for step in batch.storing {
            let _attempt_has_ended = step.send(());
        }
    }

    /// Interrupts the attempts that the queue has marked. Returns when it has abandoned all.
    async fn obey_list(&self) {
        loop {
            sleep(RESIDENTS_INTERVAL).await;
            // This only fails if the lease has ended.
            let Ok(stored) = self.lease.read(self.queue.key.clone()).await else {
                return self.abandon();
            };
            let state = stored.and_then(|stored| stored.row.data);
            if !self.handle_list(&Resident::decode_all(state.as_deref())) {
                return self.abandon();
            }
        }
    }

    /// Returns `false` if an attempt is missing, for example because the list is damaged.
    fn handle_list(&self, list: &[Resident]) -> bool {
        let mut attempts = self.attempts.lock();
        let mut listed = 0;
        for resident in list.iter().filter(|resident| resident.residence == self.id) {
            if let Some(task) = attempts.get_mut(&resident.job) {
                listed += 1;
                if resident.is_interrupted {
                    task.interrupt = None;
                }
            }
        }
        listed >= attempts.len()
    }

    async fn obey_stop(&self) {
        self.residences.out_of_time(&self.lease.node).await;
        let count = self.interrupt_all();
        if count > 0 {
            report_interrupted(&self.queue.key, count);
        }
    }

    fn abandon(&self) {
        self.is_abandoned.store(true, Ordering::Relaxed);
        let count = self.interrupt_all();
        if count > 0 {
            report_abandoned(&self.queue.key, count);
        }
    }

    /// Returns the number of the attempts that were not interrupted before.
    fn interrupt_all(&self) -> usize {
        let mut attempts = self.attempts.lock();
        let tasks = attempts.values_mut();
        tasks.filter_map(|task| task.interrupt.take()).count()
    }
}

impl Batch {
    fn add(&mut self, job: JobId, task: &ResidentTask, news: News) {
        self.bytes += task.size;
        let attempt = task.attempt;
        self.entries.push(UpdateEntry { job, attempt, news });
    }
}
