//! Background jobs for external work, such as charging a card or sending an email.
//!
//! A durable entity enqueues a *job* as part of its commit. The job runs outside the entity, so the
//! entity can keep handling messages. A failed job is retried until it succeeds or gives up. The
//! result of each of the job's *steps* is stored, so a finished step never runs again. See [the
//! guide](crate::guide::life_of_a_job) for details.
//!
//! This module also contains [`Every`], which defines the schedule of a [recurring
//! timer](crate::Context::repeat).
//!
//! # Examples
//! ```
//! use std::time::Duration;
//!
//! use noex::job::{Failure, Job, JobError, JobId, StepId};
//! use noex::prelude::*;
//! # async fn charge(_key: StepId, _cents: u64) -> std::io::Result<bool> { Ok(true) }
//!
//! #[derive(Serialize, Deserialize)]
//! struct Order {
//!     payment: Option<Result<bool, JobError>>,
//! }
//!
//! #[noex::server(entity, durable, protocol = "order")]
//! impl Order {
//!     fn init(_number: u64) -> Self {
//!         Self { payment: None }
//!     }
//!
//!     #[call]
//!     fn place(&mut self, cents: u64, cx: &mut Context<Self>) -> JobId {
//!         cx.job().pay(cents)
//!     }
//!
//!     #[job(
//!         then = paid,
//!         timeout = Duration::from_secs(30),
//!         give_up_after = Duration::from_hours(6)
//!     )]
//!     async fn pay(cents: u64, job: Job<Self>) -> Result<bool, Failure> {
//!         job.step("charge", |id| charge(id, cents)).await
//!     }
//!
//!     #[cast]
//!     fn paid(&mut self, _id: JobId, result: Result<bool, JobError>) {
//!         self.payment = Some(result);
//!     }
//! }
//! ```
//!
//! # Where jobs run
//! The jobs of each function are divided among eight *queues* in the store, and each queue is
//! assigned to one node. A function with `limit`, `rate` or `per` has only one queue. You can't
//! choose the node: the assignment ignores the nodes' load and the location of the job's owner, and
//! an idle node doesn't take jobs from another node's queues. A canary normally runs no jobs. If
//! `limit_per_node` is a function's only limit, one node can get twice as many jobs as another.
//!
//! After committing a job, the owner sends a wake-up message to the queue's node. In case that
//! message is lost, the node also polls the store once a second. noex does not use PostgreSQL's
//! `LISTEN` and `NOTIFY`.
//!
//! Adding a node never interrupts running jobs, but can delay those that haven't started, because a
//! queue only moves to the added node while none of its jobs is running. The queue stops starting
//! jobs for up to 2.5 s, and stays where it is if a job is still running then. With
//! `limit_per_node`, the queue can wait until all its running jobs have finished.
//!
//! # The order of waiting jobs
//! When new jobs wait because of a limit, the oldest starts first. If `limit_per_node` is the only
//! limit, they start in no particular order.
//!
//! An entity can enqueue many jobs in a burst while it handles timers or durable messages. To keep
//! these jobs in order, noex schedules each one up to 1 ms later than the one before. The
//! thousandth job can therefore be a second late, and newer jobs of other entities can overtake it.
//!
//! A retry that is due starts before new jobs. However, while new jobs are waiting, retries get at
//! most half of the concurrency slots. A function that has a `rate`, or runs only one job at a
//! time, alternates between retries and new jobs. With `per`, so do the jobs of each key.
//!
//! With `per`, a free slot normally goes to the key that has waited longest. Two more rules keep
//! slow or failing keys from crowding out the others:
//!
//! - Once half of the slots are in use, the key with the fewest running attempts goes next.
//! - While a new job of another key is ready, retries are limited to half of the slots in total. If
//!   the function has only one slot, every second attempt can be a retry.
//!
//! A large burst of jobs for one key can delay other keys while noex sorts the new jobs by key, at
//! thousands per second. Once they are sorted, the backlog does not slow down the others.
//!
//! You can add, change or remove `per` in any deployment, and the change also applies to stored
//! jobs. If you add it to a function that had no `limit` or `rate`, the jobs move to a single
//! queue. A job with over 256 KiB of stored step results can't move, so it is exempt from its key's
//! limits.
//!
//! # The precision of limits
//! After an idle period or a slow commit, a `rate` catches up by at most 50 ms. One more attempt
//! can start early each time the queue moves or restarts. With a rate for each key, each key can
//! start one attempt early after a crash, a store outage or a move.
//!
//! While a node can't reach the store, it suspends the running attempts of functions with a limit.
//! The attempts continue when the store is back, and the suspension doesn't count towards
//! `timeout`. However, the node drops an attempt if it learns that another node has taken over the
//! job, or if it is cut off from both the store and at least half of the nodes that use the store.
//! That doesn't count as a failure, and the unfinished steps run again.
//!
//! # When a node stops
//! A node's queues move immediately when you stop it, drain it, or make it a canary, and new jobs
//! start on another node within two seconds. A running attempt stays behind until it stores one
//! more step:
//!
//! - It counts towards a `limit` until it finishes, even in a network partition. It counts towards
//!   `limit_per_node` only on its own node.
//! - If the job is cancelled, parked or discarded, the attempt is interrupted up to 250 ms later
//!   than usual.
//! - When it finishes, the result or the next attempt usually follows within 250 ms. A failure is
//!   logged and counted on the queue's node.
//! - It continues if the queue moves again, or if the queue's new node crashes. If its own node
//!   crashes, it restarts when that node's lease has expired.
//! - If the shutdown runs out of time, the attempt is interrupted, and its step runs again. After
//!   `main` has returned `Ok`, the shutdown has no deadline, but a running step doesn't count as
//!   progress. The step is then interrupted about 9 s after the servers have handled their
//!   mailboxes, which `NOEX_STOP_TIMEOUT` extends.
//! - If all nodes stop together, the step is stored, but the result may wait until a node starts
//!   again.
//!
//! If you drain the only node that hosts an entity type, the type's jobs keep running there. If you
//! stop that node, it starts no new jobs, and waits for its running attempts. These may begin
//! further steps for 4 s, so that short jobs finish. With `NOEX_JOB_STOP_TIMEOUT`, they begin none.
//!
//! # Retries, crashes and partitions
//! So that jobs don't all retry together, noex adds a jitter to the delay of [`Failure::after`]: up
//! to a quarter of the delay, or up to a second if the delay is short.
//!
//! Retrying a parked job resets its failure count to 1.
//!
//! When a job aborts the whole program, for example with a stack overflow, noex can't tell which of
//! the running jobs did it. A job that was running during three crashes becomes a *suspect*, and
//! noex runs the suspects in groups, one group at a time. If the crashes continue, each suspect
//! runs alone, for up to 10 minutes before the next one starts. Jobs that start after the crashes
//! don't wait for the suspects.
//!
//! In a network partition, a function can exceed its `limit` briefly if other nodes notice the
//! partition before the node that runs the jobs does, and for as long as only the smaller side can
//! reach the store.

pub use noex_durable::{Failure, JobError, StepId};
pub use noex_gen_server::durable::{HasJobs, JobId};
pub use noex_gen_server::{Every, EveryError};
#[cfg(feature = "entities")]
pub use noex_placement::entity::{Draft, Job, Piece};
