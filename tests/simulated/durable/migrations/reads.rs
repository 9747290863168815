//! A server that does not change its state destroys nothing, and stores what it has answered.

use noex::prelude::*;
use noex::store::Store;
use noex::testing::{TestCluster, cluster};
use noex_durable::backend::Version;
use serde_json::{Value, json};
use test_servers::lists::secs;
use tokio::time::sleep;

use super::wallet::{put, row, stored};

/// The field `name` was called `nick`, and `id` is new.
#[derive(Serialize, Deserialize)]
struct Profile {
    name: Option<String>,
    #[serde(default = "rand::random")]
    id: u64,
}

#[derive(Serialize, Deserialize)]
struct FirstProfile {
    label: String,
}

#[noex::server(entity, durable, protocol = "profile", format = 1)]
impl Profile {
    fn init(id: u64) -> Self {
        Self { name: None, id }
    }

    #[migrate(from = 0)]
    fn upgrade(old: FirstProfile) -> Self {
        let name = Some(old.label);
        let id = rand::random();
        Self { name, id }
    }

    #[call]
    fn id(&self) -> u64 {
        self.id
    }

    #[call]
    fn set_name(&mut self, name: Option<String>) {
        self.name = name;
    }

    #[call]
    fn remind(&self, cx: &mut Context<Self>) {
        cx.alarm_after(secs(5));
    }

    #[info]
    fn ring(&mut self, _alarm: Alarm) {}
}

async fn profile(format: u32, state: &Value) -> (TestCluster, Store) {
    let net = cluster(1).await;
    let store = net.open_store("a").await.unwrap();
    put(&store, ("profile", 1), format, state).await;
    Profile::host(()).await.unwrap();
    (net, store)
}

#[tokio::test(start_paused = true)]
async fn contract_c81_only_a_change_of_the_state_drops_a_renamed_field() {
    let old = json!({ "nick": "ann", "id": 7 });
    let (_net, store) = profile(1, &old).await;
    assert_eq!(Profile::of(1).id().await, Ok(7));
    Profile::of(1).set_name(None).await.unwrap();
    assert_eq!(row(&store, "profile", 1).await.version, Version::FIRST);
    Profile::of(1).remind().await.unwrap();
    assert!(row(&store, "profile", 1).await.due.is_some());
    sleep(secs(10)).await;
    assert_eq!(row(&store, "profile", 1).await.due, None);
    assert_eq!(stored(&store, "profile", 1).await, (1, old));
    Profile::of(1).set_name(Some("bob".into())).await.unwrap();
    let new = json!({ "name": "bob", "id": 7 });
    assert_eq!(stored(&store, "profile", 1).await, (1, new));
}

#[tokio::test(start_paused = true)]
async fn contract_c81_a_read_stores_its_random_default_and_keeps_a_renamed_field() {
    let (_net, store) = profile(1, &json!({ "nick": "ann" })).await;
    let id = Profile::of(1).id().await.unwrap();
    let (_, state) = stored(&store, "profile", 1).await;
    assert_eq!(state, json!({ "nick": "ann", "id": id }));
    Profile::of(1).stop().await.unwrap();
    assert_eq!(Profile::of(1).id().await, Ok(id));
    assert_eq!(row(&store, "profile", 1).await.version, Version::new(2));
}

#[tokio::test(start_paused = true)]
async fn a_field_that_the_old_type_of_a_migration_lacks_is_kept() {
    let old = json!({ "label": "ann", "forgotten": 1 });
    let (_net, store) = profile(0, &old).await;
    let id = Profile::of(1).id().await.unwrap();
    Profile::of(1).stop().await.unwrap();
    assert_eq!(Profile::of(1).id().await, Ok(id));
    let new = json!({ "name": "ann", "id": id, "noex.format_0": old });
    assert_eq!(stored(&store, "profile", 1).await, (1, new));
}
