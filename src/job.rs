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

pub use noex_durable::{Failure, JobError, StepId};
pub use noex_gen_server::durable::{HasJobs, JobId};
pub use noex_gen_server::{Every, EveryError};
#[cfg(feature = "entities")]
pub use noex_placement::entity::{Draft, Job, Piece};
