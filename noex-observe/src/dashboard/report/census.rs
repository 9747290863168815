//! Pure: `Census`, the summary of a scan of all processes, for the dashboard.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::time::Duration;

use noex_core::Pid;
use noex_core::inspect::{ProcessSummary, Status};
use serde::{Deserialize, Serialize};

use super::names::{Names, short_type};
use super::overload::Overload;
use super::time::{Millis, millis};
use crate::supervisors::Forest;
use crate::trouble::History;

/// How many processes are kept for each sort order: mailbox length, rate, memory and age.
const TOP: usize = 50;

/// How many processes are kept for each kind of trouble.
const TROUBLED_MAX: usize = 8;

/// The result of one scan of all processes of the node.
#[derive(Debug, Default)]
pub(crate) struct Census {
    /// The uptime of the node at the scan. `None` before the first scan.
    uptime: Option<Duration>,
    /// The processes that have ever handled a message, sorted by pid.
    activity: Vec<Activity>,
    pub(crate) top: Top,
    pub(crate) troubled: BTreeMap<Pid, Trouble>,
    /// The number of processes in trouble that `troubled` has no room for.
    pub(crate) more_troubled: usize,
    /// The number of servers that the store holds up. They are not in `troubled` for that.
    pub(crate) waiting_for_store: usize,
    pub(crate) overload: Option<Overload>,
    pub(crate) forest: Forest,
    pub(crate) message_rate: f32,
    pub(crate) longest_mailbox: usize,
    /// The number of messages that wait in each pool's queue, by the pid of the queue.
    pool_queues: BTreeMap<Pid, usize>,
}

#[derive(Debug, Clone, Copy)]
struct Activity {
    serial: u64,
    /// The low 32 bits of the number of handled messages. They are enough to compute the difference
    /// between two scans.
    handled: u32,
    rate: f32,
}

/// What is wrong with a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Trouble {
    Suspended,
    Stuck,
    Full,
    Behind,
}

impl Trouble {
    /// Whether an overload can cause it. The others are causes themselves.
    pub(crate) const fn is_symptom(self) -> bool {
        match self {
            Self::Suspended | Self::Stuck => false,
            Self::Full | Self::Behind => true,
        }
    }
}

/// A process in a list.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Process {
    pub(crate) pid: String,
    pub(crate) name: Option<String>,
    pub(crate) server: Option<String>,
    pub(crate) mailbox: usize,
    pub(crate) capacity: Option<usize>,
    /// If the process is the queue of a pool, the number of messages that wait for a free worker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pool_queue: Option<usize>,
    pub(crate) rate: f32,
    memory: usize,
    age: Millis,
    pub(crate) trouble: Option<Trouble>,
}

impl Census {
    /// Returns a builder for the next census, which computes its rates relative to this one.
    pub(crate) fn next(&self, uptime: Duration) -> CensusBuilder<'_> {
        let frequency = match self.uptime {
            Some(before) if before < uptime => (uptime - before).as_secs_f32().recip(),
            Some(_) | None => 0.0,
        };
        CensusBuilder {
            activity: &self.activity,
            troubled: &self.troubled,
            overload: self.overload.as_ref(),
            frequency,
            census: Self {
                uptime: Some(uptime),
                ..Self::default()
            },
        }
    }

    /// Returns the number of messages per second that a process has handled.
    pub(crate) fn rate(&self, pid: Pid) -> f32 {
        match self
            .activity
            .binary_search_by_key(&pid.serial(), |activity| activity.serial)
        {
            Ok(index) => self.activity[index].rate,
            Err(_) => 0.0,
        }
    }

    /// Returns the length of a process's mailbox, or the whole backlog if it is the queue of a
    /// pool.
    pub(crate) fn waiting(&self, process: &ProcessSummary) -> usize {
        let backlog = self.pool_queues.get(&process.pid);
        backlog.copied().unwrap_or(process.mailbox.len)
    }

    pub(crate) fn describe(&self, process: &ProcessSummary, names: &Names) -> Process {
        Process {
            pid: process.pid.to_string(),
            name: names.of(process.pid),
            server: process.server.as_deref().map(short_type),
            mailbox: process.mailbox.len,
            capacity: process.mailbox.capacity,
            pool_queue: self.pool_queues.get(&process.pid).copied(),
            rate: self.rate(process.pid),
            memory: process.memory,
            age: millis(process.uptime),
            trouble: self.troubled.get(&process.pid).copied(),
        }
    }
}

/// Builds a `Census` while the processes are scanned.
pub(crate) struct CensusBuilder<'a> {
    /// The entries of the previous census for the pids that this scan has not reached yet.
    activity: &'a [Activity],
    troubled: &'a BTreeMap<Pid, Trouble>,
    overload: Option<&'a Overload>,
    /// The reciprocal of the seconds since the previous scan. Converts a message count to a rate.
    frequency: f32,
    census: Census,
}

impl CensusBuilder<'_> {
    /// Records the backlog of a pool's queue. Must be called before the process is added.
    pub(crate) fn add_pool_queue(&mut self, pid: Pid, len: usize) {
        self.census.pool_queues.insert(pid, len);
    }

    /// Adds a process to the census. Processes must be added in pid order.
    pub(crate) fn add(&mut self, process: &ProcessSummary, history: History) {
        let rate = self.count(process.pid.serial(), process.mailbox.handled as u32);
        let trouble = self.trouble(process, history);
        if let Some(trouble) = trouble {
            let listed = self
                .census
                .troubled
                .values()
                .filter(|other| **other == trouble);
            if listed.count() < TROUBLED_MAX {
                self.census.troubled.insert(process.pid, trouble);
            } else if !(trouble.is_symptom() && self.is_overloaded(process, history)) {
                self.census.more_troubled += 1;
            }
        }

        if let Some(refusals) = history.refusals
            && trouble.is_none_or(Trouble::is_symptom)
        {
            let overload = Overload::of(process, refusals, self.frequency);
            match &mut self.census.overload {
                Some(known) => known.add(overload),
                None => self.census.overload = Some(overload),
            }
        }

        let census = &mut self.census;
        census.message_rate += rate;
        census.waiting_for_store += usize::from(history.waits_for_store());
        census.longest_mailbox = census.longest_mailbox.max(process.mailbox.len);
        let waiting = census.waiting(process);
        census.top.add(process, waiting, rate);
        census.forest.add(process);
    }

    pub(crate) fn finish(self) -> Census {
        self.census
    }

    /// Records how many messages a process has handled, and returns its rate.
    fn count(&mut self, serial: u64, handled: u32) -> f32 {
        if handled == 0 {
            return 0.0;
        }
        let passed = self
            .activity
            .iter()
            .take_while(|activity| activity.serial < serial);
        self.activity = &self.activity[passed.count()..];
        let before = match self.activity.first() {
            Some(activity) if activity.serial == serial => activity.handled,
            Some(_) | None => 0,
        };
        // The counter is read while the process updates it, so it can appear to decrease slightly.
        // Count a decrease as zero.
        let new = handled.wrapping_sub(before).cast_signed().max(0);
        let rate = new as f32 * self.frequency;
        self.census.activity.push(Activity {
            serial,
            handled,
            rate,
        });
        rate
    }

    /// Whether the process refuses calls, or is like many others that did in the previous scan.
    fn is_overloaded(&self, process: &ProcessSummary, history: History) -> bool {
        let covers = |overload: &Overload| {
            let server = process.server.as_deref().map(short_type);
            overload.covers(&process.pid.to_string(), server.as_deref())
        };
        history.is_overloaded() || self.overload.is_some_and(covers)
    }

    fn trouble(&self, process: &ProcessSummary, history: History) -> Option<Trouble> {
        let is_still_behind =
            history.is_long() && history.dropped == 0 && self.troubled.contains_key(&process.pid);
        if process.status == Status::Suspended {
            Some(Trouble::Suspended)
        } else if history.is_full() {
            Some(Trouble::Full)
        } else if history.is_slow() {
            Some(Trouble::Stuck)
        } else if history.is_growing() || is_still_behind {
            Some(Trouble::Behind)
        } else {
            None
        }
    }
}

/// The top processes by waiting messages, message rate, memory and age, with one heap for each.
#[derive(Debug, Default)]
pub(crate) struct Top {
    heaps: [BinaryHeap<(Reverse<u64>, Pid)>; 4],
}

impl Top {
    pub(crate) fn add(&mut self, process: &ProcessSummary, waiting: usize, rate: f32) {
        // Positive floats sort in the same order as their bit patterns. The age ranking gives every
        // process the value 0: ties are broken by pid, and pids are in start order.
        let values = [
            waiting as u64,
            rate.to_bits().into(),
            process.memory as u64,
            0,
        ];
        for (heap, value) in self.heaps.iter_mut().zip(values) {
            let entry = (Reverse(value), process.pid);
            if heap.len() < TOP {
                heap.push(entry);
            } else if let Some(mut last) = heap.peek_mut()
                && entry < *last
            {
                *last = entry;
            }
        }
    }

    /// Returns the pids in all four rankings. A pid is repeated if it is in several of them.
    pub(crate) fn pids(&self) -> impl Iterator<Item = Pid> {
        self.heaps.iter().flatten().map(|(_, pid)| *pid)
    }
}

#[cfg(test)]
mod tests {
    use noex_core::LocalNode;
    use noex_core::process::SpawnOptions;

    use super::*;

    #[tokio::test]
    async fn of_a_million_processes_few_are_kept_and_the_busiest_is_one_of_them() {
        let node = LocalNode::start("a@h:1".parse().unwrap());
        let idle = node.spawn::<(), _, _>(SpawnOptions::default(), |_| std::future::pending());
        let mut process = node.process_summary(idle.pid()).unwrap();
        let busy = Pid::new(node.creation(), 777_777);
        let mut census = Census::default();
        for (second, handled) in [(0, 10), (2, 90)] {
            let mut next = census.next(Duration::from_secs(second));
            for serial in 0..1_000_000 {
                process.pid = Pid::new(node.creation(), serial);
                process.mailbox.handled = 99 + handled * u64::from(process.pid == busy);
                next.add(&process, History::default());
            }
            census = next.finish();
        }
        assert_eq!((census.rate(busy), census.message_rate), (40.0, 40.0));
        assert_eq!(census.top.pids().count(), 4 * TOP);
        assert!(census.top.pids().any(|pid| pid == busy));
    }
}
