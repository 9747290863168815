//! The names of earlier releases, which the documentation no longer shows. Programs that use them
//! keep compiling. Rust can't deprecate a re-export, so only the aliases and wrappers warn.
//!
//! A name that kept its spelling must be a re-export, not an alias. Otherwise it would be ambiguous
//! in a program that imports both `noex::*` and `noex::prelude::*`. Each re-export needs its own
//! `#[doc(hidden)]`: rustdoc shows the items of other crates in spite of the one on this module.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

#[cfg(feature = "cluster")]
#[doc(hidden)]
pub use crate::cluster::{
    Advertise, BindError, Cluster, ClusterEvent, ConfigError, Discovery, DiscoveryError, Dns,
    Events, Jitter, Missed, NodeInfo, NodeStatus, Preset, Secret, SecretError, Snapshot,
    StaticList, Status,
};
// An alias could not be used as a constructor or a pattern.
#[doc(hidden)]
pub use crate::gen_server::NodeLocal as Local;
#[doc(hidden)]
pub use crate::gen_server::{
    Accepted, Accepts, Address, At, Call, CallMany, CastWait, Deadlock, Deadlocks, Inspect,
    LocalCall, Protocol, ProtocolCall, ProtocolRef, SkippedCalls, Start, Stop,
};
#[doc(hidden)]
pub use crate::process::{
    Creation, Down, Exit, Incoming, LocalNode, MonitorRef, NameError, NodeDownReason, NodeId,
    NodeIdError, Overflow, Panic, Peer, PeerEvent, Process, Receiver, SpawnOptions, TimerRef,
    current_pid,
};
#[doc(hidden)]
pub use crate::registry::{GroupEvent, Registry};
#[doc(hidden)]
pub use crate::supervisor::{
    Application, ApplicationError, ApplicationServer, AutoShutdown, ChildInfo, ChildState,
    DistributedSupervisorClient, DynamicSupervisorClient, PartitionSupervisor, RestartDelay,
    Shutdown, Strategy, SupervisorClient, register_server,
};
use crate::{CallError, CastError, GenServer, Pid, ReplyTo, Wire, gen_server};

/// The old name of [`BindError`].
#[cfg(feature = "cluster")]
#[deprecated(note = "use `noex::cluster::BindError`")]
pub type NodeError = BindError;

/// The old name of [`gen_server::DeadlockedProcess`].
#[deprecated(note = "use `noex::gen_server::DeadlockedProcess`")]
pub type Stuck = gen_server::DeadlockedProcess;

/// The old name of [`gen_server::CallManyOutcome`], for calls to pids.
#[deprecated(note = "use `noex::gen_server::CallManyOutcome<Pid, R>`")]
pub type Answers<R> = gen_server::CallManyOutcome<Pid, R>;

/// A cast that [`GenServer::cast_many`] could not send to a pid.
#[deprecated(note = "use `(Pid, CastError<C>)`")]
pub type Refused<C> = (Pid, CastError<C>);

// The next three traits only work as bounds. If they were re-exports, `use noex::*` would bring
// their methods into scope, and a call named `order` or `register` would become ambiguous.

/// A bound that is equal to [`gen_server::Dest`].
#[deprecated(note = "use `noex::gen_server::Dest`; only that trait can be implemented")]
#[doc(hidden)]
pub trait Dest<S: GenServer>: gen_server::Dest<S> {}

#[expect(deprecated, reason = "this defines the old name")]
impl<S: GenServer, T: gen_server::Dest<S> + ?Sized> Dest<S> for T {}

/// A bound that is equal to [`gen_server::Name`].
#[deprecated(note = "use `noex::gen_server::Name`; only that trait can be implemented")]
#[doc(hidden)]
pub trait Name: gen_server::Name {}

#[expect(deprecated, reason = "this defines the old name")]
impl<T: gen_server::Name + ?Sized> Name for T {}

/// A bound that is equal to [`gen_server::Whereis`].
#[deprecated(note = "use `noex::gen_server::Whereis`; only that trait can be implemented")]
#[doc(hidden)]
pub trait Whereis: gen_server::Whereis {}

#[expect(deprecated, reason = "this defines the old name")]
impl<T: gen_server::Whereis + ?Sized> Whereis for T {}

/// The old name of [`shutdown_signal`](crate::shutdown_signal).
#[deprecated(note = "use `noex::shutdown_signal`")]
pub async fn until_stopped() {
    crate::shutdown_signal().await;
}

/// Calls all servers in `to` at once, and returns each address with its result, in their order.
#[deprecated(note = "use `GenServer::call_many(to, make).timeout(timeout)`")]
pub async fn multi_call<S, R, D, F>(
    to: impl IntoIterator<Item = D>,
    make: F,
    timeout: Duration,
) -> Vec<(D, Result<R, CallError>)>
where
    S: GenServer,
    R: Wire,
    D: gen_server::Dest<S> + Clone,
    F: Fn(ReplyTo<R>) -> S::Call,
{
    // `call_many` separates the replies from the failures, which loses their common order.
    let call = |to: D| (to.clone(), S::call(to, &make).timeout(timeout), None);
    let mut calls: Vec<_> = to.into_iter().map(call).collect();

    poll_fn(|cx| {
        let mut done = Poll::Ready(());
        for (_, call, result) in calls.iter_mut().filter(|(.., result)| result.is_none()) {
            match Pin::new(call).poll(cx) {
                Poll::Ready(ready) => *result = Some(ready),
                Poll::Pending => done = Poll::Pending,
            }
        }
        done
    })
    .await;

    calls
        .into_iter()
        .filter_map(|(to, _, result)| Some((to, result?)))
        .collect()
}

/// The old module of distributed supervisors. They are now in [`supervisor`](crate::supervisor).
pub mod distributed {
    #[doc(hidden)]
    pub use noex_placement::{
        DistributedSupervisor, DistributedSupervisorArgs, DistributedSupervisorBuilder,
        DistributedSupervisorCall, DistributedSupervisorClient,
    };

    /// The old name of [`DistributedChildInfo`](crate::supervisor::DistributedChildInfo).
    #[deprecated(note = "use `noex::supervisor::DistributedChildInfo`")]
    pub type RemoteChildInfo = crate::supervisor::DistributedChildInfo;
}

/// The old names in [`supervisor`](crate::supervisor).
pub(crate) mod in_supervisor {
    #[doc(hidden)]
    pub use noex_supervisor::supervisor::{
        DynamicSupervisorArgs, DynamicSupervisorCall, SupervisorArgs, SupervisorCall,
    };
}
