//! The warning about plain casts between durable servers.

use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use noex_core::EventKind;

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
enum Way {
    Cast,
    OtherCast,
    CastWait,
    Deliver,
    Task,
    NotDurable,
}

#[derive(Serialize, Deserialize)]
struct Jar(u64);

#[noex::server(entity, durable, protocol = "jar")]
impl Jar {
    const fn init(_number: u64) -> Self {
        Self(0)
    }

    #[call]
    async fn pour(&self, to: u64, way: Way, cx: &mut Context<Self>) {
        let jar = Self::of(to);
        match way {
            Way::Cast => jar.fill().unwrap(),
            Way::OtherCast => jar.shake().unwrap(),
            Way::CastWait => Self::cast_wait(&jar, JarCast::Fill).await.unwrap(),
            Way::Deliver => cx.deliver(jar).fill(),
            Way::Task => {
                cx.spawn(async move { jar.fill().unwrap() });
            }
            Way::NotDurable => Sink::of(to).fill().unwrap(),
        }
    }

    #[cast]
    const fn fill(&mut self) {
        self.0 += 1;
    }

    #[cast]
    const fn shake(&mut self) {
        self.0 = 0;
    }

    #[call]
    const fn level(&self) -> u64 {
        self.0
    }
}

struct Sink(u64);

#[noex::server(entity, protocol = "sink")]
impl Sink {
    const fn init(_number: u64) -> Self {
        Self(0)
    }

    #[cast]
    const fn fill(&mut self) {
        self.0 += 1;
    }
}

async fn kitchen() -> TestCluster {
    let net = cluster(1).await;
    net.node("a").local().keep_events();
    net.open_store("a").await.unwrap();
    net.run_on("a", Jar::host(())).await.unwrap();
    net.run_on("a", Sink::host(())).await.unwrap();
    net
}

fn warnings(net: &TestCluster) -> Vec<String> {
    let events = net.node("a").local().events().into_iter();
    let warnings = events.filter(|event| event.kind == EventKind::PlainCast);
    warnings.map(|event| event.text).collect()
}

#[tokio::test(start_paused = true)]
async fn contract_c78_each_plain_cast_between_durable_servers_is_reported_once() {
    let net = kitchen().await;
    for way in [Way::CastWait, Way::Cast, Way::OtherCast] {
        for from in 1..4 {
            net.run_on("a", Jar::of(from).pour(9, way)).await.unwrap();
        }
    }
    let warnings = warnings(&net);
    assert_eq!(warnings.len(), 2, "{warnings:?}");
    for (text, cast) in warnings.iter().zip(["cast=Fill", "cast=Shake"]) {
        assert!(text.contains("`cx.deliver`"), "{text}");
        assert!(text.ends_with(cast), "{text}");
        assert_eq!(text.matches("::Jar").count(), 2, "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn other_casts_and_messages_are_not_reported() {
    let net = kitchen().await;
    let jar = Jar::of(1);
    for (to, way) in [
        (1, Way::Cast),
        (2, Way::Deliver),
        (2, Way::Task),
        (2, Way::NotDurable),
    ] {
        net.run_on("a", jar.pour(to, way)).await.unwrap();
    }
    net.run_on("a", async { Jar::of(2).fill() }).await.unwrap();
    net.run_on("a", noex::testing::delivered()).await;
    assert_eq!(net.run_on("a", Jar::of(2).level()).await, Ok(3));
    assert_eq!(warnings(&net), [""; 0]);
}
