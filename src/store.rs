//! State that survives crashes and restarts.
//!
//! A server declared with `#[noex::server(durable, protocol = "…")]` keeps its state in its node's
//! *store*. The server's replies and casts are sent only after the state has been stored. Once a
//! reply has confirmed a change, that change survives even if every node crashes.
//!
//! | store | Cargo feature | use for |
//! |---|---|---|
//! | `NOEX_STORE=file:data.redb` | `store` | one node |
//! | `NOEX_STORE=postgres://user@host/database` | `postgres` | a cluster |
//!
//! [`#[noex::main]`](crate::main) reads `NOEX_STORE`. If you don't use the macro, call
//! `Node::open_store`. See [State that survives](crate::guide::state_that_survives) for details.
//!
//! # Examples
//! ```
//! use std::time::Duration;
//!
//! use noex::prelude::*;
//!
//! #[derive(Serialize, Deserialize)]
//! struct Cart {
//!     items: Vec<String>,
//! }
//!
//! #[noex::server(entity, durable, protocol = "cart")]
//! impl Cart {
//!     fn init(_customer: String) -> Self {
//!         Self { items: Vec::new() }
//!     }
//!
//!     #[call]
//!     fn add(&mut self, item: String, cx: &mut Context<Self>) -> usize {
//!         cx.schedule("expiry", Duration::from_hours(24)).expire();
//!         self.items.push(item);
//!         self.items.len()
//!     }
//!
//!     #[cast]
//!     fn expire(&self, cx: &mut Context<Self>) {
//!         cx.delete_state();
//!     }
//! }
//!
//! // Without `#[noex::main]`, open the store before you start any durable server.
//! async fn start_node() -> Result<Node, Box<dyn std::error::Error>> {
//!     let node = Node::start_local().await;
//!     node.open_store("file:data.redb").await?;
//!     Ok(node)
//! }
//! ```
//!
//! # Large values
//! A message, a log entry, or a job's arguments, step value or result counts as *large* above
//! 256 KiB. As a rough guide, expect a node to use about 500 MiB if it runs jobs with 64 MiB of
//! arguments in total, and also continuously stores 2 MiB values or handles a backlog of them.
//!
//! - **Job arguments:** Once the large arguments of a function's running jobs add up to 64 MiB, its
//!   other jobs wait. If the function has [eight queues](crate::job#where-jobs-run), each gets
//!   8 MiB, even if the others have room. If you set `limit` or `limit_per_node`, your limit
//!   applies instead.
//! - **Steps and results:** The values of a running job's steps stay in memory, including those of
//!   earlier attempts. Their size doesn't affect how many jobs run, so set a `limit` or
//!   `limit_per_node` that fits your memory.
//! - **Messages:** A server keeps a message in memory until it has handled it, so allow extra
//!   memory for servers with a slow `init` or handler. If you send large messages to many entities,
//!   they all start and load their messages at the same time. `NOEX_MEMORY_LIMIT` bounds their
//!   memory use.
//! - **Logs:** A read returns as many entries as you ask for, so with 2 MiB entries,
//!   `log.after(0, 100)` uses 200 MiB. A follower buffers up to 1 MiB, plus one more entry. A large
//!   entry takes an extra round trip to arrive, because the follower fetches it from the store.
//!
//! Large arguments make retries expensive. A durable message is rewritten in the store before each
//! retry. At most 16 servers on a node rewrite large messages at a time, and a server that waits
//! for its turn still answers calls, but its durable messages and timers are delayed. A job's
//! arguments are rewritten whenever an attempt starts or fails, and at most once a minute when it
//! stores steps.
//!
//! A node writes commits in batches of up to 3 MiB, plus at most one commit. After a batch with a
//! large commit, it writes a batch of only small ones, so a small commit doesn't wait for a whole
//! backlog of large ones.
//!
//! `noex store show --all` and the dashboard's entity page cut off a list of jobs or messages once
//! its large items add up to 8 MiB. `noex store jobs` and `noex store messages` list them all.

pub use noex_durable::{
    Backlog, CheckReport, FailedState, JobControl, JobInfo, JobOutcome, JobScope, JobSetting,
    JobSpan, JobSummary, MessageFilter, MessageSource, MessageStatus, ParkedMessage,
    PreparedMessage, RefreshReport, Repair, ServerId, StateInfo, StateKey, Store, StoreStats,
    WaitingMessage,
};
pub use noex_gen_server::{
    Alarm, Delivery, Due, Durable, Follow, HasLog, HasView, Log, LogError, Recipient, StoreError,
};

#[doc(inline)]
pub use crate::__register_durable as register_durable;
