//! The example `orders`.

#[path = "../../../examples/orders/mail.rs"]
mod mail;
#[path = "../../../examples/orders/sales.rs"]
mod sales;

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

use noex::prelude::*;
use noex::testing::{cluster, delivered};
use noex_testkit::free_port;
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;

use self::sales::{SHOP, Sales, SalesClient};
use crate::examples::support::{Example, node_command, poll};

#[test]
fn each_order_ends_as_its_card_and_the_stock_say() {
    let lab = Lab::new();
    let shop = lab.shop();
    // The first order has to wait for the provider.
    assert_eq!(place(&shop, 1, 2, "good"), 200);
    poll(|| shop.logged("job_failed").pop());
    let provider = lab.provider();
    for (number, count, card, status) in [
        (1, 2, "good", 200),
        (1, 3, "good", 422),
        (2, 5, "declined", 200),
        (3, 7, "bounced", 200),
        (4, 101, "good", 200),
        (5, 0, "good", 422),
    ] {
        assert_eq!(place(&shop, number, count, card), status, "order {number}");
    }
    for (number, status) in [
        (1, "paid"),
        (2, "declined"),
        (3, "declined"),
        (4, "sold_out"),
    ] {
        wait_for(&shop, &format!("/orders/{number}"), &json!(status));
    }
    for (number, is_paid, status) in [(1, "true", 200), (3, "false", 200), (5, "true", 404)] {
        let webhook = format!("POST /orders/{number}/payment");
        assert_eq!(shop.ask(&webhook, is_paid).0, status);
    }
    assert_eq!(shop.ask("GET /orders/5", "").0, 404);
    wait_for(&shop, "/products/tea", &json!(98));
    wait_for(&shop, "/sales", &json!(900));
    assert_eq!(
        poll(|| shop.logged("mail sent").pop())["text"],
        "Order 1 is paid."
    );
    assert_eq!(shop.logged("mail sent").len(), 1);
    assert_eq!(provider.output().matches("charging").count(), 2);
}

#[test]
fn each_order_is_charged_once_through_a_kill_and_the_failures_of_the_provider() {
    const ORDERS: u64 = 20;
    let lab = Lab::new();
    let provider = lab.provider();
    let mut old = lab.shop();
    for number in 0..ORDERS {
        assert_eq!(place(&old, number, 1, "good"), 200);
    }
    poll(|| {
        provider
            .output()
            .contains("failing on purpose")
            .then_some(())
    });
    old.signal(Signal::KILL);
    old.wait_for_end();
    assert!(!provider.output().contains("too many requests"));

    let new = lab.shop();
    for number in 0..ORDERS {
        wait_for(&new, &format!("/orders/{number}"), &json!("paid"));
        let charge = format!("order {number}: charging 450 cents");
        assert_eq!(provider.output().matches(&charge).count(), 1);
    }
    wait_for(&new, "/products/tea", &json!(100 - ORDERS));
    wait_for(&new, "/sales", &json!(450 * ORDERS));
    poll(|| {
        let mails = [old.logged("mail sent"), new.logged("mail sent")].concat();
        let ids = BTreeSet::from_iter(mails.iter().map(|mail| mail["id"].as_str()));
        (ids.len() as u64 == ORDERS).then_some(())
    });
}

#[tokio::test(start_paused = true)]
async fn the_sales_are_reported_each_night() {
    let net = cluster(1).await;
    net.open_store("a").await.unwrap();
    net.run_on("a", Sales::host(())).await.unwrap();
    let sales = Sales::of(SHOP);
    for night in 1..=2 {
        net.run_on("a", async { sales.add(450) }).await.unwrap();
        assert_eq!(net.run_on("a", sales.cents()).await, Ok(450));
        net.set_clock_offset("a", Duration::from_hours(25 * night));
        tokio::time::sleep(Duration::from_secs(5)).await;
        net.run_on("a", delivered()).await;
        assert_eq!(net.run_on("a", sales.cents()).await, Ok(0));
    }
}

/// The folder and the addresses of a shop and its provider.
struct Lab {
    folder: TempDir,
    addrs: [(&'static str, String); 2],
}

impl Lab {
    fn new() -> Self {
        let addr = |name| (name, format!("127.0.0.1:{}", free_port()));
        Self {
            folder: TempDir::new().expect("there is room"),
            addrs: ["HTTP_ADDR", "PROVIDER_ADDR"].map(addr),
        }
    }

    fn shop(&self) -> Example {
        Example::serve(&mut self.command("orders"))
    }

    fn provider(&self) -> Example {
        let provider = Example::spawn(&mut self.command("orders_provider"));
        poll(|| provider.output().contains("listening").then_some(()));
        provider
    }

    fn command(&self, example: &str) -> Command {
        let mut command = node_command(example, "a", &[]);
        command.current_dir(&self.folder).envs(self.addrs.clone());
        command
    }
}

fn place(shop: &Example, number: u64, count: u32, card: &str) -> u16 {
    let basket =
        json!({ "product": "tea", "count": count, "card": card, "email": "ann@example.com" });
    shop.ask(&format!("PUT /orders/{number}"), &basket.to_string())
        .0
}

#[track_caller]
fn wait_for(shop: &Example, path: &str, value: &Value) {
    let expected = (200, value.to_string());
    poll(|| (shop.ask(&format!("GET {path}"), "") == expected).then_some(()));
}
