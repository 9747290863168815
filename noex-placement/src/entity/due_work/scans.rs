//! Starts durable entities shortly before their alarms, messages or timers are due. Once an entity
//! is running, it keeps their times itself.

use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use noex_core::id::EncodedKey;
use noex_core::{LocalNode, task};
use noex_durable::{DueServer, Sought, Store};
use parking_lot::Mutex;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::alarm_pacer::{AlarmPacer, Attempt};
use super::started_entity::{Purpose, StartedEntity};
use super::wake_ups::start_with_wake_up;
use crate::clock::now;
use crate::courier::{Problem, SLOTS};
use crate::entity::address::key;
use crate::entity::table::{Found, Table, TableRef, make_room};
use crate::memory::Gate;

/// Starts the task of each [`Purpose`].
pub(crate) fn start_scans(
    table: &TableRef,
    store: &Store,
    has_casts: bool,
    limit: usize,
) -> [JoinHandle<()>; 2] {
    let unfinished = Arc::default();
    [Purpose::Alarms, Purpose::Messages].map(|purpose| {
        let unfinished = Arc::clone(&unfinished);
        let scan = start_due(table.clone(), store.clone(), purpose, limit, unfinished);
        task::spawn_vital(&table.node, "scans", async move {
            if purpose == Purpose::Alarms || has_casts {
                scan.await;
            }
        })
    })
}

/// After each round of the scan, starts the entities of this node's slots that have work due
/// soon. The node runs at most `limit` entities. `unfinished` is the sum of both purposes. Runs until
/// its task is aborted.
async fn start_due(
    table: TableRef,
    store: Store,
    purpose: Purpose,
    limit: usize,
    unfinished: Arc<AtomicUsize>,
) {
    let node = &table.node;
    let common = table.entities().common;
    let memory = Gate::of(node);
    // Only this task uses it, from a pass and from the sweeps beside that pass.
    let pacer = Mutex::new(AlarmPacer::new(limit));
    // The table logs the entities that it can't start.
    let start = |key: &EncodedKey| {
        memory.before_scan_start();
        match purpose {
            Purpose::Alarms => start_for_alarm(node, table.table(), key),
            Purpose::Messages => start_with_wake_up(node, table.table(), key),
        }
    };
    let look = |started: &StartedEntity, due| started.progress(&table, &store, purpose, due);
    let sought = match purpose {
        Purpose::Alarms => Sought::Alarms,
        Purpose::Messages => {
            let table = table.clone();
            Sought::MessagesOfSlots(Arc::new(move || own_slots(&table)))
        }
    };

    let mut counted = 0;
    let mut advance = || {
        let mut pacer = pacer.lock();
        pacer.set_limit(limit.min(memory.places()));
        pacer.others = unfinished.load(Ordering::Relaxed) - counted;
        let pause = pacer.advance(start, look, now());
        unfinished.fetch_add(pacer.unfinished(), Ordering::Relaxed);
        unfinished.fetch_sub(
            mem::replace(&mut counted, pacer.unfinished()),
            Ordering::Relaxed,
        );
        pause
    };

    let start_soon = |servers: Vec<DueServer>| {
        let mut pacer = pacer.lock();
        for server in servers {
            pacer.add_recent(server.key, server.due.as_millis());
        }
    };

    let scanner = store.scanner();
    loop {
        let mut scan = scanner.next_pass(node, common.name, sought.clone()).await;
        pacer.lock().begin_scan(look, now());
        // A pass without a page must also update the sum.
        advance();
        let pass = async {
            while let Some(page) = scan.next_page().await {
                for server in page {
                    pacer.lock().add(server.key, server.due.as_millis(), now());
                }
                while let Some(pause) = advance() {
                    if pacer.lock().is_stalled(now()) {
                        table.entities().courier.count(node, Problem::WorkStalled);
                    }
                    sleep(pause).await;
                }
            }
        };

        // A pass can wait for room without end. Running entities need none, but only a scan tells
        // them of a timer that was far ahead.
        let sweeps = scanner.sweep(node, common.name, &sought, &start_soon);
        tokio::select! {
            biased;
            () = pass => {}
            never = sweeps, if purpose == Purpose::Messages => match never {},
        }
    }
}

fn own_slots(table: &TableRef) -> Vec<u16> {
    let common = table.entities().common;
    let own = Some(table.node.creation());
    (0..SLOTS)
        .filter(|slot| common.holder(*slot) == own)
        .collect()
}

fn start_for_alarm(node: &LocalNode, table: &Table, key: &EncodedKey) -> Attempt<StartedEntity> {
    let id = key::id_of_encoded((table.seats.kind.protocol_id)(), key.clone());
    match table.local_process(node, &id) {
        // An entity that has taken a message was started for that, and has its own timer.
        Ok(process) if !process.has_taken_message() => Attempt::Started(StartedEntity {
            key: id.key,
            process,
        }),
        Err(Found::NotYet) if make_room(table.entities(node), id.slot) => Attempt::NoRoom,
        Ok(_) | Err(_) => Attempt::NotNeeded,
    }
}
