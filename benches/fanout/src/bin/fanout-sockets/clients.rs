//! The worker that has the WebSockets of one node.

use std::net::SocketAddr;
use std::time::{Duration, SystemTime};

use fanout::{Requests, answer};
use futures_util::stream::{self, SplitSink, SplitStream};
use futures_util::{SinkExt, StreamExt};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

const HANDSHAKES_MAX: usize = 256;
const BUFFER_SIZE: u32 = 2_048;
/// Missing lines count as lost if none has arrived for this long.
const LOSS_TIMEOUT: Duration = Duration::from_secs(10);

type Socket = WebSocketStream<TcpStream>;

#[derive(Serialize, Deserialize)]
pub enum Request {
    Connect(Crowd),
    /// Sends a line in each room.
    Say {
        size: usize,
    },
    /// Waits for a line at each client that reads. The processes share no clock but this one.
    Collect {
        since: SystemTime,
    },
}

/// The clients of one node.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Crowd {
    pub count: u64,
    pub room_size: u64,
    /// The first client of a room always has a name, because it speaks.
    pub has_names: bool,
}

#[derive(Default, Serialize, Deserialize)]
pub struct Arrivals {
    /// The delay of each line that has arrived.
    pub micros: Vec<u64>,
    pub lost: usize,
}

impl Arrivals {
    pub fn extend(&mut self, other: Self) {
        self.micros.extend(other.micros);
        self.lost += other.lost;
    }
}

enum Client {
    Speaker(SplitSink<Socket, Message>),
    Reader,
    Stalled(Box<Socket>),
}

pub async fn serve(addr: SocketAddr) {
    let (tx, mut rx) = mpsc::unbounded_channel();
    let mut speakers = Vec::new();
    let mut stalled = Vec::new();
    let mut readers = 0;
    let mut requests = Requests::open();
    while let Some(request) = requests.recv().await {
        match request {
            Request::Connect(crowd) => {
                let mut clients = stream::iter(0..crowd.count)
                    .map(|number| join(addr, crowd, number, tx.clone()))
                    .buffer_unordered(HANDSHAKES_MAX);
                while let Some(client) = clients.next().await {
                    match client {
                        Client::Speaker(sink) => speakers.push(sink),
                        Client::Reader => {}
                        Client::Stalled(socket) => stalled.push(socket),
                    }
                }
                readers = crowd.count as usize - stalled.len();
                answer(());
            }
            Request::Say { size } => {
                let say = json!({ "type": "say", "text": "x".repeat(size) });
                let say = Message::text(say.to_string());
                for speaker in &mut speakers {
                    speaker.send(say.clone()).await.expect("the node reads");
                }
                answer(());
            }
            Request::Collect { since } => {
                let mut micros = Vec::new();
                while micros.len() < readers
                    && let Ok(Some(at)) = timeout(LOSS_TIMEOUT, rx.recv()).await
                {
                    let delay = at.duration_since(since).expect("no line comes twice");
                    micros.push(delay.as_micros() as u64);
                }
                let lost = readers - micros.len();
                answer(Arrivals { micros, lost });
            }
        }
    }
}

/// Returns when the client is in its room.
async fn join(
    addr: SocketAddr,
    crowd: Crowd,
    number: u64,
    arrivals: mpsc::UnboundedSender<SystemTime>,
) -> Client {
    let is_speaker = number.is_multiple_of(crowd.room_size);
    let is_stalled = number % 100 == 99;

    let socket = TcpSocket::new_v4().expect("the limit of open files is high enough");
    socket.set_nodelay(true).expect("the socket is open");
    if is_stalled {
        socket
            .set_recv_buffer_size(BUFFER_SIZE)
            .expect("the socket is open");
    }
    let stream = socket.connect(addr).await.expect("the node listens");
    let config = WebSocketConfig::default().read_buffer_size(BUFFER_SIZE as usize);
    let (mut socket, _) =
        client_async_with_config(format!("ws://{addr}/socket"), stream, Some(config))
            .await
            .expect("the node accepts a WebSocket");

    let mut join = json!({ "type": "join", "room": (number / crowd.room_size).to_string() });
    if crowd.has_names || is_speaker {
        join["name"] = format!("user {number}").into();
    }
    socket
        .send(Message::text(join.to_string()))
        .await
        .expect("the node reads");
    loop {
        let message = socket.next().await.expect("the socket is open");
        if has_type(&message.expect("the socket is open"), "caught_up") {
            break;
        }
    }

    if is_stalled {
        return Client::Stalled(Box::new(socket));
    }
    let (sink, messages) = socket.split();
    tokio::spawn(read(messages, arrivals));
    if is_speaker {
        Client::Speaker(sink)
    } else {
        Client::Reader
    }
}

async fn read(mut messages: SplitStream<Socket>, arrivals: mpsc::UnboundedSender<SystemTime>) {
    while let Some(Ok(message)) = messages.next().await {
        if has_type(&message, "line") {
            arrivals.send(SystemTime::now()).expect("the worker runs");
        }
    }
}

/// Does not parse the event, because the clients share the cores with the nodes.
fn has_type(message: &Message, name: &str) -> bool {
    let Message::Text(text) = message else {
        return false;
    };
    text.strip_prefix(r#"{"type":""#)
        .is_some_and(|rest| rest.starts_with(name))
}
