//! The canary and the ordinary nodes run different programs.

use std::time::Duration;

use noex::job::{Failure, Job};
use noex::prelude::*;
use noex_core::EventKind;
use tokio::time::sleep;

use crate::servers::{
    Account, Cart, CartClient, STEPS, Seen, Worker, WorkerClient, here, increment, seen,
};
use crate::shop::{CARTS, SLOTS, Shop, secs};

const ACCOUNTS: &str = "entity:account";

/// Has a higher format, and another job function.
#[derive(Serialize, Deserialize)]
struct NewAccount {
    orders: u64,
}

#[noex::server(entity, durable, protocol = "account", format = 1)]
impl NewAccount {
    fn init(_key: u64) -> Self {
        Self { orders: 0 }
    }

    #[call]
    fn order(&mut self, step_time: Duration, cx: &mut Context<Self>) -> Seen {
        cx.job().wrap(step_time);
        increment(&mut self.orders)
    }

    #[job(timeout = Duration::from_secs(60))]
    async fn wrap(time: Duration, _job: Job<Self>) -> Result<(), Failure> {
        STEPS.with_borrow_mut(|steps| steps.nodes.push(here()));
        sleep(time).await;
        Ok(())
    }
}

/// Can't decode the state of a [`Cart`].
#[derive(Serialize, Deserialize)]
struct OldCart(bool);

#[noex::server(entity, movable, protocol = "cart")]
impl OldCart {
    fn init(_key: u64) -> Self {
        Self(false)
    }
}

/// Can't decode the state of a [`Worker`].
#[derive(Serialize, Deserialize)]
struct OldWorker(bool);

#[noex::server(movable, protocol = "worker")]
impl OldWorker {
    fn init() -> Self {
        Self(false)
    }
}

/// Has another state than an [`Account`], and the same format.
#[derive(Serialize, Deserialize)]
struct CarelessAccount {
    orders: Vec<u64>,
}

#[noex::server(entity, durable, protocol = "account")]
impl CarelessAccount {
    const fn init(_key: u64) -> Self {
        Self { orders: Vec::new() }
    }

    #[call]
    fn order(&mut self, step_time: Duration) -> Seen {
        self.orders.push(step_time.as_secs());
        increment(&mut (self.orders.len() as u64 - 1))
    }
}

/// Returns a shop in which the canary `b` has stored the first key.
async fn with_new_state() -> Shop {
    let shop = Shop::new(1).await;
    shop.join("a", "off", Account::host(())).await;
    shop.join("b", "25%", NewAccount::host(())).await;
    shop.until_held(ACCOUNTS, &[("b", 4)]).await;
    assert_eq!(order(&shop).await, seen("b", 1));
    shop
}

/// Calls the first key, and gives its slot the time to move.
async fn order(shop: &Shop) -> Seen {
    let account = NewAccount::of(shop.keys[0]);
    let answer = shop.call(account.order(Duration::ZERO)).await.unwrap();
    sleep(secs(2)).await;
    answer
}

#[tokio::test(start_paused = true)]
async fn contract_c92_a_state_in_a_newer_format_brings_its_slot_back_once() {
    let shop = with_new_state().await;
    shop.set("b", "0%");
    shop.until_held(ACCOUNTS, &[("a", SLOTS), ("b", 0)]).await;

    let before = shop.moves_to("b");
    for count in 2..5 {
        assert_eq!(order(&shop).await, seen("b", count));
    }
    assert_eq!(shop.moves_to("b"), before + 1);
    assert_eq!(shop.holding("b", ACCOUNTS).await.staying, 1);

    shop.set("b", "0%");
    shop.until_held(ACCOUNTS, &[("b", 0)]).await;
    assert_eq!(order(&shop).await, seen("b", 5));

    shop.join("c", "off", NewAccount::host(())).await;
    shop.until_held(ACCOUNTS, &[("b", 0)]).await;
    assert_eq!(order(&shop).await, seen("c", 6));
}

/// Returns a shop in which `b` has stored the first key without a new format, and is taken back.
async fn with_careless_state() -> Shop {
    let shop = Shop::new(1).await;
    shop.join("a", "off", Account::host(())).await;
    shop.join("b", "25%", CarelessAccount::host(())).await;
    shop.join("c", "0%", Account::host(())).await;
    shop.until_held(ACCOUNTS, &[("b", 4)]).await;
    assert_eq!(order(&shop).await, seen("b", 1));
    shop.set("b", "0%");
    shop.until_held(ACCOUNTS, &[("a", SLOTS), ("b", 0)]).await;
    shop
}

#[tokio::test(start_paused = true)]
async fn contract_c92_a_state_that_only_the_canary_decodes_brings_its_slot_back_once() {
    let shop = with_careless_state().await;
    let before = shop.moves_to("b");
    for count in 2..5 {
        assert_eq!(order(&shop).await, seen("b", count));
    }
    assert_eq!(shop.moves_to("b"), before + 1);
    assert_eq!(shop.holding("b", ACCOUNTS).await.staying, 1);
    let ordinary = shop.net.node("a").local().clone();
    assert_eq!(ordinary.event_count(EventKind::StateNeedsCanary), 1);
}

#[tokio::test(start_paused = true)]
async fn contract_c92_a_state_that_no_node_decodes_gives_no_slot_to_a_canary() {
    let shop = with_careless_state().await;
    shop.net.stop("b").await;
    let account = NewAccount::of(shop.keys[0]);
    let error = shop.call(account.order(Duration::ZERO)).await.unwrap_err();
    assert!(error.to_string().contains("can't be loaded"), "{error}");
    assert_eq!(shop.moves_to("c"), 0);
}

#[tokio::test(start_paused = true)]
async fn contract_c92_a_job_function_that_only_the_canary_has_runs_there() {
    let _shop = with_new_state().await;
    assert_eq!(STEPS.take().nodes, ["b"]);
}

#[tokio::test(start_paused = true)]
async fn contract_c92_a_movable_state_that_only_canaries_decode_is_not_lost() {
    let shop = Shop::new(1).await;
    shop.join("a", "off", OldCart::host(())).await;
    shop.join("b", "25%", Cart::host(())).await;
    shop.join("c", "0%", Cart::host(())).await;
    shop.until_held(CARTS, &[("b", 4)]).await;
    let cart = Cart::of(shop.keys[0]);
    assert_eq!(shop.call(cart.add()).await, Ok(seen("b", 1)));

    shop.set("b", "0%");
    shop.until_held(CARTS, &[("b", 0)]).await;
    assert_eq!(shop.call(cart.add()).await, Ok(seen("b", 2)));
    assert_eq!(shop.holding("b", CARTS).await.residents, 1);

    shop.net.stop("b").await;
    assert_eq!(shop.call(cart.add()).await, Ok(seen("c", 3)));
}

#[tokio::test(start_paused = true)]
async fn contract_c92_a_child_that_only_canaries_decode_keeps_its_state() {
    let staff = |child| DistributedSupervisor::builder("staff").child(child).start();
    let new = || staff(ChildSpec::new("worker", || Worker::start(())));
    let old = staff(ChildSpec::new("worker", || OldWorker::start(())));
    let worker = Global("staff/worker");
    let shop = Shop::new(1).await;
    shop.join("b", "1%", new()).await;
    shop.call(worker.wait_for_holder()).await.unwrap();
    assert_eq!(shop.call(worker.work()).await, Ok(seen("b", 1)));

    shop.join("a", "off", old).await;
    shop.join("c", "0%", new()).await;
    sleep(secs(3)).await;
    assert_eq!(shop.holding("b", "staff").await.staying, 1);
    assert_eq!(shop.call(worker.work()).await, Ok(seen("b", 2)));

    shop.net.stop("b").await;
    assert_eq!(shop.call(worker.work()).await, Ok(seen("c", 3)));
}
