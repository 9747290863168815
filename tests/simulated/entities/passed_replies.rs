//! A reply handle that casts pass on, between durable entities and to other kinds of servers.

use noex::blocking::OnThread;
use noex::prelude::*;
use noex::testing::cluster;
use test_servers::lists::secs;
use tokio::time::sleep;

/// The key of the last relay.
const LAST: u64 = 12;

#[derive(Serialize, Deserialize)]
struct Relay {
    number: u64,
    passed: u64,
}

#[noex::server(entity, durable, protocol = "relay")]
impl Relay {
    const fn init(number: u64) -> Self {
        Self { number, passed: 0 }
    }

    #[call]
    fn ask(&mut self, reply: ReplyTo<u64>) {
        self.pass(0, reply);
    }

    #[call]
    fn ask_durably(&mut self, reply: ReplyTo<u64>, cx: &mut Context<Self>) {
        self.passed += 1;
        cx.deliver(Self::of(LAST)).pass(0, reply);
    }

    #[cast]
    fn pass(&mut self, sum: u64, reply: ReplyTo<u64>) {
        self.passed += 1;
        let sum = sum + self.passed;
        if self.number == LAST {
            reply.send(sum);
        } else {
            Self::of(self.number + 1).pass(sum, reply).unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn durable_entities_pass_a_reply_handle_on_in_casts_but_not_in_durable_messages() {
    let net = cluster(3).await;
    for node in ["a", "b", "c"] {
        net.open_store(node).await.unwrap();
        net.run_on(node, Relay::host(())).await.unwrap();
    }
    sleep(secs(30)).await;
    let ask = || async { Relay::of(1_u64).ask().await };
    assert_eq!(net.run_on("a", ask()).await, Ok(LAST));

    let durably = async { Relay::of(1_u64).ask_durably().await };
    let error = net.run_on("a", durably).await.unwrap_err();
    assert_ne!(error, CallError::Timeout);
    sleep(secs(30)).await;
    assert_eq!(net.run_on("b", ask()).await, Ok(2 * LAST));
}

struct Front(ServerRef<OnThread<Back>>);

#[noex::server(local)]
impl Front {
    const fn init(back: ServerRef<OnThread<Back>>) -> Self {
        Self(back)
    }

    #[call]
    fn ask(&self, reply: ReplyTo<u64>, cx: &mut Context<Self>) {
        cx.this().pass(reply).unwrap();
    }

    #[cast]
    fn pass(&self, reply: ReplyTo<u64>) {
        self.0.answer(reply).unwrap();
    }
}

struct Back(u64);

#[noex::server(blocking)]
impl Back {
    fn init(answer: u64) -> Self {
        Self(answer)
    }

    #[cast]
    fn answer(&self, reply: ReplyTo<u64>) {
        reply.send(self.0);
    }
}

#[tokio::test]
async fn the_casts_of_local_and_blocking_servers_take_a_reply_handle() {
    let _node = Node::start_local().await;
    let back = Back::start(7).await.unwrap();
    let front = Front::start(back).await.unwrap();
    assert_eq!(front.ask().await, Ok(7));
}
