//! The versions of a wallet, each as a durable and as a movable server.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use noex::prelude::*;
use noex::store::Store;
use noex_core::codec::encode_value;
use noex_core::id::EncodedKey;
use noex_durable::backend::{Key, Row, Version};
use serde_json::Value;
use tokio::time::sleep;

/// A balance for which the migration from format 0 panics.
pub(super) const NO_UPGRADE: u64 = 6_600;

/// A balance for which the migration to format 0 panics.
pub(super) const NO_DOWNGRADE: u64 = 7_700;

/// Format 0, which has only whole euros.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Euros {
    pub(super) balance: u64,
    pub(super) tags: HashSet<u64>,
    pub(super) notes: HashMap<String, u64>,
}

/// Format 1. The field has the same name and shape, so only the format number tells them apart.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Cents {
    pub(super) balance: u64,
    pub(super) tags: HashSet<u64>,
    pub(super) notes: HashMap<String, u64>,
}

impl From<Euros> for Cents {
    fn from(
        Euros {
            balance,
            tags,
            notes,
        }: Euros,
    ) -> Self {
        let balance = balance * 100;
        assert_ne!(balance, NO_UPGRADE, "this migration was asked to panic");
        Self {
            balance,
            tags,
            notes,
        }
    }
}

impl From<&Cents> for Euros {
    fn from(new: &Cents) -> Self {
        assert_ne!(
            new.balance, NO_DOWNGRADE,
            "this migration was asked to panic"
        );
        Self {
            balance: new.balance / 100,
            tags: new.tags.iter().copied().collect(),
            notes: new.notes.clone().into_iter().collect(),
        }
    }
}

/// Defines a version. `$unit` is the number of cents that its balance counts.
macro_rules! version {
    ($name:ident($state:ty), $unit:literal, [$($arguments:tt)*], { $($migrations:tt)* }) => {
        #[derive(Serialize, Deserialize)]
        pub(super) struct $name(pub(super) $state);

        #[noex::server(entity, protocol = "wallet", vis = pub(super), $($arguments)*)]
        impl $name {
            /// The key is the time that this takes, in milliseconds.
            async fn init(key: u64) -> Self {
                sleep(Duration::from_millis(key)).await;
                Self(<$state>::default())
            }

            /// Returns the balance in cents.
            #[call]
            fn add(&mut self, cents: u64) -> u64 {
                self.0.balance += cents / $unit;
                self.0.balance * $unit
            }

            #[cast]
            async fn add_slowly(&mut self, cents: u64) {
                sleep(Duration::from_millis(20)).await;
                self.0.balance += cents / $unit;
            }

            #[call]
            fn cents(&self) -> u64 {
                self.0.balance * $unit
            }

            $($migrations)*
        }
    };
}

/// Defines the version that can go back to format 0.
macro_rules! second_version {
    ($name:ident, $kind:ident) => {
        version!($name(Cents), 1, [$kind, format = 1], {
            #[migrate(from = 0)]
            fn upgrade(old: Euros) -> Self {
                Self(old.into())
            }

            #[migrate(to = 0)]
            fn downgrade(&self) -> Euros {
                Euros::from(&self.0)
            }
        });
    };
}

version!(V1(Euros), 100, [durable], {});
second_version!(V2, durable);
version!(V3(Cents), 1, [durable, format = 1], {
    #[migrate(from = 0)]
    fn upgrade(old: Euros) -> Self {
        Self(old.into())
    }
});
version!(MovableV1(Euros), 100, [movable], {});
second_version!(MovableV2, movable);

fn key_of(kind: &str, key: u64) -> Key {
    Key {
        kind: kind.into(),
        key: EncodedKey::from(&*encode_value(&key).unwrap()),
    }
}

/// Stores a state as another program would.
pub(super) async fn put(store: &Store, (kind, key): (&str, u64), format: u32, state: &Value) {
    let row = Row {
        key: key_of(kind, key),
        version: Version::FIRST,
        format,
        due: None,
        data: Some(encode_value(state).unwrap()),
    };
    let backend = store.backend();
    let lease = backend.begin_lease().await.unwrap();
    assert_eq!(
        backend.write(lease, Arc::new([row.into()])).await,
        Ok(Vec::new())
    );
    backend.close(lease).await.unwrap();
}

pub(super) async fn row(store: &Store, kind: &str, key: u64) -> Row {
    let rows = store.backend().read(&[key_of(kind, key)]).await;
    rows.unwrap().pop().flatten().unwrap().row
}

/// Returns the format number and the stored state.
pub(super) async fn stored(store: &Store, kind: &str, key: u64) -> (u32, Value) {
    let row = row(store, kind, key).await;
    (
        row.format,
        rmp_serde::from_slice(&row.data.unwrap()).unwrap(),
    )
}
