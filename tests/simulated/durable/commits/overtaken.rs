//! A call with `.once` of which the first attempt arrives after its repeat.
//!
//! The simulated network keeps the order of a connection, and loses the messages of a broken one. So
//! both attempts are built here, as `docs/protocol.md` specifies them.

use std::sync::Arc;
use std::task::Waker;

use noex::gen_server::Dest;
use noex::prelude::*;
use noex_core::call::ReplyFuture;
use noex_core::codec::{Payload, encode_into};
use noex_core::{Encoded, LocalNode, Target};
use noex_durable::backend::StoredTime;
use test_servers::lists::secs;
use tokio::time::sleep;

use super::account::{Account, AccountCall, Reply};
use super::ledger::{Id, Key};
use super::world::world;

/// The flags of the envelope.
const ONCE: u8 = 4;
const FIRST: u8 = 8;

/// Returns the result of the repeat.
pub(super) async fn work(key: Key, call: Id) -> Result<Reply, CallError> {
    let node = LocalNode::current().unwrap();
    let deadline = StoredTime::ceil(node.wall_clock() + secs(30));
    let first = async {
        sleep(world(|it| it.time(0..20))).await;
        attempt(key, call, ONCE | FIRST, deadline.as_millis()).await
    };
    tokio::join!(biased; attempt(key, call, ONCE, deadline.as_millis()), first).0
}

async fn attempt(key: Key, call: Id, flags: u8, deadline: u64) -> Result<Reply, CallError> {
    let node = LocalNode::current().unwrap();
    let id = Arc::new(Account::of(key).as_entity().unwrap().clone());
    let (answer, reply, _guard) = ReplyFuture::new(&node, secs(10), Waker::noop());
    let mut message = Encoded::empty(protocol_id("noex.wrapped"), Some(secs(10)));
    let request = AccountCall::Work {
        call,
        is_other: false,
        reply,
    };
    encode_into(
        &mut message,
        &node,
        &Target::Node(node.creation()),
        &request,
    )?;
    let mut bytes = vec![flags];
    bytes.extend(id.protocol.to_be_bytes());
    bytes.extend(u128::from(call).to_be_bytes());
    bytes.extend(deadline.to_be_bytes());
    bytes.extend(message.payload.clone().into_bytes());
    message.payload = Payload::copy_from_slice(&bytes);
    let creation = node.creation();
    node.send_message(&Target::Keyed { node: creation, id }, message)?;
    answer.await
}

/// FNV-1a.
fn protocol_id(name: &str) -> u64 {
    let mix = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    name.bytes().fold(0xcbf2_9ce4_8422_2325, mix)
}
