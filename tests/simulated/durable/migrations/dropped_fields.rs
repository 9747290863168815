//! A node warns of the fields that it drops from stored and from moving states.

use std::collections::BTreeMap;

use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use noex_core::EventKind;
use noex_core::codec::encode_state;
use noex_gen_server::moving::State;
use serde_json::{Value, json};
use test_servers::lists::{events, secs};
use tokio::time::sleep;

use super::wallet::{MovableV1, V1, V1Client, put};

async fn start(size: usize) -> TestCluster {
    let net = cluster(size).await;
    net.node("a").local().keep_events();
    net
}

/// Returns a state of the wallet that also has the `more` fields.
fn wallet_with(mut more: Value) -> Value {
    more["balance"] = json!(1);
    more["tags"] = json!([1, 2, 3]);
    more["notes"] = json!({ "a": 1, "b": 2, "c": 3 });
    more
}

/// Returns the fields of each warning.
fn warnings(net: &TestCluster) -> Vec<String> {
    let mut all = net.node("a").local().events();
    all.retain(|event| event.kind == EventKind::FieldDropped);
    let fields = |text: &str| text[text.find("server=").unwrap()..].to_owned();
    Vec::from_iter(all.iter().map(|event| fields(&event.text)))
}

/// Decodes a state as the node "a" does at the end of a move.
async fn arrive(net: &TestCluster, state: &Value) {
    let bytes = encode_state(state).unwrap();
    let decoding = async { State::arrive(&"wallet", &bytes, State::decode::<MovableV1>).map(drop) };
    net.run_on("a", decoding).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn contract_c81_a_node_warns_once_for_each_stored_field_that_it_drops() {
    let net = start(1).await;
    let store = net.open_store("a").await.unwrap();
    let stored = [
        json!({}),
        json!({ "nick": "ann" }),
        json!({ "nick": "bob", "age": 7 }),
    ];
    for (key, more) in (0..).zip(stored) {
        put(&store, ("wallet", key), 0, &wallet_with(more)).await;
    }

    net.run_on("a", V1::host(())).await.unwrap();
    for key in 0..3 {
        assert_eq!(net.run_on("a", V1::of(key).cents()).await, Ok(100));
        assert_eq!(events(&net, "a", EventKind::FieldDropped), key);
    }
    let expected = ["server=wallet field=nick", "server=wallet field=age"];
    assert_eq!(warnings(&net), expected);
}

#[tokio::test(start_paused = true)]
async fn a_node_warns_of_a_field_that_a_move_drops() {
    #[derive(Default, Serialize, Deserialize)]
    struct Nicknamed {
        nick: u8,
    }

    #[noex::server(entity, movable, protocol = "profile")]
    impl Nicknamed {
        fn init(_key: u64) -> Self {
            Self::default()
        }

        #[call]
        fn touch(&mut self) {
            self.nick += 1;
        }
    }

    #[derive(Default, Serialize, Deserialize)]
    struct Named {
        #[serde(default)]
        name: u8,
    }

    #[noex::server(entity, movable, protocol = "profile")]
    impl Named {
        fn init(_key: u64) -> Self {
            Self::default()
        }
    }

    let net = start(2).await;
    net.run_on("b", Nicknamed::host(())).await.unwrap();
    for key in 0..8 {
        net.run_on("b", Nicknamed::of(key).touch()).await.unwrap();
    }
    net.run_on("a", Named::host(())).await.unwrap();
    sleep(secs(2)).await;
    net.stop("b").await;
    assert_eq!(warnings(&net), ["server=profile field=nick"]);
}

#[tokio::test(start_paused = true)]
async fn only_a_sample_of_a_burst_of_moving_states_is_checked() {
    let net = start(1).await;
    for _ in 0..64 {
        arrive(&net, &wallet_with(json!({}))).await;
    }
    let nicknamed = wallet_with(json!({ "nick": "ann" }));
    arrive(&net, &nicknamed).await;
    assert_eq!(warnings(&net), [""; 0]);

    sleep(secs(1)).await;
    arrive(&net, &nicknamed).await;
    assert_eq!(warnings(&net), ["server=wallet field=nick"]);
}

#[tokio::test(start_paused = true)]
async fn the_warnings_of_one_type_have_a_limit() {
    let net = start(1).await;
    let many = BTreeMap::from_iter((0..100).map(|number| (format!("field{number}"), number)));
    arrive(&net, &wallet_with(json!(many))).await;
    assert_eq!(events(&net, "a", EventKind::FieldDropped), 32);
}
