//! The order in which a node stops its plain servers, and a request to shut down.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use noex::prelude::*;
use noex::testing;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

const SECOND: Duration = Duration::from_secs(1);
const FAST: Duration = Duration::from_millis(1);
const HANGS: Duration = Duration::from_hours(1);

/// What a server has saved, and when it began and ended.
#[derive(Debug)]
struct Saved {
    number: usize,
    began: Instant,
    ended: Instant,
}

/// The oldest server. All others need it in order to save.
struct Writer(Arc<Mutex<Vec<Saved>>>);

#[noex::server(local)]
impl Writer {
    fn init(disk: Arc<Mutex<Vec<Saved>>>) -> Self {
        Self(disk)
    }

    #[call]
    fn write(&self, saved: Saved) {
        self.0.lock().push(saved);
    }
}

struct Room<const TYPE: usize> {
    number: usize,
    time: Duration,
}

#[noex::server(local)]
impl<const TYPE: usize> Room<TYPE> {
    fn init(number: usize, time: Duration) -> Self {
        Self { number, time }
    }

    #[terminate]
    async fn save(&mut self) {
        let began = Instant::now();
        if !self.time.is_zero() {
            sleep(self.time).await;
        }
        let saved = Saved {
            number: self.number,
            began,
            ended: Instant::now(),
        };
        Writer::at("writer").write(saved).await.unwrap();
    }
}

/// Stops a node with a room for each type and time to save, the newest first. Returns what was
/// saved, in this order.
async fn stop(rooms: impl IntoIterator<Item = (usize, Duration)>) -> Vec<Saved> {
    let node = Node::start_local().await;
    let disk = Arc::default();
    let writer = Writer::start(Arc::clone(&disk));
    writer.name("writer").await.unwrap();
    let rooms = Vec::from_iter(rooms);
    for (number, (kind, time)) in rooms.into_iter().enumerate().rev() {
        match kind {
            0 => drop(Room::<0>::start((number, time)).await.unwrap()),
            1 => drop(Room::<1>::start((number, time)).await.unwrap()),
            _ => drop(Room::<2>::start((number, time)).await.unwrap()),
        }
    }
    node.stop().await;

    let mut saved = std::mem::take(&mut *disk.lock());
    saved.sort_by_key(|saved| saved.number);
    saved
}

fn many(count: usize, kind: usize, time: Duration) -> impl Iterator<Item = (usize, Duration)> {
    std::iter::repeat_n((kind, time), count)
}

fn is_in_order(saved: &[Saved]) -> bool {
    saved.is_sorted_by(|newer, older| newer.ended <= older.began)
}

#[tokio::test(start_paused = true)]
async fn many_slow_servers_all_save_and_an_older_writer_outlives_them() {
    let saved = stop(many(100, 0, SECOND)).await;
    assert_eq!(saved.len(), 100);
    assert!(is_in_order(&saved[..9]));
}

#[tokio::test(start_paused = true)]
async fn servers_that_have_the_time_stop_one_after_the_other() {
    let saved = stop(many(14, 0, SECOND)).await;
    assert!(saved.len() == 14 && is_in_order(&saved));

    let saved = stop(many(2, 0, SECOND * 3).chain(many(2, 1, SECOND * 3))).await;
    assert!(saved.len() == 4 && is_in_order(&saved));
}

#[tokio::test(start_paused = true)]
async fn a_few_slow_servers_among_many_fast_ones_keep_the_order() {
    let saved = stop(many(3, 0, SECOND * 2).chain(many(1_000, 0, FAST))).await;
    assert!(saved.len() == 1_003 && is_in_order(&saved));

    let rooms = many(1, 0, SECOND * 3).chain(many(1_000, 0, FAST * 5));
    let saved = stop(rooms.chain(many(2, 1, FAST)).chain(many(2, 2, FAST))).await;
    assert!(saved.len() == 1_005 && is_in_order(&saved));
}

#[tokio::test(start_paused = true)]
async fn a_server_that_hangs_is_killed_alone() {
    let saved = stop(many(1, 0, HANGS).chain(many(1_000, 0, FAST))).await;
    assert!(saved.len() == 1_000 && is_in_order(&saved));
}

#[tokio::test(start_paused = true)]
async fn a_server_that_hangs_among_slow_ones_leaves_time_for_older_types() {
    let slow = || many(50, 0, SECOND);
    let rooms = slow().chain(many(1, 0, HANGS)).chain(slow());
    assert_eq!(stop(rooms.chain(many(100, 1, SECOND))).await.len(), 200);
}

#[tokio::test(start_paused = true)]
async fn slow_servers_stop_type_after_type() {
    let rooms = (0..3).flat_map(|kind| many(100, kind, SECOND * 3));
    let saved = stop(rooms).await;
    assert_eq!(saved.len(), 300);
    assert!(saved[99].ended <= saved[100].began);
    assert!(saved[199].ended <= saved[200].began);

    let mixed = (0..300).map(|number| (number % 3, SECOND));
    assert_eq!(stop(mixed).await.len(), 300);
}

#[tokio::test(start_paused = true)]
async fn slow_servers_after_fast_ones_all_save() {
    let rooms = many(1_000, 0, FAST).chain(many(100, 0, SECOND));
    assert_eq!(stop(rooms).await.len(), 1_100);

    let alternating = (0..200).map(|number| (0, SECOND * (number % 2)));
    assert_eq!(stop(alternating).await.len(), 200);
}

#[tokio::test(start_paused = true)]
async fn fast_servers_after_slow_ones_keep_their_order() {
    let saved = stop(many(100, 0, SECOND).chain(many(100, 1, FAST))).await;
    assert!(saved.len() == 200 && is_in_order(&saved[99..]));
}

struct Console;

#[noex::server]
impl Console {
    fn init() -> Self {
        Self
    }

    #[call]
    fn quit(&self) {
        noex::request_shutdown();
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_to_shut_down_ends_the_application_of_an_own_main() {
    let _node = Node::start_local().await;
    let console = Console::start(()).await.unwrap();
    let application = run_application(Supervisor::builder());
    let (ended, replied) = tokio::join!(application, console.quit());
    assert_eq!((ended, replied), (Ok(()), Ok(())));
    assert!(shutdown_signal().now_or_never().is_some());
}

#[tokio::test(start_paused = true)]
async fn a_request_to_shut_down_reaches_no_other_node_of_a_test() {
    let net = testing::cluster(2).await;
    let console = net.run_on("a", Console::start(())).await.unwrap();
    net.run_on("b", console.quit()).await.unwrap();
    std::thread::spawn(noex::request_shutdown).join().unwrap();

    let is_requested = async || shutdown_signal().now_or_never().is_some();
    assert!(net.run_on("a", is_requested()).await);
    assert!(!net.run_on("b", is_requested()).await);
}
