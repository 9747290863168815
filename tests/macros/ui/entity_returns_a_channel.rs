//! An entity that hands out a channel.

#![allow(unused)]

use noex::prelude::*;
use tokio::sync::watch;

struct Book(watch::Sender<u64>);

#[noex::server(entity)]
impl Book {
    fn init(symbol: String) -> Self {
        Self(watch::Sender::new(0))
    }

    #[call]
    fn prices(&self) -> watch::Receiver<u64> {
        self.0.subscribe()
    }
}

fn main() {}
