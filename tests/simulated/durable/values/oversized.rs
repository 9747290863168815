//! A value that is small in memory, but would take a gigabyte if it were encoded to its end.

use std::cell::Cell;
use std::fmt::Display;
use std::net::Ipv6Addr;
use std::sync::Arc;

use noex::prelude::*;
use noex::store::{Store, StoreError};
use noex::testing::{TestCluster, cluster};
use noex_core::codec::{encode_state, encode_state_within};
use noex_core::key::KeyCodec;
use noex_gen_server::durable::View;
use serde::Serializer;

use super::codec::flattened;

const MIB: usize = 1 << 20;

thread_local! {
    /// How many texts were serialized. All nodes of a test run on one thread.
    static SERIALIZED: Cell<usize> = const { Cell::new(0) };
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
struct Text(Arc<str>);

impl Serialize for Text {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        SERIALIZED.set(SERIALIZED.get() + 1);
        self.0.serialize(serializer)
    }
}

fn texts(count: usize) -> Vec<Text> {
    vec![Text("x".repeat(MIB).into()); count]
}

fn huge() -> Vec<Text> {
    texts(1_000)
}

/// Asserts that the encoding has stopped at a limit of `mebibytes`, and that `error` says so.
#[track_caller]
fn assert_stopped(error: impl Display, mebibytes: usize) {
    let error = error.to_string();
    assert!(
        error.contains("at least") && error.contains("limit"),
        "{error}"
    );
    assert_serialized(mebibytes);
}

#[track_caller]
fn assert_serialized(mebibytes: usize) {
    // The first element of a list is also probed for being a byte.
    let serialized = SERIALIZED.take();
    assert!((1..=mebibytes + 3).contains(&serialized), "{serialized}");
}

#[derive(Serialize, Deserialize)]
struct Shelf(Vec<Text>);

#[noex::server(entity, durable, protocol = "shelf", log = Vec<Text>)]
impl Shelf {
    const fn init(_key: u8) -> Self {
        Self(Vec::new())
    }

    #[call]
    fn count(&self, texts: Vec<Text>) -> usize {
        texts.len()
    }

    #[cast]
    fn put(&mut self, texts: Vec<Text>) {
        self.0 = texts;
    }

    #[call]
    fn fetch(&self) -> Vec<Text> {
        huge()
    }

    #[call]
    fn fill(&mut self) {
        self.0 = huge();
    }

    #[call]
    fn forward(&self, cx: &mut Context<Self>) {
        cx.deliver(Self::of(2)).put(huge());
    }

    /// Passes on the error of another shelf, whose commit is too large.
    #[call]
    async fn fill_another(&mut self, reply: ReplyTo<()>) {
        reply.fail(Self::of(99).fill().await.unwrap_err());
    }

    #[call]
    fn record(&self, cx: &mut Context<Self>) {
        cx.append(huge());
    }
}

/// Returns two nodes, of which "b" hosts the shelves.
async fn shelves() -> TestCluster {
    let net = cluster(2).await;
    for node in ["a", "b"] {
        net.open_store(node).await.unwrap();
    }
    net.run_on("b", Shelf::host(())).await.unwrap();
    net
}

#[tokio::test(start_paused = true)]
async fn encoding_a_message_or_a_reply_stops_at_the_limit() {
    let net = shelves().await;
    let _current = net.node("a").enter();
    let shelf = Shelf::of(1);
    assert_stopped(shelf.count(huge()).once().await.unwrap_err(), 16);

    // The first call waits with the courier for the entity's node to be known.
    for _ in 0..2 {
        let error = shelf.count(huge()).await.unwrap_err();
        assert!(matches!(error, CallError::TooLarge { .. }), "{error}");
        assert_stopped(error, 16);
        assert_eq!(shelf.count(Vec::new()).await, Ok(0));
    }
    assert_stopped(shelf.put(huge()).unwrap_err(), 16);
    assert_stopped(shelf.count(huge()).once().await.unwrap_err(), 16);

    let error = shelf.fetch().await.unwrap_err();
    assert!(!error.is_not_executed());
    assert_stopped(error, 16);
}

#[tokio::test(start_paused = true)]
async fn a_call_with_an_id_has_no_limit_within_its_node() {
    let net = shelves().await;
    let counted = net.run_on("b", Shelf::of(1).count(texts(18)).once()).await;
    assert_eq!(counted, Ok(18));
}

#[tokio::test(start_paused = true)]
async fn encoding_a_part_of_a_commit_stops_at_its_limit() {
    let net = shelves().await;
    let _current = net.node("b").enter();

    let error = Shelf::of(1).fill().await.unwrap_err();
    assert!(matches!(error, CallError::NotCommitted(_)), "{error:?}");
    assert_stopped(error, 1);
    assert_stopped(Shelf::of(3).forward().await.unwrap_err(), 2);
    assert_stopped(Shelf::of(4).record().await.unwrap_err(), 2);

    let error = Shelf::of(5).fetch().id("once").await.unwrap_err();
    assert!(matches!(error, CallError::NotCommitted(_)), "{error:?}");
    assert_stopped(error, 0);

    let store = Store::of(&net.node("b")).unwrap();
    let delivered = store.deliver(Shelf::of(6), |to| to.put(huge())).await;
    let error = delivered.unwrap_err();
    assert!(matches!(error, StoreError::TooLarge { .. }), "{error:?}");
    assert_stopped(error, 2);
}

#[tokio::test(start_paused = true)]
async fn the_refused_commit_of_another_server_is_not_taken_for_that_of_the_call() {
    let net = shelves().await;
    let error = net.run_on("b", Shelf::of(1).fill_another()).await;
    let Err(CallError::Forwarded(inner)) = error else {
        panic!("{error:?}");
    };
    assert!(matches!(*inner, CallError::NotCommitted(_)), "{inner:?}");
}

#[tokio::test(start_paused = true)]
async fn encoding_a_value_of_a_group_stops_at_the_limit() {
    const NEWS: Group<&str> = Group("news");
    let net = cluster(2).await;
    let _listener = net.run_on("b", NEWS.listen::<Vec<Text>>()).await.unwrap();
    let _current = net.node("a").enter();
    NEWS.publish(&huge());
    assert_serialized(16);
    assert_stopped(NEWS.enter(&huge()).await.unwrap_err(), 0);
}

#[tokio::test(start_paused = true)]
async fn measuring_a_value_for_a_local_listener_stops_at_the_limit_of_unread_values() {
    const NEWS: Group<&str> = Group("news");
    let net = cluster(1).await;
    let _current = net.node("a").enter();
    let _behind = NEWS.listen::<Vec<Text>>().await.unwrap();
    for _ in 0..3 {
        NEWS.publish(&huge());
    }
    assert_serialized(3 * 70);
}

#[test]
fn encoding_a_key_or_a_view_stops_at_the_limit() {
    assert_stopped(KeyCodec::of::<Vec<Text>>().encode(&huge()).unwrap_err(), 0);
    assert_stopped(View::of(&huge()).unwrap_err(), 0);
}

#[test]
fn shared_bytes_count_towards_the_limit() {
    let part = (noex::Bytes::from(vec![7; MIB]), Text("".into()));
    let error = encode_state_within(&vec![part; 1_000], MIB).unwrap_err();
    // Bytes may be shorter in another form, so the encoder tries that one too.
    assert_stopped(error, 2);
}

#[test]
fn a_value_is_legal_up_to_its_last_byte() {
    let value = texts(1);
    let size = encode_state(&value).unwrap().len();
    encode_state_within(&value, size).unwrap();
    let limit = size - 1;
    let refused = encode_state_within(&value, limit);
    assert_eq!(refused, Err(CallError::TooLarge { size, limit }));
}

#[test]
fn a_value_is_legal_if_only_its_final_form_fits() {
    // Each address has 19 bytes in the form that is tried first, and 3 in the form that works.
    let value = flattened(vec![Ipv6Addr::UNSPECIFIED; 18_000]);
    let bytes = encode_state(&value).unwrap();
    assert!(bytes.len() < 55_000);
    assert!(encode_state_within(&value, bytes.len()) == Ok(bytes));
}
