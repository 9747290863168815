//! F4: the chat, with 32 clients on each node. Each node is a process. The clients connect, some
//! leave and come back, and then one node is killed.

use std::time::{Duration, Instant};

use fanout::chat::{Clients, Layout, SEATS, Tally, host_rooms, say_in};
use fanout::{Requests, Worker, allocated_bytes, answer};
use futures_util::future::join_all;
use noex::prelude::*;
use noex_core::EventKind;
use tokio::time::sleep;

use crate::peer::Role;
use crate::{node, report};

const NAME: &str = "noex:connect";
const ROOMS_EACH: usize = 4;
/// How often one client of each room leaves and comes back.
const WAVES: usize = 4;
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const TIMEOUT: Duration = Duration::from_secs(60);
/// No host asks for slots before this time.
const FIRST_MOVE: Duration = Duration::from_secs(10);
/// The slots are shared when none has moved for this long.
const REST: Duration = Duration::from_secs(4);

/// Each is answered with a [`Status`].
#[derive(Clone, Copy, Serialize, Deserialize)]
enum Request {
    StartClients { node: usize },
    Fill { seats: usize },
    Status,
}

#[derive(Serialize, Deserialize)]
struct Status {
    creation: u64,
    tally: Tally,
    moves: f64,
    sent_bytes: f64,
    allocated_bytes: f64,
}

pub async fn run(role: Role, nodes: usize) {
    let layout = Layout {
        nodes,
        rooms_each: ROOMS_EACH,
    };
    let node = node::start(node::config(role)).await;
    let Role::First(addr) = role else {
        let mut host = Host::start(node, layout).await;
        let mut requests = Requests::open();
        while let Some(request) = requests.recv().await {
            answer(host.handle(request).await);
        }
        return;
    };

    let workers = (1..nodes).map(|_| Worker::start(addr)).collect();
    let own = Host::start(node, layout).await;
    let mut chat = Chat {
        layout,
        own,
        workers,
    };
    chat.prepare().await;
    chat.connect().await;
    chat.reconnect().await;
    chat.kill().await;
}

struct Chat {
    layout: Layout,
    own: Host,
    workers: Vec<Worker>,
}

impl Chat {
    async fn prepare(&mut self) {
        self.ask_all(Request::Status).await;
        sleep(FIRST_MOVE).await;
        self.wait_for_slots().await;
        self.own.handle(Request::StartClients { node: 0 }).await;
        for (node, worker) in (1..).zip(&mut self.workers) {
            worker.ask::<Status>(Request::StartClients { node }).await;
        }
        say_in(0..self.layout.rooms()).await;
    }

    async fn connect(&mut self) {
        let before = self.sum(|status| status.allocated_bytes).await;
        self.fill(SEATS).await;
        self.say_to(self.layout.clients()).await;
        let after = self.sum(|status| status.allocated_bytes).await;

        let each = (after - before) / self.layout.clients() as f64 + Clients::HANDLE_SIZE as f64;
        report(NAME, ".memory_each", each, "B");
        report(
            NAME,
            ".memory_node",
            after / self.layout.nodes as f64 / 1e3,
            "kB",
        );
    }

    /// A client stays away until the others have seen that, so each room sends two lists.
    async fn reconnect(&mut self) {
        let start = Instant::now();
        let before = self.sum(|status| status.sent_bytes).await;
        for _ in 0..WAVES {
            self.fill(SEATS - 1).await;
            self.fill(SEATS).await;
        }
        let after = self.sum(|status| status.sent_bytes).await;
        sleep(start.elapsed()).await;
        let idle = self.sum(|status| status.sent_bytes).await - after;

        let count = (WAVES * self.layout.rooms()) as f64;
        report(NAME, ".reconnect", (after - before) / count, "B");
        report(NAME, ".reconnect_idle_part", idle / count, "B");
    }

    async fn kill(&mut self) {
        let mut victim = self.workers.pop().expect("there are workers");
        let killed = victim.ask::<Status>(Request::Status).await.creation;
        drop(victim);

        let absent = self.layout.clients_each();
        let people = self.layout.people(absent);
        self.wait_until(|tally| tally.people == people).await;
        self.wait_for_slots().await;
        self.say_to(self.layout.clients() - absent).await;

        let tally = self.tally().await;
        let lost = tally.snapshots_after_leaving(killed);
        let moved = tally.snapshots_from_new_hosts() - lost;
        report(NAME, ".kill.room_lost", lost as f64, "snapshots");
        report(NAME, ".kill.room_moved", moved as f64, "snapshots");
        report(
            NAME,
            ".kill.needless",
            tally.needless_snapshots as f64,
            "snapshots",
        );
        report(NAME, ".gaps", tally.gaps as f64, "lines");
    }

    async fn fill(&mut self, seats: usize) {
        self.ask_all(Request::Fill { seats }).await;
        let people = self.layout.rooms() * seats.pow(2);
        self.wait_until(|tally| tally.people == people).await;
    }

    /// Says a line in each room, and waits until this many clients have it.
    async fn say_to(&mut self, clients: usize) {
        let lines = self.tally().await.lines + clients;
        say_in(0..self.layout.rooms()).await;
        self.wait_until(|tally| tally.lines == lines).await;
    }

    async fn wait_for_slots(&mut self) {
        loop {
            let before = self.sum(|status| status.moves).await;
            sleep(REST).await;
            if self.sum(|status| status.moves).await == before {
                return;
            }
        }
    }

    async fn wait_until(&mut self, is_done: impl Fn(&Tally) -> bool) {
        let start = Instant::now();
        loop {
            let tally = self.tally().await;
            if is_done(&tally) {
                return;
            }
            assert!(start.elapsed() < TIMEOUT, "the clients stay at {tally:?}");
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn tally(&mut self) -> Tally {
        let all = self.ask_all(Request::Status).await;
        all.into_iter().map(|status| status.tally).sum()
    }

    async fn sum(&mut self, figure: fn(&Status) -> f64) -> f64 {
        self.ask_all(Request::Status).await.iter().map(figure).sum()
    }

    async fn ask_all(&mut self, request: Request) -> Vec<Status> {
        let own = self.own.handle(request).await;
        let mut all = join_all(self.workers.iter_mut().map(|worker| worker.ask(request))).await;
        all.push(own);
        all
    }
}

/// The part of the chat in this process.
struct Host {
    node: Node,
    layout: Layout,
    clients: Option<Clients>,
}

impl Host {
    async fn start(node: Node, layout: Layout) -> Self {
        node::settled(&node, layout.nodes - 1).await;
        host_rooms().await;
        Self {
            node,
            layout,
            clients: None,
        }
    }

    async fn handle(&mut self, request: Request) -> Status {
        match request {
            Request::StartClients { node } => {
                self.clients = Some(Clients::start(self.layout.clients_of(node)).await);
            }
            Request::Fill { seats } => self.clients.as_ref().expect("they run").fill(seats),
            Request::Status => {}
        }
        let sessions = self.node.cluster().sessions();
        Status {
            creation: self.node.local().creation().bits(),
            tally: self.clients.iter().map(Clients::tally).sum(),
            moves: self.node.local().event_count(EventKind::ChildMoved) as f64,
            sent_bytes: sessions
                .iter()
                .map(|session| session.sent_bytes as f64)
                .sum(),
            allocated_bytes: allocated_bytes(),
        }
    }
}
