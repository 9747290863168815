//! Which migration reads a state, and in which format it is written.

use std::collections::HashSet;
use std::io;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::atomic::{AtomicUsize, Ordering};

use noex::gen_server::{Migration, StateCodec};
use noex::prelude::*;
use noex::store::Store;
use noex::testing::{TestCluster, cluster};
use noex_core::codec::{decode_state, encode_state};
use noex_durable::backend::Version;
use noex_gen_server::moving::State;
use noex_gen_server::versions::{EncodedState, decode, encode, load};
use serde_json::{Value, json};

use super::wallet::{
    Cents, Euros, MovableV1, MovableV2, NO_DOWNGRADE, NO_UPGRADE, V1, V2, V2Client, V3, V3Client,
    put, row, stored,
};

/// A server without the macro. Format 3 has the numbers in a set.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Numbers(Vec<u64>);

#[derive(Serialize, Deserialize)]
struct Single {
    number: u64,
}

impl From<Single> for Numbers {
    fn from(old: Single) -> Self {
        Self(vec![old.number])
    }
}

impl From<u64> for Numbers {
    fn from(old: u64) -> Self {
        Self(vec![old])
    }
}

impl From<HashSet<u64>> for Numbers {
    fn from(old: HashSet<u64>) -> Self {
        let mut numbers = Vec::from_iter(old);
        numbers.sort_unstable();
        Self(numbers)
    }
}

impl From<&Numbers> for HashSet<u64> {
    fn from(new: &Numbers) -> Self {
        new.0.iter().copied().collect()
    }
}

impl GenServer for Numbers {
    type Args = ();
    type Call = ();
    type Cast = ();

    const STATE_CODEC: Option<StateCodec<Self>> = Some(StateCodec::movable(6).migrations(&[
        Migration::from_format::<HashSet<u64>>(3),
        Migration::from_format::<u64>(1),
        Migration::from_format::<Single>(4),
        Migration::to_format::<HashSet<u64>>(3),
    ]));

    async fn init((): (), _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(Self(Vec::new()))
    }

    async fn handle_call(&mut self, (): (), _cx: &mut Context<Self>) -> Flow {
        Flow::Continue
    }
}

fn wallet(balance: u64) -> Value {
    json!({ "balance": balance, "tags": [], "notes": {} })
}

/// Starts a node with a store, in which the wallet 1 has this balance.
async fn with_wallet(format: u32, balance: u64) -> (TestCluster, Store) {
    let net = cluster(1).await;
    let store = net.open_store("a").await.unwrap();
    put(&store, ("wallet", 1), format, &wallet(balance)).await;
    (net, store)
}

#[test]
fn a_state_is_read_by_the_migration_with_the_lowest_format_that_is_not_below_its_own() {
    let read = |format, state: Value| decode::<Numbers>(format, &encode_state(&state).unwrap());
    for format in [0, 1] {
        assert_eq!(read(format, json!(7)).unwrap().0, [7]);
    }
    for (format, numbers) in [(2, [1, 2]), (3, [1, 2]), (5, [2, 1]), (6, [2, 1])] {
        assert_eq!(read(format, json!([2, 1])).unwrap().0, numbers);
    }
}

#[test]
fn the_order_of_a_list_is_a_loss_but_not_that_of_a_set_or_a_map() {
    assert_eq!(encode(&Numbers(vec![1, 2])).unwrap().format, 3);
    assert_eq!(encode(&Numbers(vec![2, 1])).unwrap().format, 6);
    let wallet = V2(Cents {
        balance: 100,
        tags: (0..50).collect(),
        notes: (0..50).map(|it| (it.to_string(), it)).collect(),
    });
    let stored = encode(&wallet).unwrap();
    assert_eq!(stored.format, 0);
    let loaded = load::<V2>(&stored).unwrap();
    assert_eq!((loaded.row, loaded.dropped), (stored, Vec::new()));
}

#[test]
fn a_state_without_fields_keeps_its_old_format_if_the_migration_does_not_see_all_of_it() {
    let loaded_format = |state: Value| {
        let format = 4;
        let data = encode_state(&state).unwrap();
        load::<Numbers>(&EncodedState { format, data })
            .unwrap()
            .row
            .format
    };
    assert_eq!(loaded_format(json!({ "number": 1 })), 3);
    assert_eq!(loaded_format(json!({ "number": 1, "forgotten": 2 })), 4);
}

#[test]
fn a_state_that_gets_a_higher_format_gets_the_names_of_that_format() {
    #[derive(Serialize, Deserialize)]
    struct Aliased {
        #[serde(alias = "old")]
        new: u8,
    }
    #[noex::server(durable, protocol = "aliased", format = 1)]
    impl Aliased {
        const fn init() -> Self {
            Self { new: 0 }
        }
    }
    let state = |format, state: Value| {
        let data = encode_state(&state).unwrap();
        EncodedState { format, data }
    };
    let row = |format| {
        load::<Aliased>(&state(format, json!({ "old": 7 })))
            .unwrap()
            .row
    };
    assert_eq!(row(0), state(1, json!({ "new": 7 })));
    assert_eq!(row(1), state(1, json!({ "old": 7 })));
}

#[test]
fn a_failing_migration_to_an_older_format_is_logged_once() {
    static LINES: AtomicUsize = AtomicUsize::new(0);
    #[derive(Serialize, Deserialize)]
    struct OneWay(u8);
    #[noex::server(durable, protocol = "one_way", format = 1)]
    impl OneWay {
        const fn init() -> Self {
            Self(0)
        }

        /// No migration reads this format.
        #[migrate(to = 0)]
        fn downgrade(&self) -> String {
            self.0.to_string()
        }
    }
    let count = || {
        LINES.fetch_add(1, Ordering::Relaxed);
        io::sink()
    };
    let _logging =
        tracing::subscriber::set_default(tracing_subscriber::fmt().with_writer(count).finish());
    // With a single subscriber, `tracing` caches the interest of whichever thread logs first.
    let _second = tracing::Dispatch::new(tracing_subscriber::registry());
    for number in 0..3 {
        assert_eq!(encode(&OneWay(number)).unwrap().format, 1);
    }
    assert_eq!(LINES.load(Ordering::Relaxed), 1);
}

/// This compiles with the release 0.1.0.
#[test]
fn an_older_format_that_does_not_decode_asks_for_a_migration_and_not_for_a_default() {
    #[derive(Debug, Serialize, Deserialize)]
    struct Purse {
        cents: u64,
    }

    #[noex::server(durable, protocol = "purse", format = 1)]
    impl Purse {
        fn init() -> Self {
            Self { cents: 0 }
        }
    }

    let old = encode_state(&Single { number: 1 }).unwrap();
    let error = decode::<Purse>(0, &old).unwrap_err().to_string();
    let expected = "missing field `cents`; this program has no `#[migrate(from = 0)]`";
    assert!(error.ends_with(expected), "{error}");
}

#[test]
fn a_codec_demands_nothing_of_its_state_type() {
    struct Codecs<S>(StateCodec<S>);
    fn keep<T: Send + Sync + UnwindSafe + RefUnwindSafe>(codecs: T) -> T {
        codecs
    }
    let Codecs(codec) = keep(Codecs(StateCodec::<Numbers>::SERDE));
    assert_eq!(format!("{codec:?}"), "StateCodec");
}

#[test]
#[should_panic = "must name an older format"]
fn a_migration_from_the_format_of_the_server_is_refused() {
    let from = const { &[Migration::<Numbers>::from_format::<u64>(1)] };
    let _refused = StateCodec::durable(1).migrations(from);
}

#[test]
fn a_moving_state_has_the_bytes_of_earlier_releases_or_is_refused_by_them() {
    let old = encode_state(&wallet(3)).unwrap();
    let back = State::decode::<MovableV2>(&old).unwrap().encode().unwrap();
    assert_eq!(decode_state::<Euros>(&back).unwrap().balance, 3);
    let numbered = |state: &Value| {
        let header = [0xc1, 0xdb, 0xff, 0xff, 0xff, 0xff, 0, 0, 0, 1];
        [&header[..], &encode_state(state).unwrap()].concat()
    };
    let new = State::decode::<MovableV2>(&numbered(&wallet(301)));
    let new = new.unwrap().encode().unwrap();
    assert!(decode_state::<Value>(&new).is_err());
    assert!(rmp_serde::from_slice::<Value>(&new).is_err());
    let error = State::decode::<MovableV1>(&new).unwrap_err().to_string();
    assert!(
        error.contains("has format 1, but this program has format 0"),
        "{error}"
    );
}

#[tokio::test(start_paused = true)]
async fn contract_c81_a_state_has_the_old_format_whenever_that_loses_nothing() {
    let (_net, store) = with_wallet(0, 3).await;
    V2::host(()).await.unwrap();
    assert_eq!(V2::of(1).cents().await, Ok(300));
    assert_eq!(row(&store, "wallet", 1).await.version, Version::FIRST);
    for (cents, format, balance) in [(100, 0, 4), (50, 1, 450), (50, 0, 5)] {
        let cents = V2::of(1).add(cents).await.unwrap();
        assert_eq!(stored(&store, "wallet", 1).await, (format, wallet(balance)));
        assert_eq!(store.read::<V2>(1).await.unwrap().unwrap().0.balance, cents);
    }
}

#[tokio::test(start_paused = true)]
async fn a_start_brings_a_state_to_the_format_that_its_program_writes() {
    let (net, _) = with_wallet(0, 3).await;
    V3::host(()).await.unwrap();
    assert_eq!(V3::of(1).cents().await, Ok(300));
    net.restart("a").await;
    let store = net.open_store("a").await.unwrap();
    assert_eq!(stored(&store, "wallet", 1).await, (1, wallet(300)));
    net.run_on("a", V2::host(())).await.unwrap();
    net.run_on("a", V2::of(1).locate()).await.unwrap();
    assert_eq!(stored(&store, "wallet", 1).await, (0, wallet(3)));
}

#[tokio::test(start_paused = true)]
async fn contract_c81_a_panic_in_a_migration_loses_nothing() {
    let (_net, store) = with_wallet(0, NO_UPGRADE / 100).await;
    V2::host(()).await.unwrap();
    let error = V2::of(1).add(100).await.unwrap_err().to_string();
    assert!(error.contains("the migration panicked"), "{error}");
    assert!(store.read::<V2>(1).await.is_err());
    assert_eq!(stored(&store, "wallet", 1).await, (0, wallet(66)));
    for (key, cents) in [(2, NO_UPGRADE), (3, NO_DOWNGRADE)] {
        assert_eq!(V2::of(key).add(cents).await, Ok(cents));
        assert_eq!(stored(&store, "wallet", key).await, (1, wallet(cents)));
    }
}

#[tokio::test(start_paused = true)]
async fn an_old_program_names_the_type_the_key_and_both_formats() {
    let (_net, store) = with_wallet(0, 0).await;
    put(
        &store,
        ("wallet", 42),
        2,
        &json!({ "balance": { "cents": 1 } }),
    )
    .await;
    V1::host(()).await.unwrap();
    let read = store.read::<V1>(42).await.err().unwrap().to_string();
    assert!(read.contains("wallet::V1"), "{read}");
    for error in [read, V1::of(42).locate().await.unwrap_err().to_string()] {
        assert!(error.contains("the state of wallet 42"), "{error}");
        assert!(
            error.contains("has format 2, but this program has format 0"),
            "{error}"
        );
    }
}
