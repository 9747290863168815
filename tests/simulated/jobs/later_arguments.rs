//! Deployments and rollbacks that add or remove a parameter of a cast and of a job.

use noex::Share;
use noex::prelude::*;
use noex::store::{MessageFilter, MessageStatus, Store, WaitingMessage};
use noex::testing::{TestCluster, cluster, delivered};
use noex_core::EventKind;
use noex_placement::holdings;
use tokio::time::sleep;

use crate::agent::{drain, remainder};
use crate::lab::{events, secs};

/// Declares a release of a wallet. `$number` makes its source differ from the others.
macro_rules! release {
    ($module:ident, $number:tt $(, $bonus:ident)?) => {
        mod $module {
            use noex::job::{Failure, Job, JobError, JobId};
            use noex::prelude::*;

            use crate::lab::secs;

            #[derive(Default, Serialize, Deserialize)]
            pub(super) struct Wallet {
                sums: Vec<u32>,
            }

            #[noex::server(entity, durable, protocol = "wallet")]
            impl Wallet {
                fn init(_key: u64) -> Self {
                    Self::default()
                }

                #[call]
                fn sums(&self) -> (u8, Vec<u32>) {
                    ($number, self.sums.clone())
                }

                #[call]
                fn plan(&self, $($bonus: u32,)? cx: &mut Context<Self>) {
                    cx.schedule("interest", secs(20)).deposit(100 $(, $bonus)?);
                }

                #[cast]
                fn deposit(&mut self, amount: u32 $(, #[serde(default)] $bonus: u32)?) {
                    self.sums.push(amount $(+ $bonus)?);
                }

                #[call]
                fn order(&self, $($bonus: u32,)? cx: &mut Context<Self>) {
                    cx.job().fetch(100 $(, $bonus)?);
                }

                #[job(then = fetched, timeout = secs(90), attempts = 1)]
                async fn fetch(
                    amount: u32,
                    $(#[serde(default)] $bonus: u32,)?
                    _job: Job<Self>,
                ) -> Result<u32, Failure> {
                    tokio::time::sleep(secs(20)).await;
                    Ok(amount $(+ $bonus)?)
                }

                #[cast]
                fn fetched(&mut self, _id: JobId, sum: Result<u32, JobError>) {
                    self.sums.push(sum.unwrap_or(0));
                }
            }

            pub(super) async fn deploy(net: &noex::testing::TestCluster, node: &str) {
                net.start(node).await;
                host(net, node).await;
            }

            pub(super) async fn host(net: &noex::testing::TestCluster, node: &str) {
                net.open_store(node).await.unwrap();
                net.run_on(node, Wallet::host(())).await.unwrap();
            }
        }
    };
}

release!(first, 1);
release!(second, 2, bonus);
release!(third, 3);

use second::{Wallet, WalletClient};

/// Returns a cluster in which the first release runs on `b`. The client `a` has the second one.
async fn with_first_release() -> TestCluster {
    let net = cluster(1).await;
    net.open_store("a").await.unwrap();
    first::deploy(&net, "b").await;
    net
}

/// Also starts and stops a host of the second release, of which `b` has not read the record.
async fn after_a_canary() -> TestCluster {
    let net = with_first_release().await;
    second::deploy(&net, "c").await;
    net.stop("c").await;
    net
}

/// Starts the second release on `c`, with a share of 10 slots.
async fn start_canary(net: &TestCluster) {
    net.start("c").await;
    net.node("c").set_share(Share::percent(1.0));
    second::host(net, "c").await;
}

async fn deposit(net: &TestCluster, key: u64, amount: u32, bonus: u32) {
    let send = async {
        let store = Store::current().unwrap();
        store
            .deliver(Wallet::of(key), |wallet| wallet.deposit(amount, bonus))
            .await
    };
    net.run_on("a", send).await.unwrap();
}

async fn sums(net: &TestCluster, key: u64) -> (u8, Vec<u32>) {
    net.run_on("a", Wallet::of(key).sums()).await.unwrap()
}

async fn final_sums(net: &TestCluster) -> (u8, Vec<u32>) {
    net.run_on("a", delivered()).await;
    sums(net, 1).await
}

async fn stored(net: &TestCluster, filter: MessageFilter) -> Vec<WaitingMessage> {
    let list = async { Store::current().unwrap().messages(&filter, None).await };
    net.run_on("a", list).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn contract_c102_a_message_with_a_later_argument_waits_for_its_release() {
    let net = after_a_canary().await;
    deposit(&net, 1, 1, 0).await;
    deposit(&net, 1, 100, 50).await;
    deposit(&net, 1, 2, 0).await;
    sleep(secs(30)).await;
    assert_eq!(sums(&net, 1).await, (1, vec![1]));

    let front = &stored(&net, MessageFilter::new("wallet").failed()).await[0];
    assert!(front.error.as_deref().unwrap().contains("`bonus`"));
    assert!(matches!(front.status, MessageStatus::RetryAt(_)));
    assert_eq!(front.failures, 0);
    assert_eq!(events(&net, "b", EventKind::MessageFailed), 0);
    assert!(events(&net, "b", EventKind::MessageWaits) > 0);

    second::deploy(&net, "c").await;
    assert_eq!(final_sums(&net).await, (2, vec![1, 150, 2]));
}

#[tokio::test(start_paused = true)]
async fn contract_c102_a_message_with_a_later_argument_moves_its_entity_to_the_new_node() {
    let net = with_first_release().await;
    for key in 0..8 {
        sums(&net, key).await;
    }
    second::deploy(&net, "c").await;
    for key in 0..8 {
        deposit(&net, key, 100, 50).await;
    }
    sleep(secs(4)).await;
    for key in 0..8 {
        assert_eq!(sums(&net, key).await, (2, vec![150]));
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c102_a_timer_and_a_job_with_a_later_argument_survive_a_rollback() {
    let net = with_first_release().await;
    net.stop("b").await;
    second::deploy(&net, "b").await;
    net.run_on("a", Wallet::of(1).plan(1)).await.unwrap();
    net.run_on("a", Wallet::of(1).order(2)).await.unwrap();
    net.stop("b").await;

    first::deploy(&net, "b").await;
    sleep(secs(22)).await;
    assert_eq!(sums(&net, 1).await, (1, vec![]));
    let job = &stored(&net, MessageFilter::jobs("wallet", "fetch")).await[0];
    assert!(job.error.as_deref().unwrap().contains("`bonus`"));
    assert_eq!(events(&net, "b", EventKind::JobFailed), 0);

    second::deploy(&net, "c").await;
    assert_eq!(final_sums(&net).await.1, [101, 102]);
}

#[tokio::test(start_paused = true)]
async fn contract_c102_a_canary_takes_few_slots_for_a_later_argument() {
    let net = with_first_release().await;
    start_canary(&net).await;
    for key in 0..30 {
        deposit(&net, key, 100, 50).await;
    }
    sleep(secs(10)).await;
    let all = holdings(net.node("c").local()).await;
    let held: usize = all.iter().map(|holding| holding.held).sum();
    assert_eq!(held, 10 + 16);

    net.node("c").set_share(Share::OFF);
    net.run_on("a", delivered()).await;
    for key in 0..30 {
        assert_eq!(sums(&net, key).await.1, [150]);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c102_a_canary_at_zero_gives_back_the_queue_of_a_later_argument() {
    let net = with_first_release().await;
    net.stop("b").await;
    second::deploy(&net, "b").await;
    net.run_on("a", Wallet::of(1).order(2)).await.unwrap();
    net.stop("b").await;
    first::deploy(&net, "b").await;
    start_canary(&net).await;
    sleep(secs(12)).await;
    assert_eq!(remainder(&net, "c").await.0, 1);

    drain(&net, "c");
    sleep(secs(12)).await;
    assert_eq!(remainder(&net, "c").await.0, 0);
}

#[tokio::test(start_paused = true)]
async fn contract_c102_a_later_argument_still_waits_after_a_rollback_and_a_hotfix() {
    let net = after_a_canary().await;
    net.stop("b").await;
    first::deploy(&net, "b").await;
    deposit(&net, 1, 100, 50).await;
    net.stop("b").await;
    third::deploy(&net, "b").await;
    sleep(secs(10)).await;
    assert_eq!(sums(&net, 1).await, (3, vec![]));

    second::deploy(&net, "c").await;
    assert_eq!(final_sums(&net).await, (2, vec![150]));
}

#[tokio::test(start_paused = true)]
async fn contract_c102_an_old_node_that_restarts_in_a_deployment_does_not_prevent_a_removal() {
    let net = after_a_canary().await;
    net.stop("b").await;
    first::deploy(&net, "b").await;
    net.stop("b").await;
    second::deploy(&net, "b").await;
    net.stop("b").await;
    third::deploy(&net, "b").await;
    deposit(&net, 1, 100, 50).await;
    assert_eq!(final_sums(&net).await, (3, vec![100]));
}

#[tokio::test(start_paused = true)]
async fn contract_c102_the_argument_of_a_removed_parameter_is_dropped() {
    let net = after_a_canary().await;
    net.stop("b").await;
    third::deploy(&net, "b").await;
    deposit(&net, 1, 100, 50).await;
    assert_eq!(final_sums(&net).await, (3, vec![100]));
}

#[tokio::test(start_paused = true)]
async fn contract_c102_an_argument_that_no_host_has_had_is_dropped() {
    let net = with_first_release().await;
    deposit(&net, 1, 100, 50).await;
    assert_eq!(final_sums(&net).await, (1, vec![100]));
    assert_eq!(events(&net, "b", EventKind::MessageWaits), 0);
}
