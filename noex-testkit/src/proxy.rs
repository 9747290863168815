//! `Proxy`: a TCP proxy that simulates a network failure by stalling connections without closing
//! them. It needs no root privileges.

use std::path::PathBuf;
use std::pin::pin;
use std::{fs, io};

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::Instant;

/// Selects the connections that the proxy stalls. Their data is delivered when the cut ends.
#[derive(Debug, Clone, Copy)]
pub enum Cut {
    /// No connection.
    Nothing,
    /// All connections, also new ones.
    All,
    /// The connections of the process with this ID. Only for Linux.
    FromProcess(u32),
    /// The connections that were opened before this instant.
    OpenedBefore(Instant),
}

/// Forwards a port on loopback to another one. Dropping this closes its connections.
#[derive(Debug)]
pub struct Proxy {
    /// The port at which it listens.
    pub port: u16,
    cut: watch::Sender<Cut>,
    task: JoinHandle<()>,
}

impl Proxy {
    /// Starts a proxy for the port `server`, on the current runtime.
    pub async fn start(server: u16) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let (cut, rx) = watch::channel(Cut::Nothing);
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                connections.spawn(forward(client, server, rx.clone()));
            }
        });
        Self { port, cut, task }
    }

    /// Stalls these connections, and lets all others continue.
    pub fn cut(&self, cut: Cut) {
        self.cut.send_replace(cut);
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn forward(
    mut client: TcpStream,
    server: u16,
    mut cut: watch::Receiver<Cut>,
) -> io::Result<()> {
    let opened = Instant::now();
    let client_port = client.peer_addr()?.port();
    let proxy_port = client.local_addr()?.port();
    let mut copy = pin!(async {
        let mut server = TcpStream::connect(("127.0.0.1", server)).await?;
        server.set_nodelay(true)?;
        client.set_nodelay(true)?;
        copy_bidirectional(&mut client, &mut server).await.map(drop)
    });
    loop {
        let is_cut = match *cut.borrow_and_update() {
            Cut::Nothing => false,
            Cut::All => true,
            Cut::FromProcess(pid) => has_socket(pid, client_port, proxy_port),
            Cut::OpenedBefore(time) => opened < time,
        };
        tokio::select! {
            biased;
            changed = cut.changed() => changed.map_err(io::Error::other)?,
            ended = &mut copy, if !is_cut => return ended,
        }
    }
}

/// Whether the process has the socket that connects the port `from` to the port `to`.
fn has_socket(pid: u32, from: u16, to: u16) -> bool {
    // Try three times, because a read of `/proc/net/tcp` can miss a socket while other sockets are
    // being opened or closed.
    let Some(socket) = (0..3).find_map(|_| socket_name(from, to)) else {
        return false;
    };
    let Ok(files) = fs::read_dir(format!("/proc/{pid}/fd")) else {
        return false;
    };
    let mut targets = files.flatten().flat_map(|file| fs::read_link(file.path()));
    targets.any(|target| target == socket)
}

/// Returns the name that a socket has in `/proc/PID/fd`.
fn socket_name(from: u16, to: u16) -> Option<PathBuf> {
    let table = fs::read_to_string("/proc/net/tcp").unwrap();
    let (_, rest) = table.split_once(&format!(":{from:04X} 0100007F:{to:04X} "))?;
    let inode = rest.split_whitespace().nth(6)?;
    Some(format!("socket:[{inode}]").into())
}
