//! The program of `docs/guide/traces.md` that sets up its own logging.

use noex::prelude::*;
use tracing::Level;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::prelude::*;

/// Sends what an exporter still has in its buffer.
struct Flush;

impl Drop for Flush {
    fn drop(&mut self) {
        println!("the node has stopped");
    }
}

fn set_up_logging() -> Result<Flush, Box<dyn std::error::Error>> {
    let lines = noex::logging::layer().with_filter(Targets::new().with_default(Level::INFO));
    tracing_subscriber::registry().with(lines).try_init()?;
    Ok(Flush)
}

#[noex::main(logging = set_up_logging)]
async fn main() {
    tracing::info!(has_node = Node::current().is_some(), "running");
}

/// The guide's `main` is private.
pub(crate) fn run() -> std::process::ExitCode {
    main()
}
