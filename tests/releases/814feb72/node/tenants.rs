//! Release 0.1.2 has no turns, controls, series of steps, summaries or derived ids.

use std::error::Error;

pub(crate) async fn run(task: &str) -> Result<(), Box<dyn Error>> {
    Err(format!("this release lacks the task `{task}`").into())
}
