//! Values as messages, replies, and the states of movable and durable servers.

use std::hash::{Hash, Hasher};
use std::net::IpAddr;
use std::sync::Arc;

use noex::prelude::*;
use noex::store::Store;
use noex::testing::{TestCluster, cluster};
use noex_core::EventKind;
use noex_core::id::EncodedKey;
use noex_durable::backend::{Key, Row, Version};
use noex_testkit::{quick_or_thorough, seeds};
use test_servers::lists::events;

use super::codec::{Field, Filter, Flattened, Tagged, filter, flattened};
use super::model::Value;
use super::properties::assert_rightly_refused;
use super::{random, released};
use crate::one_node::{Witness, WitnessClient};

/// Its value is made on its own node, so that only the way under test encodes it.
#[derive(Serialize, Deserialize)]
struct Mover(Value);

#[noex::server(entity, movable)]
impl Mover {
    fn init(_key: u64) -> Self {
        Self(Value::Text("new".into()))
    }

    #[call]
    fn is_made_from(&self, seed: u64, message: Value) -> bool {
        message == random::value(seed)
    }

    #[call]
    fn make(&self, seed: u64) -> Value {
        random::value(seed)
    }

    #[call]
    fn keep(&mut self, seed: u64) {
        self.0 = random::value(seed);
    }

    #[call]
    fn has(&self, seed: u64) -> bool {
        self.0 == random::value(seed)
    }

    #[cast]
    fn take(&self, _basket: Basket) {}

    #[cast]
    fn answer(&self, doubt: Flattened<IpAddr>, replies: Vec<ReplyTo<usize>>) {
        assert_eq!(doubt, flattened(IpAddr::from([1; 4])));
        (replies.into_iter().enumerate()).for_each(|(index, reply)| reply.send(index));
    }
}

#[derive(Serialize, Deserialize)]
struct Vault(Value);

#[noex::server(entity, durable, protocol = "vault")]
impl Vault {
    fn init(_key: u64) -> Self {
        Self(Value::Text("new".into()))
    }

    #[call]
    fn keep(&mut self, seed: u64) {
        self.0 = random::value(seed);
    }

    #[call]
    fn value(&self) -> String {
        format!("{:?}", self.0)
    }
}

#[derive(PartialEq, Serialize, Deserialize)]
struct AnyKey(Value);

/// No random value has a NaN.
impl Eq for AnyKey {}

impl Hash for AnyKey {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        std::mem::discriminant(&self.0).hash(hasher);
    }
}

struct Keyed(AnyKey);

#[noex::server(entity)]
impl Keyed {
    fn init(key: AnyKey) -> Self {
        Self(key)
    }

    #[call]
    fn is_made_from(&self, seed: u64) -> bool {
        self.0.0 == random::value(seed)
    }
}

/// Can't be decoded while it is empty.
#[derive(Serialize, Deserialize)]
struct Basket {
    count: u8,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    items: Vec<Tagged<Vec<u8>>>,
    heir: Option<ServerRef<Witness>>,
}

impl Drop for Basket {
    fn drop(&mut self) {
        if let Some(heir) = &self.heir {
            heir.tell("dropped".into()).unwrap();
        }
    }
}

#[noex::server(entity, durable, protocol = "basket")]
impl Basket {
    fn init(_key: u64) -> Self {
        basket(b"new")
    }

    #[call]
    fn clear(&mut self) {
        self.items.clear();
    }

    #[call]
    fn bequeath(&mut self, heir: ServerRef<Witness>) {
        self.heir = Some(heir);
    }

    #[call]
    fn items(&self) -> Vec<Tagged<Vec<u8>>> {
        self.items.clone()
    }
}

fn basket(item: &[u8]) -> Basket {
    Basket {
        count: 0,
        items: vec![Tagged::Made { value: item.into() }],
        heir: None,
    }
}

#[derive(Serialize, Deserialize)]
struct Search(Field<Filter>);

#[noex::server(entity, movable)]
impl Search {
    fn init(levels: u16) -> Self {
        let value = filter(levels.into());
        Self(Field { value })
    }

    #[call]
    fn touch(&self) {}
}

fn value_seeds() -> std::ops::Range<u64> {
    seeds(0..quick_or_thorough(60, 300))
}

/// Starts the nodes "a" and "b", of which "a" hosts the movers.
async fn movers() -> TestCluster {
    let net = cluster(2).await;
    net.run_on("a", Mover::host(())).await.unwrap();
    net.settle().await;
    net
}

async fn baskets() -> (TestCluster, Store) {
    let net = cluster(1).await;
    let store = net.open_store("a").await.unwrap();
    net.run_on("a", Basket::host(())).await.unwrap();
    (net, store)
}

/// Stores the basket 1 as release 0.1.0 does.
async fn store_as_released(store: &Store, state: &impl Serialize) {
    let row = Row {
        key: Key {
            kind: "basket".into(),
            key: EncodedKey::from(&[1][..]),
        },
        version: Version::FIRST,
        format: 0,
        due: None,
        data: released::encode(state).map(Into::into),
    };
    let backend = store.backend();
    let lease = backend.begin_lease().await.unwrap();
    assert_eq!(
        backend.write(lease, Arc::new([row.into()])).await,
        Ok(Vec::new())
    );
    backend.close(lease).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn contract_c66_random_messages_and_replies_come_back_equal_or_are_refused() {
    let net = movers().await;
    for seed in value_seeds() {
        println!("seed {seed}");
        let mover = || Mover::of(seed);
        let value = random::value(seed);
        let sent = async { mover().is_made_from(seed, value.clone()).await };
        match net.run_on("b", sent).await {
            Ok(is_equal) => assert!(is_equal),
            Err(error) => assert_rightly_refused(&value, &error),
        }
        match net.run_on("b", async { mover().make(seed).await }).await {
            Ok(reply) => assert_eq!(reply, value),
            Err(error) => assert_rightly_refused(&value, &error),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c66_random_keys_reach_init_unchanged_or_are_refused() {
    let net = cluster(2).await;
    net.run_on("a", Keyed::host(())).await.unwrap();
    let mut reached = 0;
    for seed in value_seeds() {
        println!("seed {seed}");
        let asked = async {
            Keyed::of(AnyKey(random::value(seed)))
                .is_made_from(seed)
                .await
        };
        match net.run_on("b", asked).await {
            Ok(true) => reached += 1,
            Err(CallError::Codec(_) | CallError::TooLarge { .. }) => {}
            other => panic!("{other:?}"),
        }
    }
    println!("{reached} keys have reached their entities");
    assert!(reached >= value_seeds().count() / 3);
}

#[tokio::test(start_paused = true)]
async fn contract_c66_random_states_move_unchanged_or_are_reported() {
    let net = movers().await;
    for seed in value_seeds() {
        net.run_on("b", Mover::of(seed).keep(seed)).await.unwrap();
    }
    net.run_on("b", Mover::host(())).await.unwrap();
    net.stop("a").await;
    let mut lost = 0;
    for seed in value_seeds() {
        println!("seed {seed}");
        if !net.run_on("b", Mover::of(seed).has(seed)).await.unwrap() {
            let value = random::value(seed);
            let bytes = noex_core::codec::encode_state(&value);
            let read = bytes.and_then(|it| noex_core::codec::decode_state::<Value>(&it));
            assert_rightly_refused(&value, &read.unwrap_err());
            lost += 1;
        }
    }
    assert_eq!(events(&net, "b", EventKind::StateLost) > 0, lost > 0);
}

#[tokio::test(start_paused = true)]
async fn contract_c66_random_durable_states_load_unchanged_or_fail_their_call() {
    let net = cluster(2).await;
    net.open_store("a").await.unwrap();
    net.run_on("a", Vault::host(())).await.unwrap();
    let mut expected = Vec::new();
    for seed in value_seeds() {
        println!("seed {seed}");
        let value = random::value(seed);
        let before = net.run_on("b", Vault::of(seed).value()).await.unwrap();
        let kept = net.run_on("b", Vault::of(seed).keep(seed)).await;
        let kept = kept.inspect_err(|error| assert_rightly_refused(&value, error));
        expected.push((seed, kept.map_or(before, |()| format!("{value:?}"))));
    }
    net.stop("a").await;
    net.open_store("b").await.unwrap();
    net.run_on("b", Vault::host(())).await.unwrap();
    for (seed, expected) in expected {
        let loaded = net.run_on("b", Vault::of(seed).value()).await;
        assert_eq!(loaded, Ok(expected), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c66_a_state_that_would_not_load_fails_its_call_and_the_old_one_stays() {
    let (net, _store) = baskets().await;
    let before = net.run_on("a", Basket::of(1).items()).await.unwrap();
    let error = net.run_on("a", Basket::of(1).clear()).await.unwrap_err();
    let expected = "basket 1 was not stored: it could not be loaded again: missing field `items`";
    assert!(error.to_string().contains(expected), "{error}");
    assert_eq!(net.run_on("a", Basket::of(1).items()).await, Ok(before));
}

#[tokio::test(start_paused = true)]
async fn contract_c66_a_tagged_enum_with_bytes_that_the_released_version_has_stored_loads() {
    let (net, store) = baskets().await;
    let old = basket(b"old");
    store_as_released(&store, &old).await;
    assert_eq!(
        store.read::<Basket>(1).await.unwrap().unwrap().items,
        old.items
    );
    let loaded = net.run_on("a", Basket::of(1).items()).await;
    assert_eq!(loaded.unwrap(), old.items);
}

#[tokio::test(start_paused = true)]
async fn contract_c66_a_load_error_names_the_type_the_key_the_field_and_the_cause() {
    let (net, store) = baskets().await;
    store_as_released(&store, &serde_json::json!({ "count": 300 })).await;
    let expected = "the state of basket 1 can't be loaded as `durable::values::servers::Basket`: \
                    at `count`: invalid value: integer, expected u8";
    let error = net.run_on("a", Basket::of(1).items()).await.unwrap_err();
    assert!(error.to_string().ends_with(expected), "{error}");
    let error = store.read::<Basket>(1).await.err().unwrap();
    assert_eq!(error.to_string(), expected);
}

#[tokio::test(start_paused = true)]
async fn the_copy_that_checks_a_state_sends_nothing_when_it_is_dropped() {
    let (net, _store) = baskets().await;
    let test = async {
        let heir = Witness::start(()).await.unwrap();
        Basket::of(1).bequeath(heir.clone()).await.unwrap();
        assert_eq!(heir.seen().await.unwrap(), [""; 0]);
        Basket::of(1).stop().await.unwrap();
        assert_eq!(heir.seen().await.unwrap(), ["dropped"]);
    };
    net.run_on("a", test).await;
}

#[tokio::test(start_paused = true)]
async fn a_cast_that_its_own_type_can_not_decode_is_refused() {
    let net = movers().await;
    let mut empty = basket(b"");
    empty.items.clear();
    let sent = net.run_on("b", async { Mover::of(1).take(empty) }).await;
    let error = sent.unwrap_err().to_string();
    assert!(error.contains("`: missing field `items`"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn reply_handles_survive_the_trial_of_their_message() {
    let net = movers().await;
    let answer = |reply| MoverCast::Answer {
        doubt: flattened(IpAddr::from([1; 4])),
        replies: reply,
    };
    let test = async {
        let node = net.node("b").local().clone();
        let open = |()| {
            let waker = std::task::Waker::noop();
            noex_core::call::ReplyFuture::new(&node, test_servers::lists::secs(5), waker)
        };
        let [a, b] = [(); 2].map(open);
        Mover::of(1).cast(answer(vec![a.1, b.1])).unwrap();
        assert_eq!((a.0.await, b.0.await), (Ok(0), Ok(1)));
    };
    net.run_on("b", test).await;
}

#[tokio::test(start_paused = true)]
async fn a_state_that_is_too_deep_to_move_is_reported() {
    let net = cluster(2).await;
    let first = net.node("a");
    net.run_on("a", Search::host(())).await.unwrap();
    for levels in [127, 5_000] {
        net.run_on("b", Search::of(levels).touch()).await.unwrap();
    }
    net.run_on("b", Search::host(())).await.unwrap();
    net.stop("a").await;
    assert_eq!(first.local().event_count(EventKind::StateLost), 1);
    assert_eq!(events(&net, "b", EventKind::StateLost), 0);
}
