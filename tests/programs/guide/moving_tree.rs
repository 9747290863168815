// A supervision tree that moves to another node, for the guide.

use noex::prelude::*;
use noex::testing;

struct Mailer;

#[noex::server]
impl Mailer {
    fn init() -> Self {
        Self
    }

    #[call]
    fn node_name(&self, cx: &mut Context<Self>) -> String {
        cx.node().id().name().to_owned()
    }
}

async fn start_tree() -> Result<(), StartError> {
    let shop = ChildSpec::supervisor("shop", || {
        let mailer = ChildSpec::new("mailer", || Mailer::start(()).name(Global("mailer")));
        Supervisor::builder().child(mailer).start()
    });
    DistributedSupervisor::builder("trees").child(shop).start().await?;
    Ok(())
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let net = testing::cluster(2).await;
    net.run_on("a", start_tree()).await?;
    net.run_on("b", Global("mailer").wait_for_holder()).await?;
    net.run_on("b", start_tree()).await?;
    net.settle().await;

    net.stop("a").await;
    assert_eq!(net.run_on("b", Global("mailer").node_name()).await?, "b");
    Ok(())
}
