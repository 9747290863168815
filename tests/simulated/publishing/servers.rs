//! Servers that publish, and servers that are in the way.

use noex::prelude::*;
use noex::registry::Missed;
use noex::testing::cluster;
use tokio::time::{sleep, timeout};

use crate::support::{Large, NEWS, SECOND, large, listen, publish, read_all};

#[derive(Serialize, Deserialize)]
struct Counter(u32);

#[noex::server(entity, durable, protocol = "counter")]
impl Counter {
    fn init(_key: u32) -> Self {
        Self(0)
    }

    #[call]
    fn add(&mut self) {
        self.0 += 1;
        NEWS.publish(&self.0);
    }
}

struct Stalled;

#[noex::server]
impl Stalled {
    fn init() -> Self {
        Self
    }

    #[cast]
    async fn take(&self, _text: String) {
        std::future::pending::<()>().await;
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c87_a_value_waits_for_its_commit_and_is_a_gap_if_that_is_not_confirmed() {
    let net = cluster(2).await;
    net.open_store("a").await.unwrap();
    net.run_on("a", async { Counter::host(()).await })
        .await
        .unwrap();
    let mut local = listen::<u32>(&net, "a").await;
    let mut remote = listen::<u32>(&net, "b").await;
    let add = || net.run_on("a", async { Counter::of(1).add().await });
    add().await.unwrap();
    assert_eq!(local.recv().await, Some(Ok(1)));
    assert_eq!(remote.recv().await, Some(Ok(1)));

    net.cut_store("a");
    let (added, early) = tokio::join!(add(), timeout(SECOND, remote.recv()));
    assert!(added.is_err() && early.is_err());
    net.stop("a").await;
    let rest = read_all(&mut remote).await;
    assert!(
        !rest.is_empty() && rest.iter().all(|item| *item == Err(Missed)),
        "{rest:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn values_pass_servers_that_have_used_up_the_credit_of_the_session() {
    let net = cluster(2).await;
    let mut listener = listen::<Large>(&net, "b").await;
    for _ in 0..20 {
        let pid = net
            .run_on("b", async { Stalled::start(()).await })
            .await
            .unwrap()
            .pid();
        let fill = async { while Stalled::at(pid).take("x".repeat(60_000)).is_ok() {} };
        net.run_on("a", fill).await;
    }
    for number in 0..20 {
        publish(&net, "a", &large(number, 60_000));
    }
    for number in 0..20 {
        assert_eq!(listener.recv().await.unwrap().unwrap().0, number);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c87_a_node_that_stops_still_gets_values_and_sends_its_own() {
    let net = cluster(2).await;
    let mut stopping = listen(&net, "a").await;
    let mut staying = listen(&net, "b").await;
    let hang = async { Stalled::start(()).await.unwrap().take(String::new()) };
    net.run_on("a", hang).await.unwrap();

    let node = net.node("a");
    let meanwhile = async {
        sleep(2 * SECOND).await;
        publish(&net, "b", &1);
        sleep(SECOND).await;
        let _current = node.enter();
        NEWS.publish(&2);
    };
    tokio::join!(net.stop("a"), meanwhile);
    assert_eq!(read_all(&mut stopping).await, [Ok(1), Ok(2)]);
    assert_eq!(read_all(&mut staying).await, [Ok(1), Ok(2)]);
}
