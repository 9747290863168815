//! `Cluster`: the simulated nodes and their clients. Its counts include the nodes that have ended.

use std::collections::BTreeMap;
use std::time::Duration;

use fanout::chat::{Clients, Layout, SEATS, Tally, host_rooms, say_in};
use futures_util::future::join_all;
use noex::cluster::SessionStats;
use noex::prelude::*;
use noex::testing::TestCluster;
use noex_core::EventKind;
use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_millis(50);
const TIMEOUT: Duration = Duration::from_secs(60);
/// The slots are shared when none has moved for this long.
const REST: Duration = Duration::from_secs(4);

pub struct Cluster {
    pub layout: Layout,
    net: TestCluster,
    nodes: BTreeMap<usize, Node>,
    clients: BTreeMap<usize, Clients>,
    ended_clients: Vec<Tally>,
    closed_session_bytes: u64,
}

impl Cluster {
    pub async fn start(layout: Layout) -> Self {
        let net = noex::testing::cluster(0).await;
        let names = Vec::from_iter((0..layout.nodes).map(name));
        let mut nodes = BTreeMap::new();
        for (node, name) in names.iter().enumerate() {
            nodes.insert(node, net.start(name).await);
        }
        net.settle().await;
        join_all(names.iter().map(|name| net.run_on(name, host_rooms()))).await;
        Self {
            layout,
            net,
            nodes,
            clients: BTreeMap::new(),
            ended_clients: Vec::new(),
            closed_session_bytes: 0,
        }
    }

    pub async fn start_clients(&mut self, node: usize) {
        let start = Clients::start(self.layout.clients_of(node));
        let clients = self.net.run_on(&name(node), start).await;
        self.clients.insert(node, clients);
    }

    /// Returns the creation of the node.
    pub fn kill(&mut self, node: usize) -> u64 {
        let killed = self.remove(node);
        self.closed_session_bytes += killed
            .cluster()
            .sessions()
            .iter()
            .map(both_ways)
            .sum::<u64>();
        self.net.kill(&name(node));
        killed.local().creation().bits()
    }

    /// Stops a node, while another one says a line in a share of the rooms.
    pub async fn stop(&mut self, node: usize) {
        let stopping = self.remove(node);
        let speaker = name((node + 1) % self.layout.nodes);
        let first = node * self.layout.rooms_each;
        let talk = self
            .net
            .run_on(&speaker, say_in(first..first + self.layout.rooms_each));
        let name = name(node);
        let stop = async { tokio::join!(self.net.stop(&name), talk) };

        // The counters of a session end with it, so they are read at each tick of the clock.
        let mut bytes = BTreeMap::new();
        let count = async {
            loop {
                for session in stopping.cluster().sessions() {
                    bytes.insert(session.peer.clone(), both_ways(&session));
                }
                sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::select! {
            biased;
            never = count => never,
            _ = stop => {}
        }
        self.closed_session_bytes += bytes.values().sum::<u64>();
    }

    pub async fn bring_back(&mut self, node: usize) {
        self.nodes.insert(node, self.net.start(&name(node)).await);
        self.net.run_on(&name(node), host_rooms()).await;
        self.start_clients(node).await;
        self.clients[&node].fill(SEATS);
        self.wait_for_lists().await;
    }

    pub async fn connect_all(&self) {
        for clients in self.clients.values() {
            clients.fill(SEATS);
        }
        self.wait_for_lists().await;
    }

    /// Says a line in each room, and waits until each client has it.
    pub async fn say_to_all(&self) {
        self.wait_for_lists().await;
        let lines = self.tally().lines + self.layout.clients();
        self.net
            .run_on(&name(0), say_in(0..self.layout.rooms()))
            .await;
        self.wait_until(|tally| tally.lines == lines).await;
    }

    /// Waits until each client lists the people of its room. At most one node may be missing.
    pub async fn wait_for_lists(&self) {
        let absent = (self.layout.nodes - self.size()) * self.layout.clients_each();
        self.wait_until(|tally| tally.people == self.layout.people(absent))
            .await;
    }

    /// Waits until the hosts, which begin after `delay`, have shared the slots.
    pub async fn wait_for_slots(&self, delay: Duration) {
        let moves = |node: &Node| node.local().event_count(EventKind::ChildMoved);
        sleep(delay).await;
        loop {
            let before: u64 = self.nodes.values().map(moves).sum();
            sleep(REST).await;
            if self.nodes.values().map(moves).sum::<u64>() == before {
                return;
            }
        }
    }

    pub fn size(&self) -> usize {
        self.nodes.len()
    }

    pub fn tally(&self) -> Tally {
        let running = self.clients.values().map(Clients::tally);
        running.chain(self.ended_clients.iter().cloned()).sum()
    }

    pub fn sessions(&self) -> impl Iterator<Item = SessionStats> {
        self.nodes
            .values()
            .flat_map(|node| node.cluster().sessions())
    }

    pub fn sent_kilobytes(&self) -> f64 {
        let open: u64 = self.sessions().map(|session| session.sent_bytes).sum();
        (open + self.closed_session_bytes) as f64 / 1e3
    }

    fn remove(&mut self, node: usize) -> Node {
        let tally = self.clients.remove(&node).expect("they run").tally();
        self.ended_clients.push(Tally { people: 0, ..tally });
        self.nodes.remove(&node).expect("the node runs")
    }

    async fn wait_until(&self, is_done: impl Fn(&Tally) -> bool) {
        let start = Instant::now();
        while !is_done(&self.tally()) {
            assert!(
                start.elapsed() < TIMEOUT,
                "the clients stay at {:?}",
                self.tally()
            );
            sleep(POLL_INTERVAL).await;
        }
    }
}

fn both_ways(session: &SessionStats) -> u64 {
    session.sent_bytes + session.received_bytes
}

fn name(node: usize) -> String {
    format!("n{node}")
}
