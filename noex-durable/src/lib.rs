//! Durable servers: everything between a server's message loop and the store that holds its state.
//!
//! This crate is part of `noex`. Programs depend on `noex`, not on this crate. `noex::store` has
//! the user documentation, and `docs/design/durable-state.md` explains the design.
//!
//! ```text
//!   server ──► Record ──► Claim ──► Lease ──► Backend
//!              its row    its slot  its node  a file, or PostgreSQL
//!                         or name
//! ```
//!
//! A *lease* allows a node to write to the store. A *claim* in the store allows a node to run an
//! item or a key, and never outlives the node's lease. In the diagram, each value keeps the next
//! one alive, and a queued write keeps its record alive. As a result, a key is only reloaded, and a
//! claim is only released, once the outcome of every earlier write is known.
//!
//! This crate deals with servers, through the traits in `noex_gen_server::durable`, and with
//! registry groups. It is independent of supervisors, placement and the cluster, and only reaches
//! files and databases through [`backend`].
//!
//! The modules are layers, listed from the bottom up. Each module only imports from earlier ones.
//!
//! Records are above messages, receipts, logs and jobs, because one commit has rows of all of them.
//! Conflicts are below records and jobs, because a start must ask whether another store or another
//! side runs its server.

#[doc(hidden)]
pub mod backend;
mod blame;
mod leases;
mod scans;
mod log;
mod receipts;
mod messages;
mod conflicts;
#[doc(hidden)]
pub mod explorer;
mod shapes;
mod jobs;
mod records;
mod store;
mod tools;

pub use backend::StateInfo;
pub use jobs::{Failure, JobError, JobOutcome, StepId};
pub use leases::StoreStats;
pub use messages::{MessageSource, ServerId};
pub use noex_gen_server::StoreError;
pub use store::{PreparedMessage, StateKey, Store};
pub use tools::{Backlog, CheckReport, FailedState, ParkedMessage};
pub use tools::{JobControl, JobScope, JobSetting, JobSpan, JobSummary};
pub use tools::{JobInfo, MessageFilter, MessageStatus, WaitingMessage};
pub use tools::{RefreshReport, Repair};

// These are for the other crates of noex.
pub use backend::{MessageRef, encode_key};
pub use blame::{Blame, Eviction, OUTSIDE_CAUSES};
pub use conflicts::{ClusterName, Conflicts, JoinScope, Joiner, OtherStore, States};
pub use jobs::{Attempt, JobFunction, JobQueue, Jobs, StepType, StepWitness};
pub use jobs::{Controls, Failing, JobActivity, JobKey, KeyShape, Summary, key_text};
pub use jobs::{Ends, GivenUp, error_group};
pub use jobs::{Residences, Urgency, VACATE_TIME, Vacate, attempts_ended};
pub use jobs::{has_queue, job_function_of, job_host_name, job_kind, job_queue_name};
pub use leases::{Claim, LEAD_TIME, Leases};
pub use noex_gen_server::durable::JobId;
pub use noex_gen_server::durable::stored_cast_of;
pub use records::{DueWork, MakeRoom, NewerFormat, UndecodedState, WorkStatus};
pub use scans::{DueScan, DueServer, Scanner, Sought};
pub use shapes::{AwaitedArgument, LaterArgument, LaterArguments};
pub use store::StoreWait;
pub use tools::RecordedShapes;
pub use tools::{Adjustment, Operator, StoredChildren, all_controls, job_settings};
pub use tools::{Conditions, Dossier, Extent, JobGroup, JobGroups, Listed, Timers};
pub use tools::{
    Details, JobsReport, KeyPattern, SelectedPages, Selection, Shown, StateType, Tally,
};
