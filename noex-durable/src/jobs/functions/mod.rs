//! What a function with `#[job]` declares, and what operators set for it.

mod function;
mod job_key;
mod failure;
mod address;
mod controls;

pub use address::{has_queue, job_function_of, job_host_name, job_kind, job_queue_name};
pub use controls::Controls;
pub use failure::{Failure, JobError};
pub use function::{JobFunction, StepType, StepWitness};
pub use job_key::{JobKey, KeyShape, key_text};

pub(crate) use address::QueueAddress;
pub(crate) use controls::Setting;

pub(super) use controls::Declared;
pub(super) use failure::Next;
pub(super) use function::decode_step;
