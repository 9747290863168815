//! Release 0.1.7 has neither `detect_late_aborts` nor `at_most_once`.

use std::error::Error;

pub(crate) async fn run(task: &str) -> Result<(), Box<dyn Error>> {
    Err(format!("this release lacks the task `{task}`").into())
}
