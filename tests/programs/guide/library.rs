// A library with a private node, for the guide.

use noex::prelude::*;

struct Visits(u64);

#[noex::server(entity)]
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

pub struct Statistics(Node);

impl Statistics {
    pub async fn open() -> anyhow::Result<Self> {
        let node = Node::start_private().await;
        node.within(Visits::host(())).await?;
        Ok(Self(node))
    }

    pub async fn visit(&self, page: &str) -> anyhow::Result<u64> {
        Ok(self.0.within(Visits::of(page).count()).await?)
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    for statistics in [Statistics::open().await?, Statistics::open().await?] {
        assert_eq!(statistics.visit("/about").await?, 1);
    }
    Ok(())
}
