//! How often a value is encoded and decoded on its way.

use std::cell::Cell;
use std::net::IpAddr;

use noex::prelude::*;
use noex::testing::cluster;
use noex_core::Wire;
use noex_core::codec::{StateHasher, encode_state, encode_to_store};
use serde::{Deserializer, Serializer};

use super::codec::Tagged;
use super::model::{Id, Marker};

thread_local! {
    static ENCODINGS: Cell<usize> = const { Cell::new(0) };
    static DECODINGS: Cell<usize> = const { Cell::new(0) };
}

#[derive(Debug, PartialEq)]
struct Work {
    encodings: usize,
    decodings: usize,
}

const fn work(encodings: usize, decodings: usize) -> Work {
    Work {
        encodings,
        decodings,
    }
}

/// Returns the work of this thread since the last call.
fn take_work() -> Work {
    work(ENCODINGS.take(), DECODINGS.take())
}

struct Counted<T>(T);

impl<T: Serialize> Serialize for Counted<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        ENCODINGS.set(ENCODINGS.get() + 1);
        self.0.serialize(serializer)
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Counted<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        DECODINGS.set(DECODINGS.get() + 1);
        T::deserialize(deserializer).map(Self)
    }
}

/// Can be encoded with any number, but only decoded with an even one.
#[derive(Serialize, Deserialize)]
#[serde(try_from = "u8")]
struct Even(u8);

impl TryFrom<u8> for Even {
    type Error = &'static str;

    fn try_from(number: u8) -> Result<Self, Self::Error> {
        if number.is_multiple_of(2) {
            Ok(Self(number))
        } else {
            Err("it is odd")
        }
    }
}

#[derive(Serialize, Deserialize)]
struct Table(Counted<Vec<(Id, Even)>>);

#[noex::server(entity, durable, protocol = "table")]
impl Table {
    fn init(_key: u64) -> Self {
        Self(Counted(Vec::new()))
    }

    #[cast]
    fn add(&mut self, number: u8) {
        self.0.0.push((Id(number.into()), Even(number)));
    }

    #[cast]
    fn remove(&mut self, number: u8) {
        self.0.0.retain(|(_, even)| even.0 != number);
    }

    #[call]
    fn numbers(&self) -> Vec<u8> {
        self.0.0.iter().map(|(_, even)| even.0).collect()
    }
}

fn work_to_store<T: Wire>(value: T) -> Work {
    take_work();
    let encoded = encode_to_store(&Counted(value), usize::MAX, None).unwrap();
    encoded.check().unwrap();
    take_work()
}

#[test]
fn a_stored_value_is_decoded_once() {
    assert_eq!(work_to_store("no doubts".to_owned()), work(1, 1));
    assert_eq!(work_to_store(vec![Id(1), Id(2)]), work(1, 1));
    assert_eq!(work_to_store(Marker), work(1, 1));
    for _ in 0..2 {
        assert_eq!(work_to_store((vec![7_u8; 1_000], 1)), work(1, 1));
    }
    assert_eq!(work_to_store(Tagged::Made { value: Id(1) }), work(2, 1));
}

#[test]
fn a_form_that_can_not_be_decoded_is_tried_once() {
    let value = IpAddr::from([10, 0, 0, 1]);
    encode_state(&Counted(Tagged::Made { value })).unwrap();
    assert_eq!(take_work(), work(4, 2));
    assert_eq!(work_to_store(Tagged::Made { value }), work(4, 2));
}

#[test]
fn a_failure_after_the_last_doubt_fails_the_check() {
    for len in [1, 1_000, 100_000] {
        // The second round finds what the first one has cached.
        let hasher = StateHasher::default();
        for _ in 0..2 {
            let value = (noex::Bytes::from(vec![7; len]), Even(1));
            let encoded = encode_to_store(&value, usize::MAX, Some(&hasher)).unwrap();
            let error = encoded.check().unwrap_err().to_string();
            assert!(error.contains("it is odd"), "{error}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_handler_decodes_a_changed_state_once_and_an_unchanged_one_not_at_all() {
    let net = cluster(1).await;
    net.open_store("a").await.unwrap();
    let test = async {
        Table::host(()).await.unwrap();
        let table = Table::of(1);
        table.numbers().await.unwrap();

        take_work();
        for number in 0..10 {
            table.add(2 * number).unwrap();
        }
        table.numbers().await.unwrap();
        assert_eq!(take_work(), work(10, 10));

        for _ in 0..10 {
            table.remove(100).unwrap();
        }
        table.numbers().await.unwrap();
        assert_eq!(take_work(), work(10, 0));
    };
    net.run_on("a", test).await;
}

#[tokio::test(start_paused = true)]
async fn a_state_that_would_not_load_fails_only_its_own_cast_of_a_burst() {
    let net = cluster(1).await;
    net.open_store("a").await.unwrap();
    let test = async {
        Table::host(()).await.unwrap();
        let table = Table::of(1);
        for number in [2, 4, 5, 6, 8] {
            table.add(number).unwrap();
        }
        assert_eq!(table.numbers().await.unwrap(), [2, 4, 6, 8]);
    };
    net.run_on("a", test).await;
}
