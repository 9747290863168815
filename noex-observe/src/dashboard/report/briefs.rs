//! Pure: `Brief`, the key figures and problems that a node sends to its neighbours.
//!
//! The neighbours record a node's brief, so it is still available after that node has crashed. They
//! forward briefs that contain problems, so that each node of a large cluster knows which nodes
//! have problems.

use std::collections::BTreeMap;

use noex_core::{NodeId, Share};
use noex_durable::Ends;
use serde::{Deserialize, Serialize};

use super::problem::Problem;
use super::standing::{Loss, Standing};
use super::time::Millis;
use super::versions::Versions;
use crate::failures::{Category, Tally};

/// The maximum number of times that a brief is forwarded. Without this limit, resolved problems
/// would circulate forever.
const HOPS_MAX: u8 = 4;

/// The maximum number of other nodes' briefs that a node forwards.
const RELAYED_MAX: usize = 8;

pub(crate) type Briefs = BTreeMap<NodeId, Brief>;

/// The summary of a node's report: its key figures, its problems and its versions.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Brief {
    pub(crate) figures: Figures,
    pub(crate) problems: Vec<Problem>,
    /// The number of problems that the list has no room for.
    pub(crate) more_problems: usize,
    /// `None` if the node, or one that has forwarded the brief, runs a release without this field.
    pub(crate) versions: Option<Versions>,
    /// `None` until the first report of the node is known.
    pub(crate) standing: Option<Standing>,
    /// The node's failures by their category. `None` until its first report is known.
    pub(crate) tallies: Option<Vec<(Category, Tally)>>,
    /// What the node remembers of canaries that have gone down.
    pub(crate) losses: Vec<Loss>,
    /// The rates of each kind of jobs that has had a recent end or failure.
    pub(crate) jobs: BTreeMap<String, JobRates>,
    /// How the jobs of each kind have ended in the last hour.
    pub(crate) ends: BTreeMap<String, Ends>,
    /// The first few nodes that are up but that the node can't reach, with the name of the cause.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) unreachable: BTreeMap<NodeId, String>,
    /// Whether a server of the node has a connection.
    pub(crate) has_clients: bool,
    /// Whether the node has a store, and answers requests to read it.
    pub(crate) has_store: bool,
    /// The time of the last report that the node offers to copy. A node without one may not know
    /// the request for a copy.
    pub(crate) offered_at: Option<Millis>,
    /// The number of nodes that have forwarded this brief.
    pub(crate) hops: u8,
}

impl Brief {
    pub(crate) fn program(&self) -> Option<&String> {
        self.versions.as_ref()?.program.as_ref()
    }

    pub(crate) fn share(&self) -> Share {
        self.standing.unwrap_or_default().share
    }

    /// Whether nodes that are not its neighbours need it too.
    pub(crate) fn is_notable(&self) -> bool {
        !self.problems.is_empty() || self.share() != Share::OFF
    }
}

/// The key figures of one node, or of several. Rates are per second.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Figures {
    pub(crate) message_rate: f32,
    pub(crate) call_rate: f32,
    pub(crate) failure_rate: f32,
    pub(crate) p99_ms: f32,
    pub(crate) longest_mailbox: usize,
    pub(crate) processes: u64,
    pub(crate) memory_bytes: u64,
    /// The CPU usage, where 100 is one fully used core.
    pub(crate) cpu_percent: f32,
}

impl Figures {
    /// Adds the figures of two nodes. For the p99 and the longest mailbox, takes the higher value.
    pub(crate) fn plus(self, other: Self) -> Self {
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

/// The jobs that end in a second, those of them that give up, and the attempts that fail.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct JobRates {
    pub(crate) end_rate: f32,
    pub(crate) gave_up_rate: f32,
    pub(crate) failure_rate: f32,
}

/// Returns the briefs that the node `id` sends to a neighbour: its own, and some of the `known`
/// briefs that contain problems or a share.
pub(crate) fn offer(id: &NodeId, own: &Brief, known: &Briefs) -> Briefs {
    let mut notable = Vec::from_iter(known);
    notable.retain(|(_, brief)| brief.is_notable() && brief.hops < HOPS_MAX);
    notable.sort_by_key(|(_, brief)| brief.problems.is_empty());
    let mut offered = Briefs::new();
    for (node, brief) in notable.into_iter().take(RELAYED_MAX) {
        let mut relayed = brief.clone();
        relayed.hops += 1;
        offered.insert(node.clone(), relayed);
    }
    offered.insert(id.clone(), own.clone());
    offered
}

/// Merges the briefs that the node `own` has received from its neighbours. If several describe the
/// same node, keeps the one with the fewest hops, which is the newest.
pub(crate) fn merge(own: &NodeId, offers: impl Iterator<Item = Briefs>) -> Briefs {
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
            .map(|node| format!("n{node}@h:1").parse().unwrap())
            .collect();
        let mut own = vec![Brief::default(); ids.len()];
        let mut known = vec![Briefs::new(); ids.len()];
        for (problems, informed) in [(vec![problems::example()], 999), (Vec::new(), 0)] {
            own[7].problems = problems;
            for _round in 0..=HOPS_MAX {
                let offer = |node: usize| offer(&ids[node], &own[node], &known[node]);
                let neighbours = |node: usize| (0..6).map(move |index| (node * 6 + index) % 1_000);
                known = (0..1_000)
                    .map(|node| merge(&ids[node], neighbours(node).map(offer)))
                    .collect();
            }
            let briefs = known.iter().flat_map(Briefs::values);
            assert_eq!(
                briefs.filter(|brief| !brief.problems.is_empty()).count(),
                informed
            );
        }
    }
}
