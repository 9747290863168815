//! A stub that plays the catalog. Replace it with the client of your service or your database.

use std::io;
use std::time::Duration;

#[derive(Clone)]
pub(crate) struct Catalog;

impl Catalog {
    /// Creates or replaces an item, so a repeat does no harm. The inner error is a refusal.
    pub(crate) async fn put(&self, item: u64) -> io::Result<Result<(), String>> {
        tokio::time::sleep(Duration::from_millis(100)).await;
        if rand::random_ratio(1, 200) {
            return Err(io::Error::other("the catalog is busy"));
        }
        if item.is_multiple_of(97) {
            return Ok(Err("the price is missing".into()));
        }
        Ok(Ok(()))
    }
}
