//! The data of the dashboard and of `noex top`. The page itself is in `noex-observe/page/`.
//!
//! ```text
//! each node:     Census ──► Inventory ──► Report ──► History
//!                                           │           │
//!                                           ▼           ▼
//! serving node:  its own report, and those of other nodes ──► Moment ──► JSON
//! ```
//!
//! Each module imports only those before it. `docs/design/observing.md` explains the design.
//!
//! # Adding a view
//!
//! 1. Write `page/views/NAME.js`, and format it with Prettier. List it in `VIEWS` in `app.js`, and
//!    in `api/assets.rs`.
//! 2. If its data belongs in the history, add a list to `Report` and a variant to `View`. Fill the
//!    list in `recorder.rs`, and combine those of several nodes in `api/moment.rs`. The view reads
//!    `usePage().moment`.
//! 3. Otherwise add a route to `api/routes.rs`, before the layer `authorize`, and call `useQuery`.
//!    If it reads the store, it belongs in `store_routes`.
//!    To reach other nodes, add a variant to `Request` in `server.rs`, and a function to
//!    `api/gather.rs`.

mod report;
mod recording;
mod verdict;
mod problems;
mod requests;
mod server;
mod recorder;
mod api;

pub use api::{Token, TokenError};
pub use report::versions::name_program;

pub(crate) use api::{Access, print_link, router, store_router};
pub(crate) use recorder::record;
pub(crate) use recording::Recording;
pub(crate) use report::census::Census;
pub(crate) use report::versions::program_version;
pub(crate) use server::DashboardServer;
pub(crate) use verdict::releases::CanaryVerdict;
