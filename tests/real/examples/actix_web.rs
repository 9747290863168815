//! The program `tests/programs/actix-web`, whose workers have runtimes of their own.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::{Command, Stdio};
use std::thread;

use noex_testkit::repository;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::{Message, WebSocket, client};

use crate::examples::support::{Example, poll, response};

const CLIENTS: u64 = 8;
const REQUESTS: u64 = 10;

#[test]
#[ignore = "needs a build of tests/programs/actix-web"]
fn contract_c100_the_workers_of_actix_web_use_the_default_node_and_finish_requests_at_sigterm() {
    let mut server = serve();
    // actix-web gives these connections to its four workers in turn.
    let mut sockets = [(); 4].map(|()| join(&server, "tea"));

    let total = CLIENTS * REQUESTS;
    for request in [
        "POST /visits",
        "POST /rooms/busy",
        "POST /rooms/slow/sorted",
    ] {
        assert_eq!(ask_concurrently(&server, request), (1..=total).collect());
    }

    sockets[0].send(Message::text("hello")).unwrap();
    expect_line(&mut sockets, "1: hello");
    assert_eq!(server.ask("POST /rooms/tea/sorted", "b a").1, "2");
    expect_line(&mut sockets, "2: a b");
    assert_eq!(server.ask("POST /rooms/tea/notices", "closing").0, 202);
    expect_line(&mut sockets, "closing");

    let mut running = begin_request(&server, "POST /rooms/tea", "bye".len());
    server.terminate();
    for socket in &mut sockets {
        let Message::Close(Some(frame)) = socket.read().unwrap() else {
            panic!("the server closes its sockets");
        };
        assert_eq!(frame.code, CloseCode::Restart);
    }
    drop(sockets);
    running.write_all(b"bye").unwrap();
    assert_eq!(response(running), (200, "3".into()));

    server.wait_for_success();
    let last_line = format!("stopped after {total} visits");
    poll(|| server.output().find(&last_line));
}

fn serve() -> Example {
    let path = repository().join("target/actix-web/debug/actix-web-chat");
    assert!(path.exists(), "run `.ci/run actix_web` first");
    let mut command = Command::new(path);
    command.env("HTTP_ADDR", "127.0.0.1:0").stdin(Stdio::null());
    let mut server = Example::spawn(&mut command);
    let port: u16 = poll(|| {
        let output = server.output();
        output.strip_suffix('\n')?.rsplit_once(':')?.1.parse().ok()
    });
    server.addr = Some(format!("127.0.0.1:{port}"));
    server
}

fn join(server: &Example, room: &str) -> WebSocket<TcpStream> {
    let url = format!("ws://localhost/rooms/{room}");
    client(url, server.connect()).unwrap().0
}

fn expect_line(sockets: &mut [WebSocket<TcpStream>], line: &str) {
    for socket in sockets {
        assert_eq!(socket.read().unwrap(), Message::text(line));
    }
}

/// Returns the numbers in the responses of several clients.
fn ask_concurrently(server: &Example, request: &str) -> BTreeSet<u64> {
    let ask = |_| {
        let (status, body) = server.ask(request, "");
        assert_eq!(status, 200, "{request}");
        body.parse::<u64>().unwrap()
    };
    thread::scope(|scope| {
        let client = |_| scope.spawn(|| Vec::from_iter((0..REQUESTS).map(ask)));
        let clients = Vec::from_iter((0..CLIENTS).map(client));
        let numbers = clients.into_iter().map(|client| client.join().unwrap());
        numbers.flatten().collect()
    })
}

/// Sends the head of a request, and waits until a worker asks for its body.
fn begin_request(server: &Example, request: &str, length: usize) -> TcpStream {
    let mut stream = server.connect();
    let headers = "host: localhost\r\nconnection: close\r\nexpect: 100-continue";
    let head = format!("{request} HTTP/1.1\r\n{headers}\r\ncontent-length: {length}\r\n\r\n");
    stream.write_all(head.as_bytes()).unwrap();

    let expected = b"HTTP/1.1 100 Continue\r\n\r\n";
    let mut answer = vec![0; expected.len()];
    stream.read_exact(&mut answer).unwrap();
    assert_eq!(answer, expected);
    stream
}
