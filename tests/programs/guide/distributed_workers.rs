// A distributed supervisor whose workers fail over, for the guide.

use noex::prelude::*;
use noex::testing;

struct Cache;

#[noex::server]
impl Cache {
    fn init() -> Self {
        Self
    }
}

struct Worker;

#[noex::server]
impl Worker {
    fn init() -> Self {
        Self
    }

    #[call]
    fn node_name(&self, cx: &mut Context<Self>) -> String {
        cx.node().id().name().to_owned()
    }
}

async fn start_tree() -> Result<(), StartError> {
    let workers = || {
        let worker = |number| ChildSpec::new(format!("{number}"), || Worker::start(()));
        DistributedSupervisor::builder("workers").children((0..4).map(worker)).min_hosts(2).start()
    };
    let root = Supervisor::builder()
        .child(ChildSpec::new("cache", || Cache::start(()).name("cache")))
        .child(ChildSpec::supervisor("workers", workers));
    root.start().await?;
    Ok(())
}

async fn node_of_worker() -> Result<String, CallError> {
    Global("workers/0").wait_for_holder().await?;
    Global("workers/0").node_name().await
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let net = testing::cluster(3).await;
    net.run_on("a", start_tree()).await?;
    net.run_on("b", start_tree()).await?;

    // Node "c" only makes calls.
    let first = net.run_on("c", node_of_worker()).await?;
    net.kill(&first);
    net.settle().await;
    let second = net.run_on("c", node_of_worker()).await?;
    assert_ne!(first, second);
    Ok(())
}
