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
