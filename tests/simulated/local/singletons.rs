//! Supervised singletons that rely on each other.

use std::time::Duration;

use noex::prelude::*;
use noex::testing::cluster_with_seed;
use tokio::time::sleep;

struct Service;

#[noex::server]
impl Service {
    async fn init(needs: Option<&'static str>) -> Self {
        if let Some(name) = needs {
            Global(name).wait_for_holder().await.unwrap();
        }
        Self
    }

    #[call]
    fn host(&self, cx: &mut Context<Self>) -> String {
        cx.node().id().name().into()
    }
}

fn service(name: &'static str, needs: Option<&'static str>) -> ChildSpec {
    ChildSpec::new(name, move || Service::start(needs).name(Global(name)))
}

#[tokio::test(start_paused = true)]
async fn contract_c89_singletons_that_wait_for_each_other_move_to_another_node() {
    for seed in 0..10 {
        let net = cluster_with_seed(2, seed).await;
        for node in ["a", "b"] {
            let builder = Supervisor::builder()
                .child(service("db", None))
                .child(service("api", Some("db")));
            net.run_on(node, builder.start()).await.unwrap();
            net.settle().await;
        }

        net.stop("a").await;
        sleep(Duration::from_secs(10)).await;
        for name in ["db", "api"] {
            let host = net.run_on("b", async { Service::at(Global(name)).host().await });
            assert_eq!(host.await.as_deref(), Ok("b"), "{name}, seed {seed}");
        }
    }
}
