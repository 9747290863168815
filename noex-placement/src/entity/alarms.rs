//! Starts durable entities shortly before their alarms are due. Once an entity is running, its own
//! timer fires the alarm.

use std::sync::Arc;
use std::time::Duration;

use noex_core::LocalNode;
use noex_gen_server::Store;
use noex_gen_server::entity::protocol_of;
use noex_gen_server::store::backend::due_of;
use tokio::time::sleep;

use super::table::Table;
use super::{Entity, key};

/// How often a host scans the store for alarms that are due. If a handler fails, its alarm is
/// retried at this interval.
const SCAN_INTERVAL: Duration = Duration::from_secs(1);

/// An entity is started if its alarm is due within this time.
const LEAD_TIME: Duration = Duration::from_millis(1_500);

/// The pause after each page of scan results, so that a burst of alarms does not delay calls.
const PAGE_DELAY: Duration = Duration::from_millis(50);

/// Scans the store periodically, and starts each entity of this node's slots that has an alarm due
/// soon. Runs until its task is aborted.
pub(crate) async fn start_due<E: Entity>(node: LocalNode, table: Arc<Table<E>>, store: Store) {
    let (mut after, mut due_by) = (None, None);
    loop {
        if after.is_none() {
            sleep(SCAN_INTERVAL).await;
            due_by = Some(due_of(node.wall_clock() + LEAD_TIME));
        }
        // Errors can be ignored here, because the next scan finds the same alarms again. The store
        // logs its own outages, and the table logs the entities that it can't start.
        let page = store
            .scan(E::protocol(), due_by, after)
            .await
            .unwrap_or_default();
        after = page.last().cloned();
        for id in page
            .into_iter()
            .map(|it| key::id_of_encoded(protocol_of::<E>(), it.key))
        {
            let _started_if_here = table.local_process(&node, &id);
        }
        sleep(PAGE_DELAY).await;
    }
}
