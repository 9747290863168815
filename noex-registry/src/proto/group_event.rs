//! Pure: `GroupEvent`, a change of a group.

use std::sync::Arc;

use noex_core::Pid;

/// A change in a group's membership, sent to the processes that [monitor](crate::Group::monitor)
/// it.
///
/// A server receives the event in [`handle_info`](noex_gen_server::GenServer::handle_info) as
/// `Info::Other`.
///
/// # Examples
/// A server that counts the workers:
/// ```
/// use noex::prelude::*;
///
/// struct Count(usize);
///
/// #[noex::server]
/// impl Count {
///     fn init(cx: &mut Context<Self>) -> Result<Self, ExitReason> {
///         let workers = Group("workers").monitor(cx.this()).map_err(ExitReason::error)?;
///         Ok(Self(workers.len()))
///     }
///
///     #[call]
///     fn get(&self) -> usize {
///         self.0
///     }
///
///     #[info]
///     fn changed(&mut self, event: GroupEvent) {
///         println!("{} changed {}", event.pid(), event.group());
///         match event {
///             GroupEvent::Joined { .. } => self.0 += 1,
///             GroupEvent::Left { .. } => self.0 -= 1,
///         }
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let _node = Node::start_local().await;
/// let count = Count::start(()).await?;
/// Group("workers").join(&count)?;
/// assert_eq!(count.get().await?, 1);
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "members only join or leave")]
pub enum GroupEvent {
    /// A process became a member.
    Joined {
        /// The group's name.
        group: Arc<str>,
        /// The process.
        pid: Pid,
    },
    /// A process is no longer a member, because it left the group, it exited, or its node went
    /// down.
    Left {
        /// The group's name.
        group: Arc<str>,
        /// The process.
        pid: Pid,
    },
}

impl GroupEvent {
    /// Returns the group's name.
    #[must_use]
    pub fn group(&self) -> &str {
        match self {
            Self::Joined { group, .. } | Self::Left { group, .. } => group,
        }
    }

    /// Returns the process that joined or left.
    #[must_use]
    pub const fn pid(&self) -> Pid {
        match self {
            Self::Joined { pid, .. } | Self::Left { pid, .. } => *pid,
        }
    }
}
