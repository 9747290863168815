//! `Control`: the control connection of a session, on the cluster's own thread.

use std::io;
use std::time::Duration;

use bytes::BytesMut;
use noex_core::report;
use noex_core::task::spawn_on;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::driver_event::DriverEvent;
use super::stream::{Ending, FrameSource, SecureReader, SecureStream, SecureWriter, StreamError};
use crate::proto::membership::{Message, SessionId, Stream};
use crate::proto::wire::{Frame, SessionEnds, encode_frame};

/// The maximum size of a control frame, in bytes. This is more than any membership message needs.
pub(super) const CONTROL_FRAME_SIZE_MAX: usize = 256 * 1024;

/// The maximum number of frames that wait to be written. Further frames are dropped. A peer that
/// lets the queue fill up will probably be declared down soon. If it recovers, later heartbeats and
/// gossip replace the dropped frames.
const QUEUE_LENGTH: usize = 1_024;

/// A control connection. Dropping it closes the socket.
#[derive(Debug)]
pub(super) struct Control {
    /// The queue of frames to write. `None` after [`end`](Self::end).
    frames: Option<mpsc::Sender<Frame>>,
    ending: Ending,
    reader: JoinHandle<()>,
    writer: JoinHandle<()>,
}

/// Sends the goodbye on a control connection.
#[derive(Debug)]
pub(super) struct GoodbyeSender(Option<mpsc::Sender<Frame>>);

/// The parameters of a control connection.
#[derive(Debug, Clone)]
pub(super) struct ControlContext {
    /// The session.
    pub(super) session: SessionId,
    /// The creations (run identifiers) of this node and the peer.
    pub(super) ends: SessionEnds,
    /// Where to report received messages.
    pub(super) events: mpsc::Sender<DriverEvent>,
    /// How long the peer's host may be silent before the connection is closed.
    pub(super) silence: Duration,
}

impl Control {
    /// Reads and writes `stream` on the current runtime.
    pub(super) fn start(stream: SecureStream, context: ControlContext) -> Self {
        if let Err(error) = stream.set_tcp_timeouts(context.silence) {
            tracing::debug!(%error, "can't set TCP time-outs: a lost peer is detected late");
        }
        let SecureStream { reader, writer } = stream;
        let (frames, queue) = mpsc::channel(QUEUE_LENGTH);
        let runtime = Handle::current();
        let ends = context.ends;
        Self {
            frames: Some(frames),
            ending: reader.ending(),
            reader: spawn_on(&runtime, read(reader, context)),
            writer: spawn_on(&runtime, write(writer, queue, ends)),
        }
    }

    /// Queues a message.
    pub(super) fn send(&self, message: &Message) {
        match rmp_serde::to_vec_named(message) {
            Ok(body) => self.queue(Frame::Control(body.into())),
            Err(error) => report!(
                error, EventKind::NetworkFailed,
                %error, "control message dropped: it can't be encoded"
            ),
        }
    }

    /// Returns a handle for sending the goodbye later, and marks the end of the connection as
    /// expected now: the peer may close it earlier, if other nodes tell it that this node is
    /// leaving.
    pub(super) fn goodbye(&self) -> GoodbyeSender {
        self.ending.mark_expected();
        GoodbyeSender(self.frames.clone())
    }

    /// Closes the queue. The frames in it are still written, then the connection is shut down.
    pub(super) fn end(&mut self) {
        self.frames = None;
    }

    /// Waits until the writer has ended, because it has written everything or has failed.
    pub(super) async fn written(&mut self) {
        // An error means that the writer was aborted or panicked, so it has ended too.
        drop((&mut self.writer).await);
    }

    fn queue(&self, frame: Frame) {
        let frames = self.frames.as_ref();
        if frames.is_none_or(|frames| frames.try_send(frame).is_err()) {
            tracing::debug!("control frame dropped: the queue is full or closed");
        }
    }
}

impl GoodbyeSender {
    /// Queues the goodbye. Nothing is written after it.
    pub(super) fn send(self) {
        let is_sent = |frames: mpsc::Sender<Frame>| frames.try_send(Frame::Goodbye).is_ok();
        if !self.0.is_some_and(is_sent) {
            tracing::debug!("goodbye dropped: the queue is full or closed");
        }
    }
}

impl Drop for Control {
    fn drop(&mut self) {
        self.reader.abort();
        self.writer.abort();
    }
}

async fn write(mut writer: SecureWriter, mut queue: mpsc::Receiver<Frame>, ends: SessionEnds) {
    // Only log the error: the reader also notices that the connection is broken, and reports that
    // to the driver.
    if let Err(error) = write_all(&mut writer, &mut queue, ends).await {
        tracing::debug!(peer = %ends.remote, %error, "writing to the control connection failed");
    }
}

async fn write_all(
    writer: &mut SecureWriter,
    queue: &mut mpsc::Receiver<Frame>,
    ends: SessionEnds,
) -> io::Result<()> {
    let mut encoded = BytesMut::new();
    while let Some(frame) = queue.recv().await {
        encoded.clear();
        encode_frame(&frame, ends, &mut encoded).map_err(io::Error::other)?;
        if frame == Frame::Goodbye {
            return writer.write_last(&encoded).await;
        }
        writer.write(&encoded).await?;
    }
    writer.shutdown().await
}

async fn read(mut reader: SecureReader, context: ControlContext) {
    let ControlContext {
        session,
        ends,
        events,
        ..
    } = context;
    let error = match read_all(&mut reader, session, &events).await {
        Ok(()) => StreamError::Closed,
        Err(error) => error,
    };
    tracing::debug!(peer = %ends.remote, %error, "control connection closed");
    // This fails only if the driver has ended. Then the event no longer matters.
    drop(
        events
            .send(DriverEvent::Closed {
                session,
                stream: Stream::Control,
            })
            .await,
    );
}

/// Reports received messages until the connection or the driver ends.
async fn read_all(
    reader: &mut SecureReader,
    session: SessionId,
    events: &mpsc::Sender<DriverEvent>,
) -> Result<(), StreamError> {
    loop {
        while let Some(frame) = reader.take()? {
            let Some(event) = event_of(session, frame)? else {
                continue;
            };
            if let DriverEvent::Message { message, .. } = &event
                && *message == Message::IdleCloseAck
            {
                // The peer closes the session after this message, so don't log that as a lost
                // connection.
                reader.ending().mark_expected();
            }
            if events.send(event).await.is_err() {
                return Ok(());
            }
        }

        if !reader.fill().await? || events.send(DriverEvent::Heard { session }).await.is_err() {
            return Ok(());
        }
    }
}

fn event_of(session: SessionId, frame: Frame) -> Result<Option<DriverEvent>, StreamError> {
    match frame {
        Frame::Control(body) => match noex_core::codec::decode_value(&body) {
            Ok(message) => Ok(Some(DriverEvent::Message { session, message })),
            // Later versions may send messages that this one does not know.
            Err(error) => {
                tracing::debug!(%error, "unknown control message ignored");
                Ok(None)
            }
        },
        Frame::Goodbye => Ok(Some(DriverEvent::Goodbye { session })),
        Frame::Unknown { .. } => Ok(None),
        Frame::Signal { .. } | Frame::Flow(_) | Frame::LaneEnd | Frame::Verdict(_) => {
            Err(StreamError::Unexpected)
        }
    }
}
