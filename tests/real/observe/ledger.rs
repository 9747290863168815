//! A stored server with a log, a view and parked messages, and how the dashboard shows it.

use noex_core::codec::encode_value;
use noex_durable::backend::auxiliary::{
    AuxiliaryRows, Message, MessageId, MessageNumber, NextAttempt, View,
};
use noex_durable::backend::{Commit, Key, Row, StoredTime, Version};
use noex_durable::encode_key;
use noex_testkit::Browser;
use serde_json::json;

/// Would run a script if the page took it for markup.
const MARKUP: &str = "<img src=x onerror=alert(1)>";

/// Stores the server `ledger 1`, which no node hosts.
pub(crate) async fn write(url: &str) {
    let value = encode_value(&json!({ "cast": { "Note": MARKUP } })).unwrap();
    let lanes = [
        format!("\0{MARKUP}").into(),
        (&b"\x01invoice\xff\x07"[..]).into(),
    ];
    let messages = lanes.into_iter().zip(0..).map(|(lane, number)| Message {
        id: MessageId {
            lane,
            number: MessageNumber::from_stored(number),
        },
        due: NextAttempt::PARKED,
        since: StoredTime::from_millis(1),
        failures: 20,
        error: Some(format!("panicked: {MARKUP}").into()),
        data: value.clone(),
    });
    let entry = |number| encode_value(&format!("{number}{MARKUP}")).unwrap();
    let auxiliary = AuxiliaryRows {
        own: messages.map(|it| (it.id.clone(), Some(it))).collect(),
        entries: (1..=60).map(|it| (it, entry(it))).collect(),
        view: Some(View {
            digest: 1,
            json: json!({ "owner": MARKUP }).to_string().into(),
        }),
        ..AuxiliaryRows::default()
    };
    let row = Row {
        key: Key {
            kind: "ledger".into(),
            key: encode_key(&1).unwrap(),
        },
        version: Version::FIRST,
        format: 0,
        due: None,
        data: Some(encode_value(&json!({ "cents": 5 })).unwrap()),
    };
    let auxiliary = Some(auxiliary.into());
    let store = noex_store::open(url).await.unwrap();
    let lease = store.begin_lease().await.unwrap();
    store
        .write(lease, [Commit { row, auxiliary }].into())
        .await
        .unwrap();
    store.close(lease).await.unwrap();
}

/// Goes from the problem to the server, retries one of its messages, and discards the other.
pub(crate) fn is_shown_and_discarded(browser: &Browser) {
    browser.press("Escape");
    browser.click("[data-key='1']", "");
    browser.click(".problem", "2 messages are parked");
    browser.sees(".backlog tr", "ledger0– 2");
    browser.sees(".message b", "ledger 1, from invoice 7");
    browser.sees(".message pre", &format!("panicked: {MARKUP}"));
    browser.click(".message button", "Retry");
    browser.sees(".bulk", "message will be tried again");

    browser.click(".choice button", "All states");
    browser.click(".stored tr:only-child [data-row]", "1");
    browser.sees(".view", MARKUP);
    browser.sees(".story li", &format!("Timer \"{MARKUP}"));
    browser.sees(".story li", &format!("Entry 60 \"60{MARKUP}"));
    browser.click(".story button", "Older");
    browser.sees(".story li:first-child", &format!("Entry 10 \"10{MARKUP}"));

    browser.click("nav a", "Store");
    browser.click(".backlog a", "ledger");
    browser.click(".bulk button", "Discard all");
    browser.sees(".question", "message selected, 1 parked");
    browser.click(".bulk button", "Yes, discard 1");
    browser.sees(".stored", "No parked messages");
    browser.sees(".bulk", "message discarded");
    parks_and_discards_by_a_filter(browser);
    browser.click("[data-key='1']", "");
    browser.until("pick('.verdict', '') && !pick('.problem', 'parked')");
}

/// Works on the timer that was retried, and that no node handles.
fn parks_and_discards_by_a_filter(browser: &Browser) {
    let enter = |name: &str, text: &str| {
        browser.run(&format!("pick('[name={name}]', '').focus()"));
        browser.write(text);
    };
    browser.click(".choice button", "All messages");
    browser.click(".message button", "Park");
    browser.sees(".bulk", "message parked");
    enter("timer", MARKUP);
    enter("receiver", "1");
    enter("cast", "not");
    browser.sees(".stored", "No message matches all filters");
    browser.write("e");
    browser.sees(".message .soft", "note");
    browser.click(".bulk button", "Discard all");
    browser.click(".bulk button", "Yes, discard 1");
    browser.sees(".bulk", "message discarded");
    browser.sees(".stored", "No message matches all filters");
}
