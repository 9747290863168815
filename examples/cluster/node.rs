//! `NodeProcess`: a node of the auction, which is this program started with [`ARGUMENT`].

use std::fmt::{self, Display};
use std::fs::File;
use std::io::{self, Error, Result};
use std::net::{Ipv4Addr, TcpListener};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, thread};

use noex::prelude::*;
use rustix::process::{Pid, Signal, getpid, kill_process};

use crate::room::Room;
use crate::{http, web};

pub(crate) const ARGUMENT: &str = "--node";

/// The time between two bids, and between two checks of a condition.
pub(crate) const INTERVAL: Duration = Duration::from_millis(20);

const TIMEOUT: Duration = Duration::from_secs(30);
const NAMES: [&str; 3] = ["a", "b", "c"];

#[noex::main]
pub(crate) async fn main() -> std::result::Result<(), Box<dyn std::error::Error>> {
    // The input is a pipe, which closes when the parent process ends, even if it is killed.
    thread::spawn(|| {
        drop(io::copy(&mut io::stdin(), &mut io::sink()));
        kill_process(getpid(), Signal::KILL)
    });
    Room::host(()).await?;
    Ok(web::serve().await?)
}

pub(crate) struct NodeProcess {
    pub(crate) name: &'static str,
    pub(crate) auction_port: u16,
    pub(crate) dashboard_port: u16,
    pub(crate) is_ready: bool,
    command: Command,
    process: Child,
}

impl NodeProcess {
    /// Starts all nodes, and waits until they serve requests.
    pub(crate) fn start_cluster() -> Result<Vec<Self>> {
        let (ports, auctions, dashboards) =
            (free_ports(4371)?, free_ports(3001)?, free_ports(9461)?);
        let seeds = ports.map(|port| format!("127.0.0.1:{port}")).join(",");
        let secret = Secret::generate();
        let mut nodes = Vec::new();
        for (index, name) in NAMES.into_iter().enumerate() {
            let mut command = Command::new(env::current_exe()?);
            let inherited =
                env::vars_os().filter(|(key, _)| !key.to_string_lossy().starts_with("NOEX_"));
            command
                .arg(ARGUMENT)
                .env_clear()
                .envs(inherited)
                .env("NOEX_NAME", name)
                .env("NOEX_LISTEN", "127.0.0.1")
                .env("NOEX_PORT", ports[index].to_string())
                .env("NOEX_SEEDS", &seeds)
                .env("NOEX_SECRET", secret.expose())
                .env("NOEX_HTTP", dashboards[index].to_string())
                .env("HTTP_ADDR", format!("127.0.0.1:{}", auctions[index]))
                .stdin(Stdio::piped())
                .stderr(File::create(log_path(name)?)?);
            nodes.push(Self {
                name,
                auction_port: auctions[index],
                dashboard_port: dashboards[index],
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

    /// Sends a signal. The node gets no more requests until it is ready again.
    pub(crate) fn signal(&mut self, signal: Signal) -> Result<()> {
        self.is_ready = false;
        Ok(kill_process(Pid::from_child(&self.process), signal)?)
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
            let log = log_path(self.name)?;
            return Err(Error::other(format!(
                "a node did not start: see {}",
                log.display()
            )));
        }
        let response = http::request(self.auction_port, "GET /readyz", "");
        self.is_ready = matches!(response, Ok((200, _)));
        Ok(self.is_ready)
    }
}

impl Display for NodeProcess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, pid, port) = (self.name, self.process.id(), self.auction_port);
        write!(f, "{name} is process {pid}, at http://localhost:{port}")
    }
}

pub(crate) fn log_path(name: &str) -> Result<PathBuf> {
    Ok(env::current_exe()?.with_extension(format!("{name}.log")))
}

pub(crate) fn wait_until(mut is_done: impl FnMut() -> Result<bool>) -> Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    while !is_done()? {
        if Instant::now() > deadline {
            let logs = log_path("*")?;
            return Err(Error::other(format!("timed out: see {}", logs.display())));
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
