//! Identifiers of nodes, runs of nodes, processes, keys, monitors, calls and timers.

mod node_id;
mod pid;
mod keyed_id;

pub use keyed_id::{EncodedKey, KeyedId};
pub use node_id::{NodeId, NodeIdError};
pub use pid::Creation;
pub use pid::Pid;
pub use pid::{CallRef, MonitorRef, TimerRef};
