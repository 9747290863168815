// A server that sends the requests of many callers through one TCP connection, for the guide.
//
// The peer answers in order, and each frame begins with its length. Start the server with
// `Client::start(socket)`, and call `client.request(frame).await` from any number of tasks.
//
// - If the callers are faster than the peer, the buffer exceeds `UNSENT_MAX` by at most one request.
//   Further calls wait in the mailbox, and then in their callers.
// - If the peer is overloaded, the window shrinks to what the peer answers within `DELAY_TARGET`,
//   once the requests that were already sent are answered. A fast peer keeps a large window even if
//   it is far away, as long as a round trip takes less than `DELAY_TARGET`.
// - Bytes that are read, and bytes of the oldest unanswered request that are written, renew the
//   deadline. After `ANSWER_TIMEOUT` without such progress, the server exits, and all waiting calls
//   fail with that reason.
//
// When you change this client, keep these points in mind:
//
// - A caller still has its own timeout, so a large request can need a longer one. If a caller
//   gives up, its answer is dropped, and later answers still reach the right callers.
// - With TLS or a `BufWriter`, also await `flush()` when the buffer has run empty. Do that in
//   the same branch as the write, so that the server keeps reading, and keep a flag in the
//   state until the flush has finished.
// - With `tokio-util`, a `FramedRead` of the read half can replace the parsing. Its `next` is
//   cancel-safe too.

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
