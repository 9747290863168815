//! Short forms for listening, publishing and reading.

use std::time::Duration;

use futures_util::{Stream, StreamExt};
use noex::prelude::*;
use noex::registry::Listener;
use noex::testing::TestCluster;
use noex_core::Wire;
use tokio::time::timeout;

pub(crate) const NEWS: Group<&str> = Group("news");
pub(crate) const SECOND: Duration = Duration::from_secs(1);
pub(crate) const MIB: usize = 1 << 20;

/// A number, and a text that gives the value its size.
pub(crate) type Large = (u32, String);

pub(crate) fn large(number: u32, size: usize) -> Large {
    (number, "x".repeat(size))
}

pub(crate) async fn listen<T: Wire + Clone>(net: &TestCluster, on: &str) -> Listener<T> {
    net.run_on(on, NEWS.listen()).await.unwrap()
}

pub(crate) fn publish<T: Wire + Clone>(net: &TestCluster, on: &str, value: &T) {
    let _current = net.node(on).enter();
    NEWS.publish(value);
}

/// Reads until the stream ends, or has been silent for two seconds.
pub(crate) async fn read_all<S: Stream + Unpin>(stream: &mut S) -> Vec<S::Item> {
    let mut items = Vec::new();
    while let Ok(Some(item)) = timeout(2 * SECOND, stream.next()).await {
        items.push(item);
    }
    items
}
