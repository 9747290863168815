//! The application that tests start in a process of its own: `log`, and the children that its
//! arguments name, under a supervisor that allows no restart. They all print what they do.

use std::error::Error;
use std::time::Duration;

use noex::prelude::*;
use noex::supervisor::AutoShutdown;
use noex::supervisor::SupervisorBuilder;
use test_servers::part::Part;

struct Shop;

impl Application for Shop {
    async fn start(&mut self) -> Result<SupervisorBuilder, Box<dyn Error + Send + Sync>> {
        println!("start");
        let supervisor = Supervisor::builder()
            .intensity(0, Duration::from_secs(1))
            .auto_shutdown(AutoShutdown::AnySignificant)
            .child(spec("log"));
        let others = std::env::args().skip(1);
        Ok(others.fold(supervisor, |supervisor, name| {
            supervisor.child(spec(name.leak()))
        }))
    }

    async fn prep_stop(&mut self) {
        println!("prep_stop");
    }

    async fn stop(&mut self) {
        println!("stop");
    }
}

/// Returns a child with a cluster-wide name. When the till ends normally, the shop shuts down. The
/// child `second log` has the same cluster-wide name as `log`.
fn spec(name: &'static str) -> ChildSpec {
    let global = name.trim_start_matches("second ");
    let spec = ChildSpec::new(name, move || Part::start(name).name(Global(global)));
    match name {
        "till" => spec.restart(Restart::Transient).significant(),
        "stubborn" => spec.shutdown(Shutdown::Unlimited),
        _ => spec,
    }
}

#[noex::main(worker_threads = 2)]
pub(crate) async fn main() -> Result<(), ApplicationError> {
    let node = Node::current().ok_or(StartError::NoNode)?;
    println!("ready {}", node.id());
    run_application(Shop).await
}
