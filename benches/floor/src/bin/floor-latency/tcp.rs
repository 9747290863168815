//! Calls over plain TCP. A request is one byte, and the task of the connection answers it.

use harness::latency::{BACKLOG, Handler, RemoteServer, handled};
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};

use crate::server::CAPACITY;

#[derive(Clone)]
pub struct Client(mpsc::UnboundedSender<oneshot::Sender<u64>>);

impl RemoteServer for Client {
    async fn listen(port: u16) {
        let listener = TcpListener::bind(("127.0.0.1", port)).await;
        let listener = listener.expect("the port is free");
        tokio::spawn(async move {
            let (stream, _) = listener.accept().await.expect("the client connects");
            answer(stream).await.expect("the connection works");
        });
    }

    async fn start_busy(mut handler: Handler) {
        let (tx, mut rx) = mpsc::channel(CAPACITY);
        for _ in 0..BACKLOG {
            tx.try_send(()).expect("the backlog fits");
        }
        tokio::spawn(async move {
            while rx.recv().await.is_some() {
                handler.run();
                tx.try_send(()).expect("the backlog fits");
            }
        });
    }

    async fn connect(port: u16) -> Self {
        let stream = TcpStream::connect(("127.0.0.1", port)).await;
        let stream = stream.expect("the server listens");
        stream.set_nodelay(true).expect("the socket is open");
        let (reader, mut writer) = stream.into_split();
        let (unsent_tx, mut unsent_rx) = mpsc::unbounded_channel::<oneshot::Sender<u64>>();
        let (sent_tx, mut sent_rx) = mpsc::unbounded_channel();

        tokio::spawn(async move {
            while let Some(reply) = unsent_rx.recv().await {
                writer.write_u8(0).await.expect("the server reads");
                sent_tx.send(reply).expect("the reader runs");
            }
        });
        tokio::spawn(async move {
            let mut reader = BufReader::new(reader);
            while let Some(reply) = sent_rx.recv().await {
                let value = reader.read_u64().await.expect("the server answers");
                reply.send(value).expect("the caller waits");
            }
        });
        Self(unsent_tx)
    }

    async fn call(&self) -> u64 {
        let (tx, rx) = oneshot::channel();
        self.0.send(tx).expect("the writer runs");
        rx.await.expect("the server answers")
    }
}

/// Answers all requests that have arrived with one write, so that they don't wait for each other.
async fn answer(mut stream: TcpStream) -> std::io::Result<()> {
    stream.set_nodelay(true)?;
    let mut requests = [0; 4_096];
    loop {
        let count = stream.read(&mut requests).await?;
        if count == 0 {
            return Ok(());
        }
        let replies = handled().to_be_bytes().repeat(count);
        stream.write_all(&replies).await?;
    }
}
