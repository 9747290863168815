//! Writes frames to a connection.

use tokio::io::AsyncWriteExt;
use tokio::net::tcp::OwnedWriteHalf;
use tokio::sync::mpsc;

use crate::frame::Frame;
use crate::noise::Noise;

const BATCH_SIZE: usize = 256 << 10;

/// Writes the queued frames in batches, until the queue or the connection closes.
pub async fn write_frames<const YIELD: bool>(
    mut socket: OwnedWriteHalf,
    mut rx: mpsc::Receiver<Frame>,
    mut noise: Option<Noise>,
) {
    let mut plain = Vec::with_capacity(BATCH_SIZE);
    let mut records = Vec::new();
    while let Some(frame) = rx.recv().await {
        plain.clear();
        frame.encode(&mut plain);
        if YIELD {
            tokio::task::yield_now().await;
        }
        while plain.len() < BATCH_SIZE {
            let Ok(frame) = rx.try_recv() else { break };
            frame.encode(&mut plain);
        }
        let bytes = match &mut noise {
            Some(noise) => {
                noise.encrypt(&plain, &mut records);
                &records
            }
            None => &plain,
        };
        if socket.write_all(bytes).await.is_err() {
            return;
        }
        if plain.capacity() > 4 * BATCH_SIZE {
            plain = Vec::with_capacity(BATCH_SIZE);
        }
    }
}
