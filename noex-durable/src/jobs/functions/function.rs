//! `JobFunction`: a function with `#[job]`, independent of its types.

use std::fmt;
use std::marker::PhantomData;

use bytes::Bytes;
use noex_core::Wire;
use noex_core::codec::decode_state;
use noex_core::id::EncodedKey;
use noex_core::process::catch;
use noex_gen_server::durable::{BoxFuture, EntitySlot, JobId, JobOptions};
use noex_gen_server::moving::cause_of;

use crate::jobs::{Attempt, Failure, JobError, JobKey};

/// What a queue needs to run the jobs of one function.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::exhaustive_structs, reason = "noex-placement creates it")]
pub struct JobFunction {
    /// Returns the protocol name of the entities that own the jobs.
    pub owner: fn() -> &'static str,
    /// What its attribute says.
    pub options: JobOptions,
    /// Finds the key of a job, if the function has `per`.
    pub key: JobKey,
    /// Runs an attempt. The result is the encoded cast for `then`, if the function has that.
    pub run: fn(Attempt) -> BoxFuture<'static, Result<Option<Bytes>, Failure>>,
    /// Returns the encoded cast for `then`, for a job with these encoded arguments.
    pub encode_error: fn(JobId, JobError, &[u8]) -> Option<Bytes>,
    /// Fails with the cause if encoded arguments can't be decoded.
    pub check: fn(&[u8]) -> Result<(), String>,
    /// Returns the step types that the compiler has inferred.
    pub step_types: fn() -> Vec<StepType>,
    /// Returns the slot of the owner with this key.
    pub slot_of: fn(&EncodedKey) -> EntitySlot,
}

/// The type of the value of a step.
#[derive(Debug, Clone, Copy)]
pub struct StepType {
    /// Its name, or the text from which `format!` makes that.
    name: &'static str,
    /// Fails with the cause if an encoded value does not have this type.
    pub(crate) check: fn(&[u8]) -> Result<(), String>,
}

/// Lets the compiler infer the type of a step, in a copy of its function that never runs.
pub struct StepWitness<T>(PhantomData<fn() -> T>);

impl StepType {
    /// Returns `true` if a step with this `name` is this one.
    pub(crate) fn is_named(&self, name: &str) -> bool {
        name == self.name
    }

    /// Returns `true` if it may be.
    pub(crate) fn may_be_named(&self, name: &str) -> bool {
        match self.name.split_once('{') {
            Some((prefix, _)) => name.starts_with(prefix),
            None => self.is_named(name),
        }
    }
}

impl<T> StepWitness<T> {
    /// A witness for any type.
    pub const NEW: Self = Self(PhantomData);

    /// Returns `step` unchanged.
    pub const fn of<F: Future<Output = Result<T, Failure>>>(self, step: F) -> F {
        step
    }
}

impl<T: Wire> StepWitness<T> {
    /// Returns the type of the step.
    #[must_use]
    pub const fn named(self, name: &'static str) -> StepType {
        let check = |value: &[u8]| decode_step::<T>(value).map(drop);
        StepType { name, check }
    }
}

impl<T> Clone for StepWitness<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for StepWitness<T> {}

impl<T> fmt::Debug for StepWitness<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("StepWitness")
    }
}

pub(crate) fn decode_step<T: Wire>(value: &[u8]) -> Result<T, String> {
    catch(|| decode_state(value))
        .map_err(|panic| format!("the decoder of its stored value {panic}"))?
        .map_err(|error| format!("its stored value can't be decoded: {}", cause_of(&error)))
}
