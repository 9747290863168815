// A node within a `main` of your own, for the guide.

use noex::prelude::*;

struct Visits(u64);

#[noex::server(local)]
impl Visits {
    fn init() -> Self {
        Self(0)
    }

    #[call]
    fn count(&mut self) -> u64 {
        self.0 += 1;
        self.0
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt().init();
    let node = Node::start_local().await; // has no port and no configuration

    let visits = Visits::start(()).await?;
    let result = serve_until_ctrl_c(visits).await; // your program

    node.stop().await;
    result
}

async fn serve_until_ctrl_c(visits: ServerRef<Visits>) -> anyhow::Result<()> {
    assert_eq!(tokio::spawn(async move { visits.count().await }).await??, 1);
    Ok(())
}
