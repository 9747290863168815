//! `Shop`: nodes that are set up like the starter, with slow products, and their clients.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use noex::HttpStatus;
use noex::prelude::*;
use noex::testing::{self, TestCluster};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::limit::Limit;

pub(super) const SECOND: Duration = Duration::from_secs(1);

/// The connections that the handlers of one node share, and the time for which each needs one.
#[derive(Debug, Clone, Copy)]
pub(super) struct Pool {
    pub(super) size: usize,
    pub(super) time: Duration,
}

/// The starter makes both kinds of calls.
#[derive(Debug, Clone, Copy)]
pub(super) enum Calls {
    /// They have 5 s.
    Plain,
    /// They have 30 s, and are repeated after a crash.
    Once,
}

#[derive(Default, Serialize, Deserialize)]
struct Product {
    sold: usize,
}

#[noex::server(entity, durable, protocol = "web_server_product")]
impl Product {
    fn init(_key: u32, _pool: (Arc<Semaphore>, Duration)) -> Self {
        Self::default()
    }

    #[call]
    async fn buy(&mut self, cx: &mut Context<Self>) {
        let (pool, time) = Self::shared(cx);
        let _connection = pool.acquire().await.unwrap();
        sleep(time).await;
        self.sold += 1;
    }

    #[call]
    const fn sold(&self) -> usize {
        self.sold
    }
}

/// The last attempt of a client. The times count from the start of the shop.
#[derive(Debug)]
pub(super) struct Response {
    pub(super) status: u16,
    pub(super) sent: Duration,
    pub(super) received: Duration,
}

pub(super) struct Shop {
    net: TestCluster,
    pool: Pool,
    calls: Calls,
    web_servers: Mutex<BTreeMap<&'static str, Arc<Limit>>>,
    rng: Mutex<StdRng>,
    began: Instant,
}

impl Shop {
    pub(super) async fn start(nodes: &[&'static str], pool: Pool, calls: Calls) -> Self {
        let mut shop = Self {
            net: testing::cluster(0).await,
            pool,
            calls,
            web_servers: Mutex::default(),
            rng: Mutex::new(StdRng::seed_from_u64(1)),
            began: Instant::now(),
        };
        for name in nodes {
            shop.start_node(name).await;
        }
        shop.net.settle().await;
        if nodes.len() > 1 {
            // They take this long to share the slots evenly.
            sleep(40 * SECOND).await;
        }
        shop.began = Instant::now();
        shop
    }

    pub(super) async fn start_node(&self, name: &'static str) {
        self.net.start(name).await.local().fail_on_overload(true);
        self.net.open_store(name).await.unwrap();
        let pool = (Arc::new(Semaphore::new(self.pool.size)), self.pool.time);
        let host = async { Product::host(pool).await };
        self.net.run_on(name, host).await.unwrap();
        self.web_servers.lock().insert(name, Arc::new(Limit::new()));
    }

    pub(super) fn kill(&self, name: &str) {
        self.web_servers.lock().remove(name);
        self.net.kill(name);
    }

    pub(super) fn stall_commits(&self, time: Duration) {
        self.net.stall_commits(time);
    }

    pub(super) async fn wait_until(&self, time: Duration) {
        sleep_until(self.began + time).await;
    }

    /// Lets `count` clients arrive, evenly spread over `time`. Each buys one of `keys`, and repeats
    /// a failed request after a second.
    pub(super) async fn clients(
        &self,
        count: u32,
        time: Duration,
        keys: Range<u32>,
        retries: u32,
    ) -> Vec<Response> {
        let client = async |number: u32| {
            self.wait_until(time * number / count).await;
            let key = self.rng.lock().random_range(keys.clone());
            let mut response = self.buy(key).await;
            for _retry in 0..retries {
                if response.status != 200 {
                    sleep(SECOND).await;
                    response = self.buy(key).await;
                }
            }
            response
        };
        join_all((0..count).map(client)).await
    }

    pub(super) async fn sold(&self, key: u32) -> usize {
        let sold = async { Product::of(key).sold().await };
        self.net.run_on("a", sold).await.unwrap()
    }

    async fn buy(&self, key: u32) -> Response {
        let (name, limit) = self.any_web_server();
        let sent = self.began.elapsed();
        let calls = self.calls;
        let (tx, rx) = oneshot::channel();
        noex_core::task::spawn(self.net.node(name).local(), async move {
            let product = Product::of(key);
            let reply = match calls {
                Calls::Plain => limit.run(key, product.buy()).await,
                Calls::Once => limit.run(key, product.buy().once()).await,
            };
            tx.send(reply).unwrap();
        });
        let status = match timeout(36 * SECOND, rx).await.unwrap() {
            Ok(Ok(())) => 200,
            Ok(Err(error)) => error.http_status(),
            Err(_killed) => 502,
        };
        Response {
            status,
            sent,
            received: self.began.elapsed(),
        }
    }

    fn any_web_server(&self) -> (&'static str, Arc<Limit>) {
        let web_servers = self.web_servers.lock();
        let index = self.rng.lock().random_range(0..web_servers.len());
        let (name, limit) = web_servers.iter().nth(index).unwrap();
        (name, Arc::clone(limit))
    }
}

/// Returns the successful responses a second that were received in `period`.
pub(super) fn goodput(responses: &[Response], period: Range<Duration>) -> f64 {
    let answers = responses
        .iter()
        .filter(|response| response.status == 200 && period.contains(&response.received));
    answers.count() as f64 / (period.end - period.start).as_secs_f64()
}
