//! A release writes back the fields that were first recorded after its own shape.

use std::collections::BTreeMap;
use std::net::IpAddr;

use noex::gen_server::Wire;
use noex::prelude::*;
use noex::store::Store;
use noex::testing::{TestCluster, cluster};
use noex_core::EventKind;
use noex_core::codec::shape::Step;
use noex_core::codec::{Carried, FieldFate, Places, decode_state, encode_state};
use serde_json::{Value, json};
use test_servers::lists::{events, secs};
use tokio::time::sleep;

use super::wallet::stored;

#[derive(Default, Serialize, Deserialize)]
struct OldItem {
    count: u64,
}

#[derive(Default, Serialize, Deserialize)]
struct NewItem {
    count: u64,
    #[serde(default)]
    note: u64,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Old {
    cents: u64,
    text: String,
    one: Option<OldItem>,
    pair: (OldItem, u64),
    named: BTreeMap<String, OldItem>,
    list: Vec<OldItem>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct New {
    cents: u64,
    bonus: u64,
    text: String,
    one: Option<NewItem>,
    pair: (NewItem, u64),
    named: BTreeMap<String, NewItem>,
    list: Vec<NewItem>,
}

/// Has the field `text` of `Old` under another name.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Renamed {
    cents: u64,
    #[serde(alias = "text")]
    words: String,
}

/// Defines a release. Its call `set` replaces the fields that it is given.
macro_rules! release {
    ($name:ident, [$($arguments:tt)*], { $($migrations:tt)* }) => {
        #[noex::server(entity, durable, protocol = "account", $($arguments)*)]
        impl $name {
            fn init(_key: u64) -> Self {
                Self::default()
            }

            #[call]
            fn set(&mut self, fields: String) {
                *self = serde_json::from_value(changed(json!(self), &fields)).unwrap();
            }

            #[call]
            fn delete(&mut self, cx: &mut Context<Self>) {
                cx.delete_state();
            }

            $($migrations)*
        }
    };
}

fn changed(mut state: Value, fields: &str) -> Value {
    for (name, value) in serde_json::from_str::<BTreeMap<String, Value>>(fields).unwrap() {
        state[name] = value;
    }
    state
}

release!(Old, [], {});
release!(New, [], {});
release!(Renamed, [], {});

#[derive(Default, Serialize, Deserialize)]
struct Euros {
    euros: u64,
}

#[derive(Default, Serialize, Deserialize)]
struct Cents {
    cents: u64,
}

#[derive(Default, Serialize, Deserialize)]
struct CentsAndBonus {
    cents: u64,
    #[serde(default)]
    bonus: u64,
}

release!(Cents, [format = 1], {
    #[migrate(from = 0)]
    fn upgrade(old: Euros) -> Self {
        let cents = old.euros * 100;
        Self { cents }
    }

    #[migrate(to = 0)]
    fn downgrade(&self) -> Euros {
        let euros = self.cents / 100;
        Euros { euros }
    }
});
release!(CentsAndBonus, [format = 1], {});

/// Restarts `node` with the release `E`.
async fn deploy<E: Entity<Shared = ()>>(net: &TestCluster, node: &str) {
    net.restart(node).await;
    net.node(node).local().keep_events();
    net.open_store(node).await.unwrap();
    net.run_on(node, E::host(())).await.unwrap();
    sleep(secs(1)).await;
}

/// Changes the state through the node "b", and returns what is stored then.
async fn set(net: &TestCluster, key: u64, fields: Value) -> Value {
    let call = async move { Old::of(key).set(fields.to_string()).await };
    net.run_on("b", call).await.unwrap();
    let store = Store::of(net.node("a").local()).unwrap();
    stored(&store, "account", key).await.1
}

/// Stores these `fields` with the new release, and rolls back to the old one.
async fn rolled_back(fields: Value) -> TestCluster {
    let net = cluster(2).await;
    deploy::<Old>(&net, "a").await;
    set(&net, 1, json!({})).await;
    deploy::<New>(&net, "a").await;
    set(&net, 1, fields).await;
    deploy::<Old>(&net, "a").await;
    net
}

fn warnings(net: &TestCluster) -> u64 {
    events(net, "a", EventKind::FieldDropped)
}

fn item(count: u64, note: u64) -> Value {
    json!({ "count": count, "note": note })
}

fn bare(count: u64) -> Value {
    json!({ "count": count })
}

#[tokio::test(start_paused = true)]
async fn contract_c102_a_release_that_is_rolled_back_keeps_later_fields() {
    let later = json!({
        "bonus": 50, "one": item(1, 2), "pair": [item(1, 3), 1], "named": { "a": item(1, 4) },
    });
    let net = rolled_back(later).await;
    for count in 2..5 {
        let known = json!({
            "cents": count, "one": bare(count), "pair": [bare(count), count],
            "named": { "a": bare(count), "b": bare(count) },
        });
        let expected = json!({
            "cents": count, "bonus": 50, "text": "", "one": item(count, 2),
            "pair": [item(count, 3), count], "list": [],
            "named": { "a": item(count, 4), "b": bare(count) },
        });
        assert_eq!(set(&net, 1, known).await, expected);
    }
    assert_eq!(warnings(&net), 0);
}

#[tokio::test(start_paused = true)]
async fn contract_c102_a_running_node_keeps_the_fields_of_an_abandoned_canary() {
    let net = cluster(3).await;
    deploy::<Old>(&net, "a").await;
    deploy::<New>(&net, "c").await;
    // Only the canary stores the field, and it gets its share of the keys gradually.
    let mut key = 0;
    while set(&net, key, json!({ "bonus": 50 })).await["bonus"] != 50 {
        key += 1;
        assert!(key < 100, "the canary gets no key");
        sleep(secs(2)).await;
    }

    net.stop("c").await;
    assert_eq!(set(&net, key, json!({ "cents": 1 })).await["bonus"], 50);
}

#[tokio::test(start_paused = true)]
async fn contract_c102_a_field_of_an_earlier_release_is_erased() {
    let net = cluster(2).await;
    deploy::<New>(&net, "a").await;
    set(&net, 1, json!({ "bonus": 50 })).await;
    deploy::<Old>(&net, "a").await;
    let state = set(&net, 1, json!({ "cents": 1 })).await;
    assert_eq!(state.get("bonus"), None);
    assert_eq!(warnings(&net), 2);
}

#[tokio::test(start_paused = true)]
async fn a_field_that_is_declared_as_removed_is_erased_without_a_warning() {
    #[derive(Default, Serialize, Deserialize)]
    struct Lean {
        cents: u64,
    }
    release!(Lean, [removed = ["words"]], {});

    let net = cluster(2).await;
    deploy::<Lean>(&net, "a").await;
    deploy::<Renamed>(&net, "a").await;
    set(&net, 1, json!({ "words": "x" })).await;
    deploy::<Lean>(&net, "a").await;
    let state = json!({ "cents": 1 });
    assert_eq!(set(&net, 1, state.clone()).await, state);
    assert_eq!(warnings(&net), 0);
}

#[tokio::test(start_paused = true)]
async fn contract_c102_a_new_value_does_not_get_the_fields_of_a_deleted_one() {
    let later = json!({ "bonus": 50, "one": item(1, 2), "named": { "a": item(1, 4) } });
    let net = rolled_back(later).await;
    set(&net, 1, json!({ "one": null, "named": {} })).await;
    let again = json!({ "one": bare(1), "named": { "a": bare(1) } });
    let state = set(&net, 1, again).await;
    assert_eq!(state["one"], bare(1));
    assert_eq!(state["named"]["a"], bare(1));
    assert_eq!(state["bonus"], 50);

    net.run_on("b", Old::of(1).delete()).await.unwrap();
    assert_eq!(set(&net, 1, json!({})).await.get("bonus"), None);
}

#[tokio::test(start_paused = true)]
async fn the_fields_in_a_list_follow_the_elements_that_do_not_change() {
    let net = rolled_back(json!({ "list": [item(1, 5), item(2, 6), item(3, 7)] })).await;
    let list = json!({ "list": [bare(3), bare(9), bare(1)] });
    let expected = json!([item(3, 7), bare(9), item(1, 5)]);
    assert_eq!(set(&net, 1, list).await["list"], expected);
    assert_eq!(warnings(&net), 1);
}

#[tokio::test(start_paused = true)]
async fn an_element_does_not_get_the_fields_of_an_equal_one() {
    let net = rolled_back(json!({ "list": [item(2, 4), item(1, 5), item(1, 6)] })).await;
    let steps = [
        (
            [1, 1, 1].as_slice(),
            json!([bare(1), item(1, 5), item(1, 6)]),
        ),
        (&[1, 1, 2], json!([bare(1), item(1, 5), bare(2)])),
        (&[1, 2], json!([bare(1), bare(2)])),
    ];
    for (counts, expected) in steps {
        let list = Vec::from_iter(counts.iter().copied().map(bare));
        let state = set(&net, 1, json!({ "list": list })).await;
        assert_eq!(state["list"], expected);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c102_later_fields_never_refuse_a_write() {
    let named = BTreeMap::from_iter((0..100).map(|key| (key, item(1, u64::MAX))));
    let net = rolled_back(json!({ "named": named })).await;
    let text = "x".repeat((1 << 20) - 2_000);
    let state = set(&net, 1, json!({ "text": text })).await;
    assert_eq!(state["named"]["7"], bare(1));
    assert_eq!(warnings(&net), 2);
}

#[tokio::test(start_paused = true)]
async fn a_later_name_of_a_field_is_not_stored_beside_the_old_name() {
    let net = cluster(2).await;
    deploy::<Old>(&net, "a").await;
    deploy::<Renamed>(&net, "a").await;
    set(&net, 1, json!({ "words": "x" })).await;
    deploy::<Old>(&net, "a").await;
    set(&net, 1, json!({ "text": "y" })).await;
    deploy::<Renamed>(&net, "a").await;
    assert_eq!(set(&net, 1, json!({ "cents": 1 })).await["words"], "y");
}

#[tokio::test(start_paused = true)]
async fn a_state_with_later_fields_is_not_written_in_an_older_format() {
    let net = cluster(2).await;
    deploy::<Cents>(&net, "a").await;
    deploy::<CentsAndBonus>(&net, "a").await;
    set(&net, 1, json!({ "bonus": 50 })).await;
    deploy::<Cents>(&net, "a").await;
    let change = json!({ "cents": 200 });
    let expected = json!({ "cents": 200, "bonus": 50 });
    assert_eq!(set(&net, 1, change.clone()).await, expected);
    assert_eq!(set(&net, 2, change).await, json!({ "euros": 2 }));
}

#[tokio::test(start_paused = true)]
async fn contract_c102_a_read_across_a_migration_is_an_error() {
    let net = cluster(2).await;
    let store = net.open_store("b").await.unwrap();
    deploy::<Cents>(&net, "a").await;
    set(&net, 1, json!({ "cents": 1_250 })).await;
    let error = store.read::<Old>(1).await.err().unwrap().to_string();
    assert!(
        error.contains("has format 1, but this program has format 0"),
        "{error}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_higher_format_without_a_migration_is_read() {
    let net = cluster(2).await;
    let store = net.open_store("b").await.unwrap();
    deploy::<CentsAndBonus>(&net, "a").await;
    set(&net, 1, json!({ "cents": 7 })).await;
    assert_eq!(store.read::<Old>(1).await.unwrap().unwrap().cents, 7);
}

struct AllLater;

impl Places for AllLater {
    fn fate(&self, _path: &[Step<'_>]) -> FieldFate {
        FieldFate::Carried
    }

    fn is_tuple(&self, _path: &[Step<'_>]) -> bool {
        false
    }
}

#[derive(Serialize, Deserialize)]
struct Known<K> {
    known: K,
}

#[derive(Serialize, Deserialize)]
struct Both<K, L> {
    known: K,
    later: L,
}

/// Replaces `known` with a type that lacks `later`, and returns `later` unless it is dropped.
fn carried<K: Wire, L: Wire>(known: K, later: L, changed: K) -> Option<L> {
    let reload = |data: &[u8]| encode_state(&decode_state::<Known<K>>(data).ok()?).ok();
    let stored = encode_state(&Both { known, later }).unwrap();
    let found = Carried::find(&stored, &reload(&stored).unwrap(), &AllLater);
    let changed = encode_state(&Known { known: changed }).unwrap();
    let written = found.carried.unwrap().add_to(&changed, &reload)?;
    assert_eq!(reload(&written), Some(changed));
    Some(decode_state::<Both<K, L>>(&written).unwrap().later)
}

#[test]
fn a_field_is_only_carried_into_another_form_if_all_values_keep_their_meaning() {
    let address = IpAddr::from([10, 0, 0, 1]);
    let marked = Some(None::<u8>);
    assert_eq!(carried(1, marked, 2), Some(marked));
    assert_eq!(carried(None, 50, marked), Some(50));
    assert_eq!(carried(marked, address, None), Some(address));
    assert_eq!(carried(None, address, marked), None);
    assert_eq!(carried(address, marked, address), None);
}

/// Returns what is written if the `stored` list is `loaded`, and then `changed`.
fn written_list(stored: &Value, loaded: &Value, changed: &Value) -> Value {
    let [stored, loaded, state] = [stored, loaded, changed].map(|list| encode_state(list).unwrap());
    let fields = Carried::find(&stored, &loaded, &AllLater).carried;
    let reload = |_: &[u8]| Some(state.clone());
    match fields.and_then(|mut fields| fields.add_to(&state, &reload)) {
        Some(data) => decode_state(&data).unwrap(),
        None => changed.clone(),
    }
}

#[test]
fn elements_that_differ_in_an_inner_order_do_not_exchange_their_fields() {
    let up = json!({ "at": [1, 2] });
    let down = json!({ "at": [2, 1] });
    let up_5 = json!({ "at": [1, 2], "note": 5 });
    let down_9 = json!({ "at": [2, 1], "note": 9 });
    let stored = json!([up_5, down_9]);
    let loaded = json!([up, down]);
    let reversed = json!([down, up]);
    let written = written_list(&stored, &loaded, &reversed);
    assert_eq!(written, json!([down_9, up_5]));
    let written = written_list(&stored, &loaded, &json!([down]));
    assert_eq!(written, json!([down_9]));

    // A set of such elements is loaded in another order, and so is a set within an element.
    assert_eq!(written_list(&stored, &reversed, &reversed), reversed);
    let written = written_list(&json!([up_5]), &json!([down]), &json!([down]));
    assert_eq!(written, json!([{ "at": [2, 1], "note": 5 }]));
}

#[test]
fn an_element_does_not_get_the_fields_of_one_with_a_shorter_list() {
    let stored = json!([{ "at": [], "note": 5 }, { "at": [1], "note": 9 }]);
    let loaded = json!([{ "at": [1] }, { "at": [] }]);
    assert_eq!(written_list(&stored, &loaded, &loaded), loaded);
}

#[test]
fn a_field_is_dropped_if_the_type_would_refuse_it() {
    let stored = encode_state(&json!({ "known": 1, "later": 2 })).unwrap();
    let loaded = encode_state(&json!({ "known": 1 })).unwrap();
    let mut fields = Carried::find(&stored, &loaded, &AllLater).carried.unwrap();
    assert_eq!(fields.add_to(&loaded, &|_| None), None);
    assert_eq!(fields.forget(), ["later"]);
}
