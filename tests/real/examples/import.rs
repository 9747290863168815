//! The example `import`.

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::examples::support::{Example, node_command, poll};

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_import_counts_each_item_once_through_a_kill() {
    let postgres = noex_testkit::PostgresServer::new().await;
    let start = |name, seeds: &[Example]| {
        Example::serve(node_command("import", name, seeds).env("NOEX_STORE", postgres.url()))
    };
    let mut nodes = Vec::new();
    for name in ["a", "b", "c"] {
        nodes.push(start(name, &nodes));
    }
    // A new host gets its share of the entities after 10 s, so "a" runs the import.
    let [a, b, c] = &nodes[..] else {
        panic!("there are three nodes")
    };
    assert_eq!(b.ask("GET /imports/1", "").0, 404);
    assert_eq!(b.ask("PUT /imports/1", r#"{"items": 900}"#).0, 202);
    assert_eq!(c.ask("PUT /imports/1", r#"{"items": 900}"#).0, 202);
    assert_eq!(c.ask("PUT /imports/1", r#"{"items": 5}"#).0, 409);
    let done = get(b, "/imports/1?done=100")["done"].as_u64().unwrap();
    assert!((101..900).contains(&done), "{done}");
    a.signal(Signal::KILL);

    let summary = get(c, "/imports/1/summary");
    assert_eq!(summary["imported"], 891);
    let mut failed = summary["failed"].as_array().unwrap().clone();
    failed.sort_by_key(|failure| failure["item"].as_u64());
    let refusal = |item| json!({ "item": item, "reason": "the price is missing" });
    let refusals: Vec<Value> = (97..900).step_by(97).map(refusal).collect();
    assert_eq!(failed, refusals);
}

fn get(node: &Example, path: &str) -> Value {
    poll(|| match node.ask(&format!("GET {path}"), "") {
        (503 | 504, _) => None,
        (_, body) => Some(serde_json::from_str(&body).expect(&body)),
    })
}
