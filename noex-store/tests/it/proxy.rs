//! `Proxy`: a TCP proxy that simulates a network failure by stalling connections without closing
//! them. It needs no root privileges.

use std::pin::pin;
use std::{fs, io};

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::Instant;

/// Selects the connections that the proxy stalls. Their data is delivered when the cut ends.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Cut {
    Nothing,
    All,
    FromProcess(u32),
    OpenedBefore(Instant),
}

pub(crate) struct Proxy {
    pub(crate) port: u16,
    cut: watch::Sender<Cut>,
    task: JoinHandle<()>,
}

impl Proxy {
    pub(crate) async fn start(server: u16) -> Self {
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

    pub(crate) fn cut(&self, cut: Cut) {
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
    let (opened, ports) = (
        Instant::now(),
        (client.peer_addr()?.port(), client.local_addr()?.port()),
    );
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
            Cut::FromProcess(pid) => has_socket(pid, ports),
            Cut::OpenedBefore(time) => opened < time,
        };
        tokio::select! {
            biased;
            changed = cut.changed() => changed.map_err(io::Error::other)?,
            ended = &mut copy, if !is_cut => return ended,
        }
    }
}

fn has_socket(pid: u32, (from, to): (u16, u16)) -> bool {
    let ends = format!(":{from:04X} 0100007F:{to:04X} ");
    // Try three times, because a read of `/proc/net/tcp` can miss a socket while other sockets are
    // being opened or closed.
    let socket = (0..3).find_map(|_| {
        let table = fs::read_to_string("/proc/net/tcp").unwrap();
        let inode = table.split_once(&ends)?.1.split_whitespace().nth(6)?;
        Some(format!("socket:[{inode}]"))
    });
    let mut files = fs::read_dir(format!("/proc/{pid}/fd"))
        .into_iter()
        .flatten()
        .flatten();
    files.any(|file| fs::read_link(file.path()).is_ok_and(|it| it.to_str() == socket.as_deref()))
}
