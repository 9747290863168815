//! `Supervisor` and its variants, which keep their children running.

pub(crate) mod taken_name;
pub(crate) mod child_spec;
mod failed_nodes;
pub(crate) mod remote_child;
mod attempts;
mod children;
mod machine;
mod limits;
mod lost_node;
mod giving_up;
mod nested_start;
mod kept_child;
mod notices;
mod termination;
mod shell;
mod server;
mod error;
mod dynamic;
mod partition;
mod least_busy;
mod next_free;
mod pool_queue;
pub(crate) mod pool_backlog;
mod task_supervisor;

#[cfg(test)]
mod tests;

pub use child_spec::{ChildKind, ChildSpec};
pub use children::{ChildCounts, ChildInfo, ChildState};
pub use dynamic::{
    DynamicSupervisor, DynamicSupervisorArgs, DynamicSupervisorBuilder, DynamicSupervisorCall,
    DynamicSupervisorClient,
};
pub use error::{DeleteChildError, RestartChildError, StartChildError, TerminateChildError};
pub use next_free::NextFree;
pub use partition::{Partition, PartitionSupervisor};
pub use server::SupervisorBuilder;
pub use server::{Supervisor, SupervisorArgs};
pub use server::{SupervisorCall, SupervisorClient};
pub use task_supervisor::{SpawnTask, TaskSupervisor};

pub(crate) use child_spec::ChildId;
pub use giving_up::has_given_up;
