//! `RestGuard`: keeps a test cluster from resting while a fault lasts, or a stored row is due soon.

use std::sync::{Arc, Weak};
use std::time::Duration;

use noex_cluster::testing::Network;
use noex_core::LocalNode;
use noex_core::testing::{Rest, WallClock, spawn_outside};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::simulated_store::SimulatedStore;
use crate::store::Store;

/// How often the guard looks at a cluster that is awake.
const INTERVAL: Duration = Duration::from_secs(5);

/// How long before a row is due the rest ends. It is more than [`INTERVAL`] and the lead time of
/// the scans together.
const LEAD_TIME: Duration = Duration::from_secs(10);

/// Clocks that differ by more are a fault, of which the nodes warn periodically.
const SKEW_MAX: Duration = Duration::from_secs(1);

/// Longer than any test.
const FOREVER: Duration = Duration::from_hours(24 * 365 * 100);

/// Marks a node whose store is that of its cluster.
pub(super) struct OwnStore(pub(super) SimulatedStore);

#[derive(Debug)]
pub(super) struct RestGuard {
    rest: Rest,
    task: JoinHandle<()>,
}

impl RestGuard {
    pub(super) fn start(rest: Rest, network: &Arc<Network>, store: SimulatedStore) -> Self {
        let task = spawn_outside(watch(rest.clone(), Arc::downgrade(network), store));
        Self { rest, task }
    }
}

/// A node can outlive its cluster, and nothing would wake it for a row then.
impl Drop for RestGuard {
    fn drop(&mut self) {
        self.task.abort();
        self.rest.interrupt_for(FOREVER);
    }
}

async fn watch(rest: Rest, network: Weak<Network>, store: SimulatedStore) {
    loop {
        let idle = match network.upgrade() {
            Some(network) => idle_time(&network, &store),
            None => return,
        };
        match idle {
            None => rest.interrupt(),
            // This is repeated for as long as the row is due.
            Some(idle) if idle <= LEAD_TIME => rest.interrupt_briefly(),
            Some(_) => {}
        }
        sleep(INTERVAL).await;
        // Whatever could shorten the idle time interrupts the rest.
        let left = idle
            .unwrap_or_default()
            .saturating_sub(INTERVAL + LEAD_TIME);
        let _either = timeout(left, rest.until_awake()).await;
    }
}

/// Returns for how long the periodic loops have no work, unless something interrupts the rest.
/// Returns `None` during a fault, or if that time is unknown.
fn idle_time(network: &Network, store: &SimulatedStore) -> Option<Duration> {
    let mut nodes = network.settled_parts()?.concat();
    if has_clock_skew(&nodes) {
        return None;
    }

    nodes.retain(|node| Store::of(node).is_ok());
    let database = store.database();
    // The rows of another store are unknown. A lease without a node of this cluster has to expire,
    // or its node watches the leases of this cluster.
    let has_own_store = |node: &LocalNode| node.extension::<OwnStore>().is_some();
    let is_all_known = nodes.iter().all(has_own_store) && nodes.len() == database.lease_count();
    if !is_all_known || network.has_cuts() || database.has_faults() {
        return None;
    }

    let clocks = nodes.iter().map(LocalNode::wall_clock);
    let latest = clocks.chain(store.clock.get().map(WallClock::now)).max();
    if let Some(now) = latest
        && let Some(due) = database.next_due()
    {
        Some(due.to_duration().saturating_sub(now).min(FOREVER))
    } else {
        Some(FOREVER)
    }
}

fn has_clock_skew(nodes: &[LocalNode]) -> bool {
    let clocks = || nodes.iter().map(LocalNode::wall_clock);
    clocks().max() > clocks().min().map(|earliest| earliest + SKEW_MAX)
}
