// A durable dynamic child whose ID is reused, for the guide.

use noex::prelude::*;

#[derive(Serialize, Deserialize)]
struct Feed {
    url: String,
    position: u64,
}

#[noex::server(durable, protocol = "feed")]
impl Feed {
    fn init(url: String) -> Self {
        Self { url, position: 0 }
    }

    #[call]
    fn reset(&mut self, url: String) {
        *self = Self::init(url);
    }

    #[call]
    fn url(&self) -> String {
        self.url.clone()
    }
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let _node = noex::testing::node().await; // has a store in memory
    let feed = |id: &str, url: String| ChildSpec::new(id, move || Feed::start(url.clone()));
    DistributedSupervisor::dynamic("feeds", feed).start().await?;
    let feeds = DynamicChildren::<String>::of("feeds");
    let acme = Feed::at(Global("feeds/acme"));

    feeds.start_child("acme", "https://old.example".into()).await?;
    assert_eq!(acme.url().await?, "https://old.example");
    feeds.terminate_child("acme").await?;

    feeds.start_child("acme", "https://new.example".into()).await?;
    assert_eq!(acme.url().await?, "https://old.example"); // the stored state
    acme.reset("https://new.example".into()).await?;
    assert_eq!(acme.url().await?, "https://new.example");
    Ok(())
}
