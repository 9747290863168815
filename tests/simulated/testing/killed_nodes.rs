//! A node that a test kills releases what it holds, and has no other effect.

use std::future::pending;
use std::sync::Arc;

use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use test_servers::lists::{millis, secs};
use test_servers::log::Log;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

const ENDS: [fn(&TestCluster, &str); 2] = [TestCluster::kill, TestCluster::power_off];

struct Witness(u64);

#[noex::server]
impl Witness {
    const fn init() -> Self {
        Self(0)
    }

    #[cast]
    const fn tell(&mut self) {
        self.0 += 1;
    }

    #[call]
    const fn heard(&self) -> u64 {
        self.0
    }
}

/// Sends a cast when it is dropped.
struct LastWords(ServerRef<Witness>);

impl Drop for LastWords {
    fn drop(&mut self) {
        let _may_be_refused = self.0.tell();
    }
}

#[derive(Serialize, Deserialize)]
struct Till(u64);

#[noex::server(entity, durable, protocol = "till")]
impl Till {
    const fn init(_key: u64) -> Self {
        Self(0)
    }

    #[call]
    async fn charge(&mut self, cx: &mut Context<Self>) {
        self.0 += 1;
        let bank = cx.node().extension::<Semaphore>().unwrap();
        let _permit = bank.acquire().await.unwrap();
        pending::<()>().await;
    }

    #[call]
    const fn charges(&self) -> u64 {
        self.0
    }

    #[terminate]
    fn close(&self, _reason: &ExitReason) {
        tracing::info!("the till terminates");
    }
}

#[tokio::test(start_paused = true)]
async fn a_task_releases_its_permit_and_its_destructors_reach_no_other_node() {
    for end in ENDS {
        let net = cluster(2).await;
        let witness = net.run_on("b", Witness::start(())).await.unwrap();
        let bank = Arc::new(Semaphore::new(1));
        let permit = Arc::clone(&bank).acquire_owned().await.unwrap();
        let held = (permit, LastWords(witness.clone()));
        let node = net.node("a");
        drop(noex_core::task::spawn(node.local(), async move {
            let _held = held;
            pending::<()>().await;
        }));
        net.settle().await;
        assert_eq!(bank.available_permits(), 0);
        end(&net, "a");
        sleep(millis(1)).await;
        assert_eq!(bank.available_permits(), 1);
        net.settle().await;
        assert_eq!(net.run_on("b", witness.heard()).await, Ok(0));
    }
}

#[tokio::test(start_paused = true)]
async fn a_handler_releases_its_permit_without_a_reply_a_commit_or_a_log_line() {
    for (end, silence) in ENDS.into_iter().zip([secs(0), secs(5)]) {
        let net = cluster(2).await;
        let bank = Arc::new(Semaphore::new(1));
        net.node("a").local().extend(Arc::clone(&bank));
        net.open_store("a").await.unwrap();
        net.open_store("b").await.unwrap();
        net.run_on("a", Till::host(())).await.unwrap();
        let till = Till::of(1);
        assert_eq!(net.run_on("b", till.charges()).await, Ok(0));
        let call = net.run_on("b", till.charge().timeout(secs(60)));
        let crash = async {
            sleep(secs(1)).await;
            assert_eq!(bank.available_permits(), 0);
            let (log, _guard) = Log::start();
            let ended_at = Instant::now();
            end(&net, "a");
            sleep(millis(1)).await;
            assert_eq!(bank.available_permits(), 1);
            let mut lines = log.lines("");
            lines.retain(|line| !line.contains("noex_cluster"));
            assert_eq!(lines, [""; 0]);
            ended_at
        };
        let (reply, ended_at) = tokio::join!(call, crash);
        assert!(matches!(reply, Err(CallError::NoConnection { .. })));
        assert!(ended_at.elapsed() >= silence);
        net.run_on("b", Till::host(())).await.unwrap();
        let charges = till.charges().timeout(secs(60));
        assert_eq!(net.run_on("b", charges).await, Ok(0));
        // The lease was not removed, but had to expire.
        assert!(ended_at.elapsed() >= millis(2_500));
    }
}
