//! The arguments of a server that is started on another node are encoded like a message.

use noex::prelude::*;
use noex::supervisor::{Spawner, register_server};
use noex::testing::cluster;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type")]
enum Source {
    Data { bytes: Vec<u8> },
    Nested { inner: Box<Self> },
}

struct Reader(Source);

#[noex::server(protocol = "reader")]
impl Reader {
    fn init(source: Source) -> Self {
        Self(source)
    }

    #[call]
    fn source(&self) -> Source {
        self.0.clone()
    }
}

register_server!(Reader);

/// Has the protocol name of `Reader`, but other arguments.
struct Impostor;

#[noex::server(protocol = "reader")]
impl Impostor {
    fn init(_number: u32) -> Self {
        Self
    }
}

#[tokio::test(start_paused = true)]
async fn arguments_arrive_equal_or_are_refused() {
    let net = cluster(2).await;
    let other = net.node("b").id().clone();
    let nest = |inner, _| Source::Nested {
        inner: Box::new(inner),
    };
    let source = |levels| (1..levels).fold(Source::Data { bytes: vec![1] }, nest);
    let start = |levels| Spawner::start_server::<Reader>(&other, source(levels));
    let arrived = net.run_on("a", async { start(100).await.unwrap().source().await });
    assert_eq!(arrived.await, Ok(source(100)));
    let too_deep = net.run_on("a", start(129)).await.unwrap_err();
    assert!(too_deep.to_string().contains("limit of 128"), "{too_deep}");
    let wrong = net.run_on("a", Spawner::start_server::<Impostor>(&other, 1));
    assert!(matches!(
        wrong.await,
        Err(StartError::Node(CallError::Codec(_)))
    ));
}
