//! Starts the programs in `benches` that use another job system. They are not a part of the
//! workspace.

use std::path::PathBuf;
use std::process::Command;

use noex_testkit::PostgresServer;
use tokio::task::spawn_blocking;

pub(super) struct Peer(PathBuf);

impl Peer {
    /// Returns `None`, and prints how to build it, if `benches/NAME-peer` is not built.
    pub(super) fn find(name: &str) -> Option<Self> {
        let folder = format!("benches/{name}-peer");
        let root = env!("CARGO_MANIFEST_DIR");
        let program = PathBuf::from(format!("{root}/../../{folder}/target/release/{name}-peer"));
        if !program.exists() {
            println!("for {name}: run cargo build --release in {folder}");
            return None;
        }
        Some(Self(program))
    }

    /// Returns how many jobs it stores, runs and ends in a second. The arguments are the number of
    /// callers, that of jobs, and a size that depends on the program.
    pub(super) async fn rate(&self, server: &PostgresServer, arguments: [u64; 3]) -> f64 {
        let mut command = Command::new(&self.0);
        command.arg(server.url());
        command.args(arguments.map(|number| number.to_string()));
        let output = spawn_blocking(move || command.output().unwrap());
        let output = output.await.unwrap();
        assert!(output.status.success(), "{output:?}");
        let text = str::from_utf8(&output.stdout).unwrap();
        text.trim().parse().unwrap()
    }
}
