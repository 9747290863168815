//! The metrics and the dashboard show the backlog of a pool's queue.

use std::any::type_name;
use std::num::NonZeroUsize;
use std::time::Duration;

use noex::prelude::*;
use noex::supervisor::PartitionSupervisor;
use noex_testkit::{Browser, TIMEOUT};
use tokio::time::{sleep, timeout};

use crate::observe::dashboard::{TOKEN, sign_in};

/// Never finishes its first item.
struct Mill;

#[noex::server]
impl Mill {
    fn init() -> Self {
        Self
    }

    #[cast]
    async fn grind(&self) {
        std::future::pending::<()>().await;
    }
}

/// Starts a pool of one worker, for which 50,000 items wait.
async fn start(pool: PartitionSupervisor) -> Node {
    let node = Node::start_local().await;
    let pool = pool.partitions(NonZeroUsize::MIN);
    pool.builder(|_| Mill::start(())).start().await.unwrap();
    let mills = Mill::at(pool.next_free());
    for _ in 0..=50_000 {
        mills.grind().unwrap();
    }
    node
}

/// Returns the metrics, once they have the whole backlog and the queue has taken its items.
async fn metrics_of(node: &Node) -> String {
    let queue = node.local().whereis("mills.next_free").unwrap();
    let taken = async {
        while node.local().process_info(queue).unwrap().mailbox.handled == 0 {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(TIMEOUT, taken).await.unwrap();

    let observer = node.observer().await;
    let backlog = sample("noex_pool_queue_messages", type_name::<Mill>(), 50_000);
    let shown = async {
        loop {
            let metrics = observer.metrics().await;
            if metrics.contains(&backlog) {
                return metrics;
            }
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(TIMEOUT, shown).await.unwrap()
}

fn sample(metric: &str, server: &str, value: usize) -> String {
    format!("\n{metric}{{server=\"{server}\"}} {value}\n")
}

#[tokio::test]
async fn contract_c98_a_pools_queue_has_a_gauge_and_only_counts_as_a_mailbox_with_a_capacity() {
    let pool = PartitionSupervisor::new("mills");
    let limited = pool.clone().queue_capacity(100_000.try_into().unwrap());
    for (pool, longest) in [(pool, 0), (limited, 50_000)] {
        let node = start(pool).await;
        let metrics = metrics_of(&node).await;
        for expected in [
            sample(
                "noex_mailbox_longest_messages",
                type_name::<Mill>(),
                longest,
            ),
            sample("noex_mailbox_longest_messages", "none", 0),
            sample("noex_processes", type_name::<Mill>(), 1),
        ] {
            assert!(metrics.contains(&expected), "{expected}{metrics}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium"]
async fn the_dashboard_shows_the_backlog_of_a_pool() {
    let node = start(PartitionSupervisor::new("mills")).await;
    let observer = node.observer().await;
    let address = observer.listen_with_token(([127, 0, 0, 1], 0).into(), TOKEN.parse().unwrap());
    let address = address.unwrap();
    let browser = Browser::start();
    let backlog = "50,000 waiting for a free worker";

    browser.open(&format!("http://{address}/#/tree"));
    sign_in(&browser, TOKEN);
    browser.sees("td", backlog);
    browser.open(&format!("http://{address}/#/processes"));
    browser.sees(".processes tbody tr:first-child", backlog);
    browser.click(".processes a", "mills.next_free");
    browser.sees("body", "Pool queue");
    browser.sees(".notice", "Waits for a free worker.");
    assert_eq!(browser.console.take(), [""; 0]);
}
