//! Starts durable entities shortly before their alarms are due. Once an entity is running, its own
//! timer fires the alarm.

use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use noex_core::LocalNode;
use noex_core::id::EncodedKey;
use noex_durable::backend::due_of;
use noex_durable::{Blame, DueWork, Store, WorkStatus};
use noex_gen_server::entity::protocol_of;
use tokio::time::sleep;

use super::alarm_pacer::{AlarmPacer, Attempt, Progress};
use super::entities::Found;
use super::table::{EntityProcess, Table};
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
    let look = |started: &StartedEntity<E>, due| started.progress(&store, DueWork::Alarm(due));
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
) -> Attempt<StartedEntity<E>> {
    let id = key::id_of_encoded(protocol_of::<E>(), key.clone());
    match table.local_process(node, &id) {
        // An entity that has taken a message was started for that, and has its own timer.
        Ok(process) if process.mailbox().handled() == 0 => Attempt::Started(StartedEntity {
            key: id.key,
            process,
        }),
        Err(Found::NotYet) if table.entities(node).make_room(id.slot) => Attempt::NoRoom,
        Ok(_) | Err(_) => Attempt::NotNeeded,
    }
}

/// An entity that a scan has started.
pub(super) struct StartedEntity<E: Entity> {
    pub(super) key: EncodedKey,
    pub(super) process: EntityProcess<E>,
}

impl<E: Entity> StartedEntity<E> {
    /// Returns how far the entity has come with the `work` for which it was started.
    pub(super) fn progress(&self, store: &Store, work: DueWork) -> Progress {
        let pid = self.process.pid();
        if self.process.node().is_alive(pid) {
            return match store.status_of(E::protocol(), &self.key, pid, work) {
                WorkStatus::Loading => Progress::Loading,
                WorkStatus::Pending => Progress::Loaded,
                WorkStatus::Done => Progress::Done,
            };
        }
        match pin!(self.process.ended()).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(reason) if reason.is_orderly() || Blame::of(&reason) == Blame::Eviction => {
                Progress::Done
            }
            Poll::Ready(_) => Progress::Failed,
            Poll::Pending => Progress::Loaded,
        }
    }
}
