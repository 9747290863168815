//! Pure: the rules that hold in every run.
//!
//! - At the end, each child has one copy, all nodes know it, and each node has its share.
//! - A running child is only replaced by a node that could not reach it.
//! - After a partition, the copy on the larger side stays. Between equal sides, the older one
//!   stays.
//! - After the last fault, a child has no copy for at most 8.5 s, and two for at most 3 s.

use std::time::Duration;

use crate::history::{CHILDREN, Copy, Part, RunHistory, Span};
use crate::plan::millis;

/// How long a child may have no copy. This covers the failure detection, and the turns of the next
/// nodes in case those that should claim the child first are lost too.
const ABSENCE_MAX: Duration = millis(8_500);

/// How long a child may have two copies in one part. The nodes need this time to find each other
/// and to compare their claims.
const DUPLICATES_MAX: Duration = millis(3_000);

/// Two nodes can start the same child within this time, because neither knows of the other's claim.
const RACE_MAX: Duration = millis(100);

/// A copy of this age may lose against one of a smaller part, because the nodes may not have
/// detected the partition yet.
const YOUNG: Duration = millis(3_000);

/// If a conflict follows more than two faults (a partition and its repair) within this time, there
/// is no single larger part.
const OVERLAP: Duration = millis(30_000);

/// A rule that was broken, and the child that it was broken for.
pub(crate) type Violation = (String, Option<usize>);

/// Returns the first violation of each rule.
pub(crate) fn violations(history: &RunHistory, spans: &[Span]) -> Vec<Violation> {
    let results = [
        each_child_has_one_copy_that_all_nodes_know(history),
        each_node_has_its_share(history),
        no_running_child_is_replaced(history),
        the_copy_in_the_larger_part_survives(history),
        a_child_has_one_copy_again_in_time(history, spans),
    ];
    results.into_iter().filter_map(Result::err).collect()
}

fn each_child_has_one_copy_that_all_nodes_know(history: &RunHistory) -> Result<(), Violation> {
    for child in 0..CHILDREN {
        let running = history
            .copies_of(child)
            .filter(|copy| copy.runs_at(history.end));
        let running: Vec<&Copy> = running.collect();
        let [copy] = running[..] else {
            return Err((format!("{} copies at the end", running.len()), Some(child)));
        };
        let mut holders = history.holders.iter().map(|(site, all)| (site, all[child]));
        if let Some((site, holder)) = holders.find(|(_, holder)| *holder != Some(copy.pid)) {
            let text = format!("at the end, {site} takes {holder:?} for the holder");
            return Err((text, Some(child)));
        }
    }
    Ok(())
}

fn each_node_has_its_share(history: &RunHistory) -> Result<(), Violation> {
    let share = CHILDREN / history.holders.len();
    for site in history.holders.keys() {
        let running = history
            .copies
            .iter()
            .filter(|copy| copy.runs_at(history.end));
        let count = running.filter(|copy| copy.site == *site).count();
        if count < share {
            let text = format!("at the end, {site} has {count} children instead of {share}");
            return Err((text, None));
        }
    }
    Ok(())
}

/// A child stays where it is while its node lives. It only moves by a handover, or because another
/// copy was started by a node that could not reach it.
fn no_running_child_is_replaced(history: &RunHistory) -> Result<(), Violation> {
    for (loser, winner) in history.conflicts() {
        let is_late = winner.started > loser.started + RACE_MAX;
        let is_up = winner.up.iter().any(|node| node.name() == loser.site);
        let is_near = !are_apart(history.parts_at(winner.started), loser, winner);
        if is_late && is_up && is_near && !history.is_handed_over(winner) {
            let text = format!("{} needlessly replaced {}", winner.site, loser.site);
            return Err((text, Some(loser.child)));
        }
    }
    Ok(())
}

/// When two parts are connected again, the copy in the larger one survives. If they have the same
/// size, the older copy survives. A frozen node is a part of size 0.
fn the_copy_in_the_larger_part_survives(history: &RunHistory) -> Result<(), Violation> {
    for (loser, winner) in history.conflicts() {
        let recent = loser.ended.saturating_sub(OVERLAP)..=loser.ended;
        if loser.ended - loser.started < YOUNG || history.faults.range(recent.clone()).count() > 2 {
            continue;
        }
        let mut earlier = history.parts.range(recent).rev().map(|(_, parts)| parts);
        let Some(parts) = earlier.find(|parts| are_apart(parts, loser, winner)) else {
            continue;
        };
        let size = |copy: &Copy| {
            let part = parts.iter().find(|part| part.contains(copy.site));
            part.map_or(0, Part::len)
        };
        if (size(loser), winner.started) > (size(winner), loser.started) {
            let text = format!("{} lost to {} after {parts:?}", loser.site, winner.site);
            return Err((text, Some(loser.child)));
        }
    }
    Ok(())
}

/// Each fault restarts the time that the nodes have.
fn a_child_has_one_copy_again_in_time(
    history: &RunHistory,
    spans: &[Span],
) -> Result<(), Violation> {
    for span in spans {
        let faults = history.faults.range(span.since..span.until).copied();
        let times: Vec<Duration> = faults.chain([span.until]).collect();
        let limit = if span.is_absent {
            ABSENCE_MAX
        } else {
            DUPLICATES_MAX
        };
        let mut periods = [&span.since].into_iter().chain(&times).zip(&times);
        if periods.any(|(since, until)| *until - *since > limit) {
            return Err((format!("too long: {span:?}"), Some(span.child)));
        }
    }
    Ok(())
}

fn are_apart(parts: &[Part], one: &Copy, other: &Copy) -> bool {
    let has_both = |part: &Part| part.contains(one.site) && part.contains(other.site);
    !parts.iter().any(has_both)
}
