//! An entity that is deleted and created again while its jobs run.

use std::time::Duration;

use noex::job::{Failure, Job, JobError, JobId};
use noex::prelude::*;
use noex::store::MessageFilter;
use noex::testing::{TestCluster, cluster, delivered};
use noex_core::EventKind;
use tokio::time::sleep;

use crate::lab::{events, secs, store_of};

#[derive(Serialize, Deserialize)]
struct Chat {
    answers: Vec<String>,
}

#[noex::server(entity, durable, protocol = "chat")]
impl Chat {
    const fn init(_key: u64) -> Self {
        Self {
            answers: Vec::new(),
        }
    }

    #[call]
    fn ask(&self, text: String, time: Duration, cx: &mut Context<Self>) {
        cx.job().think(text, time);
    }

    #[call]
    fn erase(&self, cx: &mut Context<Self>) {
        cx.delete_state();
    }

    #[call]
    fn answers(&self) -> Vec<String> {
        self.answers.clone()
    }

    #[job(then = thought, timeout = secs(600))]
    async fn think(text: String, time: Duration, _job: Job<Self>) -> Result<String, Failure> {
        sleep(time).await;
        Ok(text)
    }

    #[cast]
    fn thought(&mut self, _id: JobId, result: Result<String, JobError>) {
        self.answers
            .push(result.unwrap_or_else(|error| error.to_string()));
    }
}

async fn deploy(net: &TestCluster, node: &str) {
    net.start(node).await;
    net.open_store(node).await.unwrap();
    net.run_on(node, Chat::host(())).await.unwrap();
}

/// Starts the node "a", which only calls, and the host "b".
async fn service() -> TestCluster {
    let net = cluster(1).await;
    net.open_store("a").await.unwrap();
    deploy(&net, "b").await;
    net.settle().await;
    net
}

async fn ask(net: &TestCluster, text: &str, time: Duration) {
    let chat = Chat::of(1);
    let call = chat.ask(text.into(), time).once().timeout(secs(60));
    net.run_on("a", call).await.unwrap();
}

async fn erase(net: &TestCluster) {
    net.run_on("a", Chat::of(1).erase()).await.unwrap();
}

async fn final_answers(net: &TestCluster) -> Vec<String> {
    net.run_on("a", delivered()).await;
    let chat = Chat::of(1);
    let call = chat.answers().once().timeout(secs(60));
    net.run_on("a", call).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn contract_c102_an_entity_that_is_created_again_gets_only_the_results_of_its_own_jobs() {
    let net = service().await;
    ask(&net, "secret", secs(5)).await;
    erase(&net).await;
    ask(&net, "hello", secs(10)).await;
    assert_eq!(final_answers(&net).await, ["hello"]);
    assert_eq!(events(&net, "b", EventKind::JobResultDropped), 1);
}

#[tokio::test(start_paused = true)]
async fn contract_c103_an_entity_that_is_created_again_is_only_told_of_its_own_discarded_jobs() {
    let net = service().await;
    ask(&net, "secret", secs(500)).await;
    erase(&net).await;
    ask(&net, "hello", secs(500)).await;

    let jobs = MessageFilter::jobs("chat", "think");
    assert_eq!(store_of(&net).discard_messages(&jobs).await, Ok(2));
    let told = "the job has given up: an operator has discarded it";
    assert_eq!(final_answers(&net).await, [told]);
}

#[tokio::test(start_paused = true)]
async fn contract_c102_the_next_host_also_drops_the_results_of_erased_entities() {
    let net = service().await;
    for text in ["first", "second"] {
        ask(&net, text, secs(20)).await;
        erase(&net).await;
    }
    ask(&net, "hello", secs(20)).await;
    net.kill("b");
    deploy(&net, "c").await;
    assert_eq!(final_answers(&net).await, ["hello"]);
    assert_eq!(events(&net, "c", EventKind::JobResultDropped), 2);

    // What is stored for this is no message.
    let store = store_of(&net);
    assert_eq!(store.check::<Chat>().await.unwrap().messages, 0);
}

#[tokio::test(start_paused = true)]
async fn an_entity_that_was_never_deleted_gets_its_results_on_the_next_host() {
    let net = service().await;
    ask(&net, "hello", secs(20)).await;
    net.kill("b");
    deploy(&net, "c").await;
    assert_eq!(final_answers(&net).await, ["hello"]);
}
