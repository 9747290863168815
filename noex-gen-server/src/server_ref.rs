//! `ServerRef`: a pid with the type of its server.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use noex_core::node::Ended;
use noex_core::process::{Process, is_across_test_network};
use noex_core::{ExitReason, LocalNode, Pid, ReplyTo};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{Call, CastError, CastWait, GenServer, Request, Stop};

/// A typed reference to a server. It is cheap to clone, and is serialized as the server's pid.
///
/// A reference does not keep its server alive. Calls to a server that has exited fail with
/// [`CallError::NoProcess`](noex_core::CallError::NoProcess). Dropping a reference does not stop
/// the server either; use [`StopOnDrop`](crate::StopOnDrop) for that.
///
/// # Examples
/// ```
/// use noex::prelude::*;
///
/// struct Counter(u64);
///
/// #[noex::server]
/// impl Counter {
///     fn init(start: u64) -> Self {
///         Self(start)
///     }
///
///     #[call]
///     fn get(&self) -> u64 {
///         self.0
///     }
///
///     #[cast]
///     fn add(&mut self, by: u64) {
///         self.0 += by;
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let _node = Node::start_local().await;
/// let counter: ServerRef<Counter> = Counter::start(40).await?;
/// counter.add(2)?;
/// assert_eq!(counter.get().await?, 42);
/// counter.stop().await?;
/// assert!(counter.add(1).is_err());
/// # Ok(())
/// # }
/// ```
pub struct ServerRef<S: GenServer> {
    pid: Pid,
    /// The process, if it runs on this node.
    process: Option<Arc<Process<Request<S>>>>,
}

impl<S: GenServer> ServerRef<S> {
    pub(crate) fn local(process: Arc<Process<Request<S>>>) -> Self {
        Self {
            pid: process.pid(),
            process: Some(process),
        }
    }

    /// Creates a reference to the server `pid`, which can be on any node. The type is not checked:
    /// if the server is not an `S`, calls fail with
    /// [`CallError::WrongServer`](noex_core::CallError::WrongServer).
    ///
    /// # Examples
    /// Group members, monitors and supervisors report plain pids. To call such a process, convert
    /// its pid to a typed reference:
    /// ```
    /// use noex::prelude::*;
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let pid: Pid = Agent::start(|| 42_u32).await?.pid();
    ///
    /// let agent = ServerRef::<Agent<u32>>::from_pid(pid);
    /// assert_eq!(agent.pid(), pid);
    /// assert_eq!(Agent::get(&agent, |number| *number).await?, 42);
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn from_pid(pid: Pid) -> Self {
        let node = LocalNode::current();
        Self {
            pid,
            process: node.and_then(|node| node.find(pid).ok()),
        }
    }

    /// Returns the pid of the server.
    ///
    /// # Examples
    /// See [`from_pid`](Self::from_pid).
    #[must_use]
    pub const fn pid(&self) -> Pid {
        self.pid
    }

    /// Calls the server; see [`GenServer::call`].
    ///
    /// # Examples
    /// `#[noex::server]` generates a method for each message. Use `call`, `cast` and `cast_wait` if
    /// you have the message as a value, or if you implement [`GenServer`] yourself. `Counter` is
    /// defined [above](ServerRef).
    /// ```
    /// use noex::prelude::*;
    /// # struct Counter(u64);
    /// # #[noex::server]
    /// # impl Counter {
    /// #     fn init(start: u64) -> Self { Self(start) }
    /// #     #[call] fn get(&self) -> u64 { self.0 }
    /// #     #[cast] fn add(&mut self, by: u64) { self.0 += by; }
    /// # }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let counter = Counter::start(0).await?;
    /// counter.cast(CounterCast::Add { by: 40 })?;
    /// counter.cast_wait(CounterCast::Add { by: 2 }).await?;
    /// assert_eq!(counter.call(CounterCall::Get).await?, 42);
    /// # Ok(())
    /// # }
    /// ```
    pub fn call<R, F>(&self, make: F) -> Call<S, R, &Self, F>
    where
        R: Send + 'static,
        F: FnOnce(ReplyTo<R>) -> S::Call,
    {
        S::call(self, make)
    }

    /// Sends a cast to the server; see [`GenServer::cast`].
    ///
    /// # Errors
    /// Returns [`CastError`] if the message was not queued.
    ///
    /// # Examples
    /// See [`call`](Self::call).
    pub fn cast(&self, message: S::Cast) -> Result<(), CastError<S::Cast>> {
        S::cast(self, message)
    }

    /// Sends a cast, waiting for room if the mailbox is full; see [`GenServer::cast_wait`].
    ///
    /// # Examples
    /// See [`call`](Self::call).
    pub fn cast_wait(&self, message: S::Cast) -> CastWait<S, &Self> {
        S::cast_wait(self, message)
    }

    /// Stops the server; see [`GenServer::stop`].
    pub fn stop(&self) -> Stop<S, &Self> {
        S::stop(self)
    }

    /// Waits until the server has exited, and returns its exit reason, like [`LocalNode::ended`].
    ///
    /// If the server has already exited, its exit reason is only available if this reference was
    /// created on the server's node while the server was still running.
    ///
    /// # Cancel safety
    /// Dropping the future does not affect the server.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let agent = Agent::start(|| 42_u32).await?;
    /// Agent::cast(&agent, |_| panic!("out of tea"))?;
    /// assert!(matches!(agent.ended().await, ExitReason::Panic(_)));
    /// # Ok(())
    /// # }
    /// ```
    pub fn ended(&self) -> Ended {
        match (self.process(), LocalNode::current()) {
            (Some(process), _) => process.ended(),
            (None, Some(node)) => node.ended(self.pid),
            (None, None) => Ended::known(ExitReason::NoConnection),
        }
    }

    /// Returns the process, if the running code may send to it directly.
    pub(crate) fn process(&self) -> Option<&Arc<Process<Request<S>>>> {
        self.known_process()
            .filter(|process| S::IS_LOCAL || !is_across_test_network(|| process.node()))
    }

    pub(crate) const fn known_process(&self) -> Option<&Arc<Process<Request<S>>>> {
        self.process.as_ref()
    }
}

impl<S: GenServer> Clone for ServerRef<S> {
    fn clone(&self) -> Self {
        Self {
            pid: self.pid,
            process: self.process.clone(),
        }
    }
}

impl<S: GenServer> PartialEq for ServerRef<S> {
    fn eq(&self, other: &Self) -> bool {
        self.pid == other.pid
    }
}

impl<S: GenServer> Eq for ServerRef<S> {}

impl<S: GenServer> Hash for ServerRef<S> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.pid.hash(state);
    }
}

impl<S: GenServer> From<ServerRef<S>> for Pid {
    fn from(server: ServerRef<S>) -> Self {
        server.pid
    }
}

impl<S: GenServer> From<&ServerRef<S>> for Pid {
    fn from(server: &ServerRef<S>) -> Self {
        server.pid
    }
}

impl<S: GenServer> fmt::Debug for ServerRef<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ServerRef({})", self.pid)
    }
}

impl<S: GenServer> Serialize for ServerRef<S> {
    fn serialize<Z: Serializer>(&self, serializer: Z) -> Result<Z::Ok, Z::Error> {
        self.pid.serialize(serializer)
    }
}

impl<'de, S: GenServer> Deserialize<'de> for ServerRef<S> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Pid::deserialize(deserializer).map(Self::from_pid)
    }
}
