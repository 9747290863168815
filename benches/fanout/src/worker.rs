//! `Worker`: another process of this program, which answers requests through pipes, in JSON.

use std::net::{SocketAddr, TcpListener};
use std::os::fd::AsFd;
use std::process::Stdio;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::net::unix::pipe;
use tokio::process::{Child, ChildStdout, Command};

/// Dropping this kills the process.
pub struct Worker {
    child: Child,
    answers: Lines<BufReader<ChildStdout>>,
}

impl Worker {
    /// Starts this program with `--worker ARGUMENT`, and the options of this process.
    pub fn start(argument: impl ToString) -> Self {
        let mut child = Command::new(std::env::current_exe().expect("the program has a path"))
            .args(["--worker", &argument.to_string()])
            .args(std::env::args().skip(1))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .expect("the worker starts");
        let answers = BufReader::new(child.stdout.take().expect("stdout is a pipe")).lines();
        Self { child, answers }
    }

    pub async fn ask<A: DeserializeOwned>(&mut self, request: impl Serialize) -> A {
        let line = serde_json::to_string(&request).expect("a request is JSON") + "\n";
        let stdin = self.child.stdin.as_mut().expect("stdin is a pipe");
        stdin
            .write_all(line.as_bytes())
            .await
            .expect("the worker runs");
        let line = self.answers.next_line().await.expect("an answer is text");
        serde_json::from_str(&line.expect("the worker answers")).expect("the answer fits")
    }
}

/// The requests to this process, if it is a worker. Each needs one [`answer`].
pub struct Requests(Lines<BufReader<pipe::Receiver>>);

impl Requests {
    pub fn open() -> Self {
        let stdin = std::io::stdin().as_fd().try_clone_to_owned();
        let pipe = stdin.and_then(pipe::Receiver::from_owned_fd);
        Self(BufReader::new(pipe.expect("stdin is a pipe")).lines())
    }

    /// Returns `None` when the first process has ended.
    pub async fn recv<R: DeserializeOwned>(&mut self) -> Option<R> {
        let line = self.0.next_line().await.expect("a request is text")?;
        Some(serde_json::from_str(&line).expect("the request is known"))
    }
}

pub fn answer(value: impl Serialize) {
    let line = serde_json::to_string(&value).expect("an answer is JSON");
    println!("{line}");
}

pub fn free_addr() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    listener.local_addr().expect("the socket is bound")
}
