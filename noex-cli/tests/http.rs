//! Runs `noex status` against servers that send prepared responses.

#![expect(clippy::unwrap_used, reason = "test helpers may panic, like tests")]

use std::io::{self, BufRead, BufReader, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::{Command, Stdio};

const MOMENT: &str = r#"{"time":1,"served_by":"a","problems":[],"nodes":[],"figures":{
    "processes":7,"message_rate":0,"call_rate":0,"failure_rate":0,"p99_ms":0,
    "longest_mailbox":0,"memory_bytes":0,"cpu_percent":0}}"#;
const OK: &str = "HTTP/1.1 200 OK\r\n";

struct Run {
    /// The lines of the request.
    request: Vec<String>,
    code: i32,
    output: String,
}

impl Run {
    /// Runs the program with `url` and `variables`, in which `ADDR` stands for the address of a
    /// server that calls `respond` for one request.
    fn new(url: &str, variables: &[(&str, &str)], respond: impl FnOnce(&mut TcpStream)) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let addr = listener.local_addr().unwrap().to_string();
        let mut command = Command::new(env!("CARGO_BIN_EXE_noex"));
        command
            .args(["status", &url.replace("ADDR", &addr)])
            .env_clear();
        for (name, value) in variables {
            command.env(name, value.replace("ADDR", &addr));
        }
        let child = command
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();

        let (mut stream, _) = listener.accept().unwrap();
        let lines = BufReader::new(&stream).lines().map(Result::unwrap);
        let request = lines.take_while(|line| !line.is_empty()).collect();
        respond(&mut stream);
        let output = child.wait_with_output().unwrap();
        Self {
            request,
            code: output.status.code().unwrap(),
            output: String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
        }
    }

    /// The server sends `response`, and keeps the connection open.
    fn staying(response: &str) -> Self {
        Self::new("ADDR", &[], |stream| {
            stream.write_all(response.as_bytes()).unwrap();
        })
    }

    /// The server sends `response`, and closes the connection.
    fn closing(response: &str) -> Self {
        Self::new("ADDR", &[], |stream| respond_and_close(stream, response))
    }

    #[track_caller]
    fn assert_succeeds(&self) {
        assert_eq!(self.code, 0, "{}", self.output);
        assert!(self.output.contains("7 processes"), "{}", self.output);
    }

    #[track_caller]
    fn assert_fails_with(&self, text: &str) {
        assert_eq!(self.code, 2, "{}", self.output);
        assert!(self.output.contains(text), "{}", self.output);
    }

    #[track_caller]
    fn assert_sent(&self, line: &str) {
        assert!(
            self.request.contains(&line.to_owned()),
            "{:?}",
            self.request
        );
    }
}

fn respond_and_close(stream: &mut TcpStream, response: &str) {
    stream.write_all(response.as_bytes()).unwrap();
    // This fails if the program has closed the connection first.
    drop(stream.shutdown(Shutdown::Write));
}

fn respond_with_moment(stream: &mut TcpStream) {
    respond_and_close(stream, &format!("{OK}\r\n{MOMENT}"));
}

#[test]
fn a_body_ends_after_its_length() {
    let length = MOMENT.len();
    Run::staying(&format!("{OK}Content-Length: {length}\r\n\r\n{MOMENT}")).assert_succeeds();
}

#[test]
fn a_body_without_a_length_ends_with_the_connection() {
    Run::new("ADDR", &[], respond_with_moment).assert_succeeds();
}

#[test]
fn a_chunked_body_is_joined() {
    let mut response = format!("{OK}Transfer-Encoding: chunked\r\n\r\n");
    let (first, second) = MOMENT.split_at(26);
    for chunk in [first, second, ""] {
        response += &format!("{:x};name=value\r\n{chunk}\r\n", chunk.len());
    }
    Run::staying(&response).assert_succeeds();
}

#[test]
fn a_server_that_never_responds_times_out() {
    Run::staying("").assert_fails_with("timed out");
}

#[test]
fn a_server_that_hangs_in_the_body_times_out() {
    Run::staying(&format!("{OK}Content-Length: 9\r\n\r\n{{")).assert_fails_with("timed out");
}

#[test]
fn garbage_is_an_unexpected_response() {
    for garbage in [
        String::new(),
        "SSH-2.0-OpenSSH_9.2\r\n".to_owned(),
        "\0\x1b[2J".to_owned(),
        format!("{OK}\r\n<html>"),
        format!("{OK}Content-Length: 9\r\n\r\n{{"),
        format!("{OK}Transfer-Encoding: chunked\r\n\r\nxyz\r\n"),
    ] {
        Run::closing(&garbage).assert_fails_with("unexpected response");
    }
}

#[test]
fn an_endless_body_is_an_unexpected_response() {
    let run = Run::new("ADDR", &[], |stream| {
        write!(stream, "{OK}\r\n").unwrap();
        io::copy(&mut io::repeat(b' '), stream).unwrap_err();
    });
    run.assert_fails_with("unexpected response");
}

#[test]
fn a_redirect_is_not_followed() {
    let run = Run::staying("HTTP/1.1 302 Found\r\nLocation: /other\r\n\r\n");
    run.assert_fails_with("redirects are not followed");
}

#[test]
fn a_refusal_says_which_secret_is_missing() {
    for (challenge, hint) in [
        ("Bearer", "NOEX_HTTP_TOKEN"),
        ("Basic realm=\"é\"", "user and password"),
    ] {
        let response =
            format!("HTTP/1.1 401 Unauthorized\r\nWWW-Authenticate: {challenge}\r\n\r\n");
        Run::staying(&response).assert_fails_with(hint);
    }
}

#[test]
fn a_token_alone_is_sent_as_a_bearer_token() {
    let run = Run::new("ADDR", &[("NOEX_HTTP_TOKEN", "abc")], respond_with_moment);
    run.assert_sent("Authorization: Bearer abc");
}

#[test]
fn a_password_moves_the_token_to_its_own_header() {
    let url = "http://ann:a%2Fb@ADDR";
    let run = Run::new(url, &[("NOEX_HTTP_TOKEN", "abc")], respond_with_moment);
    run.assert_sent("Authorization: Basic YW5uOmEvYg==");
    run.assert_sent("Noex-Token: abc");
}

#[test]
fn the_path_is_encoded() {
    let run = Run::new("http://ADDR/a b/<`é>/", &[], respond_with_moment);
    run.assert_sent("GET /a%20b/%3C%60%C3%A9%3E/api/moment HTTP/1.1");
}

#[test]
fn proxy_variables_are_ignored() {
    let variables = ["http_proxy", "HTTP_PROXY", "ALL_PROXY"].map(|name| (name, "http://ADDR"));
    let run = Run::new("ADDR", &variables, respond_with_moment);
    // A request to a proxy would have the whole URL.
    run.assert_sent("GET /api/moment HTTP/1.1");
}
