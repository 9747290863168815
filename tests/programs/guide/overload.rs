// A host that rejects calls early in an overload, for the guide.

use noex::prelude::*;

#[derive(Serialize, Deserialize)]
struct Page(u64);

#[noex::server(entity, durable, protocol = "page")]
impl Page {
    fn init(_path: String) -> Self {
        Self(0)
    }

    #[call]
    fn visit(&mut self) {
        self.0 += 1;
    }
}

async fn host_pages(node: &Node) -> Result<(), Box<dyn std::error::Error>> {
    node.local().fail_on_overload(true);
    Page::host(()).mailbox_capacity(1_000.try_into()?).await?;
    Ok(())
}
