//! The client, which matches replies to calls by id, and the counter that it calls.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use harness::{Remote, ready};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, mpsc, oneshot};

use crate::frame::{CALL, CAST, Frame, REPLY, TAKE_RECEIVED};
use crate::noise::{Noise, Role};
use crate::reader::Reader;
use crate::writer::write_frames;

const QUEUE_CAPACITY: usize = 1024;

#[derive(Clone)]
pub struct Client<const NOISE: bool, const YIELD: bool> {
    tx: mpsc::Sender<Frame>,
    next_id: Arc<AtomicU64>,
    pending: Arc<Mutex<PendingCalls>>,
    closed: Arc<Notify>,
}

type PendingCalls = HashMap<u64, oneshot::Sender<u64>>;

impl<const NOISE: bool, const YIELD: bool> Remote for Client<NOISE, YIELD> {
    const NAME: &'static str = match (NOISE, YIELD) {
        (false, false) => "floor:tcp-mux",
        (false, true) => "floor:tcp-mux+yield",
        (true, false) => "floor:tcp-mux+noise",
        (true, true) => "floor:tcp-mux+noise+yield",
    };

    async fn serve(port: u16) {
        let listener = TcpListener::bind(("127.0.0.1", port))
            .await
            .expect("the port is free");
        ready();
        let (stream, _) = listener.accept().await.expect("the client connects");
        let (mut reader, reply_tx) = Self::open(stream, Role::Responder).await;
        // The counter is a separate task, as it is in an actor framework.
        let (tx, rx) = mpsc::channel(QUEUE_CAPACITY);
        tokio::spawn(run_counter(rx, reply_tx));
        while let Some(frame) = reader.next().await {
            tx.send(frame).await.expect("the counter runs");
        }
    }

    async fn connect(port: u16) -> Self {
        let stream = TcpStream::connect(("127.0.0.1", port))
            .await
            .expect("the server listens");
        let (reader, tx) = Self::open(stream, Role::Initiator).await;
        let client = Self {
            tx,
            next_id: Arc::default(),
            pending: Arc::default(),
            closed: Arc::default(),
        };
        tokio::spawn(client.clone().dispatch_replies(reader));
        client
    }

    async fn call(&self, value: u64) -> u64 {
        self.request(CALL, value).await
    }

    async fn cast(&self, body: Vec<u8>) {
        let frame = Frame {
            kind: CAST,
            id: 0,
            body,
        };
        self.tx.send(frame).await.expect("the connection is open");
    }

    async fn take_received(&self) -> u64 {
        self.request(TAKE_RECEIVED, 0).await
    }

    async fn down(&self) {
        self.closed.notified().await;
    }

    fn unanswered_call(&self) -> Option<impl Future<Output = ()> + Send> {
        let (tx, rx) = oneshot::channel();
        self.pending().insert(u64::MAX, tx);
        Some(async { assert!(rx.await.is_err()) })
    }
}

impl<const NOISE: bool, const YIELD: bool> Client<NOISE, YIELD> {
    async fn open(mut stream: TcpStream, role: Role) -> (Reader, mpsc::Sender<Frame>) {
        stream.set_nodelay(true).expect("the connection is open");
        let noise = if NOISE {
            Some(Noise::handshake(&mut stream, role).await)
        } else {
            None
        };
        let (read_half, write_half) = stream.into_split();
        let (tx, rx) = mpsc::channel(QUEUE_CAPACITY);
        tokio::spawn(write_frames::<YIELD>(write_half, rx, noise.clone()));
        (Reader::new(read_half, noise), tx)
    }

    async fn dispatch_replies(self, mut reader: Reader) {
        while let Some(frame) = reader.next().await {
            let tx = self.pending().remove(&frame.id).expect("a call is pending");
            tx.send(frame.value()).expect("the caller waits");
        }
        self.pending().clear();
        self.closed.notify_one();
    }

    async fn request(&self, kind: u8, value: u64) -> u64 {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let (tx, rx) = oneshot::channel();
        self.pending().insert(id, tx);
        let frame = Frame::with_value(kind, id, value);
        self.tx.send(frame).await.expect("the connection is open");
        rx.await.expect("the counter replies")
    }

    fn pending(&self) -> MutexGuard<'_, PendingCalls> {
        self.pending.lock().expect("the lock is not poisoned")
    }
}

async fn run_counter(mut rx: mpsc::Receiver<Frame>, tx: mpsc::Sender<Frame>) {
    let mut sum = 0;
    let mut received = 0;
    while let Some(frame) = rx.recv().await {
        let value = match frame.kind {
            CALL => {
                sum += frame.value();
                sum
            }
            CAST => {
                received += frame.body.len() as u64;
                continue;
            }
            TAKE_RECEIVED => std::mem::take(&mut received),
            kind => panic!("unknown frame kind: {kind}"),
        };
        let reply = Frame::with_value(REPLY, frame.id, value);
        tx.send(reply).await.expect("the connection is open");
    }
}
