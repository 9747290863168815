// A child on a node that its supervisor chooses, for the guide.

use std::time::Duration;

use noex::prelude::*;
use noex::supervisor::register_server;

struct Encoder {
    quality: u8,
}

#[noex::server(protocol = "encoder")]
impl Encoder {
    fn init(quality: u8) -> Self {
        Self { quality }
    }

    #[call]
    fn quality(&self) -> u8 {
        self.quality
    }
}

// Lets other nodes start an `Encoder` in this program.
register_server!(Encoder);

struct Uploader;

#[noex::server]
impl Uploader {
    fn init() -> Self {
        Self
    }
}

fn prefer_gpu(nodes: &[NodeId]) -> Option<NodeId> {
    let gpu = nodes.iter().find(|node| node.name().starts_with("gpu"));
    gpu.or(nodes.first()).cloned()
}

#[noex::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let encoder = ChildSpec::remote_named::<Encoder>("encoder", Global("encoder"), 80, prefer_gpu)
        // If `init` fails on a node, `prefer_gpu` isn't offered that node for a minute.
        .avoid_failed_nodes(Duration::from_secs(60));
    Supervisor::builder()
        .strategy(Strategy::RestForOne)
        .child(encoder)
        .child(ChildSpec::new("uploader", || Uploader::start(())))
        .start()
        .await?;
    assert_eq!(Encoder::at(Global("encoder")).quality().await?, 80);
    Ok(())
}
