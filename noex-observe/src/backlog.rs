//! Counts the durable messages in the store from time to time. Metrics and the dashboard only read
//! the latest count, so they never wait for the store, and add no load to it.

use std::collections::BTreeSet;
use std::time::Duration;

use noex_cluster::NodeStatus;
use noex_core::task;
use noex_durable::{Backlog, JobScope, Store, job_function_of};
use noex_gen_server::StoreError;
use tokio::time::{Instant, sleep, timeout};

use crate::state::State;

/// The limits of the pause between two counts.
const PAUSE_MIN: Duration = Duration::from_secs(5);
const PAUSE_MAX: Duration = Duration::from_mins(2);

/// The counts of all nodes together use the store for at most `1 / LOAD_DIVISOR` of the time.
const LOAD_DIVISOR: u32 = 20;

/// How often the observer checks whether its node has opened a store.
const STORE_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) async fn watch(state: &State) {
    let mut latest = Vec::new();
    loop {
        let Ok(store) = Store::of(&state.node) else {
            sleep(STORE_INTERVAL).await;
            continue;
        };
        let began = Instant::now();
        // A connection that this request opens must belong to the runtime of the node.
        // After a panic, the next round counts again.
        let counted = task::spawn(&state.node, async move { count(&store).await }).await;
        // An old count would keep an alert firing after other nodes have seen the backlog end.
        if let Ok(Ok((counted, paused))) = counted {
            latest = with_zeros(counted, &latest);
            *state.backlog.lock() = Some(latest.clone());
            *state.paused.lock() = paused;
        } else {
            *state.backlog.lock() = None;
            state.paused.lock().clear();
        }
        let peers = state
            .cluster
            .nodes()
            .into_iter()
            .filter(|peer| peer.status == NodeStatus::Up)
            .count();
        let pause = pause_after(began.elapsed(), peers + 1);
        let _either_ends_the_pause = timeout(pause, state.backlog_changed.notified()).await;
    }
}

/// Returns the backlog, and the kinds of jobs that are paused. A queue only learns of a pause when a
/// job is due, so while jobs wait for their retries, it would still call the function failing.
async fn count(store: &Store) -> Result<(Vec<Backlog>, BTreeSet<String>), StoreError> {
    let counted = store.backlog().await?;
    let has_retries = |it: &Backlog| it.retried > 0 && job_function_of(&it.kind).is_some();
    let mut paused = BTreeSet::new();
    if counted.iter().any(has_retries) {
        for setting in store.job_settings().await? {
            if setting.is_paused && setting.scope == JobScope::Function {
                paused.insert(setting.kind);
            }
        }
    }
    Ok((counted, paused))
}

fn pause_after(count_time: Duration, nodes: usize) -> Duration {
    let pause = (count_time * LOAD_DIVISOR).mul_f64(nodes as f64);
    pause.clamp(PAUSE_MIN, PAUSE_MAX)
}

/// Adds the kinds that had a backlog `before`, so that their time series go on with zeros.
fn with_zeros(mut counted: Vec<Backlog>, before: &[Backlog]) -> Vec<Backlog> {
    for known in before {
        let mut empty = Backlog::default();
        empty.kind.clone_from(&known.kind);
        counted.push(empty);
    }
    counted.sort_by(|one, other| one.kind.cmp(&other.kind));
    counted.dedup_by(|later, earlier| later.kind == earlier.kind);
    counted
}
