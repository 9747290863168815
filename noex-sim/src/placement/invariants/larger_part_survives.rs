//! When parts of the cluster are connected again, the copy in the larger part survives. If the
//! parts have the same size, the older copy survives.
//!
//! There are two exceptions. A copy that was started shortly before the parts were connected may be
//! stopped, because the nodes had not yet detected which others were unreachable. And if nodes came
//! or went in the meantime, or if the cluster was cut again at another place, there is no single
//! larger part.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Invariant, Record};
use crate::time::At;

/// The rule does not apply if the losing copy ran for less than this time.
const AGE_MAX: Duration = Duration::from_secs(3);

/// The rule only applies if there are at most two faults (the partition and its repair) from this
/// long before the conflict until the end of the run.
const OVERLAP: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(super) struct LargerPartSurvives;

impl Invariant for LargerPartSurvives {
    fn name(&self) -> &'static str {
        "the copy in the larger part survives"
    }

    fn check(&self, record: &Record<'_>) -> Result<(), (At, String)> {
        for conflict in record.conflicts {
            let loser = &record.copies[conflict.loser];
            let winner = &record.copies[conflict.winner];
            let is_recent = |at: &&At| **at + OVERLAP > conflict.at;
            let faults: BTreeSet<&At> = record.faults.iter().filter(is_recent).collect();
            let is_excepted = conflict.at - loser.started < AGE_MAX
                || faults.len() > 2
                || winner.rivals.contains(&conflict.loser)
                || loser.rivals.contains(&conflict.winner);
            let is_wrong = loser.part_size > winner.part_size
                || (loser.part_size == winner.part_size && loser.started < winner.started);
            if is_wrong && !is_excepted {
                let text = format!(
                    "{} on n{} in a part of {} since {} lost to n{} in a part of {} since {}",
                    loser.item,
                    loser.node,
                    loser.part_size,
                    loser.started,
                    winner.node,
                    winner.part_size,
                    winner.started
                );
                return Err((conflict.at, text));
            }
        }
        Ok(())
    }
}
