//! Messages, a log and a view, written to a store without any server.

use std::sync::Arc;

use noex_core::codec::encode_value;
use noex_durable::backend::auxiliary::{
    AuxiliaryRows, Message, MessageId, MessageNumber, NextAttempt, View,
};
use noex_durable::backend::{Backend, Commit, LeaseId, StoredTime};
use serde_json::json;

use crate::stores::stored_wallets::state;

/// The time at which all messages were sent, in milliseconds since 1970.
pub(crate) const SINCE: u64 = 1_000;

/// A deposit from the shop `sender`.
pub(crate) fn message(sender: u8, number: u64, due: NextAttempt) -> Message {
    let lane = [&b"\x01shop\xff"[..], &[sender]].concat().into();
    let data = json!({ "cast": { "Deposit": { "cents": number } }, "trace": "t" });
    Message {
        id: MessageId {
            lane,
            number: MessageNumber::from_stored(number),
        },
        due,
        since: StoredTime::from_millis(SINCE),
        failures: if due.is_parked() { 20 } else { 0 },
        error: due.is_parked().then(|| "too poor".into()),
        data: encode_value(&data).unwrap(),
    }
}

pub(crate) fn timer(name: &str, due: NextAttempt) -> Message {
    let lane = format!("\0{name}").into();
    Message {
        id: MessageId {
            lane,
            number: MessageNumber::TIMER,
        },
        ..message(0, 0, due)
    }
}

/// Returns the first commit of the account `key`, with these messages for it.
pub(crate) fn account(key: u8, messages: impl IntoIterator<Item = Message>) -> Commit {
    let own = messages.into_iter().map(|it| (it.id.clone(), Some(it)));
    let auxiliary = AuxiliaryRows {
        own: own.collect(),
        ..AuxiliaryRows::default()
    };
    Commit {
        row: state("account", key, 0, json!({ "cents": 5 })),
        auxiliary: Some(auxiliary.into()),
    }
}

/// Account 1 has a parked message with a later one after it, a timer that is not due, a view, and a
/// log with the entries 3 to 300. Account 2 has a parked timer that does not decode.
pub(crate) fn accounts() -> [Commit; 2] {
    let later = timer("fee", NextAttempt::LATEST);
    let mut first = account(
        1,
        [
            message(9, 4, NextAttempt::PARKED),
            message(9, 5, NextAttempt::AT_ONCE),
            later,
        ],
    );
    let auxiliary = Arc::make_mut(first.auxiliary.as_mut().unwrap());
    let entry = |number: u64| encode_value(&json!({ "Paid": number })).unwrap();
    auxiliary.entries = (1..=300).map(|it| (it, entry(it))).collect();
    auxiliary.first = Some(3);
    auxiliary.view = Some(View {
        digest: 1,
        json: r#"{"owner":"\u001b[2J"}"#.into(),
    });
    let damaged = Message {
        data: vec![0xc1].into(),
        ..timer("hold/17", NextAttempt::PARKED)
    };
    [first, account(2, [damaged])]
}

/// Writes commits under a new lease, and returns this lease.
pub(crate) async fn commit(store: &dyn Backend, commits: impl Into<Arc<[Commit]>>) -> LeaseId {
    let lease = store.begin_lease().await.unwrap();
    assert_eq!(store.write(lease, commits.into()).await, Ok(Vec::new()));
    lease
}
