//! Compares durable calls with equivalent hand-written writes, and measures how long outages last.
//!
//! Run `cargo bench -p noex-store --bench store`. Add `-- file`, `-- postgres` or `-- outages` to
//! run only that part. The store file and the database are created in `TMPDIR`, which should be on
//! a real disk.
#![expect(
    clippy::disallowed_methods,
    clippy::unwrap_used,
    reason = "a benchmark, in real time"
)]
#![expect(dead_code, reason = "only the tests use all of their modules")]

mod speed;
mod outages;

#[path = "../../../examples/auction/auction.rs"]
mod auction;
#[path = "../../tests/it/node/crashing.rs"]
mod crashing;
#[path = "../../tests/it/nodes.rs"]
mod nodes;
#[path = "../../tests/it/postgres_server.rs"]
mod postgres_server;
#[path = "../../tests/it/node/program.rs"]
mod program;
#[path = "../../tests/it/node/protocol.rs"]
mod protocol;
#[path = "../../tests/it/proxy.rs"]
mod proxy;
#[path = "../../../examples/durable_auction/room.rs"]
mod room;
#[path = "../../tests/it/support.rs"]
mod support;

use std::env;
use std::process::ExitCode;

use tokio::runtime::Runtime;

fn main() -> ExitCode {
    if env::var_os("TEST_PLAN").is_some() {
        return program::main();
    }
    let part = env::args().skip(1).find(|it| !it.starts_with('-'));
    let runtime_for = |name| {
        part.as_ref()
            .is_none_or(|it| it == name)
            .then(|| Runtime::new().unwrap())
    };
    if let Some(runtime) = runtime_for("file") {
        runtime.block_on(speed::file());
    }
    if let Some(runtime) = runtime_for("postgres") {
        runtime.block_on(speed::postgres());
    }
    if let Some(runtime) = runtime_for("outages") {
        runtime.block_on(outages::measure());
    }
    ExitCode::SUCCESS
}
