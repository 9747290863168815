//! The bytes of messages are those of release 0.1.0.

use std::task::Waker;
use std::time::Duration;

use noex::prelude::*;
use noex_core::call::ReplyFuture;
use noex_core::codec::{self, Payload, decode_value, encode_state};
use noex_core::{Encoded, LocalNode, Target};
use noex_gen_server::entity::protocol_of;

use super::programs::{New, NewCall, NewCast, Old, OldCall, OldCast, versions};

const TIMEOUT: Duration = Duration::from_secs(5);

const RING: &[u8] = b"\xa4Ring";
const CANCEL: &[u8] = b"\x81\xa6Cancel\x82\xa7_reason\xa4late\xa5type_\xc0";
const COUNT: &[u8] = b"\x81\xa5Count\x00";
const BOTH: &[u8] = b"\x81\xa4Both\x83\xa2_x\x01\xa1x\x02\xa5reply\x00";
const WAIT: &[u8] = b"\x81\xa4Wait\x83\xa6caller\x00\xa5until\x07\xa4step\x01";

fn bytes_of<C: noex::Wire>(to: Pid, make: impl FnOnce(ReplyTo<String>) -> C) -> noex::Bytes {
    let node = LocalNode::current().expect("the test runs on a node");
    let (_answer, reply, _guard) = ReplyFuture::new(&node, TIMEOUT, Waker::noop());
    let (payload, _) = codec::encode(&node, to.creation(), &make(reply)).expect("it is plain");
    payload.into_bytes().to_vec().into()
}

async fn call(to: Pid, bytes: &[u8]) -> Result<String, CallError> {
    let node = LocalNode::current().expect("the test runs on a node");
    let (answer, reply, _guard) = ReplyFuture::new(&node, TIMEOUT, Waker::noop());
    let (_, replies) = codec::encode(&node, to.creation(), &reply)?;
    let protocol = protocol_of::<Old>();
    let payload = Payload::copy_from_slice(bytes);
    let message = Encoded::new(None, protocol, Some(TIMEOUT), replies, payload);
    node.send_message(&Target::Process(to), message)?;
    answer.await
}

#[tokio::test(start_paused = true)]
async fn contract_c81_messages_keep_the_bytes_of_the_released_version() {
    assert_eq!(encode_state(&OldCast::Ring).unwrap(), RING);
    let _reason = Some("late".into());
    let type_ = None;
    let cancel = OldCast::Cancel { _reason, type_ };
    assert_eq!(encode_state(&cancel).unwrap(), CANCEL);
    let (net, old, _) = versions().await;
    net.run_on("c", async {
        assert_eq!(bytes_of(old, OldCall::Count)[..], *COUNT);
        let _x = Some(1);
        let x = Some(2);
        let until = 7;
        let step = 1;
        let both = |reply| OldCall::Both { _x, x, reply };
        assert_eq!(bytes_of(old, both)[..], *BOTH);
        let wait = |caller| NewCall::Wait {
            caller,
            until,
            step,
        };
        assert_eq!(bytes_of(old, wait)[..], *WAIT);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn contract_c81_both_versions_read_the_bytes_of_the_released_version() {
    assert!(matches!(decode_value(RING), Ok(OldCast::Ring)));
    assert!(matches!(decode_value(RING), Ok(NewCast::Ring { times: 0 })));
    let Ok(NewCast::Cancel { reason, r#type }) = decode_value(CANCEL) else {
        unreachable!("it is this cast")
    };
    assert_eq!((reason.as_deref(), r#type), (Some("late"), None));
    assert_eq!(protocol_of::<Old>(), protocol_of::<New>());
    let (net, old, new) = versions().await;
    for (bytes, replies) in [
        (COUNT, ["count", "count None"]),
        (BOTH, ["Some(1) Some(2)", "Some(2)"]),
        (WAIT, ["7", "7 1"]),
    ] {
        for (to, reply) in [old, new].into_iter().zip(replies) {
            assert_eq!(net.run_on("c", call(to, bytes)).await.unwrap(), reply);
        }
    }
}

#[test]
fn casts_of_another_version_can_be_parts_of_a_value() {
    let ring = b"\x81\xa4Ring\x82\xa5times\x02\xa4more\x91\x81\xa1a\xc0";
    let list = [b"\x93", &ring[..], RING, CANCEL].concat();
    let old: Vec<OldCast> = decode_value(&list).unwrap();
    assert!(matches!(
        old[..],
        [OldCast::Ring, OldCast::Ring, OldCast::Cancel { .. }]
    ));
    let new: Vec<NewCast> = decode_value(&list).unwrap();
    assert!(matches!(
        new[..],
        [
            NewCast::Ring { times: 2 },
            NewCast::Ring { times: 0 },
            NewCast::Cancel {
                reason: Some(_),
                ..
            }
        ]
    ));
}

#[test]
fn other_enums_and_other_formats_are_read_as_serde_reads_them() {
    #[derive(Debug, PartialEq, Deserialize)]
    enum Plain {
        Ring { times: Option<u8> },
        Cancel { reason: Option<String> },
    }
    assert!(decode_value::<Plain>(RING).is_err());
    assert_eq!(decode_value(CANCEL), Ok(Plain::Cancel { reason: None }));
    let json = serde_json::to_string(&NewCast::Ring { times: 2 }).unwrap();
    assert_eq!(json, r#"{"Ring":{"times":2}}"#);
    let cast = serde_json::from_str(&json).unwrap();
    assert!(matches!(cast, NewCast::Ring { times: 2 }));
}

#[tokio::test(start_paused = true)]
async fn a_call_that_is_cut_short_is_not_understood() {
    let (net, old, new) = versions().await;
    let count = b"\x81\xa5Count\x82\xa5since\x01\xa5reply\x00";
    for bytes in [COUNT, BOTH, WAIT, count] {
        for (to, len) in (0..bytes.len()).flat_map(|len| [(old, len), (new, len)]) {
            let error = net.run_on("c", call(to, &bytes[..len])).await.unwrap_err();
            let is_refused = error.is_not_understood() && error.is_not_executed();
            assert!(is_refused, "{:?}: {error}", &bytes[..len]);
        }
    }
}
