//! Wrapped calls as bytes, as `docs/protocol.md` specifies them.

use std::task::Waker;

use noex::gen_server::{Address, Dest};
use noex::prelude::*;
use noex::process::{Incoming, Receiver, SpawnOptions};
use noex_core::call::ReplyFuture;
use noex_core::{Encoded, codec};
use test_servers::lists::{millis, secs};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::faults::{Meter, MeterClient};
use super::till::{Till, TillClient, stored, tills};

const WRAPPED: u64 = 0xf337_5d87_0e8e_bac0;
const METER: u64 = 0x3fa7_41c8_085a_f182;
const TILL: u64 = 0x1e50_a0ef_2e9b_d88e;
const ADD_ONE: &[u8] = b"\x81\xa3Add\x82\xa5coins\x01\xa5reply\0";

/// Sends a wrapped call to the first till, which is on another node.
async fn send(payload: Vec<u8>) -> Result<u64, CallError> {
    let Ok(Address::Remote { node, target }) = Till::of(1).resolve() else {
        panic!("the till is on this node");
    };
    let (reply, handle, _guard) = ReplyFuture::new(&node, secs(5), Waker::noop());
    let (_, replies) = codec::encode(&node, target.creation(), &handle)?;
    let payload = codec::Payload::copy_from_slice(&payload);
    let message = Encoded::new(None, WRAPPED, Some(secs(5)), replies, payload);
    node.send_message(&target, message)?;
    reply.await
}

/// Returns an attempt of `add(1).once()`.
fn attempt(flags: u8) -> Vec<u8> {
    let protocol = TILL.to_be_bytes();
    let deadline = u64::MAX.to_be_bytes();
    [&[flags][..], &protocol, &[7; 16], &deadline, ADD_ONE].concat()
}

#[tokio::test(start_paused = true)]
async fn a_server_of_an_old_release_refuses_a_call_with_an_id_at_once() {
    let net = tills(&["a"]).await;
    let (tx, rx) = oneshot::channel();
    let old = |mut mailbox: Receiver<()>| async move {
        if let Incoming::Encoded(call) = mailbox.recv().await {
            tx.send((call.protocol(), call.payload().to_vec())).unwrap();
            // This is what those releases do with a protocol that they don't know.
            call.fail(&CallError::WrongServer);
        }
        std::future::pending().await
    };
    let old = net.node("a").local().spawn(SpawnOptions::default(), old);
    let meter = Meter::at(old.pid());
    let began = Instant::now();
    let ticked = net.run_on("z", meter.tick().id("one")).await;
    assert_eq!(ticked, Err(CallError::WrongServer));
    assert!(began.elapsed() < millis(100));

    // The hash and the digest are stored, so they must never change.
    let id = 0x2a05_8e81_da29_071b_6e8e_490e_cd5d_b46c_u128.to_be_bytes();
    let digest = 0x08d5_d666_1267_5cb9_u64.to_be_bytes();
    let payload = [
        &[2][..],
        &METER.to_be_bytes(),
        &id,
        &digest,
        b"\x81\xa4Tick\0",
    ];
    assert_eq!(rx.await, Ok((WRAPPED, payload.concat())));
}

#[tokio::test(start_paused = true)]
async fn contract_c68_a_first_attempt_that_arrives_after_its_repeat_changes_nothing() {
    let net = tills(&["a"]).await;
    let till = Till::of(1);
    let calls = async {
        till.coins().await.unwrap();
        assert_eq!(send(attempt(4)).await, Ok(1));
        // The calls around it share its commit, which the store refuses.
        let add = || till.add(10).once();
        let (before, late, after) = tokio::join!(biased; add(), send(attempt(4 | 8)), add());
        assert!(late.unwrap_err().to_string().contains("was not stored"));
        assert_eq!(before.unwrap() + after.unwrap(), 11 + 21);
        assert_eq!(send(attempt(4 | 16)).await, Ok(1));
    };
    net.run_on("z", calls).await;
    assert_eq!(stored(&net, "a", 1).await, Some(21));
}

#[tokio::test(start_paused = true)]
async fn a_bad_envelope_is_refused_and_a_call_that_is_not_understood_leaves_no_receipt() {
    let net = tills(&["a"]).await;
    let calls = async {
        Till::of(1).coins().await.unwrap();
        let mut other_protocol = attempt(4);
        other_protocol[1] ^= 1;
        let short = (0..33).map(|size| attempt(4)[..size].to_vec());
        for bad in short.chain([attempt(4 | 32), other_protocol]) {
            assert_eq!(send(bad).await, Err(CallError::WrongServer));
        }
        let unknown = send(attempt(4)[..38].to_vec()).await;
        assert!(unknown.unwrap_err().is_not_understood());
        assert_eq!(send(attempt(4)).await, Ok(1));
    };
    net.run_on("z", calls).await;
}
