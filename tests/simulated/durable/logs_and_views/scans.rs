//! What the scan for due work costs, what delays it, and what it keeps alive.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use noex::job::{Failure, Job};
use noex::prelude::*;
use noex::testing::cluster;
use noex_durable::Sought;
use test_servers::lists::secs;
use tokio::time::{sleep, timeout};

use super::spy::Spy;
use crate::one_node::Purse;
use crate::stores::Jar;

#[derive(Serialize, Deserialize)]
struct Mill(u64);

#[noex::server(entity, durable, protocol = "mill")]
impl Mill {
    const fn init(_key: u64) -> Self {
        Self(0)
    }

    #[cast]
    fn supply(&mut self, cx: &mut Context<Self>) {
        self.0 += 1;
        let _ids = [cx.job().grind(), cx.job().sift()];
    }

    #[job(timeout = secs(30))]
    async fn grind(_job: Job<Self>) -> Result<(), Failure> {
        Ok(())
    }

    #[job(timeout = secs(30))]
    async fn sift(_job: Job<Self>) -> Result<(), Failure> {
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn the_requests_of_an_idle_node_do_not_grow_with_its_types() {
    /// Each periodic loop can have one round more in one period than in another.
    const LOOPS: usize = 6;
    let spy = Spy::new().await;
    let net = cluster(1).await;
    spy.open(&net, "a").await;
    let idle_requests = async || {
        net.node("a").local().interrupt_rest();
        sleep(secs(20)).await;
        spy.requests();
        sleep(secs(30)).await;
        spy.requests()
    };

    net.run_on("a", Purse::host(())).await.unwrap();
    let with_one = idle_requests().await;

    let _named = net
        .run_on("a", async {
            Jar::host(()).await.unwrap();
            Mill::host(()).await.unwrap();
            Mill::of(1).supply().unwrap();
            Purse::start(0).name("named").await.unwrap()
        })
        .await;
    let with_many = idle_requests().await;

    assert!(with_one > 60, "the node has rested: {with_one}");
    assert!(with_many <= with_one + LOOPS, "{with_many} > {with_one}");
}

#[tokio::test(start_paused = true)]
async fn locked_messages_delay_no_scan_for_alarms() {
    let spy = Spy::new().await;
    let net = cluster(1).await;
    let node = net.node("a");
    let store = spy.open(&net, "a").await;
    net.run_on("a", Purse::host(())).await.unwrap();
    spy.are_messages_locked.store(true, Relaxed);

    for _ in 0..3 {
        let pass = store
            .scanner()
            .next_pass(node.local(), "purse", Sought::Alarms);
        assert!(timeout(secs(2), pass).await.is_ok());
    }
}

#[tokio::test(start_paused = true)]
async fn a_closed_store_keeps_nothing_of_a_host_that_waited_for_a_scan() {
    let net = cluster(1).await;
    let node = net.node("a");
    let store = net.open_store("a").await.unwrap();
    store.abort();

    let slots: Arc<dyn Fn() -> Vec<u16> + Send + Sync> = Arc::new(Vec::<u16>::new);
    let sought = Sought::MessagesOfSlots(Arc::clone(&slots));
    let pass = store.scanner().next_pass(node.local(), "purse", sought);
    timeout(secs(2), pass).await.unwrap_err();
    assert_eq!(Arc::strong_count(&slots), 1);
}
