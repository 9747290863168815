//! `Provider`: a payment provider that speaks HTTP, honours idempotency keys, and fails at times.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{ErrorKind, Write};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use test_stores::purchase::REQUESTS_MAX;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

pub(super) struct Provider {
    pub(super) addr: SocketAddr,
    books: Arc<Mutex<Books>>,
    _server: JoinSet<()>,
}

#[derive(Default)]
pub(super) struct Books {
    /// The order of each idempotency key that was executed, and whether its card was charged.
    pub(super) charges: BTreeMap<String, (u64, bool)>,
    /// The requests with a key that was executed before.
    pub(super) repeats: usize,
    pub(super) failures: usize,
    /// Whether each request fails.
    pub(super) is_down: bool,
    /// The most requests that were open at once, without those of nodes that were frozen.
    pub(super) open_max: usize,
    /// The same, with those.
    pub(super) open_max_of_all: usize,
    /// How long each request takes at least.
    pub(super) delay: Duration,
    pub(super) requests: Vec<Arrival>,
    open: Vec<Arc<Request>>,
    held: Vec<Arc<Request>>,
    /// How many more requests are held.
    to_hold: usize,
    excused: BTreeSet<String>,
}

pub(super) struct Arrival {
    pub(super) order: u64,
    pub(super) node: String,
    pub(super) time: Instant,
    /// The orders of the requests that were open then, with this one.
    pub(super) open: Vec<u64>,
}

struct Request {
    order: u64,
    key: String,
    node: String,
    stream: std::net::TcpStream,
}

impl Provider {
    pub(super) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let books = Arc::default();
        let mut server = JoinSet::new();
        server.spawn(serve(listener, Arc::clone(&books)));
        Self {
            addr,
            books,
            _server: server,
        }
    }

    /// Executes the next five requests, but does not answer them until [`release`](Self::release).
    pub(super) fn hold(&self) {
        self.books().to_hold = REQUESTS_MAX;
    }

    /// Returns the node of each request that is held.
    pub(super) fn held(&self) -> Vec<String> {
        let books = self.books();
        Vec::from_iter(books.held.iter().map(|request| request.node.clone()))
    }

    /// Returns how many of these requests their nodes still wait for.
    pub(super) fn held_and_connected(&self) -> usize {
        let books = self.books();
        books.held.iter().filter(|held| held.is_connected()).count()
    }

    pub(super) fn release(&self) {
        self.books().held.clear();
    }

    /// Lets the requests of this node exceed the limit.
    pub(super) fn excuse(&self, node: &str) {
        self.books().excused.insert(node.into());
    }

    pub(super) fn books(&self) -> MutexGuard<'_, Books> {
        self.books.lock()
    }
}

impl Books {
    /// Returns the status of the response, or `None` if that is lost.
    fn begin(&mut self, request: &Arc<Request>) -> Option<u16> {
        self.open.retain(|open| open.is_connected());
        if request.is_connected() {
            self.open.push(Arc::clone(request));
        }
        let counted = self
            .open
            .iter()
            .filter(|open| !self.excused.contains(&open.node));
        self.open_max = self.open_max.max(counted.count());
        self.open_max_of_all = self.open_max_of_all.max(self.open.len());
        self.requests.push(Arrival {
            order: request.order,
            node: request.node.clone(),
            time: Instant::now(),
            open: self.open.iter().map(|open| open.order).collect(),
        });
        if self.is_down {
            self.failures += 1;
            return Some(503);
        } else if self.to_hold > 0 {
            self.to_hold -= 1;
            self.held.push(Arc::clone(request));
        } else if rand::random_ratio(1, 25) {
            self.failures += 1;
            if rand::random() {
                return Some(503);
            }
            self.charge(request);
            return None;
        }
        Some(self.charge(request))
    }

    fn charge(&mut self, request: &Request) -> u16 {
        if self.charges.contains_key(&request.key) {
            self.repeats += 1;
        }
        let charge = (request.order, rand::random_ratio(9, 10));
        let (_, is_paid) = *self.charges.entry(request.key.clone()).or_insert(charge);
        if is_paid { 200 } else { 402 }
    }
}

impl Request {
    /// Returns `None` if the client has ended before its request was complete.
    async fn read(stream: TcpStream) -> Option<Self> {
        let mut lines = BufReader::new(stream).lines();
        let mut next = async |prefix: &str| {
            let line = lines.next_line().await.ok()??;
            Some(line.strip_prefix(prefix)?.split(' ').next()?.to_owned())
        };
        let order = next("POST /charges/").await?.parse().unwrap();
        let key = next("Idempotency-Key: ").await?;
        let node = next("User-Agent: ").await?;
        next("").await?;
        let stream = lines.into_inner().into_inner().into_std().unwrap();
        Some(Self {
            order,
            key,
            node,
            stream,
        })
    }

    /// Asks the socket, so the answer does not depend on when a task of the provider runs.
    fn is_connected(&self) -> bool {
        let peeked = self.stream.peek(&mut [0]);
        peeked.is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
    }
}

async fn serve(listener: TcpListener, books: Arc<Mutex<Books>>) {
    let mut requests = JoinSet::new();
    loop {
        let (stream, _) = listener.accept().await.unwrap();
        requests.spawn(answer(stream, Arc::clone(&books)));
        while let Some(ended) = requests.try_join_next() {
            ended.unwrap();
        }
    }
}

async fn answer(stream: TcpStream, books: Arc<Mutex<Books>>) {
    let Some(request) = Request::read(stream).await else {
        return;
    };
    let request = Arc::new(request);
    let is_this = |other: &Arc<Request>| Arc::ptr_eq(other, &request);
    let status = books.lock().begin(&request);
    let delay = books.lock().delay;
    sleep(delay).await;
    loop {
        sleep(Duration::from_millis(rand::random_range(1..5))).await;
        if !books.lock().held.iter().any(is_this) {
            break;
        }
    }
    books.lock().open.retain(|open| !is_this(open));
    if let Some(status) = status {
        let response = format!("HTTP/1.0 {status} \r\n\r\n");
        let _client_has_ended = (&request.stream).write_all(response.as_bytes());
    }
}
