//! The second process of a remote workload: the same program, started with `--serve PORT`.

use std::io::{BufRead, BufReader, Read};
use std::net::TcpListener;
use std::process::{Child, Command, Stdio};

use crate::arg;

const READY: &str = "READY";

/// Tells the client that the server is reachable. Must be the server's only output on stdout.
pub fn ready() {
    println!("{READY}");
}

/// A running server. Dropping it kills the process.
pub struct ServerProcess {
    child: Child,
    pub port: u16,
}

impl ServerProcess {
    /// Starts a server with the options of this process, and blocks until it is reachable.
    pub fn start() -> Self {
        let port = TcpListener::bind("127.0.0.1:0")
            .and_then(|listener| listener.local_addr())
            .expect("a port is free")
            .port();
        let mut child = Command::new(std::env::current_exe().expect("the program has a path"))
            .args(["--serve", &port.to_string()])
            .args(std::env::args().skip(1))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("the server starts");
        let mut stdout = BufReader::new(child.stdout.take().expect("stdout is a pipe"));
        let mut line = String::new();
        stdout.read_line(&mut line).expect("the server writes text");
        assert_eq!(line.trim(), READY, "the server failed to start");
        Self { child, port }
    }

    /// Sends SIGKILL.
    pub fn kill(&mut self) {
        self.child.kill().expect("a process may kill its child");
    }

    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }
}

impl Drop for ServerProcess {
    fn drop(&mut self) {
        self.kill();
        self.child.wait().expect("a killed process ends");
    }
}

/// Returns the port to listen on, if this is the server process. It then ends with its client.
pub fn port_to_serve() -> Option<u16> {
    let port = arg("--serve")?.parse().expect("--serve takes a port");
    exit_with_client();
    Some(port)
}

/// Ends this process when its stdin closes, so that a server never outlives a killed client.
fn exit_with_client() {
    std::thread::spawn(|| {
        // The client never writes, so any result means that it has ended.
        let _ = std::io::stdin().read(&mut [0]);
        std::process::exit(0);
    });
}
