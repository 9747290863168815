// A store within a `main` of your own, for the guide.

use noex::prelude::*;

#[derive(Serialize, Deserialize)]
struct Visits(u64);

#[noex::server(entity, durable, protocol = "visits")]
impl Visits {
    fn init(_page: String) -> Self {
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
    let folder = tempfile::tempdir()?;
    let store_url = format!("file:{}/data.redb", folder.path().display());
    for run in 1..=2 {
        let node = Node::start_local().await;
        node.open_store(&store_url).await?; // such as "file:data.redb"
        Visits::host(()).await?;

        let count = Visits::of("/about").count().await?;
        node.stop().await;
        assert_eq!(count, run);
    }
    Ok(())
}
