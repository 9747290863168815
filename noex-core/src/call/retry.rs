//! Pure: `Retry`, whether a failed call may be made again.

use super::CallError;

/// Whether a failed call can be retried. Returned by [`CallError::retry`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[expect(
    clippy::exhaustive_enums,
    reason = "a new error belongs to one of these three"
)]
pub enum Retry {
    /// No handler has run, and the failure may be temporary. Retry after a delay. Limit the number
    /// of attempts, because the target name or pid may never refer to a running process again.
    Safe,
    /// The handler may have run, and the failure may be temporary. Retry only if the call is
    /// idempotent or you reuse the same call ID.
    IfIdempotent,
    /// A retry would fail in the same way until the program or the request changes. To find out
    /// whether the handler has run, use [`CallError::is_not_executed`].
    Never,
}

impl CallError {
    /// Returns whether the call can be retried.
    ///
    /// | result | errors |
    /// |---|---|
    /// | [`Safe`](Retry::Safe) | `NoProcess`, `NoHost`, `NoNode`, `Draining`, `Full`, `TooManyEntities`, `NoConnection` if not `sent`, and `NotUnderstood`, which can happen during a deployment |
    /// | [`IfIdempotent`](Retry::IfIdempotent) | `Timeout`, `DeadlineInherited`, `Deadlock`, `Exited`, `ReplyDropped`, `ReplyQueueFull`, `NoConnection` if `sent` |
    /// | [`Never`](Retry::Never) | `CallingSelf`, `WrongServer`, `LocalOnly`, `TooLarge`, `IdReused`, `ReplyNotStored`, `NotCommitted`, `Codec` |
    ///
    /// For `Forwarded`, the result is `Never` if the inner error's result is `Never`. Otherwise it
    /// is `IfIdempotent`, because the first server has already handled the call.
    ///
    /// The result can be misleading for `NoNode`, which is permanent if the code runs outside of a
    /// node's runtime, and there is no default node.
    ///
    /// # Examples
    /// Retry a call a few times, but only if a retry can't run the handler twice:
    /// ```
    /// use std::time::Duration;
    ///
    /// use noex::prelude::*;
    /// use noex::Retry;
    ///
    /// async fn next_ticket() -> Result<Option<u32>, CallError> {
    ///     let mut attempts = 1;
    ///     loop {
    ///         match Agent::get_and_update("tickets", Vec::<u32>::pop).await {
    ///             Err(error) if error.retry() == Retry::Safe && attempts < 3 => attempts += 1,
    ///             result => return result,
    ///         }
    ///         tokio::time::sleep(Duration::from_secs(1)).await;
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// // The server isn't running yet when the first attempt is made.
    /// let (ticket, _) = tokio::join!(next_ticket(), Agent::start(|| vec![7_u32]).name("tickets"));
    /// assert_eq!(ticket, Ok(Some(7)));
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn retry(&self) -> Retry {
        match self {
            Self::NoProcess
            | Self::NoHost
            | Self::NoNode
            | Self::Draining
            | Self::Full
            | Self::TooManyEntities
            | Self::NotUnderstood(_)
            | Self::NoConnection { sent: false } => Retry::Safe,
            Self::Forwarded(cause) if cause.retry() == Retry::Never => Retry::Never,
            Self::Timeout
            | Self::DeadlineInherited
            | Self::Deadlock
            | Self::Exited(_)
            | Self::ReplyDropped
            | Self::ReplyQueueFull
            | Self::NoConnection { sent: true }
            | Self::Forwarded(_) => Retry::IfIdempotent,
            Self::CallingSelf
            | Self::WrongServer
            | Self::LocalOnly
            | Self::TooLarge { .. }
            | Self::IdReused
            | Self::ReplyNotStored
            | Self::NotCommitted(_)
            | Self::Codec(_) => Retry::Never,
        }
    }
}
