//! Reports the messages that nothing takes, and large backlogs. No server can do that: the receiver may
//! not exist, not start, or hang. Each round also reports a clock that was ahead, and
//! corrects its retries.
//!
//! Every 15 s, a round inspects the oldest due rows of the next 32 receivers of each kind.

use std::convert::Infallible;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::{EventKind, report};
use tokio::time::Instant;

use super::rewinding::rewind_at;
use crate::backend::auxiliary::{Message, MessageId, Receiver, ReceiverSlot};
use crate::backend::auxiliary_tables::{Backlog, DueMessage, MessageScan};
use crate::backend::{BackendError, Key, NO_LEASE, StoredTime};
use crate::jobs::{has_queue, job_function_of};
use crate::leases::Lease;
use crate::messages::{FailedCounts, MessageSource, cast_name};
use crate::scans::Scanner;

const INTERVAL: Duration = Duration::from_secs(15);

/// A large backlog takes long to count. The pause after it is this many times as long, up to a limit.
const PAUSE_FACTOR: u32 = 3;
const PAUSE_MAX: Duration = Duration::from_mins(10);

/// A message is reported when it has been next for this long. A take-over is faster.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// How many new receivers of each kind are looked at in a round. The next round goes on after them.
const RECEIVERS_MAX: usize = 32;

/// A backlog that is older than [`WAIT_MAX`] is reported at this length, or if it is that of a
/// [`Crowd`]. It is reported again whenever it has doubled.
const BACKLOG_MAX: u64 = 10_000;

/// A clock that was set back is reported at this interval, until it is less than `SETBACK_MIN` behind.
const SETBACK_INTERVAL: Duration = Duration::from_mins(1);
const SETBACK_MIN: Duration = Duration::from_secs(10);

/// An attempt that is due: the receiver, the row, its `since` and its failures.
type Attempt = (Receiver, MessageId, StoredTime, u32);

struct Patrol<'a> {
    lease: &'a Lease,
    scanner: &'a Scanner,
    /// When each attempt was first seen, or `None` once it is reported.
    seen: SortedMap<Attempt, Option<Instant>>,
    /// Where the scan of each kind goes on.
    positions: SortedMap<Arc<str>, DueMessage>,
    /// The length of each backlog when it was reported.
    backlogs: SortedMap<Arc<str>, u64>,
    /// The length of each backlog in the last round.
    lengths: SortedMap<Arc<str>, u64>,
    setback_reported: Option<Instant>,
}

/// Why many receivers of a kind wait, although nothing is wrong with them.
#[derive(Clone, Copy)]
enum Crowd {
    /// Their backlog is being worked off.
    Shrinking,
    /// This node can't start them as fast as their work falls due.
    WaitingToStart,
}

pub(crate) async fn patrol(lease: &Lease, scanner: &Scanner) -> Infallible {
    let mut patrol = Patrol {
        lease,
        scanner,
        seen: SortedMap::new(),
        positions: SortedMap::new(),
        backlogs: SortedMap::new(),
        lengths: SortedMap::new(),
        setback_reported: None,
    };
    loop {
        patrol.check_clock();
        let began = Instant::now();
        let _repeated_in_the_next_round = lease
            .auxiliary()
            .rewind(rewind_at(StoredTime::ceil(lease.now())))
            .await;
        // A file has to read each row that waits for a trial.
        let rewind_time = began.elapsed();
        lease.node.sleep_or_rest(INTERVAL).await;
        let began = Instant::now();
        if patrol.round().await.is_err() {
            // The store logs its own outages, and they are not the fault of a receiver.
            patrol.seen.retain(|_, since| since.is_none());
            continue;
        }

        let pause = ((began.elapsed() + rewind_time) * PAUSE_FACTOR).min(PAUSE_MAX);
        if pause > INTERVAL {
            lease.node.sleep_or_rest(pause - INTERVAL).await;
        }
    }
}

impl Patrol<'_> {
    async fn round(&mut self) -> Result<(), BackendError> {
        let now = StoredTime::ceil(self.lease.now());
        let is_older = |backlog: &Backlog, age: Duration| {
            let age_of = |since| now.duration_since(since);
            backlog.oldest.is_some_and(|since| age_of(since) >= age)
        };

        let mut found = SortedSet::new();
        let mut crowds = SortedMap::new();
        let lengths = mem::take(&mut self.lengths);
        let reported = mem::take(&mut self.backlogs);
        let backlogs = self.lease.auxiliary().backlog(now).await?;
        FailedCounts::record(&self.lease.node, &backlogs);
        for backlog in backlogs {
            // Jobs wait for their limit, and have time limits of their own.
            if has_queue(&self.lease.node, &backlog.kind) {
                continue;
            }
            self.lengths
                .insert(Arc::clone(&backlog.kind), backlog.waiting);
            if !is_older(&backlog, INTERVAL / 3) {
                continue;
            }

            let last_length = lengths.get(&backlog.kind).copied();
            let crowd = self.crowd_of(&backlog, last_length, now).await?;
            if let Some(crowd) = crowd {
                crowds.insert(Arc::clone(&backlog.kind), crowd);
            }
            if is_older(&backlog, WAIT_MAX) && (backlog.waiting >= BACKLOG_MAX || crowd.is_some()) {
                self.check_length(&backlog, reported.get(&backlog.kind).copied());
            }
            found.extend(self.next_receivers(backlog.kind, now).await?);
        }

        let mut receivers = found.clone();
        for ((receiver, ..), since) in &self.seen {
            if since.is_some() {
                receivers.insert(receiver.clone());
            }
        }

        let mut seen = SortedMap::new();
        for receiver in receivers {
            let Some(row) = self.oldest_row(&receiver, now).await? else {
                continue;
            };
            let attempt = (receiver.clone(), row.id.clone(), row.since, row.failures);
            let mut since = match self.seen.get(&attempt) {
                Some(since) => *since,
                None if found.contains(&receiver) => Some(Instant::now()),
                None => continue,
            };
            let waits_for_its_turn = match crowds.get(&receiver.key.kind) {
                Some(Crowd::Shrinking) => true,
                Some(Crowd::WaitingToStart) => self.lease.server_of(&receiver.key).is_none(),
                None => false,
            };
            if waits_for_its_turn && since.is_some() {
                continue;
            }
            if since.take_if(|since| since.elapsed() >= WAIT_MAX).is_some() {
                self.report_waiting(&receiver.key, &row, now);
            }
            seen.insert(attempt, since);
        }
        self.seen = seen;
        Ok(())
    }

    /// Returns `None` unless many receivers wait for their turn.
    async fn crowd_of(
        &self,
        backlog: &Backlog,
        last_length: Option<u64>,
        now: StoredTime,
    ) -> Result<Option<Crowd>, BackendError> {
        let crowd = if last_length.is_some_and(|last| backlog.waiting < last) {
            Crowd::Shrinking
        } else if self.scanner.is_behind(&backlog.kind) {
            Crowd::WaitingToStart
        } else {
            return Ok(None);
        };
        let page = self.scan(&backlog.kind, None, now).await?;
        Ok(if page.len() == RECEIVERS_MAX {
            Some(crowd)
        } else {
            None
        })
    }

    async fn scan(
        &self,
        kind: &Arc<str>,
        after: Option<DueMessage>,
        now: StoredTime,
    ) -> Result<Vec<DueMessage>, BackendError> {
        let scan = MessageScan {
            kind: Arc::clone(kind),
            slots: ReceiverSlot::all().collect(),
            due_by: now,
            after,
            limit: RECEIVERS_MAX,
        };
        self.lease.auxiliary().scan_messages(&scan).await
    }

    /// Returns the next receivers of this `kind` that have a ready row.
    async fn next_receivers(
        &mut self,
        kind: Arc<str>,
        now: StoredTime,
    ) -> Result<Vec<Receiver>, BackendError> {
        let after = self.positions.remove(&kind);
        let page = self.scan(&kind, after, now).await?;
        if let Some(last) = page.get(RECEIVERS_MAX - 1) {
            self.positions.insert(Arc::clone(&kind), last.clone());
        }

        let receivers = page.into_iter().map(|found| Receiver {
            key: Key::new(Arc::clone(&kind), found.key),
            slot: found.slot,
        });
        Ok(receivers.collect())
    }

    async fn oldest_row(
        &self,
        receiver: &Receiver,
        now: StoredTime,
    ) -> Result<Option<Message>, BackendError> {
        let reads = [receiver.clone().into()];
        let pages = self
            .lease
            .auxiliary()
            .messages(NO_LEASE, &reads, now)
            .await?;
        let rows = pages.into_iter().flatten();
        Ok(rows.min_by_key(|row| (row.since, row.id.number)))
    }

    /// Timers are not moved up, because a recurring one would repeat the runs that it made early.
    fn check_clock(&mut self) {
        let setback = self.lease.clock_setback();
        let is_recent = |at: Instant| at.elapsed() < SETBACK_INTERVAL;
        if setback < SETBACK_MIN || self.setback_reported.is_some_and(is_recent) {
            return;
        }
        self.setback_reported = Some(Instant::now());
        let clock = match self.lease.backend().clock() {
            Some(_) => "database",
            None => "node",
        };
        report!(
            warn,
            self.lease.node,
            EventKind::ClockSkew,
            clock,
            ?setback,
            "the clock of the store was set back: timers that were set or have fired before that \
             are silent until it catches up; set them again with `repeat` or `schedule`, and \
             check NTP"
        );
    }

    fn check_length(&mut self, backlog: &Backlog, reported: Option<u64>) {
        let Backlog { kind, waiting, .. } = backlog;
        let reported = reported.filter(|reported| *waiting < 2 * reported);
        self.backlogs
            .insert(Arc::clone(kind), reported.unwrap_or(*waiting));
        if reported.is_none() {
            report!(
                warn, self.lease.node, EventKind::MessageBacklog, %kind, waiting,
                "many durable messages wait: this type has a backlog of messages or timers; after \
                 a burst, it drains by itself; if it keeps growing, the receivers are too slow, or \
                 a failed message holds them back"
            );
        }
    }

    fn report_waiting(&self, receiver: &Key, row: &Message, now: StoredTime) {
        let Key { kind, key } = receiver;
        let from = MessageSource::of(&row.id);
        let cast = cast_name(&row.data);
        let age = Duration::from_secs(now.duration_since(row.since).as_secs());
        if job_function_of(kind).is_some() {
            return report!(
                warn, self.lease.node, EventKind::MessageWaits, %kind, %from, ?age,
                "job not run yet: no node has its function; deploy a program that has it"
            );
        }
        report!(
            warn, self.lease.node, EventKind::MessageWaits, %kind, ?key, %from, cast, ?age,
            "durable message not handled yet: check that its receiver exists and starts, and that \
             no handler of it hangs; you can park or discard the message"
        );
    }
}
