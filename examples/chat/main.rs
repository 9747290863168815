//! A chat over plain TCP. Each user is a server, and each room is a group of these servers.
//!
//! Run `cargo run --example chat`, and `nc localhost 4000` in two other terminals. For a cluster,
//! run each of these nodes in a terminal of its own, and connect to the ports 4001 and 4002:
//!
//! ```sh
//! export NOEX_SEEDS=127.0.0.1:4371,127.0.0.1:4372  # in both terminals
//! NOEX_NAME=a NOEX_PORT=4371 CHAT_ADDR=127.0.0.1:4001 cargo run --example chat
//! NOEX_NAME=b NOEX_PORT=4372 CHAT_ADDR=127.0.0.1:4002 cargo run --example chat
//! ```
//!
//! A room does not belong to any node. A crash only loses the connections of that node, and the
//! lines that were on their way. Its users disappear from `/who`, without a notice in their rooms.

use std::error::Error;
use std::num::NonZeroUsize;
use std::time::Duration;

use noex::prelude::*;
use noex::process::NameError;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

const CONNECTIONS_MAX: usize = 1_000;
const LINE_BYTES_MAX: u64 = 1_024;
/// The pause after each line of a user, so that one user can't flood a room.
const LINE_PAUSE: Duration = Duration::from_millis(50);
/// A slow client misses new lines while this many are queued for it.
const QUEUED_LINES_MAX: NonZeroUsize = NonZeroUsize::new(256).expect("it is not zero");
const NAME_TIMEOUT: Duration = Duration::from_mins(1);
/// A client that does not read for this long is disconnected.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

#[noex::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let connections = TaskSupervisor::new("connections").max_children(CONNECTIONS_MAX);
    let supervisor = Supervisor::builder().child(connections.child_spec());
    supervisor.start().await?;

    let addr = std::env::var("CHAT_ADDR").unwrap_or_else(|_| "127.0.0.1:4000".into());
    let listener = TcpListener::bind(addr).await?;
    tracing::info!(addr = %listener.local_addr()?, "serving requests");
    loop {
        if let Err(error) = accept(&listener, &connections).await {
            tracing::warn!(%error, "cannot accept a connection: pausing for 0.1 s");
            sleep(Duration::from_millis(100)).await;
        }
    }
}

async fn accept(listener: &TcpListener, tasks: &TaskSupervisor) -> Result<(), Box<dyn Error>> {
    let (socket, addr) = listener.accept().await?;
    let connection = async move {
        if let Err(error) = serve(socket).await {
            tracing::info!(%addr, %error, "connection failed: closing it");
        }
    };
    let _detached = tasks.spawn_unlinked(connection).await?;
    Ok(())
}

/// Reads the lines of one user until the connection ends.
async fn serve(socket: TcpStream) -> Result<(), Box<dyn Error>> {
    let (reader, mut writer) = socket.into_split();
    let mut reader = BufReader::new(reader);
    writer.write_all(b"* What is your name?\n").await?;
    let name = timeout(NAME_TIMEOUT, read_line(&mut reader)).await?;
    let name = short(&name.ok_or("no name")?);
    writer.write_all(b"* Commands: /who, /join ROOM\n").await?;

    // Because of the link, this task ends if the server fails, and the other way round.
    let start = User::start_link((name.clone(), writer));
    let user = start.mailbox_capacity(QUEUED_LINES_MAX).await?;
    let mut room = Membership::join("lobby", user.pid(), &name)?;
    while let Some(line) = read_line(&mut reader).await {
        if let Some(next) = line.strip_prefix("/join ") {
            drop(room);
            room = Membership::join(&short(next), user.pid(), &name)?;
        } else if line == "/who" {
            let _dropped_if_full = user.show(format!("* here: {}", room.names().await));
        } else {
            room.broadcast(&format!("<{name}> {line}"));
        }
        sleep(LINE_PAUSE).await;
    }
    Ok(user.stop().await?)
}

/// Returns the next line, without control characters. A long line is split.
async fn read_line(reader: &mut BufReader<OwnedReadHalf>) -> Option<String> {
    let mut bytes = Vec::new();
    let mut limited = reader.take(LINE_BYTES_MAX);
    let count = limited.read_until(b'\n', &mut bytes).await.ok()?;
    if count == 0 {
        return None;
    }
    Some(String::from_utf8_lossy(&bytes).replace(char::is_control, ""))
}

fn short(name: &str) -> String {
    name.trim().chars().take(32).collect()
}

/// The presence of a user in a room. Dropping it leaves the room.
struct Membership<'a> {
    group: Group<String>,
    user: Pid,
    name: &'a str,
}

impl<'a> Membership<'a> {
    fn join(room: &str, user: Pid, name: &'a str) -> Result<Self, NameError> {
        let group = Group(format!("rooms/{room}"));
        group.join(user)?;
        let membership = Self { group, user, name };
        membership.broadcast(&format!("* {name} joined {room}"));
        Ok(membership)
    }

    /// Sends a line to the users of the room, on all nodes. Does not wait for slow ones.
    fn broadcast(&self, line: &str) {
        let show = || UserCast::Show { line: line.into() };
        User::cast_many(self.group.members(), show);
    }

    /// Calls all users of the room at once, and lists those that reply.
    async fn names(&self) -> String {
        let outcome = User::call_many(self.group.members(), UserCall::Name).await;
        let mut names: Vec<_> = outcome.replies.into_iter().map(|(_, name)| name).collect();
        names.sort();
        names.join(", ")
    }
}

impl Drop for Membership<'_> {
    fn drop(&mut self) {
        self.group.leave(self.user);
        self.broadcast(&format!("* {} left", self.name));
    }
}

/// Writes to the connection of one user, so that a slow client delays no other.
struct User {
    name: String,
    writer: OwnedWriteHalf,
}

#[noex::server(protocol = "user")]
impl User {
    fn init(name: String, writer: OwnedWriteHalf) -> Self {
        Self { name, writer }
    }

    #[call]
    fn name(&self) -> String {
        self.name.clone()
    }

    #[cast]
    async fn show(&mut self, line: String) -> Flow {
        let line = line + "\n";
        match timeout(WRITE_TIMEOUT, self.writer.write_all(line.as_bytes())).await {
            Ok(Ok(())) => Flow::Continue,
            Ok(Err(_)) | Err(_) => Flow::Stop(ExitReason::Shutdown),
        }
    }
}
