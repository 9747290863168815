//! TCP connections that carry whole messages: `PlainStream` during the handshake, `SecureStream`
//! after it.

use std::io;
use std::mem::MaybeUninit;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::{Bytes, BytesMut};
use noex_core::{NodeId, Pid, report};
use socket2::SockRef;
use thiserror::Error;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::time::Instant;

use super::rate_limiter::RateLimiter;
use crate::proto::flow::FlowError;
use crate::proto::handshake::{
    Channel, FirstMessage, HandshakeError, Opener, RecordError, Sealer, SupportedVersions,
    take_first, take_second, take_third,
};
use crate::proto::wire::{Batch, Frame, FrameReader, MessageHead, WireError};

/// The buffer space that is reserved for each read. Four times as much is reserved if the previous
/// read left an incomplete record, which is a sign of heavy traffic.
const READ_SIZE: usize = 64 << 10;

/// The approximate size of one socket write. A larger batch is encrypted and written in several
/// steps.
const WRITE_SIZE: usize = 256 << 10;

/// The maximum number of bytes to read and discard from a peer that was refused.
const DISCARDED_MAX: usize = 4 * 1024;

/// A connection during the handshake.
#[derive(Debug)]
pub(super) struct PlainStream {
    stream: TcpStream,
    wire: BytesMut,
}

/// An encrypted connection to an authenticated peer.
#[derive(Debug)]
pub(super) struct SecureStream {
    pub(super) reader: SecureReader,
    pub(super) writer: SecureWriter,
}

/// The receiving half of a [`SecureStream`].
#[derive(Debug)]
pub(super) struct SecureReader {
    half: OwnedReadHalf,
    opener: Opener,
    wire: BytesMut,
    plain: BytesMut,
    /// The number of bytes that were decrypted so far.
    pub(super) received_bytes: u64,
    frames: FrameReader,
    pub(super) origin: Origin,
    ending: Ending,
}

/// The bytes that were read from a connection, as frames.
pub(crate) trait FrameSource {
    /// Takes the next frame, if it is complete.
    fn take(&mut self) -> Result<Option<Frame>, StreamError>;

    /// See [`FrameReader::next_small_message`].
    fn take_small_message<T>(
        &mut self,
        deliver: impl FnOnce(Pid, MessageHead, &[u8]) -> T,
    ) -> Option<T>;
}

/// Information about the peer of a stream, mostly for log messages.
#[derive(Debug)]
pub(super) struct Origin {
    /// The peer's node id.
    pub(super) node: NodeId,
    /// The peer's address.
    pub(super) address: SocketAddr,
    /// The lowest and the highest version of the wire format that the peer supports.
    pub(super) versions: (u16, u16),
    /// Rate-limits warnings about sessions that broke.
    pub(super) warnings: Arc<RateLimiter<NodeId>>,
}

/// The sending half of a [`SecureStream`].
#[derive(Debug)]
pub(super) struct SecureWriter {
    half: OwnedWriteHalf,
    sealer: Sealer,
    sealed: BytesMut,
    ending: Ending,
}

/// Whether the end of a connection is expected, because either side has announced it. Once this
/// node has announced the end, the peer may close the connection without a goodbye of its own.
#[derive(Debug, Clone, Default)]
pub(super) struct Ending(Arc<AtomicBool>);

impl Ending {
    /// Marks the end as expected.
    pub(super) fn mark_expected(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    fn is_expected(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// Why a connection can't be used any more.
#[derive(Debug, Error)]
pub(crate) enum StreamError {
    /// The socket failed.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// The peer closed the connection.
    #[error("the peer closed the connection")]
    Closed,
    /// The handshake failed.
    #[error("{0}")]
    Handshake(#[from] HandshakeError),
    /// A received record can't be decrypted.
    #[error("{0}")]
    Record(#[from] RecordError),
    /// The received data does not follow the wire format.
    #[error("{0}")]
    Wire(#[from] WireError),
    /// The peer sent a frame that is not allowed on this connection at this point.
    #[error("unexpected frame")]
    Unexpected,
    /// The peer does not follow the rules of the flow control.
    #[error("{0}")]
    Flow(#[from] FlowError),
    /// Too many bytes wait to be written, because the peer reads too slowly.
    #[error("the peer reads too slowly")]
    Overflow,
}

impl PlainStream {
    /// Wraps a new connection.
    pub(super) fn new(stream: TcpStream) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        Ok(Self {
            stream,
            wire: BytesMut::new(),
        })
    }

    /// Reads the preamble and the first handshake message, which must be of one of these versions.
    pub(super) async fn read_first(
        &mut self,
        versions: (u8, u8),
    ) -> Result<FirstMessage, StreamError> {
        self.read(|wire| take_first(wire, versions)).await
    }

    /// Reads the answer to the first handshake message.
    pub(super) async fn read_second(&mut self, versions: (u8, u8)) -> Result<Bytes, StreamError> {
        self.read(|wire| take_second(wire, versions)).await
    }

    /// Reads the last handshake message.
    pub(super) async fn read_third(&mut self) -> Result<Bytes, StreamError> {
        self.read(take_third).await
    }

    /// Writes a last message, discards what the peer still sends, and closes the connection.
    /// Discarding is necessary because closing a socket with unread bytes resets the connection,
    /// and the peer could then lose the message.
    pub(super) async fn refuse(mut self, last: &[u8]) -> io::Result<()> {
        self.stream.write_all(last).await?;
        self.stream.shutdown().await?;
        let mut discarded = 0;
        while discarded < DISCARDED_MAX {
            self.wire.clear();
            match self.stream.read_buf(&mut self.wire).await? {
                0 => break,
                size => discarded += size,
            }
        }
        Ok(())
    }

    /// Writes a handshake message.
    pub(super) async fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes).await
    }

    /// Undoes the listener's linger of zero, so that a drop closes the connection without a reset.
    pub(super) fn clear_linger(&self) {
        // This only fails if the peer has already reset the connection.
        drop(SockRef::from(&self.stream).set_linger(None));
    }

    /// Turns the stream into an encrypted one after the handshake. `frames` limits the size of the
    /// frames that the peer may send.
    pub(super) fn secure(
        self,
        channel: Channel,
        frames: FrameReader,
        origin: Origin,
    ) -> SecureStream {
        let Channel { sealer, opener } = channel;
        let (read, write) = self.stream.into_split();
        let ending = Ending::default();
        SecureStream {
            reader: SecureReader {
                half: read,
                opener,
                wire: self.wire,
                plain: BytesMut::new(),
                received_bytes: 0,
                frames,
                origin,
                ending: ending.clone(),
            },
            writer: SecureWriter {
                half: write,
                sealer,
                sealed: BytesMut::new(),
                ending,
            },
        }
    }

    async fn read<T>(
        &mut self,
        take: impl Fn(&mut BytesMut) -> Result<Option<T>, HandshakeError>,
    ) -> Result<T, StreamError> {
        loop {
            if let Some(message) = take(&mut self.wire)? {
                return Ok(message);
            }
            if self.stream.read_buf(&mut self.wire).await? == 0 {
                return Err(StreamError::Closed);
            }
        }
    }
}

impl SecureStream {
    pub(super) fn socket(&self) -> SockRef<'_> {
        SockRef::from(self.writer.half.as_ref())
    }

    /// Moves the socket from the runtime that has polled it so far to the current one.
    pub(super) fn move_to_current_runtime(self) -> io::Result<Self> {
        let Self { reader, writer } = self;
        let stream = reader.half.reunite(writer.half).map_err(io::Error::other)?;
        let (half, write) = TcpStream::from_std(stream.into_std()?)?.into_split();
        Ok(Self {
            reader: SecureReader { half, ..reader },
            writer: SecureWriter {
                half: write,
                ..writer
            },
        })
    }
}

impl SecureReader {
    /// Reads once from the socket. Returns `false` at the end of the stream, and logs the end if it
    /// was unexpected.
    pub(super) async fn fill(&mut self) -> Result<bool, StreamError> {
        if self.plain.is_empty() {
            // `plain` shares its allocation with `wire`. Release it, so that `wire` can reuse the
            // memory.
            self.plain = BytesMut::new();
        }
        let is_busy = !self.wire.is_empty();
        self.wire.reserve(READ_SIZE * if is_busy { 4 } else { 1 });
        if self.half.read_buf(&mut self.wire).await? == 0 {
            if !self.ending.is_expected() {
                let Origin { node, address, .. } = &self.origin;
                noex_core::info!(
                    %node, %address,
                    "connection lost: the peer closed it without a goodbye, and may have crashed"
                );
            }
            return Ok(false);
        }
        Ok(true)
    }

    /// Returns a handle with which other code can mark the end of the connection as expected.
    pub(super) fn ending(&self) -> Ending {
        self.ending.clone()
    }

    /// Waits for the next frame.
    pub(super) async fn next(&mut self) -> Result<Frame, StreamError> {
        loop {
            if let Some(frame) = self.take()? {
                return Ok(frame);
            }
            if !self.fill().await? {
                return Err(StreamError::Closed);
            }
        }
    }

    /// Decrypts the next record. Returns `false` if it is incomplete.
    fn open(&mut self) -> Result<bool, StreamError> {
        let before = self.plain.len();
        let opened = self.opener.open(&mut self.wire, &mut self.plain);
        self.received_bytes += self.plain.len().saturating_sub(before) as u64;
        opened.map_err(|error| self.origin.record_error(error))
    }
}

impl FrameSource for SecureReader {
    #[inline(always)]
    fn take(&mut self) -> Result<Option<Frame>, StreamError> {
        loop {
            match self.frames.next(&mut self.plain) {
                Ok(Some(frame)) => {
                    if matches!(frame, Frame::Goodbye | Frame::LaneEnd) {
                        self.ending.mark_expected();
                    }
                    return Ok(Some(frame));
                }
                Ok(None) if self.open()? => {}
                Ok(None) => return Ok(None),
                Err(error) => return Err(self.origin.wire_error(error)),
            }
        }
    }

    #[inline(always)]
    fn take_small_message<T>(
        &mut self,
        deliver: impl FnOnce(Pid, MessageHead, &[u8]) -> T,
    ) -> Option<T> {
        self.frames.next_small_message(&mut self.plain, deliver)
    }
}

impl Origin {
    /// Logs that the received data failed authentication.
    fn record_error(&self, error: RecordError) -> StreamError {
        if self.warnings.is_due(self.node.clone()) {
            let Self { node, address, .. } = self;
            report!(
                warn, EventKind::SuspiciousConnection, %node, %address, %error,
                "closing connection: received data failed authentication; look for an attacker or \
                 a faulty proxy that modifies the traffic"
            );
        }
        error.into()
    }

    /// Logs that the peer sent a frame that this node does not understand.
    fn wire_error(&self, error: WireError) -> StreamError {
        if self.warnings.is_due(self.node.clone()) {
            let Self { node, address, .. } = self;
            let ours = SupportedVersions::CURRENT.wires;
            let theirs = self.versions;
            report!(
                warn, EventKind::IncompatibleNode, %node, %address, %error, ?ours, ?theirs,
                "closing connection: the peer sent a frame that this node does not understand; \
                 upgrade the older of the two nodes"
            );
        }
        error.into()
    }
}

impl SecureWriter {
    /// Limits the unsent bytes in the kernel, because a small signal can't overtake them.
    #[cfg(any(target_os = "linux", target_os = "android"))]
    pub(super) fn limit_unsent_bytes(&self) {
        if let Err(error) = SockRef::from(self.half.as_ref()).set_tcp_notsent_lowat(128 << 10) {
            noex_core::debug!(%error, "TCP_NOTSENT_LOWAT not set");
        }
    }

    /// Returns `true` if the socket has bytes to read, or was closed by the peer.
    pub(super) fn has_input(&self) -> bool {
        let socket = SockRef::from(self.half.as_ref());
        socket.peek(&mut [MaybeUninit::uninit()]).is_ok()
    }

    /// Encrypts and writes whole frames.
    pub(super) async fn write(&mut self, frames: &[u8]) -> io::Result<()> {
        self.sealed.clear();
        let now = Instant::now().into_std();
        self.sealer.seal(frames, now, &mut self.sealed);
        self.half.write_all(&self.sealed).await
    }

    /// Encrypts and writes a batch, which is empty afterwards.
    pub(super) async fn write_batch(&mut self, batch: &mut Batch) -> io::Result<()> {
        self.sealed.clear();
        let now = Instant::now().into_std();
        for piece in batch.drain() {
            if self.sealed.len() >= WRITE_SIZE {
                self.half.write_all(&self.sealed).await?;
                self.sealed.clear();
            }
            self.sealer.seal(piece, now, &mut self.sealed);
        }
        self.half.write_all(&self.sealed).await
    }

    /// Writes a frame of a kind that only later versions know. For tests of upgrades.
    pub(super) async fn write_unknown_frame(&mut self, kind: u8) -> io::Result<()> {
        self.write(&[0, 0, 0, 2, kind, 0]).await
    }

    /// Writes the last frame, which announces the end of the stream, and then ends the stream.
    pub(super) async fn write_last(&mut self, frame: &[u8]) -> io::Result<()> {
        // Mark the end as expected before the write, because the peer may close the connection as
        // soon as it has the frame.
        self.ending.mark_expected();
        self.write(frame).await?;
        self.shutdown().await
    }

    /// Ends the stream in this direction.
    pub(super) async fn shutdown(&mut self) -> io::Result<()> {
        self.ending.mark_expected();
        self.half.shutdown().await
    }
}
