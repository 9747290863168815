//! Pure: `Capacity`, which decides how many durable entities a node runs under its memory limit.
//!
//! Freed memory seldom leaves a process, but is used again. So stopping entities does not lower the
//! measured size, and only its *growth* shows that there are too many.
//!
//! | the memory | the number of places |
//! |---|---|
//! | is far from the limit | is a forecast, which only paces the starts |
//! | is near it, and does not grow | stays, and rises in steps while places are short |
//! | grows beyond seven eighths of it | falls, and falls steeply beyond the limit |
//!
//! The growth may be that of other memory. So a minimum of places is kept beside the active entities.
//!
//! Whenever raising the number of places makes the process grow, the growth is permanent, so
//! regular attempts would fill any container. Growth therefore sets a *ceiling*, and the attempts
//! to pass it back off from 10 s to 10 minutes.
//!
//! A burst of entities that are far larger than 4 MiB and than all earlier ones can exceed the
//! limit before it is measured. Near the limit, few entities load at a time, which can slow small
//! entities with a distant store. After hours at its limit, a node only notices that its entities
//! have become smaller when keys wait for busy ones.

use std::time::{Duration, Instant};

use super::pressure::{Level, Pressure};

/// A running entity has one place, and a starting one has this many: it can also have its row, an
/// encoding to compare, and a commit.
const START_PLACES: usize = 4;

/// What a start is assumed to need at least. A stored state has at most 1 MiB.
const START_BYTES: usize = START_PLACES << 20;

/// With fewer places, one entity could not call another one.
const PLACES_MIN: usize = 2 * START_PLACES;

/// How many entities may load at a time, however little memory there is.
const LOADS_MIN: usize = 2;

/// How long the memory must not have grown before each step upwards.
const STEP_INTERVAL: Duration = Duration::from_millis(250);

/// How long the number stays below one at which the memory has grown.
const CEILING_TIME_MIN: Duration = Duration::from_secs(10);
const CEILING_TIME_MAX: Duration = Duration::from_mins(10);

/// The numbers of the active durable entities of a node.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Active {
    /// They have clients, and are never stopped.
    pub(crate) connected: usize,
    /// They have no clients, but plain timers, tasks or streams.
    pub(crate) working: usize,
}

/// Whether more places would have been used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Demand {
    Met,
    /// They would have kept idle entities loaded.
    Short,
    /// Keys wait for them, and no entity has made room.
    Starved,
}

/// The durable entities of a node, by what they do.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Census {
    pub(super) running: usize,
    /// A part of those that run. This count can be older than the others.
    pub(super) active: Active,
    /// They wait for their rows.
    pub(super) loading: usize,
    /// They wait in `init`.
    pub(super) initializing: usize,
    /// They wait for a claim that another node has.
    pub(super) blocked: usize,
    /// They were asked to stop, or wait for their last commits.
    pub(super) leaving: usize,
}

impl Census {
    fn all_active(&self) -> usize {
        self.running
            .min(self.active.connected + self.active.working)
    }

    const fn places(&self) -> usize {
        self.running
            + START_PLACES * (self.loading + self.initializing)
            + self.blocked
            + self.leaving
    }
}

#[derive(Debug)]
pub(super) struct Capacity {
    limit: usize,
    used: usize,
    /// Memory above this mark is growth.
    mark: usize,
    places: usize,
    /// The most entities that have run at a time.
    running_max: usize,
    changed_at: Instant,
    /// Whether `places` has risen since it last fell.
    has_risen: bool,
    ceiling: Option<Ceiling>,
    pressure: Pressure,
    level: Level,
}

/// A number of places slightly below one at which the memory has grown. Each attempt to pass it can
/// enlarge the process permanently, so these attempts back off.
#[derive(Debug, Clone, Copy)]
struct Ceiling {
    places: usize,
    since: Instant,
    time: Duration,
}

impl Ceiling {
    fn applies(&self, now: Instant) -> bool {
        now.duration_since(self.since) < self.time
    }

    const fn is_close_to(&self, places: usize) -> bool {
        places.abs_diff(self.places) <= self.places / 4 + START_PLACES
    }
}

impl Capacity {
    pub(super) fn new(limit: usize, now: Instant) -> Self {
        Self {
            limit,
            used: 0,
            mark: 0,
            places: PLACES_MIN,
            running_max: 0,
            changed_at: now,
            has_risen: true,
            ceiling: None,
            pressure: Pressure::default(),
            level: Level::Low,
        }
    }

    /// Takes a measurement, which must not be older than the `census`. `total` is the memory of the
    /// container or machine.
    pub(super) fn measured(
        &mut self,
        used: usize,
        total: usize,
        census: &Census,
        demand: Demand,
        now: Instant,
    ) {
        if self.used == 0 {
            // A limit can be set while entities run.
            self.places = census.places() + PLACES_MIN;
        }
        self.used = used.max(1);
        self.level = self.pressure.measured(used, self.limit, total, now);
        let minimum = self.minimum(census);
        self.running_max = self.running_max.max(census.running);
        self.mark = self.mark.min(used + self.slack()).max(self.target());

        if !self.is_near() {
            self.places = self.forecast(census);
            self.changed_at = now;
            self.has_risen = true;
            self.ceiling = None;
        } else if self.is_growth(used) {
            self.lower(census, now);
        } else if demand != Demand::Met && now >= self.changed_at + STEP_INTERVAL {
            self.raise(census, demand, now);
        }
        self.places = self.places.max(minimum);
    }

    /// Records that an active entity was asked to stop.
    pub(super) const fn stopped_active(&mut self, now: Instant) {
        self.pressure.stopped_active(now);
    }

    /// Returns `true` if this measurement would lower the number of places.
    pub(super) const fn is_growth(&self, used: usize) -> bool {
        used > self.mark + self.limit / 256
    }

    pub(super) const fn limit(&self) -> usize {
        self.limit
    }

    pub(super) const fn places(&self) -> usize {
        self.places
    }

    /// Returns `true` if idle entities are stopped to make room.
    pub(super) const fn is_near(&self) -> bool {
        self.used + self.slack() >= self.target()
    }

    /// Returns how many entities may start now.
    pub(super) fn starts(&self, census: &Census) -> usize {
        let free = self.places.saturating_sub(census.places());
        self.further_loads(census).min(free / START_PLACES)
    }

    /// Returns how many idle entities must stop, while this many keys are `waiting`. There is
    /// always room for one start, so that a single new key does not wait.
    pub(super) fn stops(&self, census: &Census, waiting: usize) -> usize {
        if !self.is_near() {
            return 0;
        }
        let starts = waiting.min(self.further_loads(census)).max(1);
        (census.places() - census.leaving + START_PLACES * starts).saturating_sub(self.places)
    }

    /// Returns how many of the [`stops`](Self::stops) may be those of active entities. These only
    /// stop if they themselves leave no room, and not because other entities are busy.
    pub(super) fn active_stops(&self, census: &Census, waiting: usize, now: Instant) -> usize {
        let starts = match self.level {
            Level::Low => return 0,
            Level::Raised if waiting == 0 => return 0,
            Level::High | Level::Critical if self.pressure.is_stopping(now) => self.loads_max(),
            Level::Raised | Level::High | Level::Critical => 1,
        };
        (census.all_active() + START_PLACES * starts).saturating_sub(self.places)
    }

    /// Returns how many entities may load at a time. The memory of a load is not measured until it
    /// is too late, so all of them must fit below the limit, or into a sixteenth of it.
    pub(super) fn loads_max(&self) -> usize {
        self.loads_within(self.limit.saturating_sub(self.used).max(self.limit / 16))
    }

    /// Blocked starts will load together, but must not keep all others from starting.
    fn further_loads(&self, census: &Census) -> usize {
        let loads = self.loads_max().saturating_sub(census.blocked);
        let loads = loads.max(self.loads_within(self.limit / 16));
        loads.saturating_sub(census.loading)
    }

    fn loads_within(&self, bytes: usize) -> usize {
        let each = START_BYTES.max(self.used / (self.running_max + 1));
        (bytes / each).max(LOADS_MIN)
    }

    /// Returns the places that would fill the memory, if new entities are like those that run.
    fn forecast(&self, census: &Census) -> usize {
        census.running + census.blocked + self.places_up_to(self.target(), census).max(PLACES_MIN)
    }

    /// Returns how many further entities would take the process to this `size`.
    fn places_up_to(&self, size: usize, census: &Census) -> usize {
        let each = (self.used / census.running.max(1)).clamp(1, START_BYTES / START_PLACES);
        size.saturating_sub(self.used) / each
    }

    /// Returns the number below which the places don't fall.
    fn minimum(&self, census: &Census) -> usize {
        let kept = match self.level {
            Level::Low | Level::Raised => census.all_active(),
            Level::High => census.active.connected.min(census.running),
            Level::Critical => 0,
        };
        if self.used > self.limit {
            // Each new active entity would otherwise add a place for the next one.
            self.places.min(kept + PLACES_MIN)
        } else {
            kept + PLACES_MIN
        }
    }

    fn lower(&mut self, census: &Census, now: Instant) {
        let places = self.places.min(census.places());
        if self.has_risen {
            self.set_ceiling(places - places / 16, now);
        }

        // The number halves for each 16 % of growth below the limit, and for each 1 % above it. So
        // it is soon right even if the new entities are a thousand times larger than the old ones.
        let below = self.used.min(self.limit).saturating_sub(self.mark);
        let above = self.used - self.mark - below;
        let halvings = (below as f64 / 16.0 + above as f64) * 100.0 / self.limit as f64;
        self.places = (places as f64 / halvings.exp2()) as usize;
        self.mark = self.used;
        self.changed_at = now;
        self.has_risen = false;
    }

    fn set_ceiling(&mut self, places: usize, now: Instant) {
        let time = match self.ceiling {
            Some(last) if last.is_close_to(places) && last.applies(now) => last.time,
            Some(last) if last.is_close_to(places) => CEILING_TIME_MAX.min(4 * last.time),
            Some(_) | None => CEILING_TIME_MIN,
        };
        self.ceiling = Some(Ceiling {
            places,
            since: now,
            time,
        });
    }

    fn raise(&mut self, census: &Census, demand: Demand, now: Instant) {
        let places = self.places;
        let room = self.places_up_to(self.limit - self.slack(), census);
        // Each failed attempt takes some of the margin, so the attempts end before that does.
        let is_spent = self.used + 2 * self.slack() > self.limit;
        self.places = match self.ceiling {
            // No backoff keeps a key waiting while there is memory for it.
            _ if demand == Demand::Starved && room > 0 && self.level < Level::Critical => {
                places.max(census.running) + room
            }
            Some(ceiling) if places < ceiling.places => ceiling.places.min(places + places / 8),
            Some(ceiling) if ceiling.applies(now) => return,
            Some(ceiling)
                if ceiling.time == CEILING_TIME_MAX && is_spent && ceiling.is_close_to(places) =>
            {
                return;
            }
            Some(ceiling) if ceiling.is_close_to(places) => places + places.div_ceil(256),
            Some(_) | None => places + places.div_ceil(32),
        };
        self.changed_at = now;
        self.has_risen = true;
    }

    /// Returns the size at which the process is held. The rest is for starts and for mistakes.
    const fn target(&self) -> usize {
        self.limit / 8 * 7
    }

    /// Returns by how much the size of a process can swing without a change of its entities.
    const fn slack(&self) -> usize {
        self.limit / 32
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::now;

    const KIB: usize = 1 << 10;
    const MIB: usize = 1 << 20;
    const LIMIT: usize = 400 * MIB;
    const CONTAINER: usize = 500 * MIB;

    /// A node under a crawler. Its process never returns memory.
    struct Model {
        capacity: Capacity,
        now: Instant,
        /// The sizes of the running entities, the oldest first.
        running: std::collections::VecDeque<usize>,
        loading: usize,
        heap: usize,
        resident: usize,
        demand: Demand,
    }

    impl Model {
        fn new() -> Self {
            Self {
                capacity: Capacity::new(LIMIT, now()),
                now: now(),
                running: [].into(),
                loading: 0,
                heap: 20 * MIB,
                resident: 0,
                demand: Demand::Met,
            }
        }

        /// Starts as many entities of this `size` as possible, in rounds that take `step`.
        fn crawl(&mut self, size: usize, rounds: usize, step: Duration) {
            for _ in 0..rounds {
                self.now += step;
                self.resident = self.resident.max(self.heap + 2 * size * self.loading);
                for _ in 0..std::mem::take(&mut self.loading) {
                    self.running.push_back(size);
                    self.heap += size;
                }

                let mut census = Census {
                    running: self.running.len(),
                    ..Census::default()
                };
                self.capacity
                    .measured(self.resident, CONTAINER, &census, self.demand, self.now);
                self.loading = self.capacity.starts(&census);
                census.loading = self.loading;
                let stops = self.capacity.stops(&census, usize::MAX);
                self.demand = if stops > 0 {
                    Demand::Short
                } else {
                    Demand::Met
                };
                for _ in 0..stops {
                    self.heap -= self.running.pop_front().unwrap_or(0);
                }
            }
        }
    }

    const TICK: Duration = Duration::from_millis(20);

    #[test]
    fn contract_c93_entities_of_any_size_fill_the_memory_up_to_the_limit() {
        for size in [16 * KIB, 200 * KIB, MIB, 4 * MIB] {
            let mut model = Model::new();
            model.crawl(size, 3_000, TICK);
            assert!(model.resident <= LIMIT + LIMIT / 20, "{size}");
            assert!(model.running.len() * size > LIMIT / 2, "{size}");
        }
    }

    #[test]
    fn the_attempts_to_rise_do_not_fill_the_container_within_a_year() {
        let mut model = Model::new();
        model.crawl(MIB, 10_000, TICK);
        model.crawl(MIB, 100_000, Duration::from_mins(6));
        assert!(model.resident <= LIMIT + LIMIT / 20, "{}", model.resident);
        assert!(model.running.len() > 250, "{}", model.running.len());
    }

    #[test]
    fn large_entities_that_replace_small_ones_do_not_fill_the_container() {
        for rounds in [100, 3_000] {
            let mut model = Model::new();
            model.crawl(4 * KIB, rounds, TICK);
            model.crawl(MIB, 10_000, TICK);
            assert!(model.resident < CONTAINER, "{}", model.resident);
            assert!(model.running.len() > 200, "{}", model.running.len());
        }
    }

    #[test]
    fn the_number_rises_when_small_entities_replace_large_ones() {
        let mut model = Model::new();
        model.crawl(MIB, 1_000, TICK);
        model.crawl(16 * KIB, 10_000, TICK);
        assert!(model.running.len() > 15_000, "{}", model.running.len());
        assert!(model.resident <= LIMIT + LIMIT / 20, "{}", model.resident);
    }

    #[test]
    fn the_number_falls_while_other_memory_grows_and_rises_after_that_is_freed() {
        let mut model = Model::new();
        model.crawl(MIB, 1_000, TICK);
        for _ in 0..300 {
            model.heap += MIB;
            model.crawl(MIB, 1, TICK);
        }
        assert!(model.running.len() < 150, "{}", model.running.len());
        assert!(model.resident < CONTAINER, "{}", model.resident);

        model.heap -= 300 * MIB;
        model.crawl(MIB, 6_000, TICK);
        assert!(model.running.len() > 250, "{}", model.running.len());
    }

    #[test]
    fn a_process_that_begins_above_the_limit_still_runs_small_entities() {
        let mut model = Model::new();
        model.resident = LIMIT + 10 * MIB;
        model.crawl(KIB, 4_000, TICK);
        assert!(model.running.len() > 1_000, "{}", model.running.len());
    }

    #[test]
    fn starts_that_are_in_flight_count_before_they_are_measured() {
        let mut capacity = Capacity::new(LIMIT, now());
        let mut census = Census {
            running: 10_000,
            ..Census::default()
        };
        capacity.measured(200 * MIB, CONTAINER, &census, Demand::Met, now());
        assert_eq!(capacity.starts(&census), 50);
        census.loading = 50;
        assert_eq!(capacity.starts(&census), 0);
        assert_eq!(capacity.stops(&census, 1_000), 0);
        census.blocked = std::mem::take(&mut census.loading);
        assert_eq!(capacity.starts(&census), 6);
    }
}
