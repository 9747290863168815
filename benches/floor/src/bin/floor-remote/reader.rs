//! Reads frames from a connection.

use tokio::io::AsyncReadExt;
use tokio::net::tcp::OwnedReadHalf;

use crate::frame::Frame;
use crate::noise::Noise;

const READ_SIZE: usize = 128 << 10;

pub struct Reader {
    socket: OwnedReadHalf,
    noise: Option<Noise>,
    records: Vec<u8>,
    plain: Vec<u8>,
    /// The number of bytes at the start of `plain` that are already decoded.
    consumed: usize,
}

impl Reader {
    pub fn new(socket: OwnedReadHalf, noise: Option<Noise>) -> Self {
        Self {
            socket,
            noise,
            records: Vec::with_capacity(2 * READ_SIZE),
            plain: Vec::with_capacity(2 * READ_SIZE),
            consumed: 0,
        }
    }

    /// Returns the next frame, or `None` if the connection has closed or failed.
    pub async fn next(&mut self) -> Option<Frame> {
        loop {
            let unread = &self.plain[self.consumed..];
            if let Some(size) = Frame::peek_size(unread) {
                if let Some(bytes) = unread.get(..size) {
                    self.consumed += size;
                    return Some(Frame::decode(bytes));
                }
                self.plain.reserve(size);
            }
            self.fill().await?;
        }
    }

    async fn fill(&mut self) -> Option<()> {
        self.plain.drain(..std::mem::take(&mut self.consumed));
        let buffer = match self.noise {
            Some(_) => &mut self.records,
            None => &mut self.plain,
        };
        buffer.reserve(READ_SIZE);
        let size = self.socket.read_buf(buffer).await.ok()?;
        if let Some(noise) = &mut self.noise {
            noise.decrypt(&mut self.records, &mut self.plain);
        }
        (size > 0).then_some(())
    }
}
