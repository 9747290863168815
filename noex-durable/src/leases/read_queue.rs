//! Pure: `ReadQueue`, the reads of states that wait for the next request.
//!
//! Reads are sent in their order. While more wait than one request can have, the load of an entity
//! is dropped if all its callers have left. That alone would let each load begin just before its
//! deadline. So once a call has run out of time, the queue is *behind*, and also drops the loads
//! whose calls can't be answered in time.
//!
//! The process then refuses its calls with `Full`, and ends as if it had moved. So the start does
//! not count as failed, and a message that has just arrived is not lost.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use noex_gen_server::durable::Demand;

/// For how long the queue is behind after a call has run out of time, unless it runs empty. Callers
/// that retry at once could otherwise keep it behind for ever, although all would be answered in time.
const BEHIND_TIME: Duration = Duration::from_mins(1);

/// The time that is left for the way of a reply, and for small delays.
const SLACK: Duration = Duration::from_millis(250);

/// How many starts are remembered.
const STARTS_MAX: usize = 16;

#[derive(Debug)]
pub(crate) struct ReadQueue<R> {
    reads: VecDeque<R>,
    behind_until: Option<Instant>,
    /// The times of the last two requests.
    request_times: [Duration; 2],
    /// How long the last entities have needed from their loads to their first replies.
    start_times: VecDeque<Duration>,
}

/// The reads that have left the queue.
#[derive(Debug)]
pub(super) struct NextReads<R> {
    pub(super) sent: Vec<R>,
    /// Each has the latest deadline of the calls that can't be answered.
    pub(super) dropped: Vec<(R, Instant)>,
}

impl<R> Default for ReadQueue<R> {
    fn default() -> Self {
        Self {
            reads: VecDeque::new(),
            behind_until: None,
            request_times: [Duration::ZERO; 2],
            start_times: VecDeque::new(),
        }
    }
}

impl<R> ReadQueue<R> {
    pub(super) fn push(&mut self, read: R) {
        self.reads.push_back(read);
    }

    /// Returns reads that were taken, and not answered, to the front.
    pub(super) fn put_back(&mut self, reads: Vec<R>) {
        for read in reads.into_iter().rev() {
            self.reads.push_front(read);
        }
    }

    /// Takes the next `count_max` reads that are worth sending.
    pub(super) fn take(
        &mut self,
        count_max: usize,
        now: Instant,
        demand_of: impl Fn(&R) -> Demand,
    ) -> NextReads<R> {
        // The shorter time, because one request may have met a stall.
        let request_time = self.request_times[0].min(self.request_times[1]);
        let needed_time = request_time + self.usual_start_time() + SLACK;
        let mut sent = Vec::new();
        let mut dropped = Vec::new();
        while sent.len() < count_max
            && let Some(read) = self.reads.pop_front()
        {
            // A read that takes the place of no other one delays nothing.
            let has_room = sent.len() + self.reads.len() < count_max;
            let demand = if has_room {
                Demand::Always
            } else {
                demand_of(&read)
            };
            match demand {
                Demand::Always => sent.push(read),
                Demand::Cancelled => dropped.push((read, now)),
                Demand::Until(deadline) => {
                    if deadline <= now + request_time {
                        self.handle_late_caller(now);
                    }
                    let is_behind = self.behind_until.is_some_and(|until| now < until);
                    if is_behind && deadline <= now + needed_time {
                        dropped.push((read, now + needed_time));
                    } else {
                        sent.push(read);
                    }
                }
            }
        }

        if self.reads.is_empty() && dropped.is_empty() {
            self.behind_until = None;
        }
        NextReads { sent, dropped }
    }

    /// Records that a call has run out of time while it waited for the store.
    pub(super) fn handle_late_caller(&mut self, now: Instant) {
        if !self.reads.is_empty() {
            self.behind_until = Some(now + BEHIND_TIME);
        }
    }

    /// Records that a request has succeeded after this `time`.
    pub(super) const fn handle_answer(&mut self, time: Duration) {
        self.request_times = [self.request_times[1], time];
    }

    /// Records that an entity has needed this `time` from its load to its first reply.
    pub(super) fn handle_start(&mut self, time: Duration) {
        if self.start_times.len() == STARTS_MAX {
            self.start_times.pop_front();
        }
        self.start_times.push_back(time);
    }

    pub(super) fn queued_count(&self) -> usize {
        self.reads.len()
    }

    /// Returns a time that three quarters of the last starts have kept.
    fn usual_start_time(&self) -> Duration {
        let mut times = [Duration::ZERO; STARTS_MAX];
        for (place, time) in times.iter_mut().zip(&self.start_times) {
            *place = *time;
        }
        times.sort_unstable();
        times[STARTS_MAX * 3 / 4]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes two of these reads, and returns the indexes of the sent ones.
    fn sent(demands: &[Demand], now: Instant) -> Vec<usize> {
        let mut queue = ReadQueue::default();
        (0..demands.len()).for_each(|index| queue.push(index));
        queue.take(2, now, |index| demands[*index]).sent
    }

    #[test]
    fn a_load_with_little_time_is_only_dropped_after_a_call_has_expired() {
        let now = tokio::time::Instant::now().into_std();
        let expired = Demand::Until(now);
        let soon = Demand::Until(now + SLACK);
        let later = Demand::Until(now + 2 * SLACK);
        assert_eq!(sent(&[Demand::Cancelled, soon, soon, later], now), [1, 2]);
        let demands = [expired, soon, Demand::Always, soon, later, later];
        assert_eq!(sent(&demands, now), [2, 4]);
    }

    #[test]
    fn nothing_is_dropped_if_all_reads_fit_into_the_request() {
        let now = tokio::time::Instant::now().into_std();
        assert_eq!(sent(&[Demand::Cancelled, Demand::Until(now)], now), [0, 1]);
    }
}
