//! Identifiers of nodes, runs of nodes, processes, entities, monitors, calls and timers.

mod node_id;
mod pid;
mod entity_id;

pub use entity_id::{EncodedKey, EntityId};
pub use node_id::{NodeId, NodeIdError};
pub use pid::Creation;
pub use pid::Pid;
pub use pid::{CallRef, MonitorRef, TimerRef};
