//! Release 0.1.0 has no auxiliary rows, and so none of their tasks.

use std::error::Error;

pub(crate) async fn run(task: &str) -> Result<(), Box<dyn Error>> {
    Err(format!("there is no task `{task}`").into())
}
