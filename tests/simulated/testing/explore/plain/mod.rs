//! Programs of plain servers. Each has one mistake if `World::is_wrong`.

pub(crate) mod supervision;
pub(crate) mod moves;
pub(crate) mod order;
pub(crate) mod names;

use std::time::Duration;

use noex::gen_server::Start;
use noex::prelude::*;
use tokio::time::sleep;

pub(crate) const MOMENT: Duration = Duration::from_millis(100);

/// Supervises one server. With a `Global` name, the other hosts stand by.
pub(crate) async fn supervise<S: GenServer>(start: impl Fn() -> Start<S> + Send + Sync + 'static) {
    let root = Supervisor::builder().child(ChildSpec::new("server", start));
    root.start().await.unwrap();
}

pub(crate) async fn insist<T, E>(call: impl AsyncFn() -> Result<T, E>) -> T {
    loop {
        match call().await {
            Ok(reply) => return reply,
            Err(_) => sleep(5 * MOMENT).await,
        }
    }
}
