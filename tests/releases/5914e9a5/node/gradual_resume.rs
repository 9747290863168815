//! Release 0.1.3 has no gradual resume.

use std::error::Error;

pub(crate) async fn write() -> Result<(), Box<dyn Error>> {
    Err("this release has no gradual resume".into())
}
