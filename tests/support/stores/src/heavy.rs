//! `Heavy`: a durable entity that takes 1 MB of memory.

use noex::prelude::*;

const SIZE: usize = 1_000_000;

#[derive(Serialize, Deserialize)]
pub struct Heavy {
    visits: u64,
    text: String,
    /// The part of the size that is not stored.
    #[serde(skip)]
    ballast: Vec<u8>,
}

#[noex::server(entity, durable, protocol = "heavy", vis = pub)]
impl Heavy {
    fn init(_key: u32, stored_size: usize) -> Self {
        Self {
            visits: 0,
            text: "x".repeat(stored_size),
            ballast: Vec::new(),
        }
    }

    #[continue_]
    fn begin(&mut self) {
        // Zeros would not become resident.
        self.ballast = vec![1; SIZE - self.text.len()];
    }

    #[call]
    const fn visits(&self) -> u64 {
        self.visits
    }

    #[cast]
    const fn visit(&mut self) {
        self.visits += 1;
    }
}
