//! Routes signals from this node to other members of the cluster.
//!
//! A session is opened by the first signal that needs it, because opening all at the start would
//! take a thousand handshakes for each node that joins. The queue exists before the connection, so
//! it keeps the order, and no sender waits. Signals are not relayed by third nodes: their order,
//! and the effects of a loss, would depend on two sessions.
//!
//! A route is unused, waiting, in use, closing because it is idle, or lost. When a session is lost,
//! its open calls fail. Until that is done, the route accepts no signals. Otherwise a new call
//! could fail with the old ones, although the next session sends its request.
//!
//! Each call, monitor and link to another node has a session, and fails if that is lost. If a reply
//! handle is passed on to a third node, the caller's node connects to that node, or fails the call.
//!
//! Idle sessions are closed, because a seed would otherwise keep two sockets for each node that has
//! joined through it. The two nodes don't agree on that first, for which lanes would have to pause.
//! The search for idle sessions looks at all processes, at most once a minute, and the next message
//! waits for two handshakes. `docs/protocol.md` has the rules.

mod cluster_router;

pub(crate) use cluster_router::{ClusterRouter, Loss};
