//! `Interceptor`: lets a test watch the commits of the simulated store, and disturb single ones.
//! This is not part of the public API.

use std::time::Duration;

use noex_durable::backend::auxiliary::Message;
use noex_durable::backend::{Commit, Key};

/// Sees each batch of commits. Its methods run while the store is locked.
///
/// <span class="stab portability">Requires the `testing` feature</span>
pub trait Interceptor: Send + 'static {
    /// Decides what happens to a batch that `node` sends.
    fn sent(&mut self, node: &str, batch: &[Commit]) -> Fate;

    /// Returns a cause if `commit`, which would else be written, is bad data. Then no commit of its
    /// batch is written.
    fn refusal(&mut self, _commit: &Commit) -> Option<String> {
        None
    }

    /// Sees a commit just before it is written, and may change it.
    fn written(&mut self, _commit: &mut Commit) {}

    /// Sees a message or a timer that is written for the server `to`. Returns for how long after it
    /// is due the receiver does not find it, nor the later messages of its sender.
    fn delay(&mut self, _to: &Key, _row: &Message) -> Option<Duration> {
        None
    }
}

/// What happens to a request on its way to the store and back.
///
/// <span class="stab portability">Requires the `testing` feature</span>
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fate {
    /// What happens to any other request.
    Usual,
    /// It fails, and has no effect.
    Lost,
    /// It takes effect at the usual time, but its answer is lost.
    Unanswered,
    /// It fails, and takes effect after this time.
    Late(Duration),
}
