//! `SimulatedLane`: one end of a simulated connection, which carries the bytes of a real lane.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut, BytesMut};
use noex_core::testing::{run_until_killed, spawn_outside};
use noex_core::{LocalNode, NodeId, Pid, report};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::network::Shared;
use super::topology::Input;
use crate::net::{
    FrameSource, Gate, Inflow, LaneQueue, StreamError, Work, deliver, report_shortages,
};
use crate::proto::membership::SessionId;
use crate::proto::wire::{Batch, Frame, FrameReader, MessageHead, encode_frame, frame_size_max};

/// How many bytes can be written and not read yet. Beyond that, signals stay in the queue.
const SOCKET_SIZE: usize = 1 << 20;

/// One end of a session. Its task stops while the node is frozen. Neither dropping the handle nor
/// killing the node closes the connection, because a machine without power closes none.
#[derive(Debug)]
pub(super) struct SimulatedLane {
    pub(super) queue: Arc<LaneQueue>,
    gate: Arc<Gate>,
    task: JoinHandle<()>,
}

/// What the task of a lane needs.
pub(super) struct LaneContext {
    pub(super) network: Arc<Shared>,
    pub(super) node: LocalNode,
    pub(super) peer: NodeId,
    pub(super) session: SessionId,
    pub(super) queue: Arc<LaneQueue>,
}

/// One end of a connection. If it is dropped, the other end reads what was written, then the end.
#[derive(Debug)]
pub(super) struct Socket(mpsc::Sender<Packet>, mpsc::Receiver<Packet>);

/// The bytes of one write.
#[derive(Debug)]
struct Packet {
    bytes: BytesMut,
    written: Instant,
    flight: Duration,
    _room: OwnedSemaphorePermit,
}

impl Socket {
    pub(super) fn pair() -> (Self, Self) {
        let (one_tx, other_rx) = mpsc::channel(SOCKET_SIZE);
        let (other_tx, one_rx) = mpsc::channel(SOCKET_SIZE);
        (Self(one_tx, one_rx), Self(other_tx, other_rx))
    }
}

impl SimulatedLane {
    pub(super) fn start(socket: Socket, context: LaneContext) -> Self {
        let queue = Arc::clone(&context.queue);
        let gate = Arc::<Gate>::default();
        let node = context.node.clone();
        let run = context.run(socket, Arc::clone(&gate));
        let task = spawn_outside(run_until_killed(node, run));
        Self { queue, gate, task }
    }

    /// Stops the delivery of signals, and closes the socket.
    pub(super) fn close(self) {
        self.gate.shut();
        self.queue.interrupt();
        self.task.abort();
    }
}

impl LaneContext {
    /// Writes and reads until the peer has ended the lane, and reports that.
    async fn run(self, Socket(tx, rx): Socket, gate: Arc<Gate>) {
        let mut inflow = Inflow::open(Arc::clone(&self.queue));
        let ended = tokio::select! {
            biased;
            ended = self.read(rx, &mut inflow, &gate) => ended,
            () = self.write(tx) => Ok(()),
            () = report_shortages(self.node.clone(), Arc::clone(&self.queue)) => Ok(()),
        };
        self.queue.set_ended();
        if let Err(error) = ended {
            report!(warn, EventKind::LimitReached, node = %self.peer, %error, "closing session");
        }
        let ends = (self.queue.ends.local, self.queue.ends.remote);
        self.network.input(Input::Closed(ends, self.session));
    }

    /// Writes one batch at a time, as long as the socket has room. Never completes.
    async fn write(&self, tx: mpsc::Sender<Packet>) {
        let queue = &self.queue;
        let room = Arc::new(Semaphore::new(SOCKET_SIZE));
        let mut batch = Batch::default();
        let mut flight = self.network.random_delay();

        loop {
            let work = queue.work();
            match work {
                Work::Wait => {
                    queue.changed().await;
                    let queued;
                    (queued, flight) = self.network.divided_delay();
                    if !queued.is_zero() {
                        sleep(queued).await;
                    }
                    continue;
                }
                Work::Write | Work::WriteNow | Work::WriteSoon => _ = queue.take(&mut batch),
                Work::End => encode_frame(&Frame::LaneEnd, queue.ends, &mut batch.tail)
                    .expect("the frame has no content"),
            }

            let mut bytes = BytesMut::with_capacity(batch.size());
            for piece in batch.drain() {
                bytes.put(piece);
            }
            let room = Arc::clone(&room).acquire_many_owned(bytes.len().min(SOCKET_SIZE) as u32);
            let _room = room.await.expect("the semaphore is never closed");
            let packet = Packet {
                bytes,
                written: Instant::now(),
                flight,
                _room,
            };

            // If the peer has closed its socket, the bytes are lost. The reader learns of that.
            drop(tx.send(packet).await);
            if work == Work::End {
                return pending().await;
            }
        }
    }

    async fn read(
        &self,
        mut rx: mpsc::Receiver<Packet>,
        inflow: &mut Inflow,
        gate: &Gate,
    ) -> Result<(), StreamError> {
        let ends = self.queue.ends;
        let limits = self.queue.limits;
        let direction = (self.peer.clone(), self.node.id().clone());
        let mut received = Received {
            frames: FrameReader::new(frame_size_max(limits.message_size_max), ends),
            plain: BytesMut::new(),
        };

        let mut total = 0;
        while let Some(packet) = rx.recv().await {
            self.network
                .carry(&direction, packet.written, packet.flight)
                .await;
            total += packet.bytes.len() as u64;
            received.plain.unsplit(packet.bytes);
            match deliver(&mut received, inflow, gate, &self.node, ends.remote)? {
                Some(signals) => self.queue.received(signals, total),
                None => return Ok(()),
            }
        }

        // The end of the connection has a delay too, and does not pass a cut.
        let flight = self.network.random_delay();
        self.network.carry(&direction, Instant::now(), flight).await;
        Ok(())
    }
}

/// The bytes that have arrived, and were not delivered yet.
struct Received {
    frames: FrameReader,
    plain: BytesMut,
}

impl FrameSource for Received {
    fn take(&mut self) -> Result<Option<Frame>, StreamError> {
        Ok(self.frames.next(&mut self.plain)?)
    }

    fn take_small_message<T>(
        &mut self,
        deliver: impl FnOnce(Pid, MessageHead, &[u8]) -> T,
    ) -> Option<T> {
        self.frames.next_small_message(&mut self.plain, deliver)
    }
}
