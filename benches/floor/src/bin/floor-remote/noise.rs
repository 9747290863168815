//! Encryption in records of `[length: u16][ciphertext]`.

use std::sync::Arc;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// noex uses AES-GCM instead, so it can be faster than this baseline for large messages.
const PATTERN: &str = "Noise_NN_25519_ChaChaPoly_BLAKE2s";
const TAG_SIZE: usize = 16;
const PLAIN_SIZE_MAX: usize = u16::MAX as usize - TAG_SIZE;

pub enum Role {
    Initiator,
    Responder,
}

/// The keys of a connection, and the nonce of one direction.
#[derive(Clone)]
pub struct Noise {
    keys: Arc<snow::StatelessTransportState>,
    nonce: u64,
}

impl Noise {
    pub async fn handshake(stream: &mut TcpStream, role: Role) -> Self {
        let builder = snow::Builder::new(PATTERN.parse().expect("the pattern is valid"));
        let (state, incoming_size) = match role {
            Role::Initiator => (builder.build_initiator(), 32 + TAG_SIZE),
            Role::Responder => (builder.build_responder(), 32),
        };
        let mut state = state.expect("snow supports the pattern");
        let mut buffer = [0; 256];
        while !state.is_handshake_finished() {
            if state.is_my_turn() {
                let size = state
                    .write_message(&[], &mut buffer)
                    .expect("the message fits");
                stream
                    .write_all(&buffer[..size])
                    .await
                    .expect("the connection is open");
            } else {
                let message = &mut buffer[..incoming_size];
                stream
                    .read_exact(message)
                    .await
                    .expect("the connection is open");
                state
                    .read_message(message, &mut [])
                    .expect("the message is valid");
            }
        }
        let keys = state.into_stateless_transport_mode();
        Self {
            keys: Arc::new(keys.expect("the handshake is finished")),
            nonce: 0,
        }
    }

    /// Replaces the contents of `records` with the encryption of `plain`.
    pub fn encrypt(&mut self, plain: &[u8], records: &mut Vec<u8>) {
        let chunks = plain.chunks(PLAIN_SIZE_MAX);
        records.resize(plain.len() + chunks.len() * (2 + TAG_SIZE), 0);
        for (chunk, record) in chunks.zip(records.chunks_mut(2 + PLAIN_SIZE_MAX + TAG_SIZE)) {
            let written = self.keys.write_message(self.nonce, chunk, &mut record[2..]);
            let size = written.expect("the record fits") as u16;
            record[..2].copy_from_slice(&size.to_le_bytes());
            self.nonce += 1;
        }
    }

    /// Removes the complete records from `records`, and appends their contents to `plain`.
    pub fn decrypt(&mut self, records: &mut Vec<u8>, plain: &mut Vec<u8>) {
        let mut consumed = 0;
        while let Some((size, rest)) = records[consumed..].split_first_chunk() {
            let Some(record) = rest.get(..usize::from(u16::from_le_bytes(*size))) else {
                break;
            };
            let start = plain.len();
            plain.resize(start + record.len() - TAG_SIZE, 0);
            self.keys
                .read_message(self.nonce, record, &mut plain[start..])
                .expect("the record is valid");
            self.nonce += 1;
            consumed += 2 + record.len();
        }
        records.drain(..consumed);
    }
}
