//! The second process of the remote rows: this program with `--serve`, on the loopback interface.
//!
//! It prints its ports, and then its CPU time for each line that it reads. It ends with its input.

use std::io::{BufRead, BufReader, Write, stdin};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::{Mutex, OnceLock};
use std::time::Duration;
use std::{env, net, process, thread};

use noex::prelude::*;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufStream};
use tokio::net::{TcpListener, TcpStream};

use crate::servers::{ByTrait, Cart, Worker};
use crate::values::Item;
use crate::{Outcome, clock};

static PEER: Mutex<Option<(Child, BufReader<ChildStdout>)>> = Mutex::new(None);
static ECHO_PORT: OnceLock<u16> = OnceLock::new();

fn config(name: &str) -> ClusterConfig {
    let secret = Secret::new("a secret that is only used for benchmarks");
    ClusterConfig::new(name).listen("127.0.0.1").secret(secret)
}

pub async fn serve() -> Outcome {
    let echo = TcpListener::bind("127.0.0.1:0").await?;
    let port = net::TcpListener::bind("127.0.0.1:0")?.local_addr()?.port();
    let _node = Node::start(config("peer").port(port)).await?;
    Cart::host(()).await?;
    ByTrait::start(()).name(Global("trait")).await?;
    Worker::start(()).name(Global("worker")).await?;
    println!("{port} {}", echo.local_addr()?.port());
    thread::spawn(|| {
        for _ in stdin().lines() {
            println!("{}", clock::cpu_time().as_nanos());
        }
        process::exit(0);
    });

    let mut socket = Socket::new(echo.accept().await?.0)?;
    loop {
        match socket.receive::<Frame>().await? {
            Frame::Cast(_) => {}
            Frame::Call(items) => socket.send(&items).await?,
            Frame::Flush => socket.flush().await?,
        }
    }
}

/// Starts the peer, and a node that joins it.
pub async fn connect() -> Outcome<Node> {
    let mut command = Command::new(env::current_exe()?);
    command.args(["--serve", "peer"]);
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    let mut output = BufReader::new(child.stdout.take().ok_or("no pipe")?);
    let mut line = String::new();
    output.read_line(&mut line)?;
    *PEER.lock()? = Some((child, output));

    let (port, echo_port) = line.trim().split_once(' ').ok_or("the peer has failed")?;
    let echo_port = echo_port.parse()?;
    ECHO_PORT.get_or_init(|| echo_port);
    let seed = format!("127.0.0.1:{port}");
    Ok(Node::start(config("caller").port(0).seed(seed)).await?)
}

/// Returns the server with this global name.
pub async fn server<S: GenServer>(name: &str) -> Outcome<ServerRef<S>> {
    Ok(ServerRef::from_pid(Global(name).wait_for_holder().await?))
}

/// Returns zero if this process has no peer.
pub fn cpu_time() -> Duration {
    let ask = || -> Outcome<u64> {
        let mut peer = PEER.lock()?;
        let Some((child, output)) = peer.as_mut() else {
            return Ok(0);
        };
        writeln!(child.stdin.as_ref().ok_or("no pipe")?)?;
        let mut line = String::new();
        output.read_line(&mut line)?;
        Ok(line.trim().parse()?)
    };
    Duration::from_nanos(ask().expect("the peer tells its time"))
}

/// What the peer understands on a [`Socket`].
#[derive(Serialize, Deserialize)]
pub enum Frame {
    Cast(u64),
    /// The peer sends the items back.
    Call(Vec<Item>),
    Flush,
}

/// MessagePack over buffered TCP, without encryption.
pub struct Socket(BufStream<TcpStream>);

impl Socket {
    pub async fn to_peer() -> Outcome<Self> {
        let port = *ECHO_PORT.get().ok_or("there is no peer")?;
        Self::new(TcpStream::connect(("127.0.0.1", port)).await?)
    }

    fn new(stream: TcpStream) -> Outcome<Self> {
        stream.set_nodelay(true)?;
        Ok(Self(BufStream::new(stream)))
    }

    pub async fn send(&mut self, value: &impl Serialize) -> Outcome {
        let bytes = rmp_serde::to_vec_named(value)?;
        self.0.write_u32(bytes.len().try_into()?).await?;
        Ok(self.0.write_all(&bytes).await?)
    }

    /// Sends `items` in each of `count` calls, and then returns the number of items in the replies.
    pub async fn call(&mut self, count: u64, items: &[Item]) -> Outcome<u64> {
        for _ in 0..count {
            self.send(&Frame::Call(items.to_vec())).await?;
        }
        self.send(&Frame::Flush).await?;
        self.flush().await?;
        let mut returned = 0;
        for _ in 0..count {
            returned += self.receive::<Vec<Item>>().await?.len() as u64;
        }
        Ok(returned)
    }

    async fn flush(&mut self) -> Outcome {
        Ok(self.0.flush().await?)
    }

    async fn receive<T: DeserializeOwned>(&mut self) -> Outcome<T> {
        let mut bytes = vec![0; self.0.read_u32().await? as usize];
        self.0.read_exact(&mut bytes).await?;
        Ok(rmp_serde::from_slice(&bytes)?)
    }
}
