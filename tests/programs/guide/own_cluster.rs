// A cluster within a `main` of your own, for the guide.

use noex::prelude::*;

struct Settings {
    name: &'static str,
    host: &'static str,
    port: u16,
    seeds: Vec<String>,
    secret: &'static str,
}

async fn start_node(settings: Settings) -> anyhow::Result<Node> {
    let config = ClusterConfig::new(settings.name)
        .listen(settings.host)
        .port(settings.port)
        .seeds(settings.seeds)
        .secret(Secret::new(settings.secret));
    let node = Node::start(config).await?;
    node.cluster().running().await; // has joined, and knows the names of the others
    Ok(node)
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let secret = "3f9c1e7a5b2d8046c7e1a9f35d0b6284e8a17c4f92d3b605";
    let settings = |name, seeds| Settings {
        name,
        host: "127.0.0.1",
        port: 0,
        seeds,
        secret,
    };
    let a = start_node(settings("a", vec![])).await?;
    let b = start_node(settings("b", vec![a.id().to_string()])).await?;
    assert_eq!(b.cluster().connected_nodes(), [a.id().clone()]);
    b.stop().await;
    a.stop().await;
    Ok(())
}
