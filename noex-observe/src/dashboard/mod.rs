//! The data of the dashboard and of `noex top`. The page itself is in `noex-observe/page/`.
//!
//! ```text
//! each node:     Census ──► Inventory ──► Report ──► History
//!                                           │           │
//!                                           ▼           ▼
//! serving node:  its own report, and those of other nodes ──► Moment ──► JSON
//! ```
//!
//! `docs/design/dashboard.md` explains the design.
//!
//! # Adding a view
//!
//! 1. Write `page/views/NAME.js`, and format it with Prettier. List it in `VIEWS` in `app.js`, and
//!    in `assets.rs`.
//! 2. If its data belongs in the history, add a list to `Report` and a variant to `View`. Fill the
//!    list in `recorder.rs`, and combine those of several nodes in `moment.rs`. The view reads
//!    `usePage().moment`.
//! 3. Otherwise add a route to `routes.rs`, before the layer `authorize`, and call `useQuery`. To
//!    reach other nodes, add a variant to `Request` in `server.rs`, and a function to `gather.rs`.

// What a node records.
mod report;
mod overload;
mod census;
mod names;
mod inventory;
mod joined_trees;
mod placement;
mod members;
mod calls;
mod events;
mod problems;
mod versions;
mod briefs;
mod comparison;
mod losses;
mod releases;
#[cfg(test)]
mod releases_tests;
mod history;
mod timeline;
mod job_history;
mod recording;
mod judge;
mod recorder;

// What a node does on request.
mod inspection;
mod action;
mod stored;
mod messages;
mod waiting;
mod entity;
mod clients;
mod share_order;
mod shares;
mod share_survey;
mod changes;
mod server;

// How the answers reach a client.
mod moment;
mod gather;
mod access;
mod assets;
mod routes;

pub use access::{Token, TokenError};
pub use versions::name_program;

pub(crate) use access::Access;
pub(crate) use census::Census;
pub(crate) use recorder::record;
pub(crate) use recording::Recording;
pub(crate) use releases::CanaryVerdict;
pub(crate) use routes::router;
pub(crate) use server::DashboardServer;
pub(crate) use versions::program_version;
