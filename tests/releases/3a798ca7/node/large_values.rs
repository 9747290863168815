//! Release 0.1.5 stores no value over 256 KiB.

use std::error::Error;

pub(crate) async fn run(task: &str) -> Result<(), Box<dyn Error>> {
    Err(format!("this release lacks the task `{task}`").into())
}
