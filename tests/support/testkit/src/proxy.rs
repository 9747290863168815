//! `Proxy`: a TCP proxy that simulates a distant server, or a network failure by stalling connections
//! without closing them. It needs no root privileges.

use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use tokio::io::{AsyncReadExt, AsyncWriteExt, copy, copy_bidirectional};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, JoinSet, spawn_blocking};
use tokio::time::{Instant, sleep_until};

/// The limits of the delayed data of a connection: the number of reads, and the size of each.
const CHUNKS_MAX: usize = 1_024;
const CHUNK_BYTES: usize = 64 << 10;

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
    /// The connection with this number. They are counted from 0.
    Number(usize),
}

/// Forwards a port on loopback to another one. Dropping this closes its connections.
#[derive(Debug)]
pub struct Proxy {
    /// The port at which it listens.
    pub port: u16,
    cut: watch::Sender<CurrentCut>,
    task: JoinHandle<()>,
}

impl Proxy {
    /// Starts a proxy for the port `server`, on the current runtime.
    pub async fn start(server: u16) -> Self {
        Self::with_delay(server, Duration::ZERO).await
    }

    /// Like [`start`](Self::start), but each round trip takes longer by `delay`.
    pub async fn with_delay(server: u16, delay: Duration) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let (cut, rx) = watch::channel(CurrentCut::new(Cut::Nothing));
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                let number = connections.len();
                connections.spawn(forward(client, number, server, delay, rx.clone()));
            }
        });
        Self { port, cut, task }
    }

    /// Stalls these connections, and lets all others continue.
    pub fn cut(&self, cut: Cut) {
        self.cut.send_replace(CurrentCut::new(cut));
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[derive(Debug, Clone)]
struct CurrentCut {
    cut: Cut,
    began: Instant,
    /// The table of sockets when the cut began. Reading it is slow, so the connections share it.
    sockets: Arc<str>,
}

impl CurrentCut {
    fn new(cut: Cut) -> Self {
        let began = Instant::now();
        let sockets = if matches!(cut, Cut::FromProcess(_)) {
            socket_table()
        } else {
            String::new()
        };
        Self {
            cut,
            began,
            sockets: sockets.into(),
        }
    }
}

async fn forward(
    mut client: TcpStream,
    number: usize,
    server: u16,
    delay: Duration,
    mut cut: watch::Receiver<CurrentCut>,
) -> io::Result<()> {
    let opened = Instant::now();
    let client_port = client.peer_addr()?.port();
    let proxy_port = client.local_addr()?.port();

    let mut transfer = pin!(async {
        let mut server = TcpStream::connect(("127.0.0.1", server)).await?;
        server.set_nodelay(true)?;
        client.set_nodelay(true)?;
        if delay.is_zero() {
            return copy_bidirectional(&mut client, &mut server).await.map(drop);
        }
        let (from_client, mut to_client) = client.split();
        let (mut from_server, to_server) = server.split();
        tokio::select! {
            biased;
            ended = copy(&mut from_server, &mut to_client) => ended.map(drop),
            ended = copy_later(from_client, to_server, delay) => ended,
        }
    });

    loop {
        let current = cut.borrow_and_update().clone();
        let is_cut = match current.cut {
            Cut::Nothing => false,
            Cut::All => true,
            Cut::FromProcess(pid) => {
                let known = if opened < current.began {
                    current.sockets
                } else {
                    Arc::default()
                };
                spawn_blocking(move || has_socket(pid, client_port, proxy_port, &known)).await?
            }
            Cut::OpenedBefore(time) => opened < time,
            Cut::Number(cut) => cut == number,
        };
        tokio::select! {
            biased;
            changed = cut.changed() => changed.map_err(io::Error::other)?,
            ended = &mut transfer, if !is_cut => return ended,
        }
    }
}

/// Writes each chunk `delay` after it was read, and reads on meanwhile.
async fn copy_later(
    mut from: ReadHalf<'_>,
    mut to: WriteHalf<'_>,
    delay: Duration,
) -> io::Result<()> {
    let (tx, mut rx) = mpsc::channel::<(Instant, Vec<u8>)>(CHUNKS_MAX);
    let read = async move {
        let mut buffer = vec![0; CHUNK_BYTES];
        loop {
            let size = from.read(&mut buffer).await?;
            if size == 0 {
                return Ok(());
            }
            let chunk = (Instant::now() + delay, buffer[..size].to_vec());
            tx.send(chunk).await.map_err(io::Error::other)?;
        }
    };

    let write = async {
        while let Some((due, chunk)) = rx.recv().await {
            sleep_until(due).await;
            to.write_all(&chunk).await?;
        }
        io::Result::Ok(())
    };

    tokio::try_join!(biased; read, write).map(drop)
}

/// Whether the process has the socket that connects the port `from` to the port `to`. The table
/// of sockets is only read if the `known` one lacks this socket.
fn has_socket(pid: u32, from: u16, to: u16, known: &str) -> bool {
    // Try three times, because a read of `/proc/net/tcp` can miss a socket while other sockets are
    // being opened or closed.
    let read = || (0..3).find_map(|_| socket_name(&socket_table(), from, to));
    let Some(socket) = socket_name(known, from, to).or_else(read) else {
        return false;
    };
    let Ok(files) = fs::read_dir(format!("/proc/{pid}/fd")) else {
        return false;
    };
    let mut targets = files.flatten().flat_map(|file| fs::read_link(file.path()));
    targets.any(|target| target == socket)
}

fn socket_table() -> String {
    fs::read_to_string("/proc/net/tcp").unwrap()
}

/// Returns the name that a socket has in `/proc/PID/fd`.
fn socket_name(table: &str, from: u16, to: u16) -> Option<PathBuf> {
    let (_, rest) = table.split_once(&format!(":{from:04X} 0100007F:{to:04X} "))?;
    let inode = rest.split_whitespace().nth(6)?;
    Some(format!("socket:[{inode}]").into())
}
