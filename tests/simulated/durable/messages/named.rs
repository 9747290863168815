//! Named servers as senders and receivers, written without the macro.

use std::panic::resume_unwind;
use std::time::Duration;

use noex::gen_server::StateCodec;
use noex::prelude::*;
use noex::store::{Delivery, Durable, MessageFilter, Store};
use noex::testing::TestCluster;
use test_servers::lists::{millis, secs};
use tokio::time::sleep;

use super::desk::office;

#[derive(Serialize, Deserialize)]
struct Relay(Vec<u64>);

#[derive(Serialize, Deserialize)]
enum Order {
    Keep(u64),
    ToGlobal(u64),
    ToLocal(u64),
    Later(Duration, u64),
    /// Sets this many timers that panic.
    Mine(u8),
    Panic,
}

impl Durable for Relay {
    type Casts<'a> = Delivery<'a, Self>;

    fn casts(delivery: Delivery<'_, Self>) -> Self::Casts<'_> {
        delivery
    }
}

impl GenServer for Relay {
    type Args = ();
    type Call = ();
    type Cast = Order;
    const STATE_CODEC: Option<StateCodec<Self>> = Some(StateCodec::durable(0));

    async fn init((): (), _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(Self(Vec::new()))
    }

    async fn handle_call(&mut self, (): (), _cx: &mut Context<Self>) -> Flow {
        Flow::Continue
    }

    async fn handle_cast(&mut self, order: Order, cx: &mut Context<Self>) -> Flow {
        match order {
            Order::Keep(it) => self.0.push(it),
            Order::ToGlobal(it) => cx.deliver(Self::at(Global("far"))).cast(Order::Keep(it)),
            Order::ToLocal(it) => cx.deliver(Self::at("near")).cast(Order::Keep(it)),
            Order::Later(delay, it) => cx.schedule("later", delay).cast(Order::Keep(it)),
            Order::Mine(count) => {
                for name in 0..count {
                    cx.schedule(name.to_string(), secs(0)).cast(Order::Panic);
                }
            }
            Order::Panic => resume_unwind(Box::new("on purpose")),
        }
        Flow::Continue
    }

    fn protocol() -> &'static str {
        "relay"
    }
}

async fn order(net: &TestCluster, relay: &ServerRef<Relay>, order: Order) {
    assert!(net.run_on("a", async { relay.cast(order).is_ok() }).await);
    sleep(millis(100)).await;
}

async fn kept(net: &TestCluster, name: &str) -> Option<Vec<u64>> {
    let store = Store::of(&net.node("a")).unwrap();
    store.read::<Relay>(name).await.unwrap().map(|it| it.0)
}

#[tokio::test(start_paused = true)]
async fn contract_c68_a_named_server_gets_its_messages_when_it_starts_and_while_it_runs() {
    let net = office(&["b"]).await;
    let sender = net.run_on("a", Relay::start(()).name("sender")).await;
    let sender = sender.unwrap();
    order(&net, &sender, Order::ToGlobal(1)).await;
    sleep(secs(5)).await;
    assert_eq!(kept(&net, "far").await, None);
    let start = Relay::start(()).name(Global("far"));
    net.run_on("b", start).await.unwrap();
    sleep(millis(100)).await;
    assert_eq!(kept(&net, "far").await.unwrap(), [1]);
    order(&net, &sender, Order::ToGlobal(2)).await;
    assert_eq!(kept(&net, "far").await.unwrap(), [1, 2]);
}

#[tokio::test(start_paused = true)]
async fn contract_c76_a_message_for_a_name_that_no_server_has_can_be_removed() {
    let net = office(&["b"]).await;
    let sender = net.run_on("a", Relay::start(()).name("sender")).await;
    order(&net, &sender.unwrap(), Order::ToGlobal(1)).await;
    sleep(secs(5)).await;
    let store = Store::of(&net.node("a")).unwrap();
    let lost = MessageFilter::new("relay").receiver("far");
    assert_eq!(store.discard_messages(&lost).await, Ok(1));
    assert_eq!(store.backlog().await, Ok(Vec::new()));
}

#[tokio::test(start_paused = true)]
async fn the_scan_finds_the_timers_of_a_named_server_and_messages_without_a_wake_up() {
    let net = office(&["b"]).await;
    let sender = net.run_on("a", Relay::start(()).name("sender")).await;
    let sender = sender.unwrap();
    let start = Relay::start(()).name("near");
    net.run_on("b", start).await.unwrap();
    order(&net, &sender, Order::Later(secs(10), 1)).await;
    order(&net, &sender, Order::ToLocal(2)).await;
    sleep(secs(9)).await;
    assert_eq!(kept(&net, "near").await.unwrap(), [2]);
    assert!(kept(&net, "sender").await.unwrap().is_empty());
    sleep(secs(1)).await;
    assert_eq!(kept(&net, "sender").await.unwrap(), [1]);
}

#[tokio::test(start_paused = true)]
async fn messages_that_keep_failing_do_not_end_the_supervisor_of_a_named_server() {
    let net = office(&["b"]).await;
    let child = ChildSpec::new("far", || Relay::start(()).name(Global("far")));
    let supervisor = Supervisor::builder().child(child).start();
    let _supervisor = net.run_on("b", supervisor).await.unwrap();
    let mine = async { Relay::cast(Global("far"), Order::Mine(5)).is_ok() };
    assert!(net.run_on("b", mine).await);
    sleep(secs(20)).await;
    let sender = net.run_on("a", Relay::start(()).name("sender")).await;
    order(&net, &sender.unwrap(), Order::ToGlobal(1)).await;
    sleep(secs(2)).await;
    assert_eq!(kept(&net, "far").await.unwrap(), [1]);
    let backlog = Store::of(&net.node("a")).unwrap().backlog().await.unwrap();
    assert_eq!(backlog[0].waiting, 5);
}
