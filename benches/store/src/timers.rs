//! Compares a node that has a million sleeping entities, each with a timer, with one that has ten.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use noex::prelude::*;
use noex_durable::backend::auxiliary::{
    AuxiliaryRows, Message, MessageId, MessageNumber, NextAttempt, ReceiverSlot,
};
use noex_durable::backend::auxiliary_tables::MessageScan;
use noex_durable::backend::{Commit, NO_LEASE, StoredTime};
use tokio::time::sleep;

use crate::memory;
use crate::rounds::{header, line, medians, scaled, time};
use crate::scratch_store::{ScratchStore, commit};

/// The protocol names. Both kinds are in one store, so that the cache of a file is the same.
const KINDS: [&str; 2] = ["many", "few"];
const SLOTS: u64 = 1_024;
const BATCH: u64 = 8_192;

#[derive(Serialize, Deserialize)]
struct Many(u64);

#[noex::server(entity, durable, protocol = "many")]
impl Many {
    fn init(_key: u64) -> Self {
        Self(0)
    }

    #[cast]
    fn ring(&mut self) {
        self.0 += 1;
    }
}

#[derive(Serialize, Deserialize)]
struct Few(u64);

#[noex::server(entity, durable, protocol = "few")]
impl Few {
    fn init(_key: u64) -> Self {
        Self(0)
    }

    #[cast]
    fn ring(&mut self) {
        self.0 += 1;
    }
}

pub(crate) async fn measure(scratch: &ScratchStore) {
    let now = StoredTime::ceil(SystemTime::UNIX_EPOCH.elapsed().unwrap());
    let count = scaled(1_000_000, 2_000);
    let tomorrow = now.as_millis() + 86_400_000;
    fill(scratch, KINDS[1], 10, tomorrow).await;
    let before = scratch.bytes().await;
    fill(scratch, KINDS[0], count, tomorrow).await;
    let bytes = (scratch.bytes().await - before) / count;
    let store = noex_store::open(&scratch.url()).await.unwrap();
    let scan = async |kind: &str| {
        let scan = MessageScan {
            kind: kind.into(),
            slots: (0..SLOTS as u16).map(ReceiverSlot::entity).collect(),
            due_by: now,
            after: None,
            limit: 1_000,
        };
        time(async { assert_eq!(store.auxiliary().scan_messages(&scan).await, Ok(vec![])) }).await
    };
    let scans = medians(21, async || [scan(KINDS[0]).await, scan(KINDS[1]).await]).await;
    store.close(NO_LEASE).await.unwrap();
    let title = format!("{}: {count} waiting timers", scratch.name());
    header(&title, ["these", "ten"]);
    let memory = KINDS.map(|kind| memory::of(scratch, kind));
    line("KiB of the node", memory, "1");
    line("µs for the scan, which runs once a second", scans, "");
    println!("the store has {bytes} B for each timer and its state");
}

/// Hosts one of the kinds until it has scanned the store.
pub(crate) async fn wait(kind: &str) {
    if kind == KINDS[0] {
        Many::host(()).await.unwrap();
    } else {
        Few::host(()).await.unwrap();
    }
    sleep(Duration::from_millis(2_200)).await;
}

/// No timer rings during the benchmark, so its slot and its cast need not be the real ones.
async fn fill(scratch: &ScratchStore, kind: &str, count: u64, due: u64) {
    let ScratchStore::Postgres(server) = scratch else {
        let kind = kind.into();
        let batch = |first| (first..count.min(first + BATCH)).map(|key| timer(&kind, key, due));
        let firsts = (0..count).step_by(BATCH as usize);
        return scratch
            .fill(firsts.map(|first| batch(first).collect()))
            .await;
    };
    scratch.fill(std::iter::empty()).await;
    let keys = format!(
        "generate_series(0, {count} - 1) n, LATERAL (SELECT '\\xce' || int4send(n) AS key) k"
    );
    let sql = format!(
        "INSERT INTO noex_state (kind, key, version, format, data, lease)
             SELECT '{kind}', key, 1, 0, '\\x00', 0 FROM {keys};
         INSERT INTO noex_message (kind, key, lane, number, slot, due, since, failures, data)
             SELECT '{kind}', key, '\\x0072696e67', 0, n % {SLOTS}, {due} + n, {due} + n, 0,
                 '\\x81a463617374a472696e67' FROM {keys};
         ANALYZE"
    );
    server.execute(&sql).await;
}

fn timer(kind: &Arc<str>, key: u64, due: u64) -> Commit {
    let id = MessageId {
        lane: b"\0ring"[..].into(),
        number: MessageNumber::TIMER,
    };
    let timer = Message {
        id: id.clone(),
        due: NextAttempt::at(StoredTime::from_millis(due + key)),
        since: StoredTime::from_millis(due + key),
        failures: 0,
        error: None,
        data: b"\x81\xa4cast\xa4ring"[..].into(),
    };
    let rows = AuxiliaryRows {
        own: [(id, Some(timer))].into(),
        slot: ReceiverSlot::entity((key % SLOTS) as u16),
        ..AuxiliaryRows::default()
    };
    commit(kind, key, 1, rows)
}
