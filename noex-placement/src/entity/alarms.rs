//! Starts durable entities shortly before their alarms are due. Once an entity is running, its own
//! timer fires the alarm.

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use noex_core::LocalNode;
use noex_core::id::EncodedKey;
use noex_core::inspect::Status;
use noex_core::process::Process;
use noex_durable::Blame;
use noex_durable::Store;
use noex_durable::backend::due_of;
use noex_gen_server::Request;
use noex_gen_server::entity::protocol_of;
use tokio::time::sleep;

use super::alarm_pacer::{AlarmPacer, Attempt, Progress};
use super::entities::Found;
use super::table::Table;
use super::{Entity, key};
use crate::clock::now;

/// The pause between two scans of the store for alarms that are due.
const SCAN_INTERVAL: Duration = Duration::from_secs(1);

/// An entity is started if its alarm is due within this time.
const LEAD_TIME: Duration = Duration::from_millis(1_500);

/// Scans the store periodically, and starts each entity of this node's slots that has an alarm due
/// soon. Runs until its task is aborted.
pub(crate) async fn start_due<E: Entity>(node: LocalNode, store: Store, limit: usize) {
    let table = Table::<E>::of(&node).expect("the host has found it");
    let mut pacer = AlarmPacer::new(limit);
    let start = |key: &EncodedKey| start::<E>(&node, table, key);
    let look = |process: &Arc<Process<Request<E>>>, due| progress(&node, process, due);
    loop {
        sleep(SCAN_INTERVAL).await;
        pacer.begin_scan(look, now());
        let due_by = Some(due_of(node.wall_clock() + LEAD_TIME));
        let mut after = None;
        // Errors can be ignored here, because the next scan finds the same alarms again. The store
        // logs its own outages, and the table logs the entities that it can't start.
        while let Ok(page) = store.scan(E::protocol(), due_by, after).await
            && !page.is_empty()
        {
            after = page.last().cloned();
            for state in page {
                pacer.add(state.key, state.due.unwrap_or_default(), now());
            }
            while let Some(pause) = pacer.advance(start, look, now()) {
                sleep(pause).await;
            }
        }
    }
}

fn start<E: Entity>(
    node: &LocalNode,
    table: &Table<E>,
    key: &EncodedKey,
) -> Attempt<Arc<Process<Request<E>>>> {
    let id = key::id_of_encoded(protocol_of::<E>(), key.clone());
    match table.local_process(node, &id) {
        Ok(process) if process.mailbox().handled() == 0 => Attempt::Started(process),
        Err(Found::NotYet) if table.entities(node).make_room(id.slot) => Attempt::NoRoom,
        Ok(_) | Err(_) => Attempt::NotNeeded,
    }
}

/// Returns how far an entity has come with its alarm for the time `due`.
pub(super) fn progress<M: Send + 'static>(
    node: &LocalNode,
    process: &Process<M>,
    due: u64,
) -> Progress {
    let Some(info) = node.process_info(process.pid()) else {
        return match pin!(process.ended()).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(reason) if reason.is_orderly() || Blame::of(&reason) == Blame::Eviction => {
                Progress::Done
            }
            Poll::Ready(_) => Progress::Failed,
            Poll::Pending => Progress::Loaded,
        };
    };
    let is_due = Duration::from_millis(due) <= node.wall_clock();
    match (info.mailbox.handled, info.status == Status::Waiting) {
        (0, false) => Progress::Loading,
        // The scan was out of date: the state has no such alarm.
        (0, true) if is_due && info.uptime > LEAD_TIME + SCAN_INTERVAL => Progress::Done,
        // An entity that handles further messages may never wait.
        (1, true) | (2.., _) if is_due => Progress::Done,
        _ => Progress::Loaded,
    }
}
