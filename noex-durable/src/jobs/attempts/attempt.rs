//! `Attempt`: one run of the function of a job, as a task, and its steps.

use std::convert::Infallible;
use std::future::{pending, poll_fn};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use noex_core::codec::{Unchecked, encode_to_store, text_of};
use noex_core::exit::Panic;
use noex_core::explorer::{Data, cannot_decode};
use noex_core::id::EncodedKey;
use noex_core::process::{Contained, catch_future};
use noex_core::trace::{self, Handler, Scope, within};
use noex_core::{ExitReason, LocalNode, TraceContext, Wire};
use noex_gen_server::durable::{JobId, JobOptions, trace_of};
use noex_gen_server::moving::cause_of;
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, sleep_until};

use super::blocking::watched;
use super::steps::{Number, Start, Steps};
use crate::backend::auxiliary::VALUE_BYTES_MAX;
use crate::backend::{Key, RowLane};
use crate::explorer::{self, BegunAttempt, StepFault};
use crate::jobs::functions::{Next, QueueAddress, decode_step};
use crate::jobs::queue::{NewStep, Outcome};
use crate::jobs::reports::report_blocking;
use crate::jobs::rows::{JobRow, ReadSteps, Series, StepNames, read_series};
use crate::jobs::{Failure, JobFunction, StepId};
use crate::leases::Lease;
use crate::messages::cause_of_wait;
use crate::shapes::{Admission, LaterArguments};

/// How often an attempt checks whether an overdue lease is renewed.
const RENEWAL_CHECK_INTERVAL: Duration = Duration::from_millis(50);

const OVER: &str = "this attempt of the job is over";

/// The failure of a step that a test has disturbed.
const NO_ANSWER: &str = "no answer";

tokio::task_local! {
    /// The stack of nested steps that this task is polling. The outermost step is first.
    static ENCLOSING: Vec<Number>;
}

/// What an attempt tells its queue, or its residence.
#[derive(Debug)]
pub(crate) enum Event {
    /// An attempt has read the series of its job.
    Series(JobId, ReadSteps),
    Step {
        new: NewStep,
        /// How long its work has taken.
        time: Duration,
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
    queue: Key,
    owner_kind: &'static str,
    function: &'static str,
    id: JobId,
    number: u32,
    /// The lane of the owner, and its key.
    owner_lane: RowLane,
    owner: EncodedKey,
    arguments: Bytes,
    series: Option<Series>,
    names: StepNames,
    steps: Mutex<Steps>,
    /// Notified when the steps may have [settled](Steps::are_settled).
    settled: Notify,
    /// Notified when the attempt can end, because its node stops.
    has_left: Notify,
    clock: watch::Sender<Clock>,
    events: mpsc::UnboundedSender<Event>,
}

/// Measures the time limit of an attempt. It does not run while the attempt waits for the store.
#[derive(Debug, Clone, Copy)]
struct Clock {
    since: Instant,
    storing: usize,
}

/// Stops the clock for as long as it exists.
struct Storing<'a>(&'a watch::Sender<Clock>);

/// Keeps a step open for as long as it exists.
struct OpenStep<'a> {
    attempt: &'a Attempt,
    number: Number,
    /// The enclosing steps, and this one.
    path: Vec<Number>,
    scope: Option<Scope>,
}

/// Exists while a step waits for the others. It has the enclosing steps.
struct Wait<'a>(&'a Attempt, Vec<Number>);

enum Begun<'a> {
    Stored(Bytes),
    Open(OpenStep<'a>),
}

impl Attempt {
    pub(crate) fn new(
        lease: Arc<Lease>,
        queue: Key,
        function: &JobFunction,
        job: JobRow,
        events: mpsc::UnboundedSender<Event>,
    ) -> Self {
        let mut steps = Steps::default();
        steps.load(job.steps_in_row(), &job.data.names, &function.options);
        let clock = Clock {
            since: Instant::now(),
            storing: 0,
        };

        Self(Arc::new(Shared {
            lease,
            queue,
            owner_kind: (function.owner)(),
            function: function.options.name,
            id: job.id,
            number: job.data.attempt,
            series: job.series(),
            owner: job.owner.source().key(),
            owner_lane: job.owner,
            arguments: job.data.stored,
            names: job.data.names,
            steps: Mutex::new(steps),
            settled: Notify::new(),
            has_left: Notify::new(),
            clock: watch::Sender::new(clock),
            events,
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
        explorer::with(|explorer| explorer.step_is_reached(&name));
        let failure = match self.begin_step(&name).await {
            Err(failure) => failure,
            Ok(Begun::Stored(value)) => match decode_step(&value) {
                Ok(value) => return Ok(value),
                Err(cause) => {
                    cannot_decode(Data::Step, &format!("{name:?}: {cause}"));
                    self.fail(Failure::undecodable(cause).in_step(&name))
                }
            },
            Ok(Begun::Open(step)) => {
                let id = StepId::of(self.id(), &name);
                let began = Instant::now();
                let work = async {
                    let fault = explorer::with(|explorer| explorer.step_begins(&name));
                    match fault {
                        Some(StepFault::Delay(delay)) => self.pause(delay).await,
                        Some(StepFault::Refused) => return Err(Failure::from(NO_ANSWER)),
                        Some(StepFault::ReplyLost) | None => {}
                    }
                    let result = work(id).await.map_err(Into::<Failure>::into);
                    explorer::with(|explorer| {
                        let outcome = result.as_ref().map(text_of).map_err(Failure::to_string);
                        explorer.step_ends(&name, outcome);
                    });
                    if fault == Some(StepFault::ReplyLost) {
                        return Err(Failure::from(NO_ANSWER));
                    }
                    result
                };
                let work = ENCLOSING.scope(step.path.clone(), within(step.scope.clone(), work));
                let result = catch_future(work).await;
                match result {
                    Ok(Ok(value)) => {
                        let encoded = encode_to_store(&value, VALUE_BYTES_MAX, None)
                            .and_then(Unchecked::check)
                            .map_err(|error| cause_of(&error));
                        match self.store_step(name, encoded, began.elapsed()).await {
                            Ok(()) => return Ok(value),
                            Err(failure) => failure,
                        }
                    }
                    Ok(Err(failure)) => step.fail(failure, &name),
                    Err(panic) => self.fail(step.fail(failure_of(panic), &name)),
                }
            }
        };

        // `try_join!` would drop the other steps, and each attempt would repeat their requests.
        self.until_settled().await;
        Err(failure)
    }

    /// Runs the function until it returns, is over its time limit, or the sender of `interrupted` is
    /// dropped. Then tells the queue.
    pub(crate) async fn run(
        self,
        function: JobFunction,
        interrupted: oneshot::Receiver<Infallible>,
        place: impl Send,
    ) {
        let scope = self.scope(
            trace_of(self.arguments()),
            trace::Step::Job,
            self.0.function,
        );
        let work = within(scope.clone(), async {
            self.until_lease_is_valid().await?;
            self.load_series(&function.options).await?;
            let begun = || self.describe(&function.options);
            if let Some(delay) = explorer::with(|explorer| explorer.attempt_begins(begun())) {
                self.pause(delay).await;
            }
            self.check_arguments().await?;
            (function.run)(self.clone()).await
        });
        let mut work = Contained::new(Box::pin(catch_future(work)));

        let timeout = function.options.timeout;
        let is_fenced = function.options.has_one_queue();
        let result = tokio::select! {
            biased;
            _dropped = interrupted => None,
            result = self.drive(work.as_mut(), is_fenced) => {
                result.map(|result| result.unwrap_or_else(|panic| Err(failure_of(panic))))
            }
            () = self.0.has_left.notified() => None,
            () = self.cut_off(), if is_fenced => None,
            () = self.stands_still(timeout) => self.0.steps.lock().timed_out(timeout).map(Err),
        };
        drop(work);
        drop(place);

        let mut outcome = self.end(result);
        explorer::with(|explorer| match &mut outcome {
            Outcome::Done(_) => _ = explorer.attempt_ends(Some(Ok(()))),
            Outcome::Interrupted => _ = explorer.attempt_ends(None),
            Outcome::Failed(failure) => {
                if let Some(delay) = explorer.attempt_ends(Some(Err(failure.to_string())))
                    && failure.next != Next::AwaitRelease
                {
                    *failure = Failure::after(delay, failure.clone());
                }
            }
        });
        if let Some(scope) = scope
            && let Outcome::Failed(failure) = &outcome
        {
            scope.fail(failure);
        }
        self.tell(Event::Ended(self.id(), outcome));
    }

    /// Ends the attempt when its open steps are stored, and it would begin another one.
    pub(crate) fn leave(&self) {
        self.0.steps.lock().leave();
    }

    pub(crate) fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    pub(crate) fn report_blocking(&self) {
        let step = self.0.steps.lock().first_open().map(str::to_owned);
        let Shared {
            queue, owner_lane, ..
        } = &*self.0;
        report_blocking(self.node(), queue, self.id(), owner_lane, step.as_deref());
    }

    /// Polls the function. If it `is_fenced`, it stands still while another node may count its
    /// place. Returns `None` if the lease ends meanwhile.
    async fn drive<F: Future>(&self, mut work: Pin<&mut F>, is_fenced: bool) -> Option<F::Output> {
        let lease = &self.0.lease;
        loop {
            let mut overdue = pin!(lease.overdue());
            let output = poll_fn(|cx| {
                // After a freeze, the function can be woken before the timer.
                if is_fenced && (!lease.is_valid() || overdue.as_mut().poll(cx).is_ready()) {
                    return Poll::Ready(None);
                }
                watched(self, || work.as_mut().poll(cx)).map(Some)
            });
            if let Some(output) = output.await {
                return Some(output);
            }

            // The lease may be at its last instant, in which it is still valid.
            let _storing = Storing::begin(&self.0.clock);
            sleep(RENEWAL_CHECK_INTERVAL).await;
            self.until_lease_is_valid().await.ok()?;
        }
    }

    /// Waits until this node has lost both the store and its peers. These then take over the
    /// places, and an attempt that only stands still would keep its requests open.
    async fn cut_off(&self) {
        let lease = &self.0.lease;
        loop {
            lease.overdue().await;
            if lease.is_outnumbered() {
                return;
            }
            sleep(RENEWAL_CHECK_INTERVAL).await;
        }
    }

    /// Returns the outcome for the `result` of the function, which is `None` if it was interrupted.
    fn end(&self, result: Option<Result<Option<Bytes>, Failure>>) -> Outcome {
        let mut steps = self.0.steps.lock();
        steps.bar(OVER.into());
        match (steps.take_fault(), result) {
            (Some(failure), _) | (None, Some(Err(failure))) => Outcome::Failed(failure),
            (None, Some(Ok(cast))) => Outcome::Done(cast),
            (None, None) => Outcome::Interrupted,
        }
    }

    /// After a pause of this node, another one may have done the next step already. This also waits
    /// while the store holds commits, because it may lose the job that a step would work for.
    async fn until_lease_is_valid(&self) -> Result<(), Failure> {
        let lease = &self.0.lease;
        let may_continue = || lease.is_valid() && lease.backend().reason_to_hold().is_none();
        if may_continue() {
            return Ok(());
        }
        let _storing = Storing::begin(&self.0.clock);
        while !may_continue() {
            if lease.has_ended() {
                return Err(self.fail(OVER.into()));
            }
            sleep(RENEWAL_CHECK_INTERVAL).await;
        }
        Ok(())
    }

    /// Fails if the job has an argument of a later release.
    async fn check_arguments(&self) -> Result<(), Failure> {
        let argument = loop {
            match LaterArguments::admit(&self.0.lease, self.0.owner_kind, self.arguments()) {
                Admission::Run => return Ok(()),
                Admission::Wait(argument) => break argument,
                Admission::Unsure(lookup) => {
                    let _storing = Storing::begin(&self.0.clock);
                    Box::pin(lookup.run()).await;
                    self.until_lease_is_valid().await?;
                }
            }
        };

        if let [number] = self.0.queue.key.0[..] {
            let address = QueueAddress {
                owner: self.0.owner_kind,
                function: self.0.function,
                number,
            };
            argument.ask_for_other_host(self.node(), &address.item().into());
        }
        Err(Failure::undecodable(cause_of_wait(argument.name())))
    }

    async fn load_series(&self, options: &JobOptions) -> Result<(), Failure> {
        let Shared {
            lease,
            queue,
            series: Some(series),
            ..
        } = &*self.0
        else {
            return Ok(());
        };

        let _storing = Storing::begin(&self.0.clock);
        let read = || read_series(lease.auxiliary(), queue, *series, usize::MAX);
        let read = Box::pin(lease.until_known(read))
            .await
            .map_err(Failure::undecodable)?;
        if read.is_damaged {
            return Err(Failure::undecodable(
                "some of its stored steps are missing or damaged",
            ));
        }

        self.0
            .steps
            .lock()
            .load(&read.steps, &self.0.names, options);
        self.tell(Event::Series(self.id(), read));
        Ok(())
    }

    async fn begin_step(&self, name: &str) -> Result<Begun<'_>, Failure> {
        self.until_lease_is_valid().await?;
        let mut path = enclosing_steps();
        let start = self.0.steps.lock().begin(name, !path.is_empty())?;

        match start {
            Start::Stored(value) => Ok(Begun::Stored(value)),
            Start::Open(number) => {
                path.push(number);
                let message = format!("{}.{name}", self.0.function);
                Ok(Begun::Open(OpenStep {
                    attempt: self,
                    number,
                    path,
                    scope: self.scope(TraceContext::current(), trace::Step::JobStep, &message),
                }))
            }
            Start::Refused(cause) => {
                cannot_decode(Data::StepName, &cause);
                Err(self.fail(Failure::undecodable(cause)))
            }
            Start::Leave => {
                self.until_settled().await;
                self.0.has_left.notify_one();
                pending().await
            }
        }
    }

    async fn store_step(
        &self,
        name: String,
        value: Result<Bytes, String>,
        time: Duration,
    ) -> Result<(), Failure> {
        let value = value
            .and_then(|value| self.0.steps.lock().count(&name, &value).map(|()| value))
            .map_err(|cause| self.fail(Failure::unstorable("its value", &cause).in_step(&name)))?;

        // The time limit pauses, or an outage of the store would make jobs give up.
        let _storing = Storing::begin(&self.0.clock);
        let (stored, is_stored) = oneshot::channel();
        let new = NewStep {
            id: self.id(),
            attempt: self.number(),
            step: (name, value),
        };
        self.tell(Event::Step { new, time, stored });
        is_stored.await.map_err(|_dropped| self.fail(OVER.into()))
    }

    /// Waits until the other open steps are stored or have failed, except for the enclosing ones.
    async fn until_settled(&self) {
        // Otherwise a loop that tries steps until one succeeds would block its thread.
        yield_now().await;

        let wait = Wait(self, enclosing_steps());
        self.0.steps.lock().begin_wait(&wait.1);
        self.0.settled.notify_waiters();
        loop {
            let changed = self.0.settled.notified();
            if self.0.steps.lock().are_settled() {
                return;
            }
            changed.await;
        }
    }

    /// Waits for a delay that a test has chosen. The time limit pauses, as in a node that is slow.
    fn pause(&self, delay: Duration) -> Pin<Box<impl Future<Output = ()>>> {
        Box::pin(async move {
            let _storing = Storing::begin(&self.0.clock);
            sleep(delay).await;
        })
    }

    fn describe(&self, options: &JobOptions) -> BegunAttempt {
        BegunAttempt {
            job: self.id().to_string(),
            kind: Arc::clone(&self.0.queue.kind),
            function: self.0.function,
            owner: format!("{} {:?}", self.0.owner_kind, self.0.owner),
            number: self.number(),
            attempts: options.attempts,
            give_up_after: options.give_up_after,
        }
    }

    /// See [`Steps::fail`].
    fn fail(&self, failure: Failure) -> Failure {
        self.0.steps.lock().fail(failure)
    }

    fn tell(&self, event: Event) {
        let _queue_has_ended = self.0.events.send(event);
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

    fn scope(
        &self,
        parent: Option<TraceContext>,
        step: trace::Step,
        message: &str,
    ) -> Option<Scope> {
        let handler = Handler {
            step,
            protocol: Some(self.0.owner_kind),
            message,
            queued: None,
        };
        Scope::handler(parent?, handler)
    }
}

impl OpenStep<'_> {
    /// Records that the work has failed.
    fn fail(&self, failure: Failure, name: &str) -> Failure {
        if let Some(scope) = &self.scope {
            scope.fail(&failure);
        }
        self.attempt.0.steps.lock().bar(failure.in_step(name))
    }
}

impl Drop for OpenStep<'_> {
    fn drop(&mut self) {
        self.attempt.0.steps.lock().close(self.number);
        self.attempt.0.settled.notify_waiters();
    }
}

impl Drop for Wait<'_> {
    fn drop(&mut self) {
        self.0.0.steps.lock().end_wait(&self.1);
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

fn enclosing_steps() -> Vec<Number> {
    ENCLOSING.try_with(Vec::clone).unwrap_or_default()
}

fn failure_of(panic: Panic) -> Failure {
    ExitReason::Panic(panic).to_string().into()
}
