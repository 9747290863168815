//! `Bidders`: an HTTP client for each room, which checks that its accepted bids are still there.

use std::fmt::{self, Display};
use std::io::Result;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use rand::seq::IndexedRandom;
use serde_json::{Value, json};

use crate::http::request;
use crate::node::{NodeProcess, wait_until};

/// The page opens the first room.
pub(crate) const ROOMS: [&str; 12] = [
    "Blue vase",
    "Lamp",
    "Clock",
    "Chair",
    "Rug",
    "Map",
    "Violin",
    "Mirror",
    "Globe",
    "Teapot",
    "Desk",
    "Camera",
];
const NAMES: [&str; 5] = ["Ada", "Boris", "Chiara", "Dev", "Emil"];

/// The usual time between two bids in a room.
pub(crate) const PAUSE: Duration = Duration::from_millis(200);

/// How long the bid of a person stays the highest in the first room.
const PERSON_LEAD: Duration = Duration::from_secs(3);

/// The bidders stop when this is dropped.
pub(crate) struct Bidders {
    board: Arc<Mutex<Board>>,
    threads: Vec<JoinHandle<()>>,
}

/// What the bidders share with the main thread.
#[derive(Default)]
struct Board {
    /// The ports of the nodes that get requests.
    ports: Vec<u16>,
    /// `None` stops the bidders.
    pause: Option<Duration>,
    expects_person: bool,
    rooms: [KnownRoom; ROOMS.len()],
    tally: Tally,
}

#[derive(Default)]
struct KnownRoom {
    node: String,
    /// The room must have at least this many bids.
    bid_count: u64,
    /// How often the bidder has checked the room, and got an answer to its bid, if it made one.
    rounds: u64,
    /// When the bidder last found a bid that it had not placed.
    outbid_at: Option<Instant>,
}

#[derive(Default)]
pub(crate) struct Tally {
    accepted: u64,
    failed: u64,
    lost: u64,
    pub(crate) longest_wait: Duration,
}

impl Bidders {
    pub(crate) fn start(nodes: &[NodeProcess]) -> Self {
        let mut bidders = Self {
            board: Arc::default(),
            threads: Vec::new(),
        };
        bidders.use_ready(nodes);
        bidders.set_pause(PAUSE);
        for room in 0..ROOMS.len() {
            let board = Arc::clone(&bidders.board);
            let thread = thread::spawn(move || keep_bidding(&board, room));
            bidders.threads.push(thread);
        }
        bidders
    }

    /// Like a load balancer, the bidders pick any node that is ready.
    pub(crate) fn use_ready(&self, nodes: &[NodeProcess]) {
        let ready = nodes.iter().filter(|node| node.is_ready);
        lock(&self.board).ports = ready.map(|node| node.auction_port).collect();
    }

    pub(crate) fn set_pause(&self, pause: Duration) {
        lock(&self.board).pause = Some(pause);
    }

    /// From now on, the bidder in the first room only answers the bids of a person. Otherwise the
    /// price would rise faster than a person can type.
    pub(crate) fn expect_person(&self) {
        lock(&self.board).expects_person = true;
    }

    /// Waits until each room has had a round that began after this call.
    pub(crate) fn wait_for_round(&self) -> Result<()> {
        let rounds = || lock(&self.board).rooms.each_ref().map(|room| room.rounds);
        let before = rounds();
        wait_until(|| {
            let mut counts = rounds().into_iter().zip(before);
            Ok(counts.all(|(now, old)| now > old + 1))
        })
    }

    /// Returns what has happened since the previous call.
    pub(crate) fn take_tally(&self) -> Tally {
        std::mem::take(&mut lock(&self.board).tally)
    }

    pub(crate) fn rooms_on(&self, node: &NodeProcess) -> usize {
        let board = lock(&self.board);
        let rooms = board.rooms.iter();
        rooms.filter(|room| room.node == node.name).count()
    }

    pub(crate) fn placement(&self, nodes: &[NodeProcess]) -> String {
        let count = |node| format!("{} on {}", self.rooms_on(node), node.name);
        let counts: Vec<String> = nodes.iter().map(count).collect();
        format!("rooms: {}", counts.join(", "))
    }
}

impl Drop for Bidders {
    fn drop(&mut self) {
        lock(&self.board).pause = None;
        for thread in self.threads.drain(..) {
            thread.join().expect("a bidder does not panic");
        }
    }
}

impl Board {
    fn waits_for_person(&self, room: usize) -> bool {
        let outbid_at = self.rooms[room].outbid_at;
        let is_answer_due = outbid_at.is_some_and(|time| time.elapsed() > PERSON_LEAD);
        self.expects_person && room == 0 && !is_answer_due
    }
}

impl Tally {
    pub(crate) const fn is_flawless(&self) -> bool {
        self.accepted > 0 && self.failed == 0 && self.lost == 0
    }
}

impl Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let accepted = self.accepted;
        let failed = self.failed;
        let lost = self.lost;
        write!(f, "{accepted} bids accepted, {failed} failed, {lost} lost")
    }
}

fn keep_bidding(board: &Mutex<Board>, room: usize) {
    loop {
        let started = Instant::now();
        let port = lock(board).ports.choose(&mut rand::rng()).copied();
        let answer = port.and_then(|port| outbid(board, port, room));
        let mut board = lock(board);
        match answer {
            Some(()) => board.rooms[room].rounds += 1,
            None => board.tally.failed += 1,
        }
        board.tally.longest_wait = board.tally.longest_wait.max(started.elapsed());
        let Some(pause) = board.pause else { return };
        drop(board);
        thread::sleep(pause);
    }
}

/// Checks that the room still has its bids, and adds one. Returns `None` if a request fails.
fn outbid(board: &Mutex<Board>, port: u16, room: usize) -> Option<()> {
    let view = view(port, ROOMS[room])?;
    let bid_count = view["bid_count"].as_u64()?;
    {
        let Board { rooms, tally, .. } = &mut *lock(board);
        tally.lost += rooms[room].bid_count.saturating_sub(bid_count);
        if bid_count > rooms[room].bid_count {
            rooms[room].outbid_at = Some(Instant::now());
        }
        rooms[room].bid_count = bid_count;
        rooms[room].node = view["node"].as_str()?.to_owned();
    }

    if lock(board).waits_for_person(room) {
        return Some(());
    }

    let amount = view["bids"][0]["amount"].as_u64().unwrap_or(0) + 1;
    let bid = json!({ "bidder": NAMES.choose(&mut rand::rng()), "amount": amount });
    let post = format!("POST {}/bids", path(ROOMS[room]));
    match request(port, &post, &bid.to_string()).ok()? {
        (200, _) => {
            let mut board = lock(board);
            board.rooms[room].bid_count += 1;
            board.rooms[room].outbid_at = None;
            board.tally.accepted += 1;
            Some(())
        }
        // A bid from the browser came first.
        (409, _) => Some(()),
        _ => None,
    }
}

fn lock(board: &Mutex<Board>) -> MutexGuard<'_, Board> {
    board.lock().expect("a bidder does not panic")
}

fn view(port: u16, room: &str) -> Option<Value> {
    match request(port, &format!("GET {}", path(room)), "") {
        Ok((200, body)) => serde_json::from_str(&body).ok(),
        _ => None,
    }
}

fn path(room: &str) -> String {
    format!("/rooms/{}", room.replace(' ', "%20"))
}
