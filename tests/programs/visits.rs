// The program of `docs/guide/forming-a-cluster.cs.md`. `src/guide.rs` includes and runs it.

use std::time::Duration;

use noex::prelude::*;

#[derive(Serialize, Deserialize)]
struct Page {
    visits: u64,
}

#[noex::server(entity, movable, protocol = "page")]
impl Page {
    fn init(_path: String) -> Self {
        Self { visits: 0 }
    }

    #[call]
    fn visit(&mut self, cx: &mut Context<Self>) -> String {
        self.visits += 1;
        format!("visit {} on {}", self.visits, cx.node().id())
    }
}

#[noex::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    Page::host(()).await?;
    loop {
        match Page::of("home").visit().await {
            Ok(reply) => println!("{reply}"),
            Err(error) => println!("the call failed: {error}"),
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}
