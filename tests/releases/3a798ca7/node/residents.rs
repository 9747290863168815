//! A queue of release 0.1.5 leaves no attempt behind when it moves.

use std::error::Error;

pub(crate) async fn run(task: &str) -> Result<(), Box<dyn Error>> {
    Err(format!("this release lacks the task `{task}`").into())
}
