//! The example `billing`.

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::examples::support::{Example, node_command, poll};

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_kill_during_a_charge_neither_skips_nor_doubles_a_period() {
    let postgres = noex_testkit::PostgresServer::new().await;
    let start = |name, seeds: &[Example]| {
        Example::serve(node_command("billing", name, seeds).env("NOEX_STORE", postgres.url()))
    };
    let mut nodes = Vec::new();
    for name in ["a", "b", "c"] {
        nodes.push(start(name, &nodes));
    }
    for (id, card) in [(1, "good"), (2, "declined")] {
        let plan = json!({ "card": card, "cents": 900, "period_seconds": 1 }).to_string();
        let request = format!("PUT /subscriptions/{id}");
        assert_eq!(nodes[1].ask(&request, &plan).0, 200);
    }
    // The provider has taken the money, and waits before it replies.
    let is_charging = |node: &Example| !node.logged("charge accepted").is_empty();
    let killed = nodes.remove(poll(|| nodes.iter().position(is_charging)));
    killed.signal(Signal::KILL);

    let node = &nodes[0];
    poll(|| get(node, "/subscriptions/1/payments").get(2).cloned());
    poll(|| (node.ask("POST /subscriptions/1/cancel", "").0 == 200).then_some(()));
    assert_eq!(get(node, "/subscriptions/1"), "cancelled");
    let charged: Vec<usize> = serde_json::from_value(get(node, "/provider/1")).unwrap();
    assert!(charged.len() >= 3);
    assert_eq!(charged, Vec::from_iter(1..=charged.len()));

    poll(|| (get(node, "/subscriptions/2") == "lapsed").then_some(()));
    let declines = vec![json!({ "period": 1, "outcome": "declined" }); 4];
    assert_eq!(get(node, "/subscriptions/2/payments"), json!(declines));
}

fn get(node: &Example, path: &str) -> Value {
    poll(|| match node.ask(&format!("GET {path}"), "") {
        (503 | 504, _) => None,
        (_, body) => Some(serde_json::from_str(&body).expect(&body)),
    })
}
