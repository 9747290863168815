//! Release 0.1.3 has no presence.

use std::error::Error;

pub(crate) async fn serve() -> Result<(), Box<dyn Error>> {
    Err("this release has no presence".into())
}
