//! Release 0.1.1 has no jobs.

use std::error::Error;

pub(crate) use {refuse as begin_long, refuse as find_long_parked, refuse as finish_long};
pub(crate) use {refuse as check, refuse as finish_filed, refuse as write};

pub(crate) async fn refuse() -> Result<(), Box<dyn Error>> {
    Err("this release lacks the task".into())
}
