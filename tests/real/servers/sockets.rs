//! The client of `docs/guide/own-events.md`, against peers that echo, are slow, hang or misbehave.

use std::cell::Cell;
use std::num::NonZeroUsize;

use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use noex::process::SpawnOptions;
use noex_testkit::TIMEOUT;
use tokio::io::copy;
use tokio::net::TcpSocket;
use tokio::sync::mpsc;
use tokio::task::yield_now;
use tokio::time::{sleep, timeout};

// From here to the helpers, this is the code of `tests/programs/guide/socket_client.rs`.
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
/// How long a request should wait at the peer. Keep it below half of the callers' timeout.
const DELAY_TARGET: Duration = Duration::from_secs(2);

struct Client {
    socket: TcpStream,
    unsent: BytesMut,
    received: BytesMut,
    bytes_written: u64,
    /// The requests that have no answer yet, oldest first.
    waiting: VecDeque<Waiting>,
    /// How many requests may wait for their answers.
    window: usize,
    /// When the connection counts as dead, unless it makes progress.
    deadline: Instant,
}

struct Waiting {
    reply: ReplyTo<Vec<u8>>,
    since: Instant,
    /// How many requests were waiting, including this one.
    place: usize,
    /// The value of `bytes_written` once this request is written.
    end: u64,
}

enum Progress {
    Read(usize),
    Written(usize),
}

#[noex::server]
impl Client {
    fn init(socket: TcpStream) -> Self {
        Self {
            socket,
            unsent: BytesMut::new(),
            received: BytesMut::new(),
            bytes_written: 0,
            waiting: VecDeque::new(),
            window: 1024,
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
        if cx.deadline().is_some_and(|at| at < self.answer_expected()) {
            reply.fail(CallError::Timeout);
            return Flow::Continue;
        }
        if !self.is_busy() {
            self.deadline = Instant::now() + ANSWER_TIMEOUT;
        }
        self.unsent.put_u64(frame.len() as u64);
        self.unsent.put_slice(&frame);
        self.waiting.push_back(Waiting {
            reply,
            since: Instant::now(),
            place: self.waiting.len() + 1,
            end: self.bytes_written + self.unsent.len() as u64,
        });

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
            read = reader.read_buf(&mut self.received) => read.map(Progress::Read),
            written = writer.write_buf(&mut self.unsent), if !self.unsent.is_empty() => {
                written.map(Progress::Written)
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
            Progress::Read(_) => {
                self.deadline = Instant::now() + ANSWER_TIMEOUT;
                self.answer_callers()
            }
            Progress::Written(count) => {
                // Later requests don't count, or they would keep a silent peer's connection open.
                let oldest = self.waiting.front();
                if oldest.is_none_or(|oldest| self.bytes_written < oldest.end) {
                    self.deadline = Instant::now() + ANSWER_TIMEOUT;
                }
                self.bytes_written += count as u64;
                Ok(())
            }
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
        self.unsent.len() > UNSENT_MAX || self.waiting.len() >= self.window
    }

    fn is_busy(&self) -> bool {
        !self.waiting.is_empty() || !self.unsent.is_empty()
    }

    /// When a new request would have its answer, with a margin.
    fn answer_expected(&self) -> Instant {
        let oldest = self.waiting.front();
        let delay = oldest.map_or(Duration::ZERO, |oldest| oldest.since.elapsed());
        Instant::now() + delay.min(DELAY_TARGET).mul_f64(1.25)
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
            let Some(request) = self.waiting.pop_front() else {
                return Err(io::Error::other("the answer has no request"));
            };
            self.received.advance(8);
            request.reply.send(self.received.split_to(length).to_vec());
            self.resize_window(request.place, request.since.elapsed());
        }
        Ok(())
    }

    /// The peer has answered `count` requests in `time`. Only a late answer shrinks the window.
    fn resize_window(&mut self, count: usize, time: Duration) {
        let fitting = (count as f64 * DELAY_TARGET.div_duration_f64(time)).ceil() as usize;
        if time > DELAY_TARGET || fitting > self.window {
            self.window = fitting.min(WAITING_MAX);
        }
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

const MILLISECOND: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);

/// Works on each request for `work`, one after the other. Its echo then travels for `distance`.
async fn slow_echo(mut peer: TcpStream, work: Duration, distance: Duration) {
    let (mut reader, mut writer) = peer.split();
    let (tx, mut answers) = mpsc::channel(2 * WAITING_MAX);
    let read = async {
        let mut done = Instant::now();
        let mut request = [0; 12];
        while reader.read_exact(&mut request).await.is_ok() {
            done = done.max(Instant::now()) + work;
            tx.try_send((done + distance, request)).unwrap();
        }
    };
    let write = async {
        while let Some((due, answer)) = answers.recv().await {
            sleep_until(due).await;
            writer.write_all(&answer).await.unwrap();
        }
    };
    // A paused clock jumps to the next timer even if a socket is ready, so keep the jumps short.
    let tick = async {
        loop {
            sleep(5 * MILLISECOND).await;
        }
    };
    tokio::join!(read, write, tick);
}

/// Lets `callers` call in a loop. Returns the number of answers in each of the `periods`.
async fn answers_in(
    periods: &[Duration],
    callers: u32,
    work: Duration,
    distance: Duration,
) -> Vec<u32> {
    let (socket, peer) = connection(None).await;
    let client = Client::start(socket).await.unwrap();
    let answers = Cell::new(0);
    let call = async |number| {
        loop {
            match client.request(frame(number, 4)).await {
                Ok(answer) => {
                    assert_eq!(answer, frame(number, 4));
                    answers.set(answers.get() + 1);
                }
                Err(error) => assert!(matches!(error, CallError::Timeout | CallError::Full)),
            }
        }
    };
    let mut calls = FuturesUnordered::from_iter((0..callers).map(call));

    let mut counts = Vec::new();
    let count = async {
        for period in periods {
            sleep(*period).await;
            counts.push(answers.take());
        }
    };
    tokio::select! {
        () = count => {}
        _ = calls.next() => {}
        () = slow_echo(peer, work, distance) => {}
    }
    assert_eq!(counts.len(), periods.len());
    counts
}

#[tokio::test(start_paused = true)]
async fn contract_c105_an_overloaded_peer_keeps_answering_calls_in_time() {
    let _node = Node::start_local().await;
    for callers in [550, 800, 4_000] {
        let periods = [15 * SECOND, 5 * SECOND];
        let counts = answers_in(&periods, callers, 10 * MILLISECOND, Duration::ZERO).await;
        // The peer can answer 500 requests in the second period.
        assert!(counts[1] >= 450, "{callers} callers: {counts:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c105_a_fast_and_distant_peer_answers_each_caller_in_each_round_trip() {
    let _node = Node::start_local().await;
    for distance in [200 * MILLISECOND, 1_500 * MILLISECOND] {
        let periods = [distance * 3 / 2, 4 * distance];
        let counts = answers_in(&periods, 800, Duration::ZERO, distance).await;
        assert_eq!(counts, [800, 4 * 800]);
    }
}

/// Keeps the paused clock from advancing until `future` is ready.
async fn in_no_time<T>(future: impl Future<Output = T>) -> T {
    let mut future = std::pin::pin!(future);
    loop {
        tokio::select! {
            output = &mut future => return output,
            () = yield_now() => {}
        }
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c105_a_slow_upload_and_a_slow_download_keep_the_connection() {
    const SIZE: usize = 16_000_000;
    let _node = Node::start_local().await;
    let (socket, mut peer) = connection(Some(128 * 1024)).await;
    let client = Client::start(socket).await.unwrap();
    let answer = client.request(vec![7; SIZE]).timeout(60 * SECOND).enqueue();

    // Each direction moves 1 MB in a second.
    let mut part = vec![0; SIZE / 32];
    let length = in_no_time(peer.read_u64()).await.unwrap();
    for _ in 0..32 {
        sleep(SECOND / 2).await;
        in_no_time(peer.read_exact(&mut part)).await.unwrap();
    }
    in_no_time(peer.write_u64(length)).await.unwrap();
    for _ in 0..32 {
        sleep(SECOND / 2).await;
        in_no_time(peer.write_all(&part)).await.unwrap();
    }
    assert!(in_no_time(answer).await.unwrap() == vec![7; SIZE]);
}

#[tokio::test(start_paused = true)]
async fn later_requests_do_not_keep_the_connection_of_a_silent_peer_open() {
    let _node = Node::start_local().await;
    let (socket, _peer) = connection(None).await;
    let client = Client::start(socket).await.unwrap();
    for number in 0..3 {
        let answer = client.request(frame(number, 4)).timeout(3 * SECOND).await;
        assert_eq!(answer, Err(CallError::Timeout));
    }
    let reason = timeout(2 * SECOND, client.ended())
        .await
        .unwrap()
        .to_string();
    assert!(reason.contains("does not answer"), "{reason}");
}
