//! Shows whether the store stops growing under a load that leaves nothing behind.

use std::time::Duration;

use noex::prelude::*;
use tokio::time::{Instant, interval_at, sleep_until};

use crate::rounds::{CALLERS, header, line, scaled, total};
use crate::scratch_store::ScratchStore;

const SAMPLES: u32 = 12;

/// The time after which the receipts of `.once()` are purged as fast as they come, with some room.
const RECEIPT_TIME: Duration = Duration::from_mins(6);

#[derive(Serialize, Deserialize)]
struct Busy(u64);

#[noex::server(entity, durable, protocol = "busy", log = u64)]
impl Busy {
    fn init(_key: u64) -> Self {
        Self(0)
    }

    #[call]
    fn work(&mut self, other: u64, cx: &mut Context<Self>) {
        cx.deliver(Self::of(other)).count();
        cx.schedule("idle", Duration::from_hours(1)).count();
        let number = cx.append(other);
        cx.trim_log(number.saturating_sub(10));
    }

    #[cast]
    fn count(&mut self) {
        self.0 += 1;
    }

    #[view]
    fn view(&self) -> u64 {
        self.0
    }
}

/// Each call sends a message, moves a timer, appends an entry and trims the log. Its receiver changes
/// a view. If the run is long enough for receipts to expire in its first half, each call leaves one.
pub(crate) async fn measure(scratch: &ScratchStore, time: Duration) {
    let (node, ..) = scratch.start_node().await;
    Busy::host(()).await.unwrap();
    let began = Instant::now();
    let has_receipts = time >= 2 * RECEIPT_TIME;
    let period = Duration::from_millis(scaled(128, 1_000));
    let caller = |key: u64| async move {
        let first = began + period * key as u32 / CALLERS as u32;
        let mut ticks = interval_at(first, period);
        let mut count = 0;
        while began.elapsed() < time {
            ticks.tick().await;
            let server = Busy::of(key);
            let other = rand::random_range(0..CALLERS);
            if has_receipts {
                server.work(other).once().await.unwrap();
            } else {
                server.work(other).await.unwrap();
            }
            count += 1;
        }
        count
    };
    let sample = async {
        let mut sizes = Vec::new();
        for number in 1..=SAMPLES {
            sleep_until(began + time * number / SAMPLES).await;
            sizes.push(scratch.bytes().await >> 10);
        }
        sizes
    };
    let (count, sizes) = tokio::join!(total(CALLERS, caller), sample);
    let name = scratch.name();
    let rate = count / time.as_secs();
    let receipts = if has_receipts { "with" } else { "no" };
    let title = format!("{name}: {rate} calls/s for {time:?}, {receipts} receipts");
    header(&title, ["last", "before"]);
    let mut quarters = sizes.rchunks(sizes.len() / 4);
    let largest = [(); 2].map(|()| *quarters.next().unwrap().iter().max().unwrap() as f64);
    line(
        "KiB of the store, at most, in a quarter of the time",
        largest,
        "1",
    );
    println!("KiB over time: {sizes:?}");
    if matches!(scratch, ScratchStore::Postgres(_)) && time < Duration::from_mins(4) {
        println!("PostgreSQL vacuums once a minute, so only `steady=240` or more shows the limit");
    }
    node.stop().await;
}
