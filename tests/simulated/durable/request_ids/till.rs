//! The durable entity of these tests.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use noex::gen_server::NodeLocal;
use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use test_servers::lists::secs;
use tokio::time::sleep;

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Till {
    pub(super) coins: u64,
    #[serde(skip)]
    waiting: Vec<ReplyTo<u64>>,
}

/// Only comes back from the marked form of the encoding.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind")]
pub(super) enum Unusual {
    Blob {
        bytes: Vec<u8>,
        address: std::net::IpAddr,
    },
}

#[noex::server(entity, durable, protocol = "till")]
impl Till {
    fn init(_key: u64) -> Self {
        Self::default()
    }

    #[call]
    fn add(&mut self, coins: u64) -> u64 {
        self.coins += coins;
        self.coins
    }

    #[cast]
    fn drop_in(&mut self, coins: u64) {
        self.coins += coins;
    }

    #[call]
    fn give(&self, to: u64, coins: u64, cx: &mut Context<Self>) {
        cx.deliver(Self::of(to)).drop_in(coins);
    }

    #[call]
    fn take(&mut self, coins: u64) -> Option<u64> {
        self.coins = self.coins.checked_sub(coins)?;
        Some(self.coins)
    }

    #[call]
    fn coins(&self) -> u64 {
        self.coins
    }

    #[call]
    fn node(&self, cx: &mut Context<Self>) -> String {
        cx.node().id().name().into()
    }

    #[call]
    async fn add_in_steps(&mut self, pause: Duration, cx: &mut Context<Self>) -> u64 {
        self.coins += 1;
        cx.commit(self).await;
        sleep(pause).await;
        self.coins += 10;
        self.coins
    }

    /// Changes nothing itself.
    #[call]
    fn add_next(&self, cx: &mut Context<Self>) {
        cx.continue_with(TillContinue::Count { coins: 1 });
    }

    /// Changes nothing itself.
    #[call]
    fn add_later(&self, cx: &mut Context<Self>) {
        cx.cast_after(Duration::from_secs(1), TillCast::Credit);
    }

    #[cast]
    const fn credit(&mut self) {
        self.coins += 1;
    }

    #[continue_]
    fn count(&mut self, coins: u64) {
        self.coins += coins;
    }

    #[call]
    fn wait(&mut self, reply: ReplyTo<u64>) {
        self.coins += 1;
        self.waiting.push(reply);
    }

    /// Answers the calls that wait, and then its own.
    #[call]
    fn release(&mut self) -> u64 {
        self.waiting.drain(..).for_each(|it| it.send(self.coins));
        99
    }

    #[call]
    fn ignore(&mut self, reply: ReplyTo<u64>) {
        self.coins += 1;
        drop(reply);
    }

    #[call]
    fn fail(&mut self, error: CallError, reply: ReplyTo<u64>) {
        self.coins += 1;
        reply.fail(error);
    }

    #[call]
    fn crash(&mut self) {
        self.coins += 1;
        panic!("this server was asked to crash");
    }

    #[call]
    fn close(&mut self, cx: &mut Context<Self>) -> u64 {
        cx.delete_state();
        self.coins
    }

    #[call]
    fn text(&mut self, size: usize) -> String {
        self.coins += 1;
        "x".repeat(size)
    }

    #[call]
    fn local(&mut self) -> NodeLocal<u64> {
        self.coins += 1;
        NodeLocal(1)
    }

    #[call]
    fn echo(&mut self, value: Unusual, some: Vec<Option<()>>) -> (Unusual, Vec<Option<()>>, u64) {
        self.coins += 1;
        (value, some, self.coins)
    }

    #[call]
    fn tag(&mut self, set: HashSet<u64>, map: HashMap<String, u64>, list: Vec<u64>) -> usize {
        self.coins += 1;
        set.len() + map.len() + list.len()
    }

    #[call]
    fn keep(&mut self, files: BTreeMap<u8, noex::Bytes>) -> usize {
        files.values().map(|it| it.len()).sum()
    }

    #[call]
    async fn add_to(&self, key: u64) -> Result<u64, CallError> {
        Self::of(key).add(1).once().await
    }
}

pub(super) async fn host(net: &TestCluster, node: &str) {
    net.open_store(node).await.unwrap();
    net.run_on(node, Till::host(())).await.unwrap();
}

/// Starts `hosts`, and the node "z", which has no store.
pub(super) async fn tills(hosts: &[&str]) -> TestCluster {
    let net = cluster(hosts.len()).await;
    net.start("z").await;
    for node in hosts {
        host(&net, node).await;
    }
    sleep(secs(1)).await;
    net
}

/// Returns the coins in the stored state of a till.
pub(super) async fn stored(net: &TestCluster, node: &str, key: u64) -> Option<u64> {
    let store = noex::store::Store::of(&net.node(node)).unwrap();
    let state = net.run_on(node, store.read::<Till>(key)).await;
    state.unwrap().map(|it| it.coins)
}
