//! A node with a message whose handler overflows the stack. It prints "done" when that message is
//! parked, and all messages of other senders are handled.

use std::error::Error;
use std::hint::black_box;
use std::time::Duration;

use noex::prelude::*;
use noex::store::Store;
use test_stores::crashing::crash;
use tokio::time::sleep;

const PARSERS: u64 = 4;
const TEXTS: u64 = 10;

#[noex::main(worker_threads = 2)]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    // Standard input is closed when the test ends, even if it is killed.
    std::thread::spawn(|| {
        drop(std::io::copy(&mut std::io::stdin(), &mut std::io::sink()));
        crash();
    });
    Parser::host(()).await?;
    Parser::of(100).hand_out().id("healthy").await?;
    Parser::of(101).poison().id("bad").await?;
    let store = Store::of(&Node::current().unwrap()).unwrap();
    while store.backlog().await?.iter().any(|kind| kind.waiting > 0) {
        sleep(Duration::from_millis(20)).await;
    }
    for key in 0..PARSERS {
        assert_eq!(Parser::of(key).count().once().await?, TEXTS);
    }
    println!("done");
    Ok(())
}

/// Counts its texts.
#[derive(Serialize, Deserialize)]
struct Parser(u64);

#[noex::server(entity, durable, protocol = "parser")]
impl Parser {
    const fn init(_key: u64) -> Self {
        Self(0)
    }

    #[call]
    fn hand_out(&self, cx: &mut Context<Self>) {
        for text in 0..PARSERS * TEXTS {
            cx.deliver(Self::of(text % PARSERS)).parse(1);
        }
    }

    #[call]
    fn poison(&self, cx: &mut Context<Self>) {
        cx.deliver(Self::of(0)).parse(u64::MAX);
    }

    /// It takes a while, so that healthy messages are running at the crashes.
    #[cast]
    async fn parse(&mut self, depth: u64) {
        sleep(Duration::from_millis(50)).await;
        self.0 += descend(depth);
    }

    #[call]
    const fn count(&self) -> u64 {
        self.0
    }
}

pub(crate) fn descend(depth: u64) -> u64 {
    match depth {
        0 => 0,
        _ => black_box(descend(depth - 1)) + 1,
    }
}
