//! `examples/orders`, with mocks for its HTTP client and its table of users.

#[path = "../../../../../examples/orders/customer.rs"]
mod customer;
#[path = "../../../../../examples/orders/mail.rs"]
pub(crate) mod mail;
#[path = "../../../../../examples/orders/order.rs"]
pub(crate) mod order;
#[path = "../../../../../examples/orders/product.rs"]
pub(crate) mod product;
#[path = "../../../../../examples/orders/sales.rs"]
pub(crate) mod sales;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use noex::prelude::*;
use noex::store::Store;
use noex::testing::{Fault, Transaction, explore, quiet, request};
use serde_json::json;
use tokio::time::sleep;

use customer::{Customer, CustomerClient};
use order::{Basket, Order, OrderClient, Status};
use product::{Product, ProductClient};
use sales::{SHOP, Sales, SalesClient};

thread_local! {
    /// The idempotency keys of the charges. The example passes no client around, and each run has a
    /// thread of its own.
    static CHARGES: RefCell<BTreeSet<String>> = RefCell::default();
}

/// Plays the provider, which accepts a charge and later calls the webhook until it is answered.
pub(crate) mod http {
    use std::io;
    use std::net::SocketAddr;

    use serde_json::Value;

    use super::*;

    pub(crate) async fn post(_: SocketAddr, _: &str, key: &str, body: &Value) -> io::Result<u16> {
        let key = key.to_owned();
        let order = Order::of(body["order"].as_u64().unwrap());
        let is_paid = body["card"] == "good";
        let webhook = async move {
            let settle = move || {
                let order = order.clone();
                async move {
                    sleep(Duration::from_secs(1)).await;
                    order.settle(is_paid).if_exists().await.is_ok()
                }
            };
            while !matches!(request("webhook", settle()).await, Ok(true)) {}
        };
        let charge = async move {
            if CHARGES.with_borrow_mut(|keys| keys.insert(key)) {
                noex::spawn(webhook);
            }
            202
        };
        request("charge", charge).await
    }
}

async fn host((): ()) {
    Product::host(()).await.unwrap();
    Sales::host(()).await.unwrap();
    Order::host(([127, 0, 0, 1], 1).into()).await.unwrap();
    Customer::host(()).await.unwrap();
}

fn basket(card: &str, user: Option<i64>) -> Basket {
    let basket = json!({ "product": "tea", "count": 2, "card": card, "email": "a", "user": user });
    serde_json::from_value(basket).unwrap()
}

#[tokio::test]
#[ignore = "takes long: simulates hours, with many seeds"]
async fn an_order_is_charged_booked_and_reserved_at_most_once() {
    for card in ["good", "bounced"] {
        let scenario = async |()| {
            let order = Order::of(1);
            order.place(basket(card, None)).once().await.unwrap();
            quiet().await;

            let charges = CHARGES.with_borrow(BTreeSet::len);
            let left = Product::of("tea").left().await.unwrap();
            let cents = Sales::of(SHOP).cents().await.unwrap();
            match (order.status().await.unwrap(), charges, left, cents) {
                // The nightly report may have taken the sum.
                (Status::Paid, 1, 98, 0 | 900) | (Status::Declined, 1, 100, 0) => {}
                (Status::Unknown, 0, 98 | 100, 0) => {}
                (status, ..) => panic!("{}: {charges}, {left}, {cents}", json!(status)),
            }
        };
        explore(|| (), host, scenario)
            .faults(Fault::COMMON)
            .runs(super::runs())
            .await;
    }
}

#[tokio::test]
#[ignore = "takes long: simulates hours, with many seeds"]
async fn an_erasure_reaches_an_order_that_is_placed_at_the_same_time() {
    let scenario = async |()| {
        let store = Store::current().unwrap();
        let commit = async |message: Result<_, _>| {
            let mut tx = Transaction::begin();
            tx.execute(&message.unwrap());
            tx.commit(|| ()).await.is_ok()
        };
        if !commit(store.prepare(Customer::of(7), |to| to.welcome(500))).await {
            return;
        }
        quiet().await;

        let place = async {
            let added = Customer::of(7).add_order(1).if_exists().once().await;
            if added.unwrap().is_some() {
                let basket = basket("good", Some(7));
                Order::of(1).place(basket).once().await.unwrap();
            }
        };
        let erase = store.prepare(Customer::of(7), |to| to.if_exists().erase());
        let ((), is_erased) = tokio::join!(place, commit(erase));
        quiet().await;

        if is_erased {
            assert!(store.read::<Customer>(7).await.unwrap().is_none());
            let order = json!(store.read::<Order>(1).await.unwrap());
            assert_ne!(order["basket"]["email"], "a");
        }
    };
    explore(|| (), host, scenario)
        .faults(Fault::COMMON)
        .runs(super::runs())
        .await;
}
