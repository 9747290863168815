//! `Attempt`: one run of the function of a job, as a task, and its steps.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::fmt;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use noex_core::codec::{check_state, decode_state, encode_state};
use noex_core::id::EncodedKey;
use noex_core::process::{Contained, catch_future};
use noex_core::trace::{Handler, Scope, Step, within};
use noex_core::{ExitReason, LocalNode, TraceContext, Wire};
use noex_gen_server::durable::{JobId, trace_of};
use noex_gen_server::moving::cause_of;
use parking_lot::Mutex;
use serde::{Serialize, Serializer};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, sleep_until};

use super::queue::Outcome;
use super::row::{BYTES_MAX, JobRow};
use super::{Failure, JobFunction};
use crate::backend::Lane;
use crate::leases::Lease;

/// How often an attempt checks whether an overdue lease is renewed.
const RENEWAL_CHECK_INTERVAL: Duration = Duration::from_millis(50);

const OVER: &str = "this attempt of the job is over";

/// Identifies one step of one job, and is the same in each attempt. Pass it to the receiver of the
/// step's request, as the `.id()` of a call or as an idempotency key. It is written like a UUID.
///
/// # Examples
/// ```
/// use noex::job::StepId;
///
/// fn header(id: StepId) -> (&'static str, String) {
///     ("Idempotency-Key", id.to_string())
/// }
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StepId(u128);

/// What an attempt tells its queue.
#[derive(Debug)]
pub(super) enum Event {
    Step {
        id: JobId,
        attempt: u32,
        name: String,
        value: Bytes,
        /// Used after the commit, and otherwise dropped.
        stored: oneshot::Sender<()>,
    },
    /// The future of the function has been dropped.
    Ended(JobId, Outcome),
}

/// The part of `noex::job::Job` that does not depend on the type of the owner.
#[derive(Debug, Clone)]
pub struct Attempt(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    lease: Arc<Lease>,
    owner_kind: &'static str,
    function: &'static str,
    id: JobId,
    number: u32,
    owner: EncodedKey,
    arguments: Bytes,
    steps: Mutex<Steps>,
    clock: watch::Sender<Clock>,
    queue: mpsc::UnboundedSender<Event>,
}

#[derive(Debug)]
struct Steps {
    /// The values from earlier attempts.
    stored: BTreeMap<String, Bytes>,
    /// The names that this attempt has used.
    used: BTreeSet<String>,
    /// The steps whose work has begun, and has not returned.
    unfinished: BTreeSet<String>,
    /// What counts towards [`BYTES_MAX`].
    size: usize,
    /// Why no other step begins.
    barrier: Option<Failure>,
    /// A failure that the function can't ignore.
    fault: Option<Failure>,
}

/// Measures the time limit of an attempt. It does not run while a step waits for the store.
#[derive(Debug, Clone, Copy)]
struct Clock {
    since: Instant,
    storing: usize,
}

/// Stops the clock for as long as it exists.
struct Storing<'a>(&'a watch::Sender<Clock>);

impl Attempt {
    pub(super) fn new(
        lease: Arc<Lease>,
        function: &JobFunction,
        job: JobRow,
        queue: mpsc::UnboundedSender<Event>,
    ) -> Self {
        let steps = Steps {
            size: job.data.size(),
            stored: job.data.steps.into_iter().collect(),
            used: BTreeSet::new(),
            unfinished: BTreeSet::new(),
            barrier: None,
            fault: None,
        };
        let clock = Clock {
            since: Instant::now(),
            storing: 0,
        };

        Self(Arc::new(Shared {
            lease,
            owner_kind: (function.owner)(),
            function: function.options.name,
            id: job.id,
            number: job.data.attempt,
            owner: Lane::key_of_sender(&job.owner),
            arguments: job.data.stored,
            steps: Mutex::new(steps),
            clock: watch::Sender::new(clock),
            queue,
        }))
    }

    /// Returns the node on which the attempt runs.
    #[must_use]
    pub fn node(&self) -> &LocalNode {
        &self.0.lease.node
    }

    /// Returns the id of the job.
    #[must_use]
    pub fn id(&self) -> JobId {
        self.0.id
    }

    /// Returns the number of the attempt, counted from 1.
    #[must_use]
    pub fn number(&self) -> u32 {
        self.0.number
    }

    /// Returns the key of the owner.
    #[must_use]
    pub fn owner(&self) -> &EncodedKey {
        &self.0.owner
    }

    /// Returns the arguments, in the form of a stored cast.
    #[must_use]
    pub fn arguments(&self) -> &[u8] {
        &self.0.arguments
    }

    /// See `noex::job::Job::step`.
    ///
    /// # Errors
    /// The same as that method.
    pub async fn step<T, X, W, F>(&self, name: String, work: W) -> Result<T, Failure>
    where
        W: FnOnce(StepId) -> F,
        F: IntoFuture<Output = Result<T, X>>,
        T: Wire,
        X: Into<Failure>,
    {
        self.until_lease_is_valid().await?;
        let stored = self.begin_step(&name);
        if stored.is_err() {
            // Otherwise a loop that tries steps until one succeeds would block its thread.
            yield_now().await;
        }
        if let Some(stored) = stored? {
            return decode_state(&stored).map_err(|error| {
                let cause = format!("its stored value can't be decoded: {}", cause_of(&error));
                self.fail(Failure::from(cause).in_step(&name))
            });
        }

        let message = format!("{}.{name}", self.0.function);
        let scope = self.scope(TraceContext::current(), Step::JobStep, &message);
        let id = StepId::of(self.id(), &name);
        let work = async { work(id).await.map_err(Into::<Failure>::into) };
        self.0.steps.lock().unfinished.insert(name.clone());
        let result = within(scope.clone(), work).await;
        self.0.steps.lock().unfinished.remove(&name);

        let value = match result {
            Ok(value) => value,
            Err(failure) => {
                if let Some(scope) = scope {
                    scope.fail(&failure);
                }
                let failure = failure.in_step(&name);
                self.0
                    .steps
                    .lock()
                    .barrier
                    .get_or_insert_with(|| failure.clone());
                return Err(failure);
            }
        };

        let encoded = encode_state(&value).and_then(|data| check_state::<T>(&data).map(|()| data));
        self.store_step(name, encoded.map_err(|error| cause_of(&error)))
            .await?;
        Ok(value)
    }

    /// Runs the function until it returns, is over its time limit, or the sender of `interrupted` is
    /// dropped. Then tells the queue.
    pub(super) async fn run(
        self,
        function: JobFunction,
        interrupted: oneshot::Receiver<Infallible>,
    ) {
        let scope = self.scope(trace_of(self.arguments()), Step::Job, self.0.function);
        let work = within(scope.clone(), async {
            self.until_lease_is_valid().await?;
            (function.run)(self.clone()).await
        });
        let mut work = Contained::new(Box::pin(catch_future(work)));

        let timeout = function.options.timeout;
        let result = tokio::select! {
            biased;
            _dropped = interrupted => None,
            result = &mut *work => Some(result.unwrap_or_else(|panic| {
                Err(ExitReason::Panic(panic).to_string().into())
            })),
            () = self.stands_still(timeout) => Some(Err(self.timed_out(timeout))),
            () = self.0.lease.overdue(), if function.options.limit.is_some() => None,
        };
        drop(work);

        let outcome = self.end(result);
        if let (Some(scope), Outcome::Failed(failure)) = (scope, &outcome) {
            scope.fail(failure);
        }
        let _queue_has_ended = self.0.queue.send(Event::Ended(self.id(), outcome));
    }

    /// Returns the outcome for the `result` of the function, which is `None` if it was interrupted.
    fn end(&self, result: Option<Result<Option<Bytes>, Failure>>) -> Outcome {
        let mut steps = self.0.steps.lock();
        steps.barrier = Some(OVER.into());
        match (steps.fault.take(), result) {
            (Some(failure), _) | (None, Some(Err(failure))) => Outcome::Failed(failure),
            (None, Some(Ok(Some(cast)))) if cast.len() > BYTES_MAX => {
                let cause = format!("{} bytes are over the limit of {BYTES_MAX}", cast.len());
                Outcome::Failed(Failure::unstorable("its result", &cause))
            }
            (None, Some(Ok(cast))) => Outcome::Done(cast),
            (None, None) => Outcome::Interrupted,
        }
    }

    /// After a pause of this node, another one may have done the next step already.
    async fn until_lease_is_valid(&self) -> Result<(), Failure> {
        let lease = &self.0.lease;
        if lease.is_valid() {
            return Ok(());
        }
        let _storing = Storing::begin(&self.0.clock);
        while !lease.is_valid() {
            if lease.has_ended() {
                return Err(self.fail(OVER.into()));
            }
            sleep(RENEWAL_CHECK_INTERVAL).await;
        }
        Ok(())
    }

    /// Returns the value of the step, if an earlier attempt has stored it.
    fn begin_step(&self, name: &str) -> Result<Option<Bytes>, Failure> {
        let mut steps = self.0.steps.lock();
        if let Some(barrier) = &steps.barrier {
            return Err(barrier.clone());
        }
        if steps.used.insert(name.into()) {
            return Ok(steps.stored.remove(name));
        }
        drop(steps);
        let cause = "this attempt has used its name before; number the steps of a loop";
        Err(self.fail(Failure::from(cause).in_step(name)))
    }

    async fn store_step(&self, name: String, value: Result<Bytes, String>) -> Result<(), Failure> {
        let value = value.and_then(|value| {
            let mut steps = self.0.steps.lock();
            steps.size += name.len() + value.len();
            let size = steps.size;
            if size > BYTES_MAX {
                return Err(format!(
                    "the arguments and the steps have {size} bytes, and the limit is {BYTES_MAX}"
                ));
            }
            Ok(value)
        });
        let unstorable = |cause: String| Failure::unstorable("its value", &cause).in_step(&name);
        let value = value.map_err(|cause| self.fail(unstorable(cause)))?;

        // The time limit pauses, or an outage of the store would make jobs give up.
        let _storing = Storing::begin(&self.0.clock);
        let (stored, is_stored) = oneshot::channel();
        let _queue_has_ended = self.0.queue.send(Event::Step {
            id: self.id(),
            attempt: self.number(),
            name,
            value,
            stored,
        });
        is_stored.await.map_err(|_dropped| self.fail(OVER.into()))
    }

    /// Fails the attempt, whatever its function returns.
    fn fail(&self, failure: Failure) -> Failure {
        let mut steps = self.0.steps.lock();
        steps.barrier.get_or_insert_with(|| failure.clone());
        steps.fault.get_or_insert_with(|| failure.clone());
        failure
    }

    fn timed_out(&self, limit: Duration) -> Failure {
        let failure = Failure::from(format!("it has stored no step within {limit:?}"));
        match self.0.steps.lock().unfinished.first() {
            Some(name) => failure.in_step(name),
            None => failure,
        }
    }

    /// Waits until no step was stored for the time `limit`.
    async fn stands_still(&self, limit: Duration) {
        let mut clock = self.0.clock.subscribe();
        loop {
            let Clock { since, storing } = *clock.borrow_and_update();
            let deadline = if storing == 0 {
                since.checked_add(limit)
            } else {
                None
            };
            let expired = async {
                match deadline {
                    Some(deadline) => sleep_until(deadline).await,
                    None => pending().await,
                }
            };
            tokio::select! {
                biased;
                _changed = clock.changed() => {}
                () = expired => return,
            }
        }
    }

    fn scope(&self, parent: Option<TraceContext>, step: Step, message: &str) -> Option<Scope> {
        let handler = Handler {
            step,
            protocol: Some(self.0.owner_kind),
            message,
            queued: None,
        };
        Scope::handler(parent?, handler)
    }
}

impl<'a> Storing<'a> {
    fn begin(clock: &'a watch::Sender<Clock>) -> Self {
        clock.send_modify(|clock| clock.storing += 1);
        Self(clock)
    }
}

impl Drop for Storing<'_> {
    fn drop(&mut self) {
        self.0.send_modify(|clock| {
            clock.storing -= 1;
            clock.since = Instant::now();
        });
    }
}

impl StepId {
    fn of(job: JobId, name: &str) -> Self {
        let mut bytes = [0; 16];
        let mut hasher = blake3::Hasher::new();
        hasher.update(&job.to_bytes()).update(name.as_bytes());
        hasher.finalize_xof().fill(&mut bytes);
        // The version and the variant of a random UUID, which some receivers require.
        bytes[6] = bytes[6] & 0x0f | 0x40;
        bytes[8] = bytes[8] & 0x3f | 0x80;
        Self(u128::from_be_bytes(bytes))
    }
}

impl fmt::Display for StepId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = format!("{:032x}", self.0);
        for position in [20, 16, 12, 8] {
            text.insert(position, '-');
        }
        f.write_str(&text)
    }
}

impl fmt::Debug for StepId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "StepId({self})")
    }
}

impl Serialize for StepId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_id_of_a_step_never_changes() {
        let id = StepId::of(JobId::from_bytes([7; 16]), "charge");
        assert_eq!(id.to_string(), "a2304b5e-6be7-4846-bdbe-be02b1507881");
    }
}
