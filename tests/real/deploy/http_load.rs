//! `HttpLoad`: clients of `examples/service.rs` that never retry a request.

use std::io::{self, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, Mutex, Weak};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use noex_testkit::TIMEOUT;

/// The number of counters of the service.
pub(crate) const COUNTERS: usize = 12;

/// The pause between two requests of a client, which leaves CPU time for other tests.
const PAUSE: Duration = Duration::from_millis(20);

/// One client for each counter, so that a counter that moves does not reduce the load on others.
pub(crate) struct HttpLoad {
    /// The clients end when this is dropped.
    endpoints: Arc<Mutex<Vec<SocketAddr>>>,
    clients: Vec<JoinHandle<Vec<Outcome>>>,
}

/// How long a request took, or why it failed.
type Outcome = Result<Duration, String>;

impl HttpLoad {
    pub(crate) fn start(endpoints: Vec<SocketAddr>) -> Self {
        let endpoints = Arc::new(Mutex::new(endpoints));
        let spawn = |counter| {
            let endpoints = Arc::downgrade(&endpoints);
            thread::spawn(move || run_client(counter, &endpoints))
        };
        let clients = (0..COUNTERS).map(spawn).collect();
        Self { endpoints, clients }
    }

    pub(crate) fn set_endpoints(&self, endpoints: Vec<SocketAddr>) {
        assert!(!endpoints.is_empty(), "no pod is ready");
        *self.endpoints.lock().unwrap() = endpoints;
    }

    /// Stops the clients, and checks that all their requests were answered.
    pub(crate) fn finish(self) {
        drop(self.endpoints);
        let clients = self.clients.into_iter();
        let outcomes: Vec<_> = clients.flat_map(|client| client.join().unwrap()).collect();
        let count = outcomes.len();
        let slowest = outcomes.iter().flatten().max().copied();
        let failures: Vec<_> = outcomes.into_iter().filter_map(Result::err).collect();
        println!(
            "{count} requests, {} failed, slowest {slowest:?}",
            failures.len()
        );
        assert_eq!(failures, [""; 0]);
        assert!(count > 100, "only {count} requests");
    }
}

/// Increments a counter through this pod. Returns the node that the counter runs on.
pub(crate) fn increment(addr: SocketAddr, counter: usize) -> Result<String, String> {
    let line = format!("POST /counters/{counter}");
    let body = request(addr, &line, TIMEOUT).map_err(|error| format!("{addr} {line}: {error}"))?;
    let (_, node) = body.split_once(" on ").expect("the reply names the node");
    Ok(node.trim().to_owned())
}

/// Sends a request such as `GET /` on a new connection. Returns the body if the status is 200.
pub(crate) fn request(addr: SocketAddr, line: &str, timeout: Duration) -> io::Result<String> {
    let mut stream = TcpStream::connect_timeout(&addr, timeout)?;
    stream.set_read_timeout(Some(timeout))?;
    let head = format!("{line} HTTP/1.1\r\nHost: {addr}\r\nConnection: close\r\n\r\n");
    stream.write_all(head.as_bytes())?;
    let response = io::read_to_string(stream)?;
    match response.split_once("\r\n\r\n") {
        Some((head, body)) if head.starts_with("HTTP/1.1 200 ") => Ok(body.to_owned()),
        Some(_) | None => Err(io::Error::other(response)),
    }
}

fn run_client(counter: usize, endpoints: &Weak<Mutex<Vec<SocketAddr>>>) -> Vec<Outcome> {
    let current = || Some(endpoints.upgrade()?.lock().unwrap().clone());
    let mut outcomes = Vec::new();
    while let Some(endpoints) = current() {
        let addr = endpoints[(counter + outcomes.len()) % endpoints.len()];
        let started = Instant::now();
        outcomes.push(increment(addr, counter).map(|_| started.elapsed()));
        thread::sleep(PAUSE);
    }
    outcomes
}
