//! Release 0.1.1 has no jobs, so its load has none.

use std::error::Error;

pub(crate) async fn host() -> Result<(), Box<dyn Error>> {
    Ok(())
}

pub(crate) async fn call() {}
