// A TCP service with a server for each connection, for the guide.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream;
use noex::prelude::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, tcp::OwnedWriteHalf};
use tokio::time::{sleep, timeout};

struct Connection(OwnedWriteHalf);

#[noex::server]
impl Connection {
    fn init(socket: TcpStream, cx: &mut Context<Self>) -> Self {
        let (reader, writer) = socket.into_split();
        cx.attach(stream::unfold(reader, |mut reader| async {
            let mut bytes = Vec::<u8>::with_capacity(4096);
            let read = reader.read_buf(&mut bytes).await;
            Some((read.map(|_| bytes), reader))
        }));
        Self(writer)
    }

    #[info]
    async fn echo(&mut self, read: io::Result<Vec<u8>>) -> io::Result<Flow> {
        let bytes = read?;
        if bytes.is_empty() {
            return Ok(Flow::Stop(ExitReason::Normal)); // the client has left
        }
        // An error stops the server, which closes the socket.
        timeout(Duration::from_secs(10), self.0.write_all(&bytes)).await??;
        Ok(Flow::Continue)
    }
}

async fn accept(listener: Arc<TcpListener>) {
    let connections = DynamicSupervisor::at("connections");
    loop {
        match listener.accept().await {
            Ok((socket, _)) => {
                let child = ChildSpec::temporary("connection", Connection::start(socket));
                if let Err(error) = connections.start_child(child).await {
                    eprintln!("client refused: {error}");
                }
            }
            Err(error) => {
                eprintln!("can't accept: {error}"); // such as too many open files
                sleep(Duration::from_secs(1)).await;
            }
        }
    }
}

async fn run(listener: TcpListener, clients_max: usize) -> Result<(), ApplicationError> {
    let listener = Arc::new(listener);
    let connections = move || {
        let builder = DynamicSupervisor::builder().max_children(clients_max);
        builder.start().name("connections")
    };
    let acceptor = move || accept(Arc::clone(&listener));
    let root = Supervisor::builder()
        .child(ChildSpec::supervisor("connections", connections))
        .child(ChildSpec::task("acceptor", acceptor));
    run_application(root).await
}
