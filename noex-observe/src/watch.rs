//! The periodic work of the observer: takes measurements, and reports problems.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use noex_core::id::EncodedKey;
use noex_core::inspect::{ProcessSummary, Status};
use noex_core::{CallError, EventKind, LocalNode, Pid, report, task};
use noex_durable::Store;
use noex_gen_server::call_stats;
use noex_gen_server::versions::{Catalog, CatalogEntry};
use noex_placement::share_of;
use noex_supervisor::parts::{PoolBacklog, pool_backlogs};
use tokio::time::{Instant, sleep, timeout};

use crate::backlog;
use crate::dashboard::Census;
use crate::failures::{Category, Kind};
use crate::processes::{self, names_of, unblock};
use crate::state::{ServerTotals, ServerType, State};
use crate::trouble::{CallCounts, History, Reading, ReportLimiter};
use crate::work::Work;

const INTERVAL: Duration = Duration::from_secs(1);

/// The pause between two scans is at least this time multiplied by the number of processes. This
/// limits scanning to about 1 % of one core.
const PAUSE_PER_PROCESS: Duration = Duration::from_micros(20);

/// The runtime is overloaded if a new task has not run after this time.
pub(crate) const OVERLOAD_DELAY: Duration = Duration::from_millis(500);

/// The store is stalled if it has not answered for this long. That shows before a handler that waits
/// for it counts as slow, and long before a silent store counts as unavailable.
const STORE_DELAY: Duration = Duration::from_secs(1);

const ROUND_TRIP_INTERVAL: Duration = Duration::from_secs(5);

pub(crate) async fn run(state: Arc<State>) {
    tokio::join!(
        watch_processes(&state),
        watch_calls(&state.node),
        watch_runtime(&state),
        probe_threads(&state),
        measure_round_trips(&state),
        backlog::watch(&state),
    );
}

async fn watch_processes(state: &State) {
    let mut scanner = Scanner::default();
    let mut pause = Duration::ZERO;
    loop {
        let counted = scanner.work.messages;
        scanner.work = Work::finished(state);
        scanner.is_store_stalled = is_store_stalled(state);
        scanner = unblock(&state.node, move |node| scanner.scan(node, pause)).await;
        // A process that ends during a scan is missing until the next one.
        scanner.work.messages = scanner.work.messages.max(counted);
        *state.work.lock() = scanner.work;
        for (server, key) in scanner.hanging.drain(..) {
            let key = key.as_ref().map(|key| &*key.0);
            let category = Category::new(Kind::Hang, &server);
            state.ended.log.lock().add_one(category, key);
        }
        for (server, key, calls) in scanner.missed_calls.drain(..) {
            let key = key.as_ref().map(|key| &*key.0);
            state.ended.log.lock().add_missed_calls(&server, key, calls);
        }
        state.servers.lock().clone_from(&scanner.totals);
        state.census.send_replace(Arc::clone(&scanner.census));
        pause = INTERVAL.max(pause_after(state.node.process_count()));
        sleep(pause).await;
    }
}

fn is_store_stalled(state: &State) -> bool {
    // A handler that blocks the runtime also holds up the store's answers, and is the real cause.
    let is_running = *state.runtime_delay.lock() < OVERLOAD_DELAY;
    is_running && Store::of(&state.node).is_ok_and(|store| store.is_stalled(STORE_DELAY))
}

/// Returns how long to pause after reading `items` processes or names, to limit the CPU load.
pub(crate) fn pause_after(items: usize) -> Duration {
    PAUSE_PER_PROCESS.mul_f64(items as f64)
}

#[derive(Default)]
struct Scanner {
    totals: BTreeMap<ServerType, ServerTotals>,
    histories: BTreeMap<Pid, History>,
    limiter: ReportLimiter<ServerType>,
    census: Arc<Census>,
    work: Work,
    is_store_stalled: bool,
    /// The handlers of the program that have hung so far.
    hangs: u64,
    /// The servers whose handlers have hung for another 5 s in this scan.
    hanging: Vec<(ServerType, Option<EncodedKey>)>,
    /// The servers with newly refused or expired calls in this scan, and the number of these calls.
    missed_calls: Vec<(ServerType, Option<EncodedKey>, u64)>,
}

impl Scanner {
    /// Scans all processes. `elapsed` is the time since the previous scan.
    fn scan(mut self, node: &LocalNode, elapsed: Duration) -> Self {
        for totals in self.totals.values_mut() {
            *totals = ServerTotals {
                dropped: totals.dropped,
                ..ServerTotals::default()
            };
        }

        let histories = std::mem::take(&mut self.histories);
        let previous = Arc::clone(&self.census);
        let mut census = previous.next(node.uptime());
        let catalog = Catalog::entries(node);
        let pools = pool_backlogs(node);
        for (pid, pool) in &pools {
            census.add_pool_queue(*pid, pool.len);
            let totals = self.totals.entry(pool.worker.into()).or_default();
            *totals.pool_queued.get_or_insert(0) += pool.len as u64;
        }

        for process in processes::all(node) {
            let ProcessSummary { pid, mailbox, .. } = process;
            // Only servers are checked for slow handlers. Other processes, such as tasks, may run
            // indefinitely without taking a message.
            let is_handling = process.server.is_some() && process.status == Status::Handling;
            // On a node that stops, a supervisor waits for its servers, and a queue for its jobs.
            // These are reported instead.
            let is_waiting = node.is_draining() && process.is_internal;
            let reading = Reading {
                len: mailbox.len,
                capacity: mailbox.capacity,
                dropped: mailbox.dropped,
                refused: mailbox.skipped_calls.refused,
                expired: mailbox.skipped_calls.expired,
                is_same_handler: is_handling && !is_waiting && node.mark_handler(pid),
                lacks_store: self.is_store_stalled && may_need_store(node, &process, &catalog),
            };

            let before = histories.get(&pid).copied().unwrap_or_default();
            let history = before.after(reading, elapsed);
            census.add(&process, history);
            if process.server.is_some() && !process.is_internal {
                self.work.messages += mailbox.handled;
                self.count_delays(node, &process, before, history);
            }

            // One type can run both as an entity and as a plain server.
            if node.has_key(pid) {
                self.work.entity_messages += mailbox.handled;
            }

            self.totals
                .entry(server_type(&process))
                .or_default()
                .processes += 1;
            let server = mailbox_owner(&process, pools.get(&pid));
            let totals = self.totals.entry(server.clone()).or_default();
            totals.queued += mailbox.len as u64;
            totals.queued_max = totals.queued_max.max(mailbox.len as u64);
            totals.high_water = totals.high_water.max(mailbox.high_water as u64);
            totals.full_mailboxes += u64::from(history.is_full());
            totals.slow_handlers += u64::from(history.is_slow());
            totals.overloaded += u64::from(history.is_overloaded());
            totals.dropped += history.dropped.saturating_sub(before.dropped);

            if history != History::default() {
                self.histories.insert(pid, history);
                self.report(node, &process, &server, history);
            }
        }

        self.work.failures += self.hangs;
        self.census = Arc::new(census.finish());
        self
    }

    /// Notes the hangs and the missed calls of a server of the program, for the verdict on canaries.
    fn count_delays(
        &mut self,
        node: &LocalNode,
        process: &ProcessSummary,
        before: History,
        history: History,
    ) {
        let key = || node.key_of(process.pid);
        self.hangs += u64::from(history.begins_to_hang(before));
        if history.hangs_again(before) {
            self.hanging.push((server_type(process), key()));
        }
        let calls = history.missed_calls_since(before);
        // A short stall of the store causes no warning. Ordinary nodes still count these calls,
        // so a canary is not blamed if its own scans missed the same stall.
        let is_excused = || history.was_stalled_since(before) && share_of(node).slots() > Some(0);
        if calls > 0 && !is_excused() {
            self.missed_calls.push((server_type(process), key(), calls));
        }
    }

    fn report(
        &mut self,
        node: &LocalNode,
        process: &ProcessSummary,
        server: &ServerType,
        history: History,
    ) {
        let pid = process.pid;
        let queued = process.mailbox.len;
        let capacity = process.mailbox.capacity;
        let mut is_due = |kind| self.limiter.is_due(kind, server.clone(), now());
        let name = || names_of(node, [pid]).into_values().flatten().next();
        let key = || node.key_of(pid).map(|key| format!("{key:?}"));

        if history.is_slow() && is_due(EventKind::SlowHandler) {
            let name = name();
            let handling = process.last_message;
            let busy_for = history.busy_for;
            let key = key();
            let advice = if process.is_internal {
                "it is a part of noex, and waits for a server that is slow to start, stop or move, \
                 or for the store"
            } else {
                "look for blocking code, or an await that does not end"
            };
            report!(
                warn, node, EventKind::SlowHandler,
                %server, name?, key?, %pid, handling?, ?busy_for, queued,
                "slow handler: the server takes no other message until it returns; {advice}"
            );
        }

        if let Some(refusals) = history.refusals
            && refusals.in_last_scan > 0
            && is_due(EventKind::ServerOverloaded)
        {
            let name = name();
            let key = key();
            report!(
                warn, node, EventKind::ServerOverloaded,
                %server, name?, key?, %pid, refused = refusals.count, queued,
                "server overloaded: it refuses the calls that it can't answer in time; make its \
                 handler faster, divide its work, or send it fewer calls"
            );
        }

        // The mailbox of an overloaded server is long, which needs no further line.
        let is_growing = history.grows_unusually(server) && !history.is_overloaded();
        if history.is_full() && is_due(EventKind::MailboxFull) {
            let name = name();
            let key = key();
            report!(
                warn, node, EventKind::MailboxFull,
                %server, name?, key?, %pid, queued, capacity?,
                "mailbox full: casts are refused and calls wait; the process is slower than its \
                 senders"
            );
        } else if is_growing && is_due(EventKind::MailboxGrowing) {
            let name = name();
            let key = key();
            report!(
                warn, node, EventKind::MailboxGrowing,
                %server, name?, key?, %pid, queued, capacity?,
                "mailbox growing: the process is slower than its senders; memory and delays \
                 grow until the mailbox is full"
            );
        }
    }
}

/// Whether `process` is an entity, a part of noex, or a server that can store its state.
fn may_need_store(node: &LocalNode, process: &ProcessSummary, catalog: &[CatalogEntry]) -> bool {
    let server = server_type(process);
    let is_storable = |entry: &CatalogEntry| entry.server == server && entry.format.is_some();
    node.has_key(process.pid) || process.is_internal || catalog.iter().any(is_storable)
}

/// Returns the server type under which the mailbox of `process` is reported. The queue of a pool
/// that has a capacity counts as a mailbox of the workers.
fn mailbox_owner(process: &ProcessSummary, pool: Option<&PoolBacklog>) -> ServerType {
    match pool {
        Some(pool) if pool.is_mailbox => pool.worker.into(),
        Some(_) | None => server_type(process),
    }
}

fn server_type(process: &ProcessSummary) -> ServerType {
    process
        .server
        .clone()
        .unwrap_or(ServerType::Borrowed("none"))
}

async fn watch_calls(node: &LocalNode) {
    let mut limiter = ReportLimiter::default();
    let mut seen: BTreeMap<_, CallCounts> = BTreeMap::new();

    loop {
        sleep(INTERVAL).await;
        call_stats::restart_sampling();
        for (names @ (server, call), stats) in call_stats::read() {
            let timeouts = stats.errors.get(CallError::Timeout.name());
            let totals = CallCounts {
                calls: stats.calls,
                timeouts: timeouts.copied().unwrap_or(0),
            };
            let kind = EventKind::CallsTimeOut;
            if let Some(timeouts) = seen.entry(names).or_default().check(totals)
                && limiter.is_due(kind, names, now())
            {
                report!(
                    warn, node, kind, %server, %call, timeouts,
                    "calls keep timing out: look for a node that sends no heartbeats, and for a \
                     slow handler, a long mailbox or an unavailable store on the server's node"
                );
            }
        }
    }
}

async fn watch_runtime(state: &State) {
    let mut limiter = ReportLimiter::default();
    loop {
        let began = Instant::now();
        let mut probe = task::spawn(&state.node, async {});
        while timeout(OVERLOAD_DELAY, &mut probe).await.is_err() {
            let waited = began.elapsed();
            *state.runtime_delay.lock() = waited;
            if limiter.is_due(EventKind::RuntimeOverloaded, (), now()) {
                report!(
                    warn,
                    state.node,
                    EventKind::RuntimeOverloaded,
                    ?waited,
                    "runtime overloaded: tasks wait before they run; look for blocking code, or \
                     give the node more CPU"
                );
            }
        }
        *state.runtime_delay.lock() = began.elapsed();
        sleep(INTERVAL).await;
    }
}

/// Keeps probing between health checks, so that the first check already finds a blocked thread.
async fn probe_threads(state: &State) {
    loop {
        state.liveness.check(&state.node, &state.cluster);
        sleep(INTERVAL).await;
    }
}

async fn measure_round_trips(state: &State) {
    loop {
        let calls = state.node.neighbours().into_iter().map(async |peer| {
            let peer = state.node.node_of(peer)?;
            let began = Instant::now();
            state.cluster.node_info(&peer).await.ok()?;
            Some((peer, began.elapsed()))
        });
        let round_trips = join_all(calls).await;
        *state.round_trips.lock() = round_trips.into_iter().flatten().collect();
        sleep(ROUND_TRIP_INTERVAL).await;
    }
}

fn now() -> std::time::Instant {
    Instant::now().into_std()
}

#[cfg(test)]
mod tests {
    use noex_core::process::SpawnOptions;
    use tokio::sync::mpsc;

    use super::*;

    /// Starts a process, and waits until it has handled this many messages.
    async fn handle_messages(node: &LocalNode, key: Option<EncodedKey>, count: usize) {
        let (handled, mut confirmations) = mpsc::channel(1);
        let unstarted = node.create_keyed(SpawnOptions::default(), key);
        let process = Arc::clone(unstarted.process());
        unstarted.start(async |mut receiver| {
            Ok(async move {
                loop {
                    drop(receiver.recv().await);
                    handled.send(()).await.unwrap();
                }
            })
        });
        for number in 0..count {
            process.mailbox().push(number).unwrap();
            confirmations.recv().await.unwrap();
        }
    }

    #[tokio::test]
    async fn entity_messages_are_counted_beside_a_plain_server_of_the_same_type() {
        let node = LocalNode::start("a@h:1".parse().unwrap());
        handle_messages(&node, None, 5).await;
        handle_messages(&node, Some(EncodedKey(vec![1].into())), 3).await;

        let scanner = Scanner::default().scan(&node, Duration::ZERO);
        assert_eq!(scanner.work.entity_messages, 3);
    }
}
