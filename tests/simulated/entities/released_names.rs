//! Log targets and the names of servers are those of the first release, wherever the code is now.

use std::io::{self, Write};
use std::sync::{Arc, Mutex};

use noex::prelude::*;
use test_servers::lists::{List, ListClient, lists, secs};
use tokio::time::sleep;
use tracing::Level;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::prelude::*;

#[derive(Default)]
struct Log(Mutex<String>);

impl Write for &Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        *self.0.lock().unwrap() += &String::from_utf8_lossy(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn a_filter_with_the_released_targets_shows_the_lines_of_hosts_and_entities() {
    let log = Arc::new(Log::default());
    let filter = ["noex_entity", "noex_supervisor::distributed"].map(|it| (it, Level::DEBUG));
    let lines = tracing_subscriber::fmt::layer().with_ansi(false);
    let _logging = tracing_subscriber::registry()
        .with(Targets::new().with_targets(filter))
        .with(lines.with_writer(Arc::clone(&log)))
        .set_default();
    // With a single subscriber, `tracing` caches the interest of whichever thread logs first.
    let _second = tracing::Dispatch::new(tracing_subscriber::registry());
    let net = lists(&["a"]).await;
    let child = ChildSpec::task("child", || async {});
    let supervisor = DistributedSupervisor::builder("s").child(child);
    net.run_on("a", supervisor.start()).await.unwrap();
    net.run_on("a", List::of(1).crash()).await.unwrap_err();
    sleep(secs(1)).await;
    let log = log.0.lock().unwrap();
    for line in [
        "noex_entity::slots: taking slots",
        "noex_entity::life: entity failed",
        "noex_supervisor::distributed::children: starting children",
        "noex_supervisor::distributed::server: child has ended",
    ] {
        assert!(log.contains(line), "{line} is not in\n{log}");
    }
}

#[tokio::test(start_paused = true)]
async fn inspection_shows_the_released_name_of_hosts() {
    let net = lists(&["a"]).await;
    let node = net.node("a").local().clone();
    let host = DistributedSupervisor::all(&node)
        .into_values()
        .next()
        .unwrap();
    assert_eq!(
        node.process_info(host.pid()).unwrap().server,
        Some("noex_supervisor::distributed::server::DistributedSupervisor")
    );
}
