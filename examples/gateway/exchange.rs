//! A mock exchange. A client sends the number of a feed, and then gets that feed's trades as lines
//! of JSON, starting with the first one that no client has acknowledged. The client acknowledges
//! all trades up to a sequence number by sending that number.
//!
//! Each trade has the size 1, and raises the price of its symbol on its feed by 1. So the three
//! numbers of a ticker are equal, unless a trade was lost, repeated or reordered.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Context;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::OnceCell;
use tokio::task::JoinSet;

pub(crate) const FEEDS: usize = 6;
pub(crate) const SYMBOLS: u64 = 32;

/// How many trades in a row have the same symbol.
pub(crate) const RUN: u64 = 2;
const PERIOD: Duration = Duration::from_millis(10);

/// Returns `EXCHANGE_ADDR`, or else the address of an exchange that runs in this process.
pub(crate) async fn addr() -> anyhow::Result<SocketAddr> {
    static OWN: OnceCell<SocketAddr> = OnceCell::const_new();
    if let Ok(addr) = std::env::var("EXCHANGE_ADDR") {
        return Ok(addr.parse()?);
    }
    let start = || Exchange::new(u64::MAX).listen();
    Ok(*OWN.get_or_try_init(start).await?)
}

pub(crate) struct Exchange {
    /// How many trades each feed has. A test raises the number step by step.
    pub(crate) trades: AtomicU64,
    /// The sequence number of the last trade that each feed has sent.
    pub(crate) sent: [AtomicU64; FEEDS],
    /// The highest sequence number of each feed that a client has acknowledged.
    pub(crate) acknowledged: [AtomicU64; FEEDS],
}

impl Exchange {
    pub(crate) fn new(trades: u64) -> Arc<Self> {
        Arc::new(Self {
            trades: AtomicU64::new(trades),
            sent: Default::default(),
            acknowledged: Default::default(),
        })
    }

    /// Serves clients on a free port, for as long as the runtime runs.
    pub(crate) async fn listen(self: Arc<Self>) -> std::io::Result<SocketAddr> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let addr = listener.local_addr()?;
        #[expect(clippy::disallowed_methods, reason = "the exchange doesn't use noex")]
        tokio::spawn(async move {
            let mut clients = JoinSet::new();
            while let Ok((socket, _)) = listener.accept().await {
                // An error only ends the connection of its client.
                while clients.try_join_next().is_some() {}
                clients.spawn(Arc::clone(&self).serve(socket));
            }
        });
        Ok(addr)
    }

    async fn serve(self: Arc<Self>, socket: TcpStream) -> anyhow::Result<()> {
        let (reader, mut writer) = socket.into_split();
        let mut lines = BufReader::new(reader).lines();
        let feed: usize = lines.next_line().await?.context("closed")?.parse()?;
        let acknowledged = self.acknowledged.get(feed).context("no such feed")?;

        let mut sequence = 0;
        let mut ticks = tokio::time::interval(PERIOD);
        loop {
            tokio::select! {
                line = lines.next_line() => {
                    acknowledged.fetch_max(line?.context("closed")?.parse()?, Ordering::Relaxed);
                }
                _ = ticks.tick() => {
                    sequence = sequence.max(acknowledged.load(Ordering::Relaxed));
                    if sequence >= self.trades.load(Ordering::Relaxed) {
                        continue;
                    }
                    sequence += 1;
                    writer.write_all(format!("{}\n", trade(sequence)).as_bytes()).await?;
                    self.sent[feed].store(sequence, Ordering::Relaxed);
                }
            }
        }
    }
}

/// Returns the trade with this sequence number. The first one has the number 1.
fn trade(sequence: u64) -> Value {
    let run = (sequence - 1) / RUN;
    let symbol = format!("S{}", run % SYMBOLS);
    let price = run / SYMBOLS * RUN + (sequence - 1) % RUN + 1;
    json!({ "sequence": sequence, "symbol": symbol, "price": price, "size": 1 })
}
