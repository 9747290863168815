//! Release 0.1.0 has neither calls with an id nor durable messages, so its load has none.

use std::error::Error;

pub(crate) async fn host() -> Result<(), Box<dyn Error>> {
    Ok(())
}

pub(crate) async fn call() {}
