//! Runs code of a process on a thread other than that of its task.

use std::fmt;

use super::scope::take_unanswered;
use super::{Scope, Unanswered, catch, fail_unanswered};
use crate::exit::Panic;
use crate::id::Pid;
use crate::node::LocalNode;

/// Runs `work` on this thread as code of the process `pid`. Inside `work`, this process and `node`
/// are the current ones. Returns a panic as an error.
///
/// The task of the process must drop the returned [`DroppedReplies`]. This fails the calls that
/// `work` left without a reply, with an error that depends on whether the process ends.
///
/// # Examples
/// ```
/// use noex_core::LocalNode;
/// use noex_core::process::{SpawnOptions, current_pid, run_as};
///
/// # #[tokio::main(flavor = "current_thread")] async fn main() {
/// let node = LocalNode::start("a@127.0.0.1:4369".parse().unwrap());
/// let process = node.spawn::<(), _, _>(SpawnOptions::default(), |_mailbox| async {
///     std::future::pending().await
/// });
/// let (pid, _dropped) = run_as(&node, process.pid(), current_pid);
/// assert_eq!(pid.unwrap(), Some(process.pid()));
/// # }
/// ```
pub fn run_as<T>(
    node: &LocalNode,
    pid: Pid,
    work: impl FnOnce() -> T,
) -> (Result<T, Panic>, DroppedReplies) {
    ThreadScope::new(node, pid).run(work)
}

/// Does what [`run_as`] does, without looking the process up each time.
#[derive(Debug)]
pub struct ThreadScope(Scope);

impl ThreadScope {
    /// Looks up the process `pid`.
    #[must_use]
    pub fn new(node: &LocalNode, pid: Pid) -> Self {
        Self(match node.process(pid) {
            Some(process) => Scope::Process(process),
            // The process was killed in the meantime, so dropped calls fail at once.
            None => Scope::Node(node.clone()),
        })
    }

    /// See [`run_as`].
    pub fn run<T>(&mut self, work: impl FnOnce() -> T) -> (Result<T, Panic>, DroppedReplies) {
        // A process closes its mailbox before it leaves the table.
        if let Scope::Process(process) = &self.0
            && process.mailbox().header.is_closed()
        {
            *self = Self::new(process.node(), process.pid());
        }
        let (outcome, unanswered) = self.0.run(|| catch(work));
        (outcome, DroppedReplies(unanswered.map(Box::new)))
    }
}

/// Reply handles that were dropped without a reply. Dropping this value fails their calls. Inside a
/// process, the calls fail at its next receive or at the end of the current poll. Outside of a
/// process, they fail at once.
#[must_use = "drop it in the process whose code dropped the handles"]
#[expect(
    clippy::box_collection,
    reason = "every server has space for this, so it takes one word instead of three"
)]
pub struct DroppedReplies(Option<Box<Vec<Unanswered>>>);

impl DroppedReplies {
    /// Takes the handles that the current process has dropped since its last receive, so that their
    /// calls don't fail yet.
    pub fn take() -> Self {
        let calls = take_unanswered();
        if calls.is_empty() {
            Self(None)
        } else {
            Self(Some(Box::new(calls)))
        }
    }

    pub(super) fn into_calls(mut self) -> Vec<Unanswered> {
        self.0.take().map_or_else(Vec::new, |calls| *calls)
    }
}

impl Drop for DroppedReplies {
    fn drop(&mut self) {
        if let Some(calls) = self.0.take() {
            calls.into_iter().for_each(fail_unanswered);
        }
    }
}

impl fmt::Debug for DroppedReplies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = self.0.as_ref().map_or(0, |calls| calls.len());
        write!(f, "DroppedReplies({count})")
    }
}
