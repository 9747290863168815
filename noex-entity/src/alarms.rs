//! Starts durable entities shortly before their alarms. A running entity has a timer of its own.

use std::sync::Arc;
use std::time::Duration;

use noex_core::LocalNode;
use noex_gen_server::Store;
use noex_gen_server::entity::protocol_of;
use noex_gen_server::store::backend::due_of;
use tokio::time::sleep;

use crate::table::Table;
use crate::{Entity, key};

/// How often a host looks for alarms. An alarm with a failing handler is repeated this often.
const SCAN_INTERVAL: Duration = Duration::from_secs(1);

/// How long before its alarm an entity can be started.
const LEAD_TIME: Duration = Duration::from_millis(1_500);

/// The pause after each page of alarms, so that a burst of them leaves room for calls.
const PAGE_DELAY: Duration = Duration::from_millis(50);

/// Runs until it is aborted.
pub(crate) async fn start_due<E: Entity>(node: LocalNode, table: Arc<Table<E>>, store: Store) {
    let (mut after, mut due_by) = (None, None);
    loop {
        if after.is_none() {
            sleep(SCAN_INTERVAL).await;
            due_by = Some(due_of(node.wall_clock() + LEAD_TIME));
        }
        // The store logs its outages, the table logs entities that it can't start, and the next scan
        // finds their alarms again.
        let page = store
            .scan(E::protocol(), due_by, after)
            .await
            .unwrap_or_default();
        after = page.last().cloned();
        for id in page
            .into_iter()
            .flat_map(|it| key::id_of(protocol_of::<E>(), it.key))
        {
            table.local_process(&node, &id);
        }
        sleep(PAGE_DELAY).await;
    }
}
