//! The building blocks that `noex-placement` uses for its distributed supervisor, and the figures
//! that `noex-observe` reads. `noex` does not re-export them.

pub use crate::exit_causes::{ExitCause, ExitCauses};
pub use crate::machine_timer::{MachineTimer, Tick};
pub use crate::outages::{DownChild, Failure, Outages, STREAK_MEMORY, down_children, last_error};
pub use crate::outages::{SlowStart, slow_starts, watch_start};
pub use crate::schedule::Schedule;
pub use crate::stop_child::{stop_child_with, stop_children};
pub use crate::subtree::{Root, Subtree, WorkerKey};
pub use crate::supervisor::child_spec::{Movable, PlacedSpec};
pub use crate::supervisor::has_given_up;
pub use crate::supervisor::pool_backlog::{PoolBacklog, pool_backlogs};
pub use crate::supervisor::remote_child::Blocked;
pub use crate::supervisor::taken_name::{FailedStart, TakenName};
pub use crate::tasks::Tasks;
