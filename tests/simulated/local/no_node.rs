//! A program that has not started a node.

use std::panic::catch_unwind;

use noex::prelude::*;

fn panic_of(run: fn()) -> String {
    *catch_unwind(run).unwrap_err().downcast().unwrap()
}

#[tokio::test]
async fn contract_c98_the_errors_without_a_node_say_how_to_start_one() {
    let texts = [
        Agent::start(|| 0).await.unwrap_err().to_string(),
        Agent::<u8>::stop("agent").await.unwrap_err().to_string(),
        panic_of(|| drop(Task::spawn(async {}))),
        panic_of(|| drop(noex::spawn(async {}))),
        noex::registry::PresenceError::NoNode.to_string(),
    ];
    for text in texts {
        assert!(text.contains("#[noex::main]"), "{text}");
        assert!(text.contains("Node::start_local()"), "{text}");
        assert!(text.contains("node.set_default()"), "{text}");
    }
}
