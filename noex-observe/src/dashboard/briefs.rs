//! Pure: `Brief`, the figures and problems that a node tells its neighbours.
//!
//! The neighbours record it, so it outlives its node. They pass it on if it has problems, so that
//! each node of a large cluster knows which others are in trouble.

use std::collections::BTreeMap;

use noex_core::NodeId;
use serde::{Deserialize, Serialize};

use super::problems::Problem;

/// How often a brief is passed on. This ends the circulation of problems that are over.
const HOPS_MAX: u8 = 4;

/// How many briefs of other nodes a node passes on.
const RELAYED_MAX: usize = 8;

pub(super) type Briefs = BTreeMap<NodeId, Brief>;

/// The summary of a report.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Brief {
    pub(super) figures: Figures,
    pub(super) problems: Vec<Problem>,
    /// The number of nodes that have passed it on.
    pub(super) hops: u8,
}

/// The key figures of one node, or of several. Rates are per second.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Figures {
    pub(super) message_rate: f32,
    pub(super) call_rate: f32,
    pub(super) failure_rate: f32,
    pub(super) p99_ms: f32,
    pub(super) longest_mailbox: usize,
    pub(super) processes: u64,
    pub(super) memory_bytes: u64,
    /// 100 stands for one core.
    pub(super) cpu_percent: f32,
}

impl Figures {
    /// Adds the figures of two nodes. The p99 and the mailbox are those of the worse one.
    pub(super) fn plus(self, other: Self) -> Self {
        Self {
            message_rate: self.message_rate + other.message_rate,
            call_rate: self.call_rate + other.call_rate,
            failure_rate: self.failure_rate + other.failure_rate,
            p99_ms: self.p99_ms.max(other.p99_ms),
            longest_mailbox: self.longest_mailbox.max(other.longest_mailbox),
            processes: self.processes.saturating_add(other.processes),
            memory_bytes: self.memory_bytes.saturating_add(other.memory_bytes),
            cpu_percent: self.cpu_percent + other.cpu_percent,
        }
    }
}

/// Returns what the node `id` tells a neighbour.
pub(super) fn offer(id: &NodeId, own: &Brief, known: &Briefs) -> Briefs {
    let troubled = known
        .iter()
        .filter(|(_, it)| !it.problems.is_empty() && it.hops < HOPS_MAX);
    let relayed = troubled.take(RELAYED_MAX).map(|(id, brief)| {
        (
            id.clone(),
            Brief {
                hops: brief.hops + 1,
                ..brief.clone()
            },
        )
    });
    relayed.chain([(id.clone(), own.clone())]).collect()
}

/// Combines the offers of the neighbours of `own`. The brief with the fewest hops is the newest.
pub(super) fn merge(own: &NodeId, offers: impl Iterator<Item = Briefs>) -> Briefs {
    let mut merged = Briefs::new();
    for (id, brief) in offers.flatten().filter(|(id, _)| id != own) {
        if merged.get(&id).is_none_or(|known| brief.hops < known.hops) {
            merged.insert(id, brief);
        }
    }
    merged
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dashboard::problems;

    #[test]
    fn a_problem_reaches_a_thousand_nodes_and_is_forgotten_when_it_is_over() {
        let ids: Vec<NodeId> = (0..1_000)
            .map(|it| format!("n{it}@h:1").parse().unwrap())
            .collect();
        let mut own = vec![Brief::default(); ids.len()];
        let mut known = vec![Briefs::new(); ids.len()];
        for (problems, informed) in [(vec![problems::example()], 999), (Vec::new(), 0)] {
            own[7].problems = problems;
            for _round in 0..=HOPS_MAX {
                let offer = |it: usize| offer(&ids[it], &own[it], &known[it]);
                let neighbours = |node: usize| (0..6).map(move |it| (node * 6 + it) % 1_000);
                known = (0..1_000)
                    .map(|it| merge(&ids[it], neighbours(it).map(offer)))
                    .collect();
            }
            let briefs = known.iter().flat_map(Briefs::values);
            assert_eq!(
                briefs.filter(|it| !it.problems.is_empty()).count(),
                informed
            );
        }
    }
}
