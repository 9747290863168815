//! Tests of `ByKey`.

use noex_core::sorted::SortedMap;

use super::*;
use crate::backend::auxiliary::Message;
use crate::jobs::JobRow;
use crate::jobs::rows::Effect;
use crate::jobs::rows::tests::{KEY, job};

const PER: Per = Per {
    name: "tenant",
    limit: None,
    rate: None,
};

/// Stands in for the queue and its store.
struct Rig {
    order: ByKey,
    places: usize,
    rows: SortedMap<RowLane, Message>,
    running: Vec<JobRow>,
    now: StoredTime,
    last_id: u128,
    last_begun: LineKind,
}

impl Rig {
    fn new(per: Per, places: usize) -> Self {
        Self {
            order: ByKey::new(Some(per), KEY, None, false),
            places,
            rows: SortedMap::new(),
            running: Vec::new(),
            now: StoredTime::from_millis(1 << 40),
            last_id: 0,
            last_begun: LineKind::Other,
        }
    }

    /// Stores a new job for each of the `keys`.
    fn add(&mut self, keys: impl IntoIterator<Item = u32>) {
        self.add_failed(keys, 0);
    }

    fn add_failed(&mut self, keys: impl IntoIterator<Item = u32>, failures: u32) {
        for key in keys {
            self.last_id += 1;
            let mut job = job(0);
            job.id = JobId::from_bytes(self.last_id.to_be_bytes());
            job.data.stored = key.to_string().into();
            job.failures = failures;
            job.due = NextAttempt::at(self.now);
            self.put(job.encode());
        }
    }

    fn put(&mut self, row: Message) {
        self.rows.insert(row.id.lane(), row);
    }

    /// Fills the free places, and returns the keys of the jobs that have begun.
    fn fill(&mut self) -> Vec<u32> {
        let before = self.running.len();
        while self.round() {}
        let key = |job: &JobRow| str::from_utf8(&job.data.stored).unwrap().parse().unwrap();
        self.running[before..].iter().map(key).collect()
    }

    /// Lets the last attempt end and the next ones begin, `count` times. Returns their keys.
    fn cycle(&mut self, count: usize) -> Vec<u32> {
        let mut keys = Vec::new();
        for _attempt in 0..count {
            let job = self.running.pop().unwrap();
            self.order
                .handle_notice(OrderNotice::Ended(job.id, kind_of(&job)));
            keys.extend(self.fill());
        }
        keys
    }

    fn read(&self, all: Vec<Sought>) -> Vec<Vec<QueueRow>> {
        let read = |(lanes, limit): Sought| {
            let rows = self.rows.range(lanes).take(limit);
            rows.map(|(_, row)| QueueRow::decode(row.clone())).collect()
        };
        all.into_iter().map(read).collect()
    }

    fn share(&self) -> Share {
        Share {
            taken: self
                .running
                .iter()
                .filter(|job| kind_of(job) == LineKind::Retry)
                .count(),
            places: self.places,
            alternates: false,
            last_begun: self.last_begun,
        }
    }

    /// Returns `true` if another round must follow.
    fn round(&mut self) -> bool {
        let is_new = |row: &&Message| row.id.job_state(row.due) == Some(JobState::Waiting);
        let rows = self.rows.values().filter(is_new).cloned().collect();
        self.order.handle_page(Page::decode(vec![rows]).unwrap());

        let count = self.places - self.running.len();
        let mut has_read = false;
        while let Some(Read::Ranges(ranges)) = self.order.poll_read(count, self.share(), self.now) {
            self.order
                .handle_notice(OrderNotice::Ranges(self.read(ranges)));
            has_read = true;
        }

        while self.running.len() < self.places
            && let Some(row) = self.order.pop(self.share())
        {
            let job = row.open().unwrap();
            self.last_begun = kind_of(&job);
            self.order
                .handle_notice(OrderNotice::Begun(job.id, self.last_begun));
            self.rows.remove(&row.row_id.lane());
            self.running.push(job);
        }

        let mut commit = NextCommit::default();
        self.order.end_round(&mut commit);
        for effect in commit.effects.into_values() {
            if let Effect::Put(row) = effect {
                self.put(row.into());
            }
        }
        let writes = commit.order_writes;
        let has_written = !writes.is_empty();
        for (id, row) in writes.iter().map(Write::encode) {
            match row {
                Some(row) => self.put(row),
                None => drop(self.rows.remove(&id.lane())),
            }
        }
        has_read || has_written
    }
}

fn kind_of(job: &JobRow) -> LineKind {
    LineKind::of(job.due, job.since, job.failures)
}

#[test]
fn a_job_that_can_begin_writes_no_row() {
    let mut rig = Rig::new(PER, 2);
    rig.add([1, 2]);
    assert!(!rig.round());
    assert_eq!(rig.running.len(), 2);
}

#[test]
fn keys_take_turns_and_leave_no_row() {
    let mut rig = Rig::new(PER, 1);
    rig.add([1, 1, 1, 2, 2, 3]);
    assert_eq!(rig.fill(), [1]);
    assert_eq!(rig.cycle(6), [2, 3, 1, 2, 1]);
    assert!(rig.rows.is_empty());
}

#[test]
fn in_a_crowd_the_key_with_the_fewest_attempts_is_next() {
    let mut rig = Rig::new(PER, 4);
    rig.add([1; 9]);
    rig.fill();
    rig.add([2; 3]);
    assert_eq!(rig.cycle(4), [2, 2, 2, 1]);
}

#[test]
fn the_rate_of_a_key_sets_the_time_out() {
    let rate = "1/s".parse().ok();
    let mut rig = Rig::new(Per { rate, ..PER }, 9);
    rig.add([1, 1]);
    assert_eq!(rig.fill(), [1]);

    let next = rig.order.poll_timeout().unwrap();
    assert_eq!(next.duration_since(rig.now).as_secs(), 1);
    rig.now = next;
    assert_eq!(rig.fill(), [1]);
}

#[test]
fn the_next_queue_finds_the_filed_jobs_even_under_another_per() {
    for name in [PER.name, "other"] {
        let mut rig = Rig::new(PER, 0);
        rig.add([1, 1, 2]);
        rig.fill();

        rig.order = ByKey::new(Some(Per { name, ..PER }), KEY, None, true);
        rig.now = rig.now + SKEW;
        rig.places = 3;
        assert_eq!(rig.fill().len(), 3);
        rig.cycle(3);
        assert!(rig.rows.is_empty());
    }
}

#[test]
fn keys_that_leave_memory_keep_their_turn() {
    let mut rig = Rig::new(PER, 0);
    rig.add((0..600).chain(0..600));
    rig.fill();
    assert_eq!(rig.order.keys.len(), IDLE_KEYS_MAX);

    rig.places = 600;
    assert_eq!(rig.fill(), Vec::from_iter(0..600));
}

#[test]
fn new_jobs_pass_the_retries_of_other_keys_even_of_more_than_fit_into_memory() {
    for failing in [9, 600] {
        let mut rig = Rig::new(PER, 4);
        rig.add_failed(1..failing, 1);
        assert_eq!(rig.fill(), [1, 2, 3, 4]);
        rig.add([0; 3]);
        rig.fill();
        assert_eq!(rig.cycle(4), [0, 0, 0, 5]);
    }
}

#[test]
fn a_retry_that_the_new_jobs_of_its_key_pass_keeps_its_turn() {
    let mut rig = Rig::new(PER, 1);
    rig.add_failed([1, 1, 1, 2], 1);
    rig.add([2, 2, 2, 3, 3, 3]);
    assert_eq!(rig.fill(), [1]);
    assert_eq!(rig.cycle(2), [2, 2]);
    assert_eq!(rig.last_begun, LineKind::Retry);
}

#[test]
fn the_audit_removes_only_the_rows_of_ended_jobs_although_no_key_can_run() {
    let mut rig = Rig::new(PER, 0);
    rig.add([1; 300].into_iter().chain(2..20));
    rig.fill();
    // The ticket of this job is on a later page than its head.
    let last = JobId::from_bytes(300_u128.to_be_bytes());
    rig.rows
        .retain(|_, row| row.id.job_id().is_none_or(|id| id == last));

    rig.order = ByKey::new(Some(PER), KEY, None, true);
    rig.fill();
    for rows_left in [4, 0] {
        for _walk in 0..2 {
            rig.now = rig.order.poll_timeout().unwrap();
            rig.fill();
        }
        assert_eq!(rig.rows.len(), rows_left);
        rig.rows.retain(|_, row| !row.id.is_job());
    }
    assert_eq!(rig.order.poll_timeout(), None);
}
