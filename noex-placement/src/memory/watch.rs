//! `Watch`: the task that measures the memory of a node, starts the keys that wait, and stops idle
//! entities.
//!
//! A load counts for as long as it takes, or the loads would pile up while the store is away, and
//! end together. An entity that waits in `init` is no load, so that slow calls there don't keep all
//! other entities from starting. A host that stops first lets its waiting keys start, so that their
//! casts are not dropped.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::mem;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use noex_core::sorted::{SortedMap, sort_by_key};
use noex_core::{EventKind, LocalNode, Pid, report, task};
use noex_durable::backend::{Key, StoredTime};
use noex_durable::{DueWork, Store, WorkStatus};
use noex_gen_server::durable::{IdleEarly, OwnWork};
use parking_lot::Mutex;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::capacity::{Active, Capacity, Census, Demand};
use super::gate::{EntityType, Gate, LineEntry, Start, Waiter};
use super::gauge::{MemoryGauge, SystemGauge};
use super::limit::MemoryLimit;
use super::shortage::{Shortage, Shortages};
use crate::clock::now;

/// The limits of the pause while keys wait. It grows while nothing changes.
const PAUSE_MIN: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(10);

/// The pause while no key waits, with a limit and without one.
const LIMITED_PAUSE: Duration = Duration::from_millis(100);
const UNLIMITED_PAUSE: Duration = Duration::from_secs(1);

/// How long an entity that has declined an early idle stop is not asked again.
const DECLINED_TIME: Duration = Duration::from_secs(10);

/// How long one request for early idle stops is used. Each new one causes a scan of all open calls.
const REQUEST_TIME: Duration = Duration::from_millis(100);

/// A start that has no claim after this time is *blocked*.
const CLAIM_TIME: Duration = Duration::from_millis(250);

/// An entity that takes longer in `init`, or to stop, may hang. It then counts as running.
const CALLBACK_TIME: Duration = Duration::from_secs(1);

/// How long starts are kept for the scans, which try again within 200 ms.
const SCAN_TIME: Duration = Duration::from_millis(300);

/// How long an entry keeps the claim of its slot after the start, so that the entity finds it
/// taken.
const HANDOVER_TIME: Duration = Duration::from_millis(50);

/// How many entities are stopped at most between two measurements.
const STOPS_MAX: usize = 512;

/// The least time between two counts of the active entities, for each entity that they visit.
const COUNT_PAUSE: Duration = Duration::from_micros(5);

/// The memory limit of a node, and what enforces it.
#[derive(Default)]
struct Settings(Mutex<Setting>);

#[derive(Default)]
struct Setting {
    limit: MemoryLimit,
    gauge: Option<Arc<dyn MemoryGauge>>,
    task: Option<JoinHandle<()>>,
}

/// Sets the memory limit of `node`, and begins to watch its memory, even with
/// [`MemoryLimit::OFF`].
pub fn set_memory_limit(node: &LocalNode, limit: MemoryLimit) {
    let settings = node.extension_or_default::<Settings>();
    let mut setting = settings.0.lock();
    setting.limit = limit;

    // The memory of a test's process must not influence its simulated nodes.
    if setting.gauge.is_none() && !task::is_clock_paused() {
        setting.gauge = SystemGauge::new().map(|gauge| Arc::new(gauge) as _);
    }
    let Some(gauge) = setting.gauge.clone() else {
        if limit.is_strict() {
            noex_core::info!(%limit, "memory limit ignored: nothing measures it here");
        }
        return;
    };

    // Entities wait from now on, until the task has measured.
    let gate = Gate::of(node);
    gate.is_limited.store(limit.is_strict(), Ordering::Relaxed);
    gate.changed.notify_one();
    let total = gauge.total();
    if setting.task.is_none() {
        // `watch` has an answer to each panic.
        setting.task = Some(task::spawn(node, watch(node.clone(), gate, gauge)));
    }
    drop(setting);

    if limit.in_bytes(total).is_some_and(|bytes| bytes > total) {
        report!(
            warn, node, EventKind::BadSetting, %limit, total_mib = total >> 20,
            "the memory limit is above the memory of the container or machine: using that instead; \
             set NOEX_MEMORY_LIMIT to 80%"
        );
    }
}

/// Gives a node with durable entities the default limit, unless it has been given one.
pub(crate) fn watch_by_default(node: &LocalNode) {
    let settings = node.extension_or_default::<Settings>();
    let setting = settings.0.lock();
    // The memory of a test's process must not influence its simulated nodes.
    let is_unmeasured = node.is_simulated() && setting.gauge.is_none();
    let is_unset = setting.task.is_none() && setting.limit == MemoryLimit::AUTO;
    drop(setting);
    if is_unset && !is_unmeasured && !node.is_draining() {
        set_memory_limit(node, MemoryLimit::AUTO);
    }
}

/// Returns the memory limit of `node`.
#[must_use]
pub fn memory_limit_of(node: &LocalNode) -> MemoryLimit {
    match node.extension::<Settings>() {
        Some(settings) => settings.0.lock().limit,
        None => MemoryLimit::AUTO,
    }
}

/// Returns the memory limit of `node` in bytes, or `None` if it enforces none.
#[must_use]
pub fn enforced_memory_limit(node: &LocalNode) -> Option<usize> {
    let gauge = node.extension::<Settings>()?.0.lock().gauge.clone()?;
    let total = gauge.total();
    let strict = memory_limit_of(node).in_bytes(total);
    Some(strict.or_else(|| default_limit(node, &*gauge))?.min(total))
}

/// Returns the default limit in bytes, if it applies to `node`.
fn default_limit(node: &LocalNode, gauge: &dyn MemoryGauge) -> Option<usize> {
    if memory_limit_of(node) != MemoryLimit::AUTO || gauge.is_whole_machine() {
        return None;
    }
    Some(MemoryLimit::auto_bytes(gauge.total()))
}

/// Lets `node` use `gauge`. A test calls this before it sets a limit.
pub fn set_memory_gauge(node: &LocalNode, gauge: Arc<dyn MemoryGauge>) {
    node.extension_or_default::<Settings>().0.lock().gauge = Some(gauge);
}

/// Ends the task that watches the memory of `node`, because the node ends.
pub fn stop_watching_memory(node: &LocalNode) {
    if let Some(settings) = node.extension::<Settings>()
        && let Some(task) = &settings.0.lock().task
    {
        task.abort();
        let gate = Gate::of(node);
        gate.is_limited.store(false, Ordering::Relaxed);
        gate.stops_early.store(false, Ordering::Relaxed);
    }
}

/// Runs until its task is aborted, or the node fails. Keys only wait for this task under a strict
/// limit, so it is only vital then.
async fn watch(node: LocalNode, gate: Arc<Gate>, gauge: Arc<dyn MemoryGauge>) {
    let vitals = node.vitals();
    let new = || Watch::new(node.clone(), Arc::clone(&gate), Arc::clone(&gauge));
    while vitals.failure().is_none() {
        let warn = || new().run_without_limit();
        vitals.restarting("memory warning", warn).await;
        vitals.guard("memory limit", new().run_with_limit()).await;
    }
}

struct Watch {
    node: LocalNode,
    gate: Arc<Gate>,
    gauge: Arc<dyn MemoryGauge>,
    /// `None` before the first round with a limit.
    capacity: Option<Capacity>,
    shortages: Shortages,
    used: usize,
    /// The demand of the last round.
    demand: Demand,
    /// Whether the last round has found too few entities that are idle and not active.
    has_lacked_idle: bool,
    active: Active,
    /// When the active entities may be counted again.
    next_count: Instant,
    /// The starts that are in flight, each with the time since which it waits in `init`.
    starts: SortedMap<Pid, (Start, Option<Instant>)>,
    /// The entries of the latest starts, with the times of these.
    entries: VecDeque<(Instant, LineEntry)>,
    /// When the starts that are kept for the scans are given up.
    scans_until: Instant,
    /// For each type, how far it is behind its part of the stops.
    debts: Vec<isize>,
    /// The latest request for early idle stops, with the time at which it was made.
    request: Option<(Instant, IdleEarly)>,
    pause: Duration,
}

impl Watch {
    fn new(node: LocalNode, gate: Arc<Gate>, gauge: Arc<dyn MemoryGauge>) -> Self {
        Self {
            node,
            gate,
            gauge,
            capacity: None,
            shortages: Shortages::default(),
            used: 0,
            demand: Demand::Met,
            has_lacked_idle: false,
            active: Active::default(),
            next_count: now(),
            starts: SortedMap::new(),
            entries: VecDeque::new(),
            scans_until: now(),
            debts: Vec::new(),
            request: None,
            pause: PAUSE_MIN,
        }
    }

    /// Returns when a strict limit is set.
    async fn run_without_limit(mut self) {
        while !memory_limit_of(&self.node).is_strict() {
            self.only_warn();
            let limit = default_limit(&self.node, &*self.gauge);
            self.gate
                .stops_early
                .store(limit.is_some(), Ordering::Relaxed);
            let pause = match limit {
                Some(limit) => self.stop_early(limit),
                None => UNLIMITED_PAUSE,
            };
            if pause > PAUSE_MAX {
                self.wait(pause).await;
            } else {
                // Each further start would end a `wait`.
                sleep(pause).await;
            }
        }
        self.gate.stops_early.store(false, Ordering::Relaxed);
    }

    /// Returns when the limit is removed.
    async fn run_with_limit(mut self) {
        loop {
            let total = self.gauge.total();
            let Some(limit) = memory_limit_of(&self.node).in_bytes(total) else {
                return;
            };
            let pause = self.enforce(limit.min(total), total);
            self.wait(pause).await;
        }
    }

    /// Waits for `pause`, or for less if the gate changes.
    async fn wait(&self, pause: Duration) {
        sleep(PAUSE_MIN).await;
        if pause > PAUSE_MIN {
            tokio::select! {
                biased;
                () = self.gate.changed.notified() => {}
                () = self.node.sleep_or_rest(pause - PAUSE_MIN) => {}
            }
        }
    }

    /// One round without a strict limit.
    fn only_warn(&mut self) {
        // Keys can still wait from the time of a limit.
        self.start_waiting(usize::MAX, now());
        self.entries.clear();

        let total = self.gauge.total();
        self.measure();
        if let Some(shortage) = self.shortages.without_limit(self.used, total, now()) {
            self.report(shortage, total);
        }
    }

    /// One round under the default limit, after [`only_warn`](Self::only_warn) has measured. Returns
    /// the pause before the next one.
    fn stop_early(&mut self, limit: usize) -> Duration {
        let now = now();
        let has_started = self.gate.has_started.swap(false, Ordering::Relaxed);
        let mut state = self.gate.state.lock();
        state.asked_early.retain(|_, at| now < *at + DECLINED_TIME);
        let types = state.types.clone();
        drop(state);

        let mut capacity = match self.capacity.take() {
            Some(capacity) if capacity.limit() == limit => capacity,
            Some(_) | None => Capacity::new(limit, now),
        };
        let mut census = self.take_census(now);
        if capacity.is_growth(self.used) || self.has_lacked_idle {
            self.count_active(census.running, now);
        }
        census.active = self.active;
        capacity.measured(self.used, self.gauge.total(), &census, self.demand, now);

        let stops = capacity.stops(&census, 0).min(STOPS_MAX);
        self.request = self.request.filter(|(at, _)| now < *at + REQUEST_TIME);
        let (_, request) = *self.request.get_or_insert_with(|| (now, IdleEarly::now()));
        let mut stopped = 0;
        while stopped < stops
            && self
                .order_for_stop(&types)
                .iter()
                .any(|entity| entity.stop_early(&self.node, request))
        {
            stopped += 1;
        }
        self.has_lacked_idle = stopped < stops;
        self.demand = if stops == 0 {
            Demand::Met
        } else {
            Demand::Short
        };
        let is_near = capacity.is_near();
        self.capacity = Some(capacity);

        // No start waits for this task, so it has to keep up with them.
        if stopped > 0 || (has_started && is_near) {
            PAUSE_MIN
        } else if has_started {
            PAUSE_MAX
        } else if census.running > 0 {
            LIMITED_PAUSE
        } else {
            UNLIMITED_PAUSE
        }
    }

    /// One round with a strict limit. Returns the pause before the next one.
    fn enforce(&mut self, limit: usize, total: usize) -> Duration {
        let now = now();
        let mut capacity = match self.capacity.take() {
            Some(capacity) if capacity.limit() == limit => capacity,
            Some(_) | None => {
                self.report_limit(limit, total);
                Capacity::new(limit, now)
            }
        };
        let mut census = self.take_census(now);
        self.measure();
        if capacity.is_growth(self.used) || self.has_lacked_idle {
            self.count_active(census.running, now);
        }
        census.active = self.active;
        capacity.measured(self.used, total, &census, self.demand, now);
        self.gate.places.store(capacity.places(), Ordering::Relaxed);

        // Entities have gone on starting during the census.
        let mut state = self.gate.state.lock();
        state.free = 0;
        census.loading += state.new_starts.len() + state.scans.kept;
        drop(state);
        let started = self.start_waiting(capacity.starts(&census), now);
        census.loading += started;

        let mut state = self.gate.state.lock();
        let waiting = state.line.ready();
        // While starts are blocked, each key first takes its claim, which a scan can't wait for.
        if waiting == 0 && census.blocked == 0 {
            state.free = capacity.starts(&census);
        }
        state.scans.max = if census.blocked < capacity.loads_max() {
            capacity.loads_max() / 2
        } else {
            0
        };
        let refused = mem::take(&mut state.refused);
        drop(state);

        let stopped = self.make_room(&mut capacity, &census, waiting, now);

        // Far from the limit, calls only expire in the line if the store is slow.
        let refused = if capacity.is_near() { refused } else { 0 };
        if let Some(shortage) = self.shortages.with_limit(self.used > limit, refused, now) {
            self.report(shortage, limit);
        }
        self.capacity = Some(capacity);

        self.pause = if started + stopped > 0 {
            PAUSE_MIN
        } else if waiting > 0 {
            PAUSE_MAX.min(self.pause * 3 / 2)
        } else {
            LIMITED_PAUSE
        };
        self.pause
    }

    fn measure(&mut self) {
        if let Some(used) = self.gauge.used() {
            self.used = used;
        } else if self.gate.is_limited()
            && let Some(shortage) = self.shortages.unmeasured(now())
        {
            self.report(shortage, 0);
        }
    }

    /// Counts the durable entities, and forgets the starts and the ends that are complete.
    fn take_census(&mut self, now: Instant) -> Census {
        let is_old = |(at, _): &mut (Instant, LineEntry)| now >= *at + HANDOVER_TIME;
        while self.entries.pop_front_if(is_old).is_some() {}

        let mut state = self.gate.state.lock();
        for start in state.new_starts.drain(..) {
            self.starts.insert(start.pid, (start, None));
        }
        for pid in state.new_inits.drain(..) {
            if let Some((_, init)) = self.starts.get_mut(&pid) {
                init.get_or_insert(now);
            }
        }
        if now >= self.scans_until {
            state.scans.kept = 0;
        }
        state.stopping.retain(|_, at| now < *at + CALLBACK_TIME);
        let stopping = state.stopping.len();
        let mut ending = mem::take(&mut state.ending);
        let types = state.types.clone();
        drop(state);

        let in_tables: usize = types.iter().map(|entity| entity.running(&self.node)).sum();
        let mut census = self.count_starts(now);
        let starting = census.loading + census.initializing + census.blocked;
        census.running = in_tables.saturating_sub(starting + stopping);

        ending.retain(|pid| self.node.is_alive(*pid));
        census.leaving = stopping + ending.len();
        self.gate.state.lock().ending.append(&mut ending);
        census
    }

    /// Counts the active entities, unless that would take too much of the time.
    fn count_active(&mut self, running: usize, now: Instant) {
        if now < self.next_count {
            return;
        }
        self.next_count = now + COUNT_PAUSE.mul_f64(running as f64) + PAUSE_MIN;
        self.active = Active::default();
        let types = self.gate.state.lock().types.clone();
        for entity in types {
            entity.count_active(&self.node, &mut self.active);
        }
    }

    fn count_starts(&mut self, now: Instant) -> Census {
        let mut census = Census::default();
        let Ok(store) = Store::of(&self.node) else {
            self.starts.clear();
            return census;
        };
        let any_work = DueWork::Alarm(StoredTime::from_millis(0));
        self.starts.retain(|pid, (start, init)| {
            let name = start.entity.name();
            if !self.node.is_alive(*pid)
                || init.is_some_and(|since| now >= since + CALLBACK_TIME)
                || store.status_of(name, &start.key, *pid, any_work) != WorkStatus::Loading
            {
                return false;
            }
            if init.is_some() {
                census.initializing += 1;
            } else if now >= start.since + CLAIM_TIME
                && store.server_of(&Key::new(name, start.key.clone())) != Some(*pid)
            {
                census.blocked += 1;
            } else {
                census.loading += 1;
            }
            true
        });
        census
    }

    /// Gives up to `count` entries of the line their turn. Returns their number.
    fn start_waiting(&mut self, count: usize, now: Instant) -> usize {
        let mut started = 0;
        while started < count {
            let next = self.gate.state.lock().line.pop(now);
            match next {
                Some(Waiter::Key(entity, slot, key)) => {
                    if let Some(entry) = entity.start(&self.node, slot, &key) {
                        self.entries.push_back((now, entry));
                        started += 1;
                    }
                }
                Some(Waiter::Scan) => {
                    let mut state = self.gate.state.lock();
                    state.scans.waiting -= 1;
                    state.scans.kept += 1;
                    self.scans_until = now + SCAN_TIME;
                    started += 1;
                }
                None => break,
            }
        }
        started
    }

    /// Asks idle entities to stop, while this many keys are `waiting`. Returns their number.
    fn make_room(
        &mut self,
        capacity: &mut Capacity,
        census: &Census,
        waiting: usize,
        now: Instant,
    ) -> usize {
        let types = self.gate.state.lock().types.clone();
        let stops = capacity.stops(census, waiting).min(STOPS_MAX);
        let active_max = capacity.active_stops(census, waiting, now);
        let mut stopped = 0;
        let mut active = 0;
        while stopped < stops
            && let Some(scope) = self.stop_one(&types, active < active_max)
        {
            stopped += 1;
            if scope != OwnWork::None {
                active += 1;
                capacity.stopped_active(now);
            }
        }

        self.has_lacked_idle = stopped - active < stops;
        self.demand = if stops == 0 {
            Demand::Met
        } else if waiting > 0 && stopped < stops {
            Demand::Starved
        } else {
            Demand::Short
        };
        stopped
    }

    /// Takes active entities last. Returns the scope in which it has found one.
    fn stop_one(
        &mut self,
        types: &[&'static dyn EntityType],
        may_be_active: bool,
    ) -> Option<OwnWork> {
        let types = self.order_for_stop(types);
        let node = &self.node;
        for scope in OwnWork::ALL {
            if types.iter().any(|entity| entity.stop_idle(node, scope)) {
                return Some(scope);
            }
            if !may_be_active || !types.iter().all(|entity| entity.is_exhausted(node, scope)) {
                break;
            }
        }
        None
    }

    /// Returns the types in the order in which they are asked for the next stop. Each gives up
    /// entities in proportion to its number.
    fn order_for_stop(
        &mut self,
        types: &[&'static dyn EntityType],
    ) -> Vec<&'static dyn EntityType> {
        self.debts.resize(types.len(), 0);
        let mut order = Vec::new();
        let mut total = 0;
        for (index, entity) in types.iter().enumerate() {
            let running = entity.running(&self.node).cast_signed();
            if running > 0 {
                self.debts[index] += running;
                total += running;
                order.push(index);
            }
        }
        sort_by_key(&mut order, |index| Reverse(self.debts[*index]));
        // A type without idle entities also pays, so that it builds up no debt.
        if let Some(first) = order.first() {
            self.debts[*first] -= total;
        }
        order.into_iter().map(|index| types[index]).collect()
    }

    fn report_limit(&self, bytes: usize, total: usize) {
        let limit = memory_limit_of(&self.node);
        let limit_mib = bytes >> 20;
        let total_mib = total >> 20;
        if limit.is_percentage() && self.gauge.is_whole_machine() {
            noex_core::info!(
                %limit, limit_mib, total_mib,
                "memory limit set from the whole machine: no container limit is visible; if there \
                 is one, set NOEX_MEMORY_LIMIT to a size such as 400MiB"
            );
        } else {
            noex_core::info!(%limit, limit_mib, total_mib, "memory limit set");
        }
    }

    /// `available` is the limit, or the total of a node without one.
    fn report(&self, shortage: Shortage, available: usize) {
        let used_mib = self.used >> 20;
        let limit_mib = available >> 20;
        match shortage {
            Shortage::NoLimit => report!(
                warn,
                self.node,
                EventKind::MemoryLow,
                used_mib,
                total_mib = limit_mib,
                "memory is nearly full: the node may be killed; add memory, or set \
                 NOEX_MEMORY_LIMIT=80% to make durable entities wait for room"
            ),
            Shortage::AboveLimit => report!(
                warn,
                self.node,
                EventKind::MemoryLow,
                used_mib,
                limit_mib,
                "memory stays above NOEX_MEMORY_LIMIT: stopping idle durable entities has not \
                 lowered it; look for other memory that grows, or add memory"
            ),
            Shortage::Unmeasured => report!(
                warn,
                self.node,
                EventKind::MemoryLow,
                used_mib,
                "memory can't be measured: NOEX_MEMORY_LIMIT uses the last known size, and may be \
                 exceeded; check that /proc/self/status is readable"
            ),
            Shortage::Refused(count) => report!(
                warn,
                self.node,
                EventKind::MemoryLow,
                count,
                used_mib,
                limit_mib,
                "calls refused: their entities found no room under NOEX_MEMORY_LIMIT in time; add \
                 memory or nodes"
            ),
        }
    }
}
