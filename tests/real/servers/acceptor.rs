//! The echo service of `worker-pool.md`, with clients that behave badly.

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

/// Runs the program for two clients, until `clients` returns.
async fn serve(clients: impl AsyncFnOnce(std::net::SocketAddr)) {
    let _node = Node::start_local().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    tokio::select! {
        ended = run(listener, 2) => panic!("the application has ended: {ended:?}"),
        () = clients(addr) => {}
    }
}

async fn is_served(client: &mut TcpStream) -> bool {
    client.write_u8(7).await.is_ok() && client.read_u8().await.ok() == Some(7)
}

#[tokio::test]
async fn clients_over_the_limit_are_refused_until_another_one_leaves() {
    serve(async |addr| {
        let mut clients = Vec::new();
        for number in 0..20 {
            let mut client = TcpStream::connect(addr).await.unwrap();
            assert_eq!(is_served(&mut client).await, number < 2);
            clients.push(client);
        }
        assert!(is_served(&mut clients[0]).await);

        drop(clients.remove(0));
        let has_room = async || is_served(&mut TcpStream::connect(addr).await.unwrap()).await;
        noex_testkit::eventually("its place is free", has_room).await;
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_write_that_times_out_closes_only_its_socket() {
    serve(async |addr| {
        let mut other = TcpStream::connect(addr).await.unwrap();
        let mut deaf = TcpStream::connect(addr).await.unwrap();
        assert!(is_served(&mut deaf).await);
        let bytes = vec![0; 1 << 16];
        let mut sent = 0;
        while deaf.write_all(&bytes).await.is_ok() {
            sent += bytes.len();
            assert!(sent < 1 << 28, "the server goes on after half a write");
        }
        assert!(is_served(&mut other).await);
    })
    .await;
}
