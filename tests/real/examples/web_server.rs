//! The program `tests/programs/web_server.rs`.

use std::io::{BufRead, BufReader, read_to_string};
use std::net::TcpStream;

use rustix::process::Signal;

use crate::examples::support::{Example, command, poll};

#[test]
fn a_web_server_stops_without_losing_a_request() {
    let mut server = Example::spawn(command("test_node").env("TEST_PROGRAM", "web_server"));
    let port: u16 = poll(|| server.output().trim().rsplit_once(':')?.1.parse().ok());
    server.addr = Some(format!("127.0.0.1:{port}"));
    assert_eq!(server.ask("GET /ready", "").0, 200);
    let mut live = BufReader::new(server.send("GET /live/tea", ""));
    assert_eq!(next_event(&mut live), "0");
    assert_eq!(server.ask("POST /vote/tea", ""), (200, "1".into()));
    assert_eq!(next_event(&mut live), "1");

    server.signal(Signal::TERM);
    let rest = read_to_string(live).unwrap();
    assert!(!rest.contains("data"), "the stream only ends");
    assert_eq!(server.ask("GET /ready", "").0, 503);
    assert_eq!(server.ask("POST /vote/tea", ""), (200, "2".into()));
    server.wait_for_success();
}

/// Reads until the next event, and returns its data.
fn next_event(live: &mut BufReader<TcpStream>) -> String {
    let mut lines = live.lines().map(|line| line.expect("an event comes"));
    let event = lines.find_map(|line| Some(line.strip_prefix("data: ")?.to_owned()));
    event.expect("the stream is open")
}
