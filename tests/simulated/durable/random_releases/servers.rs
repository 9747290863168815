//! The entity types. A format and a declared removal are constants, so each combination has a type.

use std::sync::Arc;

use noex::gen_server::Dest;
use noex::prelude::*;
use noex::testing::TestCluster;
use noex_placement::entity::PlacedSlots;

use super::described::{Key, OldState, State, current_node, install};
use super::release::{Leaf, Presence, Release, Values};

pub(super) const ENTITIES: usize = 4;

/// What an entity has found in its state, and what it has written.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Visit {
    pub(super) node: String,
    pub(super) read: Values,
    pub(super) written: Values,
}

macro_rules! server {
    ($name:ident, [$($arguments:tt)*] $(, $migrate:ident)?) => {
        #[derive(Serialize, Deserialize)]
        #[serde(transparent)]
        struct $name(State);

        #[noex::server(entity, durable, protocol = "random", $($arguments)*)]
        impl $name {
            fn init(_key: Key) -> Self {
                Self(State::empty())
            }

            #[call]
            fn visit(&mut self, stamp: Option<u64>) -> Visit {
                visit_state(&mut self.0, stamp)
            }

            $(
                #[migrate(from = 0)]
                fn $migrate(old: OldState) -> Self {
                    Self(migrated(old))
                }
            )?
        }
    };
}

server!(Plain, []);
server!(Declaring, [removed = ["nick", "inner.zip"]]);
server!(Migrating, [format = 1], upgrade);
server!(Both, [format = 1, removed = ["nick", "inner.zip"]], upgrade);

/// Evaluates `$body` with the entity type of `$release` under the name `$type`.
macro_rules! with_type {
    (@$own:ident, $type:ident, $body:expr) => {{
        type $type = $own;
        $body
    }};
    ($release:expr, $type:ident, $body:expr) => {
        match ($release.format(), $release.declares_removals) {
            (0, false) => with_type!(@Plain, $type, $body),
            (0, true) => with_type!(@Declaring, $type, $body),
            (_, false) => with_type!(@Migrating, $type, $body),
            (_, true) => with_type!(@Both, $type, $body),
        }
    };
}

/// Starts `node` with a `release`. Returns the error if it is refused.
pub(super) async fn start(net: &TestCluster, node: &str, release: &Release) -> Result<(), String> {
    install(node, release);
    let local = net.start(node).await.local().clone();
    net.open_store(node).await.unwrap();
    let host = async {
        // Placing only these slots makes a start fast.
        let slot = |entity| {
            with_type!(
                release,
                Own,
                Own::of(key_of(entity)).as_entity().unwrap().slot
            )
        };
        local.extend(Arc::new(PlacedSlots((0..ENTITIES).map(slot).collect())));
        with_type!(release, Own, Own::host(()).await.map(drop))
    };
    let started = net.run_on(node, Box::pin(host)).await;
    started.map_err(|error| error.to_string())
}

/// Calls an entity from `node`, which runs `release`. With a `stamp`, the entity changes some
/// values.
pub(super) async fn visit(
    net: &TestCluster,
    node: &str,
    release: &Release,
    entity: usize,
    stamp: Option<u64>,
) -> Result<Visit, String> {
    let call = async { with_type!(release, Own, Own::of(key_of(entity)).visit(stamp).await) };
    let answer = net.run_on(node, Box::pin(call)).await;
    answer.map_err(|error| error.to_string())
}

/// The same numbers appear in several keys, so swapped fields can reach another entity.
fn key_of(entity: usize) -> Key {
    let mut key = Key::empty();
    for leaf in key.part.leaves() {
        if leaf.presence == Presence::Required {
            let number = (entity + leaf.meaning) % ENTITIES;
            let value = Leaf::new(leaf.kind, number as u64);
            key.values.insert(leaf.meaning, value);
        }
    }
    key
}

fn visit_state(state: &mut State, stamp: Option<u64>) -> Visit {
    let read = state.values.clone();
    let mut written = Values::new();
    if let Some(stamp) = stamp {
        for leaf in state.part.leaves() {
            let number = stamp * 1_000 + leaf.meaning as u64;
            let value = match read.get(&leaf.meaning) {
                Some(_) if !written.is_empty() && number.is_multiple_of(3) => continue,
                Some(Leaf::Flag(flag)) => Leaf::Flag(!flag),
                _ => Leaf::new(leaf.kind, number),
            };
            written.insert(leaf.meaning, value);
        }
    }
    state.values.extend(written.clone());
    let node = current_node();
    Visit {
        node,
        read,
        written,
    }
}

fn migrated(mut old: OldState) -> State {
    let mut new = State::empty();
    old.values
        .retain(|meaning, value| new.part.can_hold(*meaning, value));
    new.values = old.values;
    new
}
