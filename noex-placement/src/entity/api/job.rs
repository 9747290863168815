//! `Job`: what the function of a job gets besides its arguments.

use std::fmt;
use std::sync::atomic::{AtomicU32, Ordering};

use noex_core::{CallError, Wire, task};
use noex_durable::{Attempt, Failure, StepId};
use noex_gen_server::durable::JobId;
use tokio::sync::watch;

use super::draft::{self, Piece};
use super::{Entity, EntityRef};

/// A handle to the current attempt of a job owned by an entity of type `E`. A `#[job]` function
/// takes this handle as its last parameter.
///
/// <span class="stab portability">Requires the `entities` feature (on by default)</span>
///
/// # Examples
/// ```
/// use std::time::Duration;
///
/// use noex::job::{Failure, Job};
/// use noex::prelude::*;
/// # #[derive(Clone)]
/// # struct Mailer;
/// # impl Mailer {
/// #     async fn send(&self, _key: String, _to: &str) -> std::io::Result<()> { Ok(()) }
/// # }
///
/// #[derive(Serialize, Deserialize)]
/// struct User;
///
/// #[noex::server(entity, durable, protocol = "user")]
/// impl User {
///     fn init(_email: String, _mailer: Mailer, cx: &mut Context<Self>) -> Self {
///         cx.job().welcome();
///         Self
///     }
///
///     #[job(timeout = Duration::from_secs(30))]
///     async fn welcome(job: Job<Self>) -> Result<(), Failure> {
///         let mailer = job.shared();
///         job.step("mail", |id| mailer.send(id.to_string(), job.key())).await
///     }
/// }
/// ```
pub struct Job<E: Entity> {
    attempt: Attempt,
    key: E::Key,
    shared: E::Shared,
    /// How many drafts the attempt has begun.
    drafts: AtomicU32,
}

impl<E: Entity> Job<E> {
    pub(super) const fn new(attempt: Attempt, key: E::Key, shared: E::Shared) -> Self {
        Self {
            attempt,
            key,
            shared,
            drafts: AtomicU32::new(0),
        }
    }

    /// Runs `work` as a step of the job, and stores the resulting value. If an earlier attempt has
    /// already stored a value for the step called `name`, this method returns that value instead.
    /// Steps are identified by name, so several can run concurrently.
    ///
    /// # Delivery
    /// A step that has returned `Ok` never runs again. However, `work` runs again if it fails, or
    /// if the attempt is interrupted before the value is stored. You should therefore pass the
    /// [`StepId`] to the external service as an idempotency key.
    ///
    /// Call `job.shared()` before the step. `|id| job.shared().post(id, …)` doesn't compile (error
    /// E0515), because the future borrows a clone that the closure drops. An async closure doesn't
    /// have this problem.
    ///
    /// # Errors
    /// Returns the error of `work`. After an error, this attempt starts no more steps. The error is
    /// only returned once all concurrent steps have finished, so that `try_join!` doesn't cancel
    /// them midway.
    ///
    /// Regardless of what the job function returns, the attempt fails if it has already used
    /// `name`, if `work` panics, or if the stored value is not a `T`. If the value can't be encoded
    /// or is larger than 2 MiB, the job is parked (or gives up, if it has `give_up_after`). The
    /// same happens if this step would take the job over 100,000 steps or 64 MiB of step values.
    pub fn step<T, X, W, F>(
        &self,
        name: impl Into<String>,
        work: W,
    ) -> impl Future<Output = Result<T, Failure>>
    where
        W: FnOnce(StepId) -> F,
        F: IntoFuture<Output = Result<T, X>>,
        T: Wire,
        X: Into<Failure>,
    {
        self.attempt.step(name.into(), work)
    }

    /// Starts a draft, and returns a function that appends text to it. As the draft grows, it is
    /// streamed to the clients of the entity that owns the job. The draft is not stored. The
    /// returned function never waits and never fails.
    ///
    /// `write` must call the owner with each [`Piece`], and the owner's handler must return the
    /// result of [`Draft::add`](super::Draft::add). See [`Draft`](super::Draft) for an example. Add
    /// `.if_exists()` to the call in `write` to avoid recreating an owner that has been deleted.
    ///
    /// # Delivery
    /// Clients see the text without gaps or duplicates, even if the owner crashes or moves to
    /// another node. A new draft replaces the text, whether it comes from this attempt or a later
    /// one. The end of a draft can be lost, so include the whole text in the job's result.
    #[must_use = "the draft ends when this function is dropped"]
    pub fn draft<W, F, R>(&self, write: W) -> impl Fn(&str) + Send + Sync
    where
        W: Fn(EntityRef<E>, Piece) -> F + Send + 'static,
        F: Future<Output = Result<R, CallError>> + Send + 'static,
        R: Into<Option<bool>> + 'static,
    {
        let number = self.drafts.fetch_add(1, Ordering::Relaxed);
        let first = Piece::first(self.id(), self.attempt(), number);
        let owner = self.owner();
        let (text, unsent) = watch::channel(String::new());
        let sending = draft::send(first, unsent, move |piece| write(owner.clone(), piece));
        // A panic of `write` only ends this draft.
        task::spawn(self.attempt.node(), sending);
        move |new: &str| text.send_modify(|text| text.push_str(new))
    }

    /// Returns the ID of the job.
    #[must_use]
    pub fn id(&self) -> JobId {
        self.attempt.id()
    }

    /// Returns the number of this attempt. The number starts at 1 and always increases, so a
    /// receiver can reject a late request from an earlier attempt.
    #[must_use]
    pub fn attempt(&self) -> u32 {
        self.attempt.number()
    }

    /// Returns the key of the entity that enqueued the job.
    #[must_use]
    pub const fn key(&self) -> &E::Key {
        &self.key
    }

    /// Returns the address of the entity that enqueued the job. A call recreates the entity if it
    /// was deleted, unless the call uses `.if_exists()`.
    #[must_use]
    pub fn owner(&self) -> EntityRef<E> {
        E::of(&self.key)
    }

    /// Returns the value that was passed to [`host`](Entity::host) on this node.
    #[must_use]
    pub fn shared(&self) -> E::Shared {
        self.shared.clone()
    }
}

impl<E: Entity> fmt::Debug for Job<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Job({})", self.id())
    }
}
