//! `NodeProcess`: a node of the auction, in a process that is killed when this is dropped.

use std::fmt::{self, Display};
use std::fs::{self, File};
use std::io::{self, Error, Result, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, thread};

use noex::prelude::*;

use crate::access::Access;
use crate::{http, program};

/// The time between two checks of a condition.
pub(crate) const INTERVAL: Duration = Duration::from_millis(20);
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

/// The node that opens a file store. It is not the first one, because this node is killed, and the
/// pages of the first one are open in the browser.
pub(crate) const FILE_OWNER: &str = "b";

const NAMES: [&str; 3] = ["a", "b", "c"];

/// Where the rooms keep their bids. A store has its value of `NOEX_STORE`.
pub(crate) enum Storage {
    Memory,
    File(String),
    Database(String),
}

/// The ports of all nodes.
pub(crate) struct Ports {
    cluster: [u16; NAMES.len()],
    pub(crate) auction: [u16; NAMES.len()],
    pub(crate) dashboard: [u16; NAMES.len()],
}

impl Ports {
    pub(crate) fn find() -> Result<Self> {
        Ok(Self {
            cluster: free_ports(4371)?,
            auction: free_ports(3001)?,
            dashboard: free_ports(9461)?,
        })
    }
}

pub(crate) struct NodeProcess {
    pub(crate) name: &'static str,
    pub(crate) auction_port: u16,
    /// Whether the node gets requests.
    pub(crate) is_ready: bool,
    command: Command,
    process: Child,
}

impl NodeProcess {
    /// Starts all nodes, and waits until they serve requests.
    pub(crate) fn start_all(
        storage: &Storage,
        ports: &Ports,
        access: &Access,
        logs: &Path,
    ) -> Result<Vec<Self>> {
        let seeds = ports.cluster.map(|port| format!("127.0.0.1:{port}"));
        let secret = Secret::generate();
        let mut nodes = Vec::new();
        for (index, name) in NAMES.into_iter().enumerate() {
            let mut command = program::command()?;
            let inherited =
                env::vars_os().filter(|(key, _)| !key.to_string_lossy().starts_with("NOEX_"));
            command
                .env_clear()
                .envs(inherited)
                .env("NOEX_NAME", name)
                .env("NOEX_CLUSTER_NAME", "demo")
                .env("NOEX_LISTEN", "127.0.0.1")
                .env("NOEX_PORT", ports.cluster[index].to_string())
                .env("NOEX_SEEDS", seeds.join(","))
                // On an overloaded machine, a node could give up looking for the others. It would run
                // its own copy of each room, and the bids in that copy are lost when the nodes meet.
                .env("NOEX_JOIN_TIMEOUT", "1h")
                .env("NOEX_SECRET", secret.expose())
                .env("HTTP_ADDR", format!("127.0.0.1:{}", ports.auction[index]))
                .stdin(Stdio::piped())
                .stderr(File::create(log_path(logs, name))?);
            access.configure(&mut command, ports.dashboard[index]);
            match storage {
                Storage::Memory => command.arg(program::MOVABLE),
                Storage::File(_) if name != FILE_OWNER => command.arg(program::DURABLE),
                Storage::File(url) | Storage::Database(url) => {
                    command.arg(program::DURABLE).env("NOEX_STORE", url)
                }
            };
            nodes.push(Self {
                name,
                auction_port: ports.auction[index],
                is_ready: false,
                process: command.spawn()?,
                command,
            });
        }
        for node in &mut nodes {
            wait_until(|| node.check_ready())?;
        }
        Ok(nodes)
    }

    pub(crate) fn has_ended(&mut self) -> Result<bool> {
        Ok(self.process.try_wait()?.is_some())
    }

    pub(crate) fn start_again(&mut self) -> Result<()> {
        self.is_ready = false;
        self.process = self.command.spawn()?;
        Ok(())
    }

    /// Asks a starting node whether it serves requests.
    pub(crate) fn check_ready(&mut self) -> Result<bool> {
        if self.has_ended()? {
            return Err(Error::other(format!("{} did not start", self.name)));
        }
        let response = http::request(self.auction_port, "GET /readyz", "");
        self.is_ready = matches!(response, Ok((200, _)));
        Ok(self.is_ready)
    }

    /// Asks the node to stop gracefully, as SIGTERM does in a real deployment.
    pub(crate) fn request_shutdown(&mut self) -> Result<()> {
        let input = self.process.stdin.as_mut().expect("it is piped");
        input.write_all(b"\n")
    }

    pub(crate) fn kill(&mut self) -> Result<()> {
        self.process.kill()
    }
}

impl Display for NodeProcess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.name;
        let pid = self.process.id();
        let port = self.auction_port;
        write!(f, "{name} is process {pid}, at http://localhost:{port}")
    }
}

impl Drop for NodeProcess {
    fn drop(&mut self) {
        // An error means that the process is already gone.
        drop(self.process.kill().and_then(|()| self.process.wait()));
    }
}

pub(crate) fn log_path(folder: &Path, name: &str) -> PathBuf {
    folder.join(format!("{name}.log"))
}

/// Prints the last lines of each log, because the logs are removed at the end.
pub(crate) fn print_logs(folder: &Path) {
    for name in NAMES {
        let log = fs::read_to_string(log_path(folder, name)).unwrap_or_default();
        for line in log.lines().skip(log.lines().count().saturating_sub(20)) {
            eprintln!("{name}: {line}");
        }
    }
}

pub(crate) fn wait_until(mut is_done: impl FnMut() -> Result<bool>) -> Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    while !is_done()? {
        if Instant::now() > deadline {
            return Err(io::ErrorKind::TimedOut.into());
        }
        thread::sleep(INTERVAL);
    }
    Ok(())
}

/// Returns a free port for each node, from `first` upwards.
fn free_ports(first: u16) -> Result<[u16; NAMES.len()]> {
    let is_free = |port: &u16| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok();
    let mut free = (first..first + 100).filter(is_free);
    let mut next = || free.next().ok_or(io::ErrorKind::AddrInUse);
    Ok([next()?, next()?, next()?])
}
