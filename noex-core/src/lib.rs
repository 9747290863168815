//! The core of noex: processes, and the signals that they send to each other.
//!
//! This crate is part of `noex`. Programs depend on `noex`, not on this crate.
//!
//! A [`LocalNode`] is a running node. A [`process`] is a task with a mailbox and an entry in the
//! node's table. A message to a process of the same node is pushed into its mailbox without being
//! encoded. Messages to other nodes, links, monitors and exit requests are [`Signal`]s:
//! `LocalNode::send` delivers a signal if its target is on the same node, and passes it to the
//! [`Router`] otherwise.
//!
//! This crate deals with processes, signals, encodings, and which nodes are up. It uses no sockets,
//! and names no type of the crates above it. It reaches other nodes through the [`Router`], keyed
//! processes through a [`node::EntityTable`], and servers through an [`inspect::ProcessType`].
//!
//! Some mechanisms of the upper crates are here because they run inside a mailbox or a reply handle:
//! leases, kept mailboxes, the rules for an overload, the idle workers of a pool, and the held effects
//! of durable servers. So are the shutdown timeouts of all crates, which must fit together.
//!
//! # Terms
//!
//! - A *call* is a message that expects a reply. A *cast* is a message that does not.
//! - A *reply handle* ([`ReplyTo`]) answers one call. It can be sent to other processes and nodes.
//! - When a process exits, each process that is *linked* to it receives an *exit signal*. The
//!   receiver then exits as well, unless the reason is [`ExitReason::Normal`] or the receiver
//!   *traps exits*, which means that it receives exit signals as messages.
//! - A *monitor* notifies one process when another one exits.
//! - A *keyed* process is addressed by a key instead of a pid. A table finds or starts it.
//! - A *creation* ([`Creation`]) identifies one run of a node, from its start to its exit.
//! - A *session* is the connection over which two nodes exchange signals. It is opened when it is
//!   needed, so two nodes can be *up* for each other without a session.
//! - A *flood* is a gossip message that each node forwards to a few others, its *neighbours*, until
//!   it has reached all nodes.
//! - *OTP* is the standard library of Erlang, on which noex is based. Some comments name the
//!   counterpart in OTP.
//!
//! # Layers and reading order
//!
//! The modules form three layers, and import nothing from a higher one. `tests/tidy/layers.rs` checks
//! this, and lists the few exceptions.
//!
//! 1. *Containers*: locks, maps and sharded state.
//! 2. *Values*: IDs, exit reasons, [`CallError`], and the formats of values and keys.
//! 3. *Processes*: mailboxes, processes, calls and nodes, which all depend on each other. The modules
//!    after these cover reports for operators, tasks, the operating system, and the upper crates' needs.
//!
//! To read the code, start with [`id`], [`exit`] and [`signal`], then go on to [`mailbox`],
//! [`process`], [`call`] and [`node`].

// Containers.
mod sync;
#[doc(hidden)]
pub mod cores;
#[doc(hidden)]
#[expect(
    missing_debug_implementations,
    reason = "iterators and entries are never printed"
)]
pub mod sorted;

// Values.
pub mod id;
pub mod exit;
mod panic;
pub mod codec;
#[doc(hidden)]
pub mod key;

// Processes.
pub mod signal;
pub mod mailbox;
pub mod process;
pub mod call;
mod timer;
pub mod node;
pub mod router;
pub mod flow;

pub mod event;
#[doc(hidden)]
pub mod log;
#[doc(hidden)]
pub mod trace;
pub mod inspect;

pub mod task;
#[doc(hidden)]
pub mod runtime;
#[doc(hidden)]
pub mod yielding;
mod os;

mod hooks;
mod share;
#[cfg(feature = "testing")]
pub mod testing;
#[cfg(not(feature = "testing"))]
#[path = "no_testing.rs"]
mod testing;

pub use call::ReplyTo;
pub use call::{CallError, ReplyAddress, Retry};
pub use codec::{NodeLocal, Wire};
pub use event::{Event, EventKind};
pub use exit::{ExitReason, Panic, text_with_causes};
#[doc(hidden)]
pub use hooks::{effects, explorer, stop_budget, undecodable};
pub use id::{CallRef, Creation, MonitorRef, NodeId, NodeIdError, Pid, TimerRef};
pub use node::{LocalNode, NameError, NodeDownReason, Peer, PeerEvent, WeakNode};
#[doc(hidden)]
pub use os::{memory, setting, units};
pub use process::current_pid;
pub use router::{RouteError, Router};
pub use share::{Share, ShareError};
pub use signal::{Encoded, Signal, Target};
#[doc(inline)]
pub use trace::{TraceContext, TraceParent, TraceParentError, Traced, set_trace_propagator};
