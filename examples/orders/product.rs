//! `Product`: the stock of one product. Each name has 100 items at first.

use noex::prelude::*;

#[derive(Serialize, Deserialize)]
pub(crate) struct Product {
    left: u32,
}

#[noex::server(entity, durable, protocol = "product")]
impl Product {
    fn init(_name: String) -> Self {
        Self { left: 100 }
    }

    /// Returns `false` if too few items are left.
    #[call]
    const fn reserve(&mut self, count: u32) -> bool {
        if self.left < count {
            return false;
        }
        self.left -= count;
        true
    }

    #[cast]
    const fn release(&mut self, count: u32) {
        self.left += count;
    }

    #[call]
    const fn left(&self) -> u32 {
        self.left
    }
}
