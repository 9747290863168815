//! `Queue`: gives tasks to idle workers, and retries the attempts that fail.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use noex::prelude::*;

use crate::worker::{Attempt, Outcome, Work, Worker, WorkerClient};

pub(crate) const QUEUE: Global<&str> = Global("queue");

const TASKS_MAX: usize = 1_000;
const ATTEMPTS_MAX: u32 = 3;
/// The delay before the first retry. It doubles with each further one.
const BACK_OFF: Duration = Duration::from_millis(250);

#[derive(Default)]
pub(crate) struct Queue {
    last_task: u64,
    /// The caller of each task that is waiting, running or backing off.
    callers: BTreeMap<u64, ReplyTo<Reply>>,
    waiting: VecDeque<Attempt>,
    /// The monitored workers, and what each of them is running.
    workers: BTreeMap<Pid, Option<Attempt>>,
}

type Reply = Result<String, Failure>;

#[derive(Serialize, Deserialize)]
pub(crate) enum Failure {
    Full,
    GaveUp { attempts: u32, error: String },
}

#[noex::server(protocol = "queue")]
impl Queue {
    fn init() -> Self {
        Self::default()
    }

    /// Replies when the task has ended. The queue handles other messages in the meantime.
    #[call]
    fn submit(&mut self, work: Work, reply: ReplyTo<Reply>, cx: &mut Context<Self>) {
        if self.callers.len() >= TASKS_MAX {
            return reply.send(Err(Failure::Full));
        }
        self.last_task += 1;
        self.callers.insert(self.last_task, reply);
        self.enqueue(Attempt {
            queue: cx.pid(),
            task: self.last_task,
            number: 1,
            work,
        });
    }

    /// Also handles the timer at the end of a back-off.
    #[info]
    fn enqueue(&mut self, attempt: Attempt) {
        self.waiting.push_back(attempt);
        self.dispatch();
    }

    #[cast]
    fn add_worker(&mut self, worker: Pid, cx: &mut Context<Self>) {
        if let Entry::Vacant(entry) = self.workers.entry(worker) {
            cx.monitor(worker);
            entry.insert(None);
        }
        self.dispatch();
    }

    #[call]
    fn report(&mut self, worker: Pid, task: u64, result: Outcome, cx: &mut Context<Self>) {
        // If the connection to the worker was lost, this attempt has already failed.
        if let Some(running) = self.workers.get_mut(&worker)
            && let Some(attempt) = running.take_if(|attempt| attempt.task == task)
        {
            match result {
                Ok(output) => self.finish(task, Ok(output)),
                Err(error) => self.retry(attempt, error, cx),
            }
        }
        self.dispatch();
    }

    /// A monitor also reports the loss of a node.
    #[info]
    fn worker_down(&mut self, down: Down, cx: &mut Context<Self>) {
        let Some(Some(attempt)) = self.workers.remove(&down.pid) else {
            // The worker was idle.
            return;
        };
        if matches!(down.reason, ExitReason::Shutdown | ExitReason::Killed) {
            // A deployment is not the fault of the task, so this attempt does not count.
            self.enqueue(attempt);
        } else {
            self.retry(attempt, down.reason.to_string(), cx);
        }
    }

    fn dispatch(&mut self) {
        for (worker, running) in &mut self.workers {
            if running.is_none()
                && let Some(attempt) = self.waiting.front()
                && Worker::at(*worker).run(attempt.clone()).is_ok()
            {
                *running = self.waiting.pop_front();
            }
        }
    }

    fn retry(&mut self, mut attempt: Attempt, error: String, cx: &Context<Self>) {
        let task = attempt.task;
        let attempts = attempt.number;
        if attempts == ATTEMPTS_MAX {
            tracing::warn!(task, attempts, error, "task failed: giving up");
            return self.finish(task, Err(Failure::GaveUp { attempts, error }));
        }
        let delay = BACK_OFF * 2_u32.pow(attempts - 1);
        tracing::warn!(task, attempts, error, ?delay, "task failed: retrying");
        attempt.number += 1;
        cx.send_after(delay, attempt);
    }

    fn finish(&mut self, task: u64, result: Reply) {
        if let Some(caller) = self.callers.remove(&task) {
            caller.send(result);
        }
    }
}
