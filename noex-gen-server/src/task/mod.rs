//! Tasks: processes that compute one value and exit.

mod stream;
mod task_ref;
mod output;
mod own_tasks;
mod result;
mod attached;

pub use output::TaskOutput;
pub use stream::TaskStream;
pub use stream::{await_many, yield_many};
pub use task_ref::{Task, TaskRef};

pub(crate) use attached::StreamItem;
pub(crate) use own_tasks::OwnTasks;
pub(crate) use result::TaskResult;
