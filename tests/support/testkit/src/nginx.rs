//! nginx, as a proxy for HTTP or TCP.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::machine::is_listening;
use crate::process::Process;
use crate::program::server_program;
use crate::wait::eventually;

/// Starts nginx as one process with its files in `folder`, and waits until it listens at `ports`.
/// `settings` has the modules, and the block `http` or `stream`.
pub async fn start_nginx(folder: &Path, settings: &str, ports: &[u16]) -> Process {
    let common = "daemon off; master_process off; pid nginx.pid; error_log stderr; events {}";
    let settings = format!("{settings}\n{common}");
    fs::write(folder.join("nginx.conf"), settings).unwrap();
    let mut command = Command::new(server_program("nginx"));
    command.args(["-e", "stderr", "-c", "nginx.conf", "-p"]);
    let nginx = Process::spawn(command.arg(folder));
    eventually("nginx listens", async || {
        ports.iter().copied().all(is_listening)
    })
    .await;
    nginx
}
