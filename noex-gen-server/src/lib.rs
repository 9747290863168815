//! The `GenServer` trait: servers that handle typed calls and casts, from this node or another one.
//!
//! This crate is part of `noex`. Programs depend on `noex`, not on this crate.
//!
//! ```text
//!   client                                server
//!   GenServer::start(args)          ──►   init, then handle_continue
//!   GenServer::call(to, Call::Get)  ──►   handle_call, replies through its ReplyTo
//!   GenServer::cast(to, Cast::Add)  ──►   handle_cast
//!   a Down, an Exit, a node event   ──►   handle_info
//!   its own timers                  ──►   handle_cast, handle_info
//!   an event in its own state       ──►   HasEvents::handle_event
//!   GenServer::stop(to)             ──►   terminate
//! ```
//!
//! The trait corresponds to `gen_server` in OTP, the standard library of Erlang. This crate also
//! contains [`state_machine`] for servers that handle events differently in each state, [`Agent`]
//! for simple shared state, [`task`] for work that produces a value, and [`blocking`] for servers
//! that block and for callers outside of the runtime.
//!
//! This crate deals with processes, mailboxes, replies and encodings. It is independent of the rest
//! of noex, which plugs in through traits:
//!
//! | it does not know | it sees |
//! |---|---|
//! | sockets, sessions and membership | whether the node of a pid is up |
//! | the registry | a [`Name`] to start a server under, and a [`Dest`] to send to |
//! | supervisors, and where children and entities run | a parent, the name of an item, and a table that holds requests |
//! | how states are stored, and which node may write them | the traits `Durability` and `Keeper` in `durable` |

// A program can hold the types of the single files, and so use them as parameters of its servers and
// protocols. Their paths are then part of wire IDs and metric labels, so these files must not move.
mod server;
mod server_ref;
mod at;
mod dest;
mod stop_on_drop;
mod own_events;
mod error;
mod http_status;
mod inspect;
mod agent;

mod lifecycle;
mod run;
mod context;
mod wake_queue;
mod calls;
#[doc(hidden)]
pub mod detailed;
mod casts;
mod protocols;
mod remote_watch;
mod adapted;
pub mod state_machine;
pub mod task;
pub mod blocking;

mod hosting;
#[doc(hidden)]
pub mod versions;
#[doc(hidden)]
pub mod durable;
#[doc(hidden)]
pub mod connections;

#[doc(hidden)]
pub use calls::open_calls;
pub use calls::stats as call_stats;
#[doc(hidden)]
pub use hosting::{entity, holding_address, mail, moving, placed_types};
#[doc(hidden)]
pub use lifecycle::ending;
#[doc(hidden)]
pub use run::warnings;

pub use adapted::{Adapted, AdaptedCall, AdaptedCaller, AdaptedCastWait};
pub use agent::{Agent, AgentCall, AgentInit, AgentWork};
pub use at::At;
pub use calls::enveloped::{CallIfExists, CallOnce, Until};
pub use calls::{Call, CallMany, CallManyOutcome, QueuedCall};
pub use casts::CastWait;
#[doc(inline)]
pub use connections::{Connect, Connection, ConnectionEnd, HasConnections};
pub use context::key::HasKey;
pub use context::server_context::Context;
pub use dest::Whereis;
pub use dest::{Address, Dest, HolderChange};
#[doc(inline)]
pub use detailed::{CallFailure, Detailed};
#[doc(inline)]
pub use durable::{
    Alarm, Delivery, Due, Durable, Every, EveryError, Follow, HasLog, HasView, Log, LogError,
    Recipient, StoreError,
};
pub use error::{CastError, StartError};
pub use http_status::HttpStatus;
pub use inspect::Inspect;
pub use lifecycle::start::{Name, Start};
pub use lifecycle::stop::Stop;
pub use noex_core::{CallError, ReplyTo, Retry, TimerRef};
pub use own_events::{HasEvents, OwnEvents};
pub use protocols::{Accepted, Accepts, Protocol, ProtocolCall, ProtocolCastWait, ProtocolRef};
pub use run::request::{Request, TracedRequest};
pub use server::Flow;
pub use server::GenServer;
pub use server_ref::ServerRef;
pub use stop_on_drop::StopOnDrop;
#[doc(inline)]
pub use versions::{Migration, StateCodec};
