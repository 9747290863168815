//! `Durability`: what a node needs to start durable servers.
#![expect(
    clippy::exhaustive_enums,
    reason = "noex-durable and this crate handle each variant"
)]

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use noex_core::effects::Effects;
use noex_core::{CallError, ExitReason, LocalNode, NameError, Pid};
use tokio::sync::watch;

use super::plain_casts::PlainCasts;
use super::wake_up::take_wake_up;
use super::{Keeper, ServerType, StateLocation, WaitingCalls};
use crate::Name;
use crate::calls::enveloped::{self, Absent, Answer, RequestId};
use crate::hosting::server_process::ServerProcess;
use crate::versions::{EncodedState, Loaded, Storable};

/// The future that a method of a trait object returns.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Gives the durable servers of a node their states.
pub trait Durability: Send + Sync + 'static {
    /// Registers the names of a server. That happens at once, unless the node may first have to
    /// join another one that runs this server.
    fn register(
        &self,
        server: &dyn StartingServer,
        location: &StateLocation,
        names: Vec<Box<dyn Name>>,
    ) -> BoxFuture<'static, Registration>;

    /// Waits until `server` is the only one for its state, [attaches](StartingServer::attach) its
    /// keeper, and loads the state. The keeper sends `effects` when their commits are stored.
    ///
    /// Fails with [`ExitReason::Moved`] if the state is left to another node, or if the store is
    /// overloaded and no message needs the state any more.
    fn open<'a>(
        &'a self,
        server: &'a dyn StartingServer,
        location: StateLocation,
        effects: &'a Arc<Effects>,
    ) -> BoxFuture<'a, Result<Opened, ExitReason>>;

    /// Returns the time since 1970 that stored times are computed from.
    fn now(&self, node: &LocalNode) -> Duration;
}

/// The outcome of [`Durability::register`].
#[derive(Debug)]
pub enum Registration {
    /// The server has its names.
    Done,
    /// This name was refused.
    Refused(NameError, Box<dyn Name>),
    /// This node must not run the server, for this reason.
    Barred(ExitReason),
    /// The start fails with this reason, even under a supervisor.
    Failed(ExitReason),
}

/// The outcome of [`Durability::open`].
pub enum Opened {
    /// The state that [`StartingServer::load`] has decoded.
    State(Box<dyn Storable>),
    /// There is no state, so `init` must run.
    NoState,
    /// The entity has no state, and none of its messages has needed one.
    NotNeeded,
}

/// A durable server that does not have its state yet, independent of its type.
pub trait StartingServer: Sync {
    /// Returns what the server declares.
    fn server_type(&self) -> ServerType;

    /// Returns its process.
    fn process(&self) -> &dyn ServerProcess;

    /// Returns its mailbox, for another task.
    fn waiting_calls(&self) -> WaitingCalls;

    /// Gives the server its keeper, which it drops after it has ended.
    fn attach(&self, keeper: Arc<dyn Keeper>);

    /// Decodes its stored state.
    ///
    /// # Errors
    /// [`CallError::Codec`] if the state has a newer format, or can't be decoded.
    fn load(&self, stored: &EncodedState) -> Result<Loaded<dyn Storable>, CallError>;
}

impl dyn StartingServer + '_ {
    /// Returns its node.
    #[must_use]
    pub fn node(&self) -> &LocalNode {
        self.process().node()
    }

    /// Returns its pid.
    #[must_use]
    pub fn pid(&self) -> Pid {
        self.process().pid()
    }

    /// Returns `true` if it was linked to a process when it started.
    #[must_use]
    pub fn has_parent(&self) -> bool {
        self.process().parent().is_some()
    }

    /// Looks at the first message in its mailbox.
    #[must_use]
    pub fn first_message(&self, may_have_receipts: bool) -> Absent {
        Absent::of(self.process(), may_have_receipts)
    }

    /// Returns the ids of the first calls in its mailbox that need a lookup.
    #[must_use]
    pub fn queued_ids(&self) -> Vec<RequestId> {
        enveloped::ids_in_mailbox(self.process())
    }

    /// Answers the first message, which is a call.
    pub fn answer_first(&self, answer: Answer) {
        enveloped::answer_first(self.process(), answer);
    }

    /// Takes the first wake-up out of its mailbox. Returns `false` if there is none.
    pub fn take_wake_up(&self) -> bool {
        take_wake_up(self.process())
    }
}

/// The extension of a node that can run durable servers.
pub(super) struct Installed {
    pub(super) durability: Box<dyn Durability>,
    /// Counts the held casts that have not been sent yet: each has a receiver of this channel.
    pub(super) held_casts: watch::Sender<()>,
    pub(super) plain_casts: PlainCasts,
}

/// Lets `node` run durable servers.
pub fn install(node: &LocalNode, durability: impl Durability) {
    node.extend(Arc::new(Installed {
        durability: Box::new(durability),
        held_casts: watch::Sender::new(()),
        plain_casts: PlainCasts::default(),
    }));
}

/// Returns the time since 1970 by the store of `node`, or by its wall clock if it has no store.
#[must_use]
pub fn store_time(node: &LocalNode) -> Duration {
    match node.extension::<Installed>() {
        Some(installed) => installed.durability.now(node),
        None => node.wall_clock(),
    }
}

/// Returns `true` if a cast of a durable server of `node` is not sent yet.
#[must_use]
pub fn has_held_casts(node: &LocalNode) -> bool {
    match node.extension::<Installed>() {
        Some(installed) => !installed.held_casts.is_closed(),
        None => false,
    }
}

impl fmt::Debug for Opened {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::State(_) => "State",
            Self::NoState => "NoState",
            Self::NotNeeded => "NotNeeded",
        })
    }
}
