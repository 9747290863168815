//! Health checks, metrics, and a view into running nodes.
//! <span class="stab portability">Requires the `observe` feature</span>
//!
//! Under [`#[noex::main]`](crate::main), set `NOEX_HTTP=9464` to serve `/livez`, `/readyz`,
//! `/metrics` and the dashboard. To do this from code, start with
//! [`Node::observer`](crate::Node::observer).
//!
//! # Examples
//! ```
//! use noex::observe::SortBy;
//! use noex::prelude::*;
//!
//! # #[tokio::main] async fn main() -> Result<(), CallError> {
//! let node = Node::start_local().await;
//! let view = node.observer().await.local();
//! for row in view.processes(SortBy::Mailbox, 0..10).await?.rows {
//!     println!("{:?}: {} messages wait", row.names, row.process.mailbox.len);
//! }
//! # Ok(())
//! # }
//! ```
//!
//! # How a canary is judged
//! `noex status` gives one of these reasons for a canary that is worse. "More" means over twice the
//! rate on the ordinary nodes, plus a margin for random variation.
//!
//! | reason | the canary |
//! |---|---|
//! | `failures` | has more processes of one type that exit with a panic or an error, or more failed messages and timers |
//! | `hangs` | has more stuck handlers of one type. A stuck handler counts every 5 s, except while the store is slow or unavailable. |
//! | `slow` | has more calls to one server type that time out in a mailbox, or are rejected because of overload, except while its store is slow or unavailable |
//! | `jobs` | has more failed attempts of one job function. A canary only runs jobs if the function is new, or if the ordinary nodes are drained. |
//! | `undecodable` | sent a message, reply or job that the ordinary nodes can't decode, or vice versa. One is enough, unless the ordinary nodes have the same problem among themselves. |
//! | `crash` | aborted or was killed |
//! | `exit` | exited without a signal, for example because `main` returned |
//! | `freeze` | stopped sending heartbeats, while all ordinary nodes kept sending theirs. This shows after about 20 s. |
//!
//! The table of `noex status` and the dashboard has these columns:
//!
//! | column | counts | metric |
//! |---|---|---|
//! | `SLOTS` | each node's highest slot count among its entity types, summed over the nodes; the sum can exceed 1,024 | |
//! | `MESSAGES` | messages handled by your servers, and job attempts | `noex_handled_messages_total` |
//! | `FAILURES` | your processes that exit with a panic or an error, even during startup; handlers that run for more than 5 s; messages that can't be decoded or encoded; failed attempts of durable messages, timers and jobs | `noex_failures_total` |
//!
//! In the `FAILURES` column, a failure belongs to the node where the code ran. A timer that crashes
//! its server counts twice: once for the timer, and once for the server. `Err` replies don't count,
//! and neither do process exits caused by a store outage.
//!
//! A few entities with bad data, or one hot key, can make even a good canary look bad. These rules
//! prevent false alarms:
//!
//! - Failures of servers, unlike those of jobs, only count if a clearly higher percentage of keys
//!   fail on the canary, or if its failure rate is more than double the ordinary nodes' peak of the
//!   past day.
//! - Timed-out and rejected calls only count above 0.1 % of the canary's messages. For entities,
//!   they must also affect at least four keys, and a clearly higher percentage of keys than on the
//!   ordinary nodes. Above a share of 50 %, they must affect more keys than at the ordinary nodes'
//!   peak.
//! - At a share of 100 %, noex can't tell a bad release from an outage of an external service.
//!   Failures of entities, and timed-out and rejected calls, then only count from about 20 % of the
//!   messages.
//!
//! In a cluster of more than 24 nodes, the versions are compared on a sample of the nodes. Setting
//! the share to `0%` clears the verdict, although `noex status` can still report failed calls for
//! up to 10 s.
//!
//! # Setting a share over HTTP
//! `POST /api/share` sets a share, and `GET /api/share` reads it. Both select nodes by `version` or
//! `node`. A rejected request returns status 422, with the reason as text. Otherwise the response
//! lists each node's `id` and `name`, with either an `error` or these fields:
//!
//! - `share`, and the previous share as `before`.
//! - `lacks_ordinary_nodes`: true if `noex share` would warn `no ordinary node is left`.
//! - `holdings` and `singletons`: the node's work and its singletons, which `--wait` prints.
//!
//! `GET /api/shares?version=1.5.0` lists all nodes with their `id`, `name`, last known `share`,
//! `has_version` and `state`. The state is `up`, `away` for a frozen node, or `ended`. Unknown
//! values are `null`.
//!
//! These routes need the header `Authorization: Bearer TOKEN`. For example,
//! `POST /api/share?share=1%25&version=1.5.0` gives a version 1 % of the keys.
//!
//! # The fields of `noex status --json`
//! The command prints one object:
//!
//! | field | contents |
//! |---|---|
//! | `time`, `served_by` | when the data was collected, in milliseconds since 1970, and the node that answered |
//! | `figures` | the cluster totals |
//! | `problems` | the problems; a long list is truncated |
//! | `more_problems` | the number of omitted problems |
//! | `nodes` | an object for each node, with its `share` |
//! | `releases` | for each version and share: `program`, `share`, `nodes`, `slots`, `messages`, `failures`, `is_worse`, `is_judged`, and `findings`, each with a `reason` and a `text` |
//!
//! # Stopping a process in the dashboard
//! The buttons of a process depend on what supervises it:
//!
//! | the process is | Stop | Restart |
//! |---|---|---|
//! | a child of a `Supervisor` | it stays stopped until you press *Start* in the tree | stops and starts it; refused for a temporary child |
//! | a child of a `DynamicSupervisor` | removes it | kills it; its restart policy applies |
//! | a child of a `DistributedSupervisor` | asks it to stop; its restart policy applies. To remove a dynamic child, terminate it | kills it; its restart policy applies |
//! | an entity | asks it to stop; the next message starts it | kills it; it starts again with the next message, or automatically if it is durable and has plain timers, tasks, streams or clients |
//! | not supervised | asks it to stop | refused |
//!
//! A killed process does not run `#[terminate]`, and only a durable server keeps its state. noex's
//! internal processes and an application's root supervisor can only be traced. Internal processes,
//! such as job queues, are hidden unless they have a problem or you select *Show noex's own*.
//!
//! # Problems
//! A job function is reported in these cases:
//!
//! | the jobs | condition |
//! |---|---|
//! | fail | Most jobs, and at least three, have been failing for 15 s. `Failure::after` counts as a failure. A hanging request only fails after the function's `timeout`. |
//! | are paused | The function is paused, and jobs are due or wait for a retry. It then does not count as failing. |
//! | give up | Either the last three jobs gave up, or the last job and most jobs of the past hour did. The problem clears when a job succeeds, or after an hour. Discarded jobs don't count. |
//!
//! The Prometheus alert `NoexJobsGiveUp` fires if more than 5 % of the jobs in the last 15 minutes
//! gave up. For this alert, a job that an operator discarded counts as having given up.
//!
//! An overload is reported as one of these problems:
//!
//! | problem | event | cause | clears |
//! |---|---|---|---|
//! | *product/tea is overloaded* | `server_overloaded` | One server or key on the node is rejecting calls. | 20 s after the last rejection |
//! | *n1 is overloaded* | `server_overloaded` | Several servers or keys are rejecting calls. The text names the one with the most rejections. | when only one is left |
//! | *The store is slow for n1* | `store_slow` | The node is throttling its store requests, or servers have waited 2 s for the store. | 2 minutes after the last event, once no server is waiting |
//! | *n1 is low on memory* | `memory_low` | Memory is nearly full on a node without a strict memory limit, or the limit can't free enough. | 2 minutes after the last event |
//!
//! An overloaded server's long mailbox, and its callers' `Full` and `Timeout` errors, are merged
//! into one problem. A stuck or suspended server, other errors, and calls through a shared protocol
//! are listed separately.
//!
//! # Limits of the dashboard
//! - **History.** A node records a snapshot every 10 s, and whenever a problem starts or clears.
//!   Older snapshots are thinned out, so that a day fits in 16 MiB. The history contains no states
//!   or messages, so the *Store* and *Jobs* tabs always show the present. For a node that has
//!   exited, the processes, trees, calls and events cover about its last five minutes, and end up
//!   to 15 s before a crash.
//! - **Large clusters.** The dashboard shows the status of every node, but fetches detailed lists
//!   from at most 24: the selected node, nodes with a problem or a share, and the serving node's
//!   gossip neighbours. A problem can take up to half a minute to appear. A node with a million
//!   processes refreshes its lists about every 20 s.
//! - **Figures.** A process's memory excludes the state's heap allocations, and p50 and p99 are
//!   estimated from histogram buckets. A node shows the state formats of up to 64 server types,
//!   where `writes 1` means `#[migrate(to = 1)]`.
//! - **A node without a store** shows the store of another node. To change something there, open
//!   that node's dashboard.
//!
//! # Traces and spans
//! So that no trace lasts forever, each chain of messages has a budget of 64 points. A timer costs
//! 16 points, a call costs nothing, and any other hop costs 1. A long-running task leaves its trace
//! after an hour.
//!
//! A node that exports no spans forwards the trace unchanged. A call that never reaches a handler
//! has no span, so log its error in the caller.
//!
//! In a sampled trace, a handler's span has these fields, whichever `tracing` subscriber you use.
//! The span has the `error` level, so it stays enabled whichever level you log at.
//!
//! | field | value |
//! |---|---|
//! | `server`, `key` | the server type and the entity key |
//! | `kind` | `call`, `cast`, `timer`, `durable`, `continue` or `task`; `job` for a job attempt, and `step` for a job step |
//! | `message_name` | the call's method, or the cast's variant |
//! | `mailbox_wait_us` | how long a call or cast waited in the mailbox, in microseconds |
//! | `commit_wait_us` | how long a durable server waited for the commit after the handler returned; the span includes this time |
//! | `otel.kind` | only with a propagator: `server` for a call; `consumer` for a cast, durable message or job attempt; otherwise `internal` |
//! | `otel.status_description` | the error status after a panic, an exit with an error, or an unconfirmed commit |
//!
//! A job attempt's span, such as `order.checkout`, is a child of the handler that started the job.
//! Its children are the steps that the attempt runs, and the `then` handler.
//!
//! If a server was started in a span, its handlers' log lines have the fields of both spans. In an
//! exported trace, the handler's parent is still the caller, and only the messages that the server
//! sends outside of a request belong to the trace of the server's span.
//!
//! With a propagator, an HTTP request's span has a name such as `POST /orders/{number}`.

pub use noex_observe::{
    AddressError, Event, EventKind, NodeView, Observer, Page, ProcessDetail, ProcessRow, Session,
    SortBy, Token, TokenError, TraceContext, TraceParent, TraceParentError, TreeRow, parse_address,
    set_trace_propagator, trace_request, trace_trusted_request,
};
