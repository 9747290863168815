//! `Floor`: plain tokio, with one connection and one `broadcast` channel. It has no topics and no
//! encryption. A frame is `[length: u32][ends_burst: u8][payload]`.

use std::io;

use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader, BufWriter};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{broadcast, mpsc};

use crate::peer::{Peer, Role, Value};

/// More than a burst.
const CAPACITY: usize = 256;
const BUFFER_SIZE: usize = 256 << 10;

pub struct Floor {
    outgoing: mpsc::Sender<Value>,
    incoming: broadcast::Sender<Value>,
}

impl Peer for Floor {
    const NAME: &'static str = "floor:broadcast";
    type Reader = broadcast::Receiver<Value>;

    async fn start(role: Role) -> Self {
        let (outgoing, rx) = mpsc::channel(CAPACITY);
        let incoming = broadcast::Sender::new(CAPACITY);
        match role {
            Role::First(addr) => {
                let listener = TcpListener::bind(addr).await.expect("the port is free");
                tokio::spawn(write_frames(listener, rx));
            }
            Role::Worker(addr) => {
                let socket = TcpStream::connect(addr).await.expect("it listens");
                tokio::spawn(read_frames(socket, incoming.clone()));
            }
        }
        Self { outgoing, incoming }
    }

    async fn settled(&self) {}

    fn publish(&self, _topic: &str, value: &Value) {
        let _counted_as_lost = self.outgoing.try_send(value.clone());
    }

    async fn reader(&self, _topic: &str) -> Self::Reader {
        self.incoming.subscribe()
    }

    async fn recv(reader: &mut Self::Reader) -> Option<Value> {
        loop {
            match reader.recv().await {
                Ok(value) => return Some(value),
                Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return None,
            }
        }
    }
}

async fn write_frames(listener: TcpListener, mut rx: mpsc::Receiver<Value>) -> io::Result<()> {
    let (socket, _) = listener.accept().await?;
    socket.set_nodelay(true)?;
    let mut socket = BufWriter::with_capacity(BUFFER_SIZE, socket);
    while let Some(value) = rx.recv().await {
        socket.write_u32(value.payload.len() as u32).await?;
        socket.write_u8(value.ends_burst.into()).await?;
        socket.write_all(&value.payload).await?;
        if rx.is_empty() {
            socket.flush().await?;
        }
    }
    Ok(())
}

async fn read_frames(socket: TcpStream, tx: broadcast::Sender<Value>) -> io::Result<()> {
    let mut socket = BufReader::with_capacity(BUFFER_SIZE, socket);
    loop {
        let mut payload = vec![0; socket.read_u32().await? as usize];
        let ends_burst = socket.read_u8().await? != 0;
        socket.read_exact(&mut payload).await?;
        let _counted_as_lost = tx.send(Value {
            ends_burst,
            payload: payload.into(),
        });
    }
}
