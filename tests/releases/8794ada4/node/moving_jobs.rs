//! Release 0.1.4 has no shares, so its nodes can't be drained.

use std::error::Error;

pub(crate) async fn run(task: &str) -> Result<(), Box<dyn Error>> {
    Err(format!("this release lacks the task `{task}`").into())
}
