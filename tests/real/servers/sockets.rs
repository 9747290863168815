//! The client of `docs/guide/sockets.md`, against peers that echo, hang or misbehave.

use std::num::NonZeroUsize;

use futures_util::future::join_all;
use noex::process::SpawnOptions;
use noex_testkit::TIMEOUT;
use tokio::io::copy;
use tokio::net::TcpSocket;
use tokio::time::timeout;

// From here to the helpers, this is the code of the page.
use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use bytes::{Buf, BufMut, BytesMut};
use noex::prelude::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep_until};

const UNSENT_MAX: usize = 64 * 1024;
const WAITING_MAX: usize = 4096;
const ANSWER_MAX: usize = 16 * 1024 * 1024;
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

struct Client {
    socket: TcpStream,
    unsent: BytesMut,
    received: BytesMut,
    /// The callers of the requests that have no answer yet, oldest first.
    waiting: VecDeque<ReplyTo<Vec<u8>>>,
    /// When the peer is overdue with its next answer.
    deadline: Instant,
}

enum Progress {
    Read(usize),
    Written,
}

#[noex::server]
impl Client {
    fn init(socket: TcpStream) -> Self {
        Self {
            socket,
            unsent: BytesMut::new(),
            received: BytesMut::new(),
            waiting: VecDeque::new(),
            deadline: Instant::now(),
        }
    }

    #[call]
    async fn request(
        &mut self,
        frame: Vec<u8>,
        reply: ReplyTo<Vec<u8>>,
        cx: &mut Context<Self>,
    ) -> Flow {
        if !self.is_busy() {
            self.deadline = Instant::now() + ANSWER_TIMEOUT;
        }
        self.waiting.push_back(reply);
        self.unsent.put_u64(frame.len() as u64);
        self.unsent.put_slice(&frame);

        // Backpressure: further requests stay in the mailbox until there is room.
        let result = self.transfer_while(Self::is_full).await;
        cx.stop_on_error(result)
    }

    #[next(then = handle_progress)]
    async fn transfer(&mut self) -> io::Result<Progress> {
        self.received.reserve(16 * 1024);
        let is_busy = self.is_busy();
        let (mut reader, mut writer) = self.socket.split();
        tokio::select! {
            biased;
            read = reader.read_buf(&mut self.received) => Ok(Progress::Read(read?)),
            written = writer.write_buf(&mut self.unsent), if !self.unsent.is_empty() => {
                written.map(|_| Progress::Written)
            }
            () = sleep_until(self.deadline), if is_busy => {
                Err(io::Error::new(io::ErrorKind::TimedOut, "the peer does not answer"))
            }
        }
    }

    /// An error stops the server. That closes the socket, and fails the waiting calls.
    fn handle_progress(&mut self, progress: io::Result<Progress>) -> io::Result<()> {
        match progress? {
            Progress::Read(0) => Err(io::Error::other("the peer has closed the connection")),
            Progress::Read(_) => self.answer_callers(),
            Progress::Written => Ok(()),
        }
    }

    #[terminate]
    async fn finish(&mut self, reason: &ExitReason) {
        if reason.is_orderly()
            && let Err(error) = self.transfer_while(Self::is_busy).await
        {
            eprintln!("{} requests have no answer: {error}", self.waiting.len());
        }
    }

    /// Keeps reading and writing, but takes no messages.
    async fn transfer_while(&mut self, condition: fn(&Self) -> bool) -> io::Result<()> {
        while condition(self) {
            let progress = self.transfer().await;
            self.handle_progress(progress)?;
        }
        Ok(())
    }

    fn is_full(&self) -> bool {
        self.unsent.len() > UNSENT_MAX || self.waiting.len() >= WAITING_MAX
    }

    fn is_busy(&self) -> bool {
        !self.waiting.is_empty() || !self.unsent.is_empty()
    }

    fn answer_callers(&mut self) -> io::Result<()> {
        while let Some(header) = self.received.first_chunk() {
            let length = match usize::try_from(u64::from_be_bytes(*header)) {
                Ok(length) if length <= ANSWER_MAX => length,
                _ => return Err(io::Error::other("the answer is too large")),
            };
            if self.received.len() < 8 + length {
                break;
            }
            let Some(caller) = self.waiting.pop_front() else {
                return Err(io::Error::other("the answer has no request"));
            };
            self.received.advance(8);
            caller.send(self.received.split_to(length).to_vec());
            self.deadline = Instant::now() + ANSWER_TIMEOUT;
        }
        Ok(())
    }
}

/// Returns both ends of a connection. `buffer_size` sets all four of its buffers.
async fn connection(buffer_size: Option<u32>) -> (TcpStream, TcpStream) {
    let [listening, connecting] = [(); 2].map(|()| {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_nodelay(true).unwrap();
        if let Some(size) = buffer_size {
            socket.set_send_buffer_size(size).unwrap();
            socket.set_recv_buffer_size(size).unwrap();
        }
        socket
    });
    listening.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let listener = listening.listen(1).unwrap();
    let client = connecting.connect(listener.local_addr().unwrap()).await;
    (client.unwrap(), listener.accept().await.unwrap().0)
}

/// Reads nothing while it can't write.
async fn echo(mut peer: TcpStream) {
    let (mut reader, mut writer) = peer.split();
    copy(&mut reader, &mut writer).await.unwrap();
}

fn frame(number: u32, size: usize) -> Vec<u8> {
    number.to_be_bytes().repeat(size / 4)
}

/// Sends all requests at once, and checks that each one gets its own answer.
async fn pipeline(count: u32, size: usize, capacity: usize, buffer_size: Option<u32>) {
    let (socket, peer) = connection(buffer_size).await;
    let start = Client::start(socket).mailbox_capacity(NonZeroUsize::new(capacity).unwrap());
    let client = start.await.unwrap();
    let ask = async |number| {
        let answer = client.request(frame(number, size)).timeout(6 * TIMEOUT);
        assert!(answer.await.unwrap() == frame(number, size), "{number}");
    };
    let requests = async {
        join_all((0..count).map(ask)).await;
        client.stop().await.unwrap();
    };
    tokio::join!(requests, echo(peer));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c100_pipelined_requests_are_answered_with_any_mailbox_and_buffers() {
    let _node = Node::start_local().await;
    for capacity in [1, 32, SpawnOptions::default().capacity.get()] {
        pipeline(3_000, 1_024, capacity, Some(16 * 1024)).await;
    }
    pipeline(4, 1024 * 1024, 32, Some(16 * 1024)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes long: sends a million requests"]
async fn fifty_thousand_pipelined_requests_are_answered_twenty_times_in_a_row() {
    let _node = Node::start_local().await;
    let capacities = [32, 256, 4_096, SpawnOptions::default().capacity.get()];
    for capacity in capacities.into_iter().cycle().take(20) {
        pipeline(50_000, 1_024, capacity, None).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_does_not_read_fills_only_the_buffer_and_then_fails_all_calls() {
    let _node = Node::start_local().await;
    let (socket, _peer) = connection(Some(4_096)).await;
    let client = Client::start(socket).await.unwrap();
    let ask = async |number| {
        let answer = client.request(frame(number, 1_024));
        answer.timeout(2 * ANSWER_TIMEOUT).await
    };
    let mut answers = Box::pin(join_all((0..2_000).map(ask)));

    assert!(timeout(ANSWER_TIMEOUT / 2, &mut answers).await.is_err());
    let taken = client.inspect().info().unwrap().mailbox.handled;
    // The buffer holds 64 requests, and this count can lag by up to 63.
    assert!((1..137).contains(&taken), "{taken} requests are buffered");

    for answer in answers.await {
        let error = answer.unwrap_err().to_string();
        assert!(error.contains("the peer does not answer"), "{error}");
    }
}

#[tokio::test]
async fn a_stop_waits_for_the_answers_to_all_earlier_requests() {
    let _node = Node::start_local().await;
    let (socket, peer) = connection(Some(16 * 1024)).await;
    let client = Client::start(socket).await.unwrap();
    let ask = |number| {
        client
            .request(frame(number, 1_024))
            .timeout(TIMEOUT)
            .enqueue()
    };
    let answers = Vec::from_iter((0..500).map(ask));

    let (stopped, ()) = tokio::join!(client.stop().timeout(TIMEOUT), echo(peer));
    stopped.unwrap();
    for (number, answer) in (0..).zip(answers) {
        assert!(answer.await.unwrap() == frame(number, 1_024), "{number}");
    }
}

#[tokio::test]
async fn a_peer_that_misbehaves_ends_the_server_with_the_cause() {
    let _node = Node::start_local().await;
    for (sent, cause) in [
        (&[][..], "has closed the connection"),
        (&[0xff; 8], "is too large"),
        (&[0; 8], "has no request"),
    ] {
        let (socket, mut peer) = connection(None).await;
        let client = Client::start(socket).await.unwrap();
        peer.write_all(sent).await.unwrap();
        drop(peer);
        let reason = client.ended().await.to_string();
        assert!(reason.contains(cause), "{reason}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_answers_early_and_then_stops_reading_times_out() {
    let _node = Node::start_local().await;
    let (socket, mut peer) = connection(Some(4_096)).await;
    let client = Client::start(socket).await.unwrap();
    let answer = client
        .request(frame(0, 1024 * 1024))
        .timeout(Duration::MAX)
        .enqueue();
    peer.read_u64().await.unwrap();
    peer.write_u64(0).await.unwrap();
    let reason = client.ended().await.to_string();
    assert!(reason.contains("does not answer"), "{reason}");
    drop(answer);
}
