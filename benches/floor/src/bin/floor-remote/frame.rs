//! Pure: the wire format, `[length: u32][kind: u8][id: u64][body]` in little-endian order.

pub const CALL: u8 = 1;
pub const CAST: u8 = 2;
pub const TAKE_RECEIVED: u8 = 3;
pub const REPLY: u8 = 4;

pub struct Frame {
    pub kind: u8,
    pub id: u64,
    pub body: Vec<u8>,
}

impl Frame {
    pub fn with_value(kind: u8, id: u64, value: u64) -> Self {
        let body = value.to_le_bytes().to_vec();
        Self { kind, id, body }
    }

    /// Decodes exactly one frame.
    pub fn decode(bytes: &[u8]) -> Self {
        Self {
            kind: bytes[4],
            id: read_u64(&bytes[5..]),
            body: bytes[13..].to_vec(),
        }
    }

    /// Returns the size of the first frame in `bytes`, if its length field is complete.
    pub fn peek_size(bytes: &[u8]) -> Option<usize> {
        Some(4 + u32::from_le_bytes(*bytes.first_chunk()?) as usize)
    }

    pub fn encode(&self, buffer: &mut Vec<u8>) {
        buffer.extend_from_slice(&(9 + self.body.len() as u32).to_le_bytes());
        buffer.push(self.kind);
        buffer.extend_from_slice(&self.id.to_le_bytes());
        buffer.extend_from_slice(&self.body);
    }

    pub fn value(&self) -> u64 {
        read_u64(&self.body)
    }
}

fn read_u64(bytes: &[u8]) -> u64 {
    u64::from_le_bytes(*bytes.first_chunk().expect("the frame is complete"))
}
