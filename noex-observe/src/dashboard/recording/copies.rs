//! Pure: `Copies`, the last reports of the neighbours, which outlive those nodes.
//!
//! A report is copied when `offered_at` in its node's brief changes. It is compressed a second
//! time, because the copy has no members and briefs. A node keeps at most 512 KiB of copies for
//! each of 32 runs of nodes.

use std::collections::{BTreeMap, VecDeque};

use miniz_oxide::inflate::decompress_to_vec_with_limit;
use noex_core::codec::{Bytes, decode_value};
use noex_core::{Creation, NodeId};
use serde::{Deserialize, Serialize};

use crate::dashboard::report::Report;
use crate::dashboard::report::time::{MINUTE, Millis};

/// The maximum number of runs of nodes. The run with the oldest last copy is dropped first.
const RUNS_MAX: usize = 32;

/// The limits for the copies of one run. Thirty copies cover about five minutes.
const COPIES_MAX: usize = 30;
const RUN_SIZE_MAX: usize = 512 << 10;

/// For how long a copy stands for its node, which may have stopped being a neighbour.
const VALID_TIME: Millis = MINUTE;

/// The maximum size of a report after decompression.
const REPORT_SIZE_MAX: usize = 16 << 20;

/// A compressed report, as one node sends it to another.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Packed {
    /// How long ago the report was made. The clocks of two nodes can differ.
    pub(crate) age: Millis,
    pub(crate) data: Bytes,
}

impl Packed {
    /// Returns the report, or `None` if this release can't decode it.
    pub(crate) fn unpack(&self, now: Millis) -> Option<Report> {
        let encoded = decompress_to_vec_with_limit(&self.data, REPORT_SIZE_MAX).ok()?;
        let mut report: Report = decode_value(&encoded).ok()?;
        report.copied_at = Some(now.saturating_sub(self.age));
        Some(report)
    }
}

/// The last reports of this node, of its neighbours, and of former neighbours.
#[derive(Debug, Default)]
pub(crate) struct Copies {
    /// Each run has its own copies, so that a restart does not displace those of the crash.
    runs: BTreeMap<Creation, Run>,
}

#[derive(Debug)]
struct Run {
    node: NodeId,
    /// The oldest first.
    reports: VecDeque<Kept>,
}

#[derive(Debug)]
struct Kept {
    /// When the report was made, by the clock of this node.
    time: Millis,
    data: Bytes,
}

impl Copies {
    pub(crate) fn add(&mut self, node: &NodeId, creation: Creation, packed: Packed, now: Millis) {
        let run = self.runs.entry(creation).or_insert_with(|| Run {
            node: node.clone(),
            reports: VecDeque::new(),
        });
        run.reports.push_back(Kept {
            time: now.saturating_sub(packed.age),
            data: packed.data,
        });
        while run.reports.len() > COPIES_MAX || run.size() > RUN_SIZE_MAX {
            run.reports.pop_front();
        }

        if self.runs.len() > RUNS_MAX {
            let oldest = self.runs.iter().min_by_key(|(_, run)| run.last_time());
            if let Some((&oldest, _)) = oldest {
                self.runs.remove(&oldest);
            }
        }
    }

    /// Returns the report of `node` that was current `age` ago.
    pub(crate) fn find(&self, node: &NodeId, age: Millis, now: Millis) -> Option<Packed> {
        let time = now.saturating_sub(age);
        let runs = self.runs.values().filter(|run| run.node == *node);
        let latest = runs
            .flat_map(|run| &run.reports)
            .filter(|kept| kept.time <= time && time - kept.time < VALID_TIME)
            .max_by_key(|kept| kept.time)?;
        Some(Packed {
            age: now - latest.time,
            data: latest.data.clone(),
        })
    }
}

impl Run {
    fn size(&self) -> usize {
        self.reports.iter().map(|kept| kept.data.len()).sum()
    }

    fn last_time(&self) -> Option<Millis> {
        Some(self.reports.back()?.time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Millis = 100 * MINUTE;

    fn id(name: &str) -> NodeId {
        format!("{name}@h:1").parse().unwrap()
    }

    fn add(copies: &mut Copies, name: &str, run: u64, time: Millis, size: usize) {
        let packed = Packed {
            age: 0,
            data: vec![0; size].into(),
        };
        copies.add(&id(name), Creation::from_bits(run), packed, time);
    }

    /// Returns the time of the copy that is shown for `time`.
    fn shown(copies: &Copies, name: &str, time: Millis) -> Option<Millis> {
        Some(NOW - copies.find(&id(name), NOW - time, NOW)?.age)
    }

    #[test]
    fn a_restart_does_not_displace_the_copies_from_before_the_crash() {
        let mut copies = Copies::default();
        add(&mut copies, "b", 1, 10_000, 1);
        add(&mut copies, "b", 1, 20_000, 1);
        for number in 10..100 {
            add(&mut copies, "b", 2, number * 10_000, 1);
        }
        assert_eq!(shown(&copies, "b", 9_999), None);
        assert_eq!(shown(&copies, "b", 19_999), Some(10_000));
        assert_eq!(shown(&copies, "b", 25_000), Some(20_000));
        assert_eq!(shown(&copies, "b", 20_000 + VALID_TIME), None);
        assert_eq!(shown(&copies, "c", 25_000), None);
    }

    #[test]
    fn the_memory_is_bounded() {
        let mut copies = Copies::default();
        for run in 1..100 {
            for number in 0..10 {
                add(&mut copies, "b", run, run * MINUTE + number, 100 << 10);
            }
        }
        let size: usize = copies.runs.values().map(Run::size).sum();
        assert!(size <= 16 << 20);
        assert_eq!(shown(&copies, "b", 99 * MINUTE + 9), Some(99 * MINUTE + 9));
    }

    #[test]
    fn bytes_that_are_no_report_are_ignored() {
        let packed = Packed {
            age: 0,
            data: vec![7; 9].into(),
        };
        assert!(packed.unpack(NOW).is_none());
    }
}
