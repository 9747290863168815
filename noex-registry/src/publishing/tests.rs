//! Two `Peers` with a link that the test controls.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use noex_core::{Creation, codec};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::bucket::Bucket;
use super::limits::Limits;
use super::message::{Message, PART_SIZE_MAX};
use super::peers::{Output, Peers};

const SENDER: Creation = Creation::from_bits(1);
const RECEIVER: Creation = Creation::from_bits(2);
const LIMITS: Limits = Limits {
    value: 200_000,
    outbox: 1 << 20,
    unread: 0,
    batches: 16,
};

struct Pair {
    sender: Peers,
    receiver: Peers,
    now: std::time::Instant,
}

impl Pair {
    fn new() -> Self {
        let mut sender = Peers::default();
        sender.add_bucket(RECEIVER, Bucket::of("news"));
        Self {
            sender,
            receiver: Peers::default(),
            now: tokio::time::Instant::now().into_std(),
        }
    }

    fn publish(&mut self, group: &str, size: usize) {
        let bytes = Bytes::from(vec![0; size]);
        self.sender.publish(&group.into(), Some(&bytes), LIMITS);
    }

    /// Returns what the sender sends a second later.
    fn send(&mut self) -> Vec<Message> {
        self.now += Duration::from_secs(1);
        let messages = self.sender.poll_messages(LIMITS, self.now);
        messages.into_iter().map(|(_, message)| message).collect()
    }

    /// Returns the size of each value that arrives, and `None` for each gap.
    fn receive(&mut self, messages: &[Message]) -> Vec<Option<usize>> {
        let mut arrived = Vec::new();
        for message in messages {
            let bytes = rmp_serde::to_vec_named(message).unwrap();
            assert!(bytes.len() <= 64 << 10);
            let message = codec::decode_value(&bytes).unwrap();
            for output in self.receiver.handle_message(SENDER, message, LIMITS) {
                match output {
                    Output::Values(all) => arrived.extend(all.iter().map(|v| Some(v.bytes.len()))),
                    _ => arrived.push(None),
                }
            }
        }
        for (_, answer) in self.receiver.poll_messages(LIMITS, self.now) {
            self.sender.handle_message(RECEIVER, answer, LIMITS);
        }
        arrived
    }

    fn exchange(&mut self) -> Vec<Option<usize>> {
        let messages = self.send();
        self.receive(&messages)
    }
}

#[test]
fn the_bucket_of_a_name_never_changes() {
    // FNV-1a of "a" is 0xe40c292c.
    assert_eq!(&*Bucket::of("a").hidden_group(), "\0noex.listeners:2542");
}

#[test]
fn a_slow_link_carries_a_batch_once() {
    let mut pair = Pair::new();
    pair.publish("news", 1);
    let waiting = [pair.send(), pair.send(), pair.send()].concat();
    assert!(matches!(
        waiting[..],
        [Message::Batch(_), Message::Probe(_), Message::Probe(_)]
    ));
    assert_eq!(pair.receive(&waiting), [Some(1)]);
    assert!(pair.send().is_empty());
    assert_eq!(pair.sender.poll_timeout(), None);
}

#[test]
fn a_batch_waits_for_a_lost_one_before_it() {
    let mut pair = Pair::new();
    pair.publish("news", 1);
    pair.send();
    pair.publish("news", 2);
    assert_eq!(pair.exchange(), []);
    assert_eq!(pair.exchange(), [Some(1), Some(2)]);
}

#[test]
fn a_repeated_batch_is_dropped_even_after_its_sender_was_down() {
    let mut pair = Pair::new();
    pair.publish("news", 1);
    let batch = pair.send();
    assert_eq!(pair.receive(&batch), [Some(1)]);
    pair.receiver.remove(SENDER);
    assert_eq!(pair.receive(&batch), []);
}

#[test]
fn a_sender_that_has_dropped_its_outbox_reports_the_gap_and_goes_on() {
    let mut pair = Pair::new();
    pair.publish("news", 150_000);
    let parts = pair.send();
    assert_eq!(pair.receive(&parts[..1]), []);
    pair.sender.remove(RECEIVER);
    pair.sender.add_bucket(RECEIVER, Bucket::of("news"));
    pair.publish("news", 100_000);
    assert_eq!(pair.exchange(), [None, Some(100_000)]);
}

#[test]
fn a_value_over_the_limit_of_its_receiver_blocks_no_later_one() {
    let mut pair = Pair::new();
    pair.publish("news", LIMITS.value + 1);
    pair.publish("news", LIMITS.value);
    assert_eq!(pair.exchange(), [None, Some(LIMITS.value)]);
}

#[test]
fn the_largest_item_fits_into_the_smallest_message() {
    let mut pair = Pair::new();
    let group = "x".repeat(255);
    pair.sender.add_bucket(RECEIVER, Bucket::of(&group));
    pair.publish(&group, PART_SIZE_MAX);
    assert_eq!(pair.exchange(), [Some(PART_SIZE_MAX)]);
}

#[test]
fn a_farewell_names_what_was_published_but_not_sent() {
    let mut pair = Pair::new();
    pair.publish("news", 1);
    pair.publish("unknown", 2);
    pair.sender.say_farewell(&[]);
    assert!(!pair.sender.are_served(LIMITS));
    assert_eq!(pair.exchange(), [Some(1), None]);
    assert!(pair.sender.are_served(LIMITS));
    assert!(pair.receiver.remove(SENDER).is_empty());
}

#[test]
fn values_after_the_farewell_are_one_gap_at_once_and_one_when_the_node_is_down() {
    let mut pair = Pair::new();
    pair.sender.say_farewell(&[]);
    pair.publish("news", 1);
    assert_eq!(pair.exchange(), [None]);
    pair.publish("news", 2);
    assert_eq!(pair.exchange(), []);
    assert!(matches!(pair.receiver.remove(SENDER)[..], [Output::Gap(_)]));
}

#[test]
fn a_node_that_begins_to_listen_after_the_farewell_gets_it_too() {
    let mut pair = Pair::new();
    pair.sender.remove(RECEIVER);
    pair.sender.say_farewell(&[]);
    pair.sender.add_bucket(RECEIVER, Bucket::of("news"));
    assert_eq!(pair.exchange(), []);
    assert!(pair.receiver.remove(SENDER).is_empty());
}

#[test]
fn the_messages_of_0_1_9_are_read_and_it_can_read_an_answer() {
    #[derive(Serialize, Deserialize)]
    enum Released {
        Batch {
            number: u64,
            after: u64,
            items: Vec<Item>,
        },
        Answer {
            batch: u64,
            probe: u64,
            behind: Behind,
        },
    }
    #[derive(Serialize, Deserialize)]
    enum Item {
        Value { offset: usize, value: Value },
        Notice(Notice),
    }
    #[derive(Serialize, Deserialize)]
    enum Notice {
        Ask(Option<Bucket>),
        Confirm(Option<Bucket>),
    }
    /// It has an audience if its group has members.
    #[derive(Serialize, Deserialize)]
    struct Value {
        group: String,
        bytes: Bytes,
        audience: Audience,
    }
    #[derive(Serialize, Deserialize)]
    struct Audience {
        last: u64,
        except: BTreeSet<u64>,
    }
    #[derive(Serialize, Deserialize)]
    struct Behind {
        named: BTreeSet<u64>,
        buckets: BTreeSet<Bucket>,
    }
    fn convert<T: DeserializeOwned>(message: &impl Serialize) -> T {
        codec::decode_value(&rmp_serde::to_vec_named(message).unwrap()).unwrap()
    }

    let value = Value {
        group: "news".into(),
        bytes: Bytes::from_static(b"1"),
        audience: Audience {
            last: 7,
            except: [].into(),
        },
    };
    let ask = Item::Notice(Notice::Ask(Some(Bucket::of("news"))));
    let ask_at_stop = Item::Notice(Notice::Ask(None));
    let items = vec![Item::Value { offset: 0, value }, ask, ask_at_stop];
    let batch = Released::Batch {
        number: 1,
        after: 0,
        items,
    };
    let mut pair = Pair::new();
    let outputs = pair
        .receiver
        .handle_message(SENDER, convert(&batch), LIMITS);
    assert!(matches!(outputs[..], [Output::Values(_)]));

    let replies = pair.receiver.poll_messages(LIMITS, pair.now);
    let answer: Released = convert(&replies[0].1);
    assert!(matches!(answer, Released::Answer { batch: 1, .. }));
    assert!(matches!(convert(&answer), Message::Answer(_)));
    let Released::Batch { items, .. } = convert(&replies[1].1) else {
        panic!("the questions are confirmed");
    };
    assert!(matches!(
        items[..],
        [
            Item::Notice(Notice::Confirm(None)),
            Item::Notice(Notice::Confirm(Some(_)))
        ]
    ));
}

#[test]
fn a_bucket_is_local_from_its_first_value_until_a_listener_or_the_farewell() {
    let mut pair = Pair::new();
    let is_local = |pair: &Pair, group| pair.sender.local.contains(Bucket::of(group));
    assert!(!is_local(&pair, "sport"));
    pair.publish("sport", 1);
    pair.publish("weather", 1);
    assert!(is_local(&pair, "sport"));

    pair.sender.add_bucket(RECEIVER, Bucket::of("sport"));
    assert_eq!(pair.exchange(), [None]);
    pair.publish("sport", 2);
    assert!(!is_local(&pair, "sport"));
    assert!(is_local(&pair, "weather"));

    pair.sender.say_farewell(&[]);
    pair.publish("weather", 2);
    assert!(!is_local(&pair, "weather"));
}

#[test]
fn another_node_can_name_a_bucket_that_does_not_exist() {
    let mut pair = Pair::new();
    let bucket = Bucket::from_hidden_group("\0noex.listeners:65535").unwrap();
    pair.sender.add_bucket(RECEIVER, bucket);
    pair.publish("news", 1);
    assert_eq!(pair.exchange(), [Some(1)]);
}
