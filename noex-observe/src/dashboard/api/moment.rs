//! Pure: `Moment`, a snapshot of the cluster, combined from the reports of several nodes.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use noex_core::{NodeId, Share};
use noex_registry::PublishingStats;
use serde::Serialize;
use serde_json::Value;

use super::joined_trees;
use crate::dashboard::problems;
use crate::dashboard::report::branch::Branch;
use crate::dashboard::report::briefs::{Brief, Figures};
use crate::dashboard::report::calls::CallRow;
use crate::dashboard::report::census::Process;
use crate::dashboard::report::events::EventRow;
use crate::dashboard::report::members::{Member, MemberState};
use crate::dashboard::report::placement::{Placement, first_named};
use crate::dashboard::report::problem::{Level, Problem};
use crate::dashboard::report::time::Millis;
use crate::dashboard::report::versions::Versions;
use crate::dashboard::report::{Connection, Report};
use crate::dashboard::verdict::releases::Release;

/// The maximum number of other nodes that are asked for their reports.
const ASKED_MAX: usize = 23;

/// The maximum number of silent nodes whose copies are looked for. Each can cost a request to all
/// nodes that were asked.
const SILENT_MAX: usize = 4;

const EVENTS_MAX: usize = 300;

/// A snapshot of the cluster at one time, with the data that a client needs for one view.
#[derive(Debug, Serialize)]
pub(crate) struct Moment<'a> {
    time: Millis,
    served_by: &'a NodeId,
    figures: Figures,
    problems: Vec<Problem>,
    /// The number of problems that the lists of the nodes and this one have no room for.
    more_problems: usize,
    nodes: Vec<Node<'a>>,
    releases: Vec<Release>,
    placement: Vec<Placement>,
    /// The supervisor in `placement` that has the worst problem, if any has one.
    troubled_placement: Option<String>,
    calls: Vec<CallRow>,
    events: Vec<NodeEvent<'a>>,
    given_up: Vec<&'a Value>,
}

#[derive(Debug, Serialize)]
struct Node<'a> {
    #[serde(flatten)]
    member: &'a Member,
    figures: Option<Figures>,
    versions: Option<&'a Versions>,
    share: Option<Share>,
    /// The level of its worst problem.
    level: Option<Level>,
    /// The nodes that it can't reach, with the name of the cause.
    unreachable: Option<&'a BTreeMap<NodeId, String>>,
    /// The lists from the node's report. `None` if the node was not asked, or did not answer.
    lists: Option<Lists<'a>>,
}

#[derive(Debug, Serialize)]
struct Lists<'a> {
    /// The time of the lists, if they are a neighbour's copy.
    #[serde(skip_serializing_if = "Option::is_none")]
    copied_at: Option<Millis>,
    connections: &'a [Connection],
    processes: &'a [Process],
    tree: Vec<Branch>,
    #[serde(skip_serializing_if = "Option::is_none")]
    publishing: Option<PublishingStats>,
}

#[derive(Debug, Serialize)]
struct NodeEvent<'a> {
    node: &'a NodeId,
    #[serde(flatten)]
    event: &'a EventRow,
}

impl<'a> Moment<'a> {
    /// Combines reports into a snapshot. `own` is the full report of the node that serves the page.
    /// `parts` contains the reports of that node and of others, reduced to what the view needs.
    pub(crate) fn new(
        served_by: &'a NodeId,
        own: &'a Report,
        parts: &'a BTreeMap<NodeId, Report>,
    ) -> Self {
        let brief_of = |id: &NodeId| match parts.get(id) {
            Some(part) => Some(&part.brief),
            None => own.briefs.get(id),
        };

        let (figures, mut problems, releases) = problems::summarize(own, brief_of);
        let mut more_problems = problems::limit(&mut problems);
        for member in own.members.iter() {
            if member.state == MemberState::Up
                && let Some(brief) = brief_of(&member.id)
            {
                more_problems = more_problems.saturating_add(brief.more_problems);
            }
        }

        let trees: Vec<_> = parts.iter().map(|(id, part)| (id, &*part.tree)).collect();
        let mut trees = joined_trees::join(&trees);
        let nodes = own.members.iter().map(|member| {
            let brief = if member.state == MemberState::Up {
                brief_of(&member.id)
            } else {
                None
            };
            let mut level = brief.and_then(|brief| problems::level_of(&brief.problems, &problems));
            let is_cause =
                |release: &Release| release.is_worse && release.nodes.contains(&member.id);
            if releases.iter().any(is_cause) {
                level = Some(Level::Failure);
            }
            Node {
                member,
                figures: brief.map(|brief| brief.figures),
                versions: brief.and_then(|brief| brief.versions.as_ref()),
                share: brief.and_then(|brief| Some(brief.standing?.share)),
                level,
                unreachable: brief.map(|brief| &brief.unreachable),
                lists: parts.get(&member.id).map(|part| Lists {
                    copied_at: part.copied_at,
                    connections: &part.connections,
                    processes: &part.processes,
                    tree: trees.remove(&member.id).unwrap_or_default(),
                    publishing: part.publishing,
                }),
            }
        });
        let nodes = nodes.collect();

        let mut events = Vec::new();
        for (node, part) in parts {
            for event in part.events.iter() {
                events.push(NodeEvent { node, event });
            }
        }
        events.sort_by_key(|row| Reverse(row.event.time));
        events.truncate(EVENTS_MAX);

        let placement = placement(parts.get(served_by).into_iter().chain(parts.values()));
        let troubled = first_named(&placement, &problems::names(&problems));
        Self {
            troubled_placement: troubled.map(|placement| placement.supervisor.clone()),
            time: own.time,
            served_by,
            figures,
            problems,
            more_problems,
            nodes,
            releases,
            placement,
            calls: calls(parts),
            events,
            given_up: parts.values().flat_map(|part| &part.given_up).collect(),
        }
    }
}

/// Chooses the other nodes to ask: the selected one, then notable ones, then neighbours.
pub(crate) fn nodes_to_ask<'a>(
    served_by: &NodeId,
    own: &'a Report,
    selected: Option<&NodeId>,
) -> Vec<&'a NodeId> {
    let up = own
        .members
        .iter()
        .filter(|member| member.state == MemberState::Up);
    let mut ids: Vec<_> = up
        .map(|member| &member.id)
        .filter(|id| *id != served_by)
        .collect();
    ids.sort_by_cached_key(|id| {
        let is_notable = own.briefs.get(*id).map(Brief::is_notable);
        Reverse((Some(*id) == selected, is_notable))
    });
    ids.truncate(ASKED_MAX);
    ids
}

/// Chooses the nodes whose lists a past moment shows, if need be from a copy. A node that has lost
/// its power is silent in the moment before it is down.
pub(crate) fn nodes_to_recall<'a>(
    served_by: &NodeId,
    own: &'a Report,
    selected: Option<&NodeId>,
) -> Vec<&'a Member> {
    let mut members = Vec::from_iter(own.members.iter());
    members.retain(|member| member.state == MemberState::Silent);
    members.sort_by_key(|member| Some(&member.id) != selected);
    members.truncate(SILENT_MAX);

    let asked = nodes_to_ask(served_by, own, selected);
    members.extend(own.members.iter().filter(|it| asked.contains(&&it.id)));
    members
}

/// Merges the placements of several reports. Every node knows the holders of all slots, so these
/// are taken from the first report that has them. A node only knows the sizes of its own slots, so
/// the sizes are combined.
fn placement<'a>(parts: impl Iterator<Item = &'a Report>) -> Vec<Placement> {
    let mut all: Vec<Placement> = Vec::new();
    for placement in parts.flat_map(|part| &*part.placement) {
        let Some(known) = all
            .iter_mut()
            .find(|known| known.supervisor == placement.supervisor)
        else {
            all.push(placement.clone());
            continue;
        };
        for (known, size) in known.sizes.iter_mut().zip(&placement.sizes) {
            *known = (*known).max(*size);
        }
    }
    all
}

fn calls(parts: &BTreeMap<NodeId, Report>) -> Vec<CallRow> {
    let mut all = BTreeMap::new();
    for row in parts.values().flat_map(|part| &*part.calls) {
        all.entry((&row.server, &row.message))
            .and_modify(|sum: &mut CallRow| sum.add(row))
            .or_insert_with(|| row.clone());
    }
    all.into_values().collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use noex_durable::backend::StoredTime;

    use super::*;

    fn id(number: usize) -> NodeId {
        format!("n{number}@h:1").parse().unwrap()
    }

    /// Returns a report of 1,000 nodes. Every tenth node is down, and node 701 has a problem.
    fn report() -> Report {
        let mut members: Vec<_> = (0..1_000)
            .map(|number| Member::up(id(number), 0, 1_000))
            .collect();
        for member in members.iter_mut().step_by(10) {
            member.state = MemberState::Down;
        }
        let brief = Brief {
            problems: vec![problems::example()],
            more_problems: 12,
            ..Brief::default()
        };
        Report {
            members: members.into(),
            briefs: Arc::new([(id(701), brief)].into()),
            ..Report::default()
        }
    }

    #[test]
    fn of_a_thousand_nodes_the_selected_one_and_those_in_trouble_are_asked_first() {
        let report = report();
        let asked = nodes_to_ask(&id(1), &report, Some(&id(999)));
        assert_eq!(asked[..3], [&id(999), &id(701), &id(2)]);
        assert_eq!(asked.len(), ASKED_MAX);
    }

    #[test]
    fn a_moment_counts_the_problems_that_nodes_have_left_out() {
        let more = Moment::new(&id(1), &report(), &BTreeMap::new()).more_problems;
        assert_eq!(more, 12);
    }

    /// Returns the texts of the problems, after jobs have ended on three nodes in turn, one in 30 s.
    fn after_jobs(are_done: &[bool]) -> Vec<String> {
        after_jobs_on(|number| number % 3, are_done)
    }

    fn after_jobs_on(node_of: impl Fn(usize) -> usize, are_done: &[bool]) -> Vec<String> {
        let mut briefs = vec![Brief::default(); 3];
        for (number, is_done) in are_done.iter().enumerate() {
            let kinds = &mut briefs[node_of(number)].ends;
            let ends = kinds.entry("noex.job:order.pay".into()).or_default();
            let now = StoredTime::from_millis(30_000 * (number as u64 + 1));
            if *is_done {
                (ends.done, ends.done_at, ends.streak) = (ends.done + 1, now, 0);
            } else {
                ends.gave_up += 1;
                ends.gave_up_at = [now, ends.gave_up_at[0], ends.gave_up_at[1]];
                if ends.streak == 0 {
                    ends.streak_since = now;
                }
                ends.streak += 1;
            }
        }
        let report = Report {
            members: (0..3).map(|number| Member::up(id(number), 0, 1)).collect(),
            briefs: Arc::new((0..3).map(id).zip(briefs).collect()),
            ..Report::default()
        };
        let (_, problems) = problems::summarize_known(&id(9), &report);
        let text = |problem| serde_json::to_value(problem).unwrap()["text"].to_string();
        problems.iter().map(text).collect()
    }

    #[test]
    fn rare_jobs_that_give_up_on_several_nodes_are_one_problem_until_one_is_done() {
        assert!(after_jobs(&[false])[0].contains("A job has given up"));
        for count in 3..=15 {
            let mut jobs = [vec![true; 50], vec![false; count]].concat();
            let [text] = &after_jobs(&jobs)[..] else {
                panic!("{count}")
            };
            assert!(
                text.contains(&format!("{count} jobs have given up")),
                "{text}"
            );
            jobs.push(true);
            assert_eq!(after_jobs(&jobs), [""; 0]);
        }
    }

    #[test]
    fn a_success_on_another_node_ends_a_streak() {
        let jobs = [false, true, true, false, true, true, false];
        assert_eq!(after_jobs(&jobs), [""; 0]);
    }

    #[test]
    fn a_streak_begins_again_after_a_success_on_another_node() {
        for (count, problems) in [(2, 0), (3, 1)] {
            let jobs = [vec![false], vec![true; 9], vec![false; count]].concat();
            let node_of = |number: usize| usize::from(jobs[number]);
            assert_eq!(after_jobs_on(node_of, &jobs).len(), problems);
        }
    }

    #[test]
    fn a_few_jobs_that_give_up_among_healthy_ones_are_no_problem() {
        let jobs = Vec::from_iter((1..100).map(|number| number % 10 > 0));
        for count in 0..jobs.len() {
            assert_eq!(after_jobs(&jobs[..count]), [""; 0]);
        }
    }

    #[test]
    fn a_hundred_lost_nodes_are_one_problem_and_hide_no_other() {
        let problems = Moment::new(&id(1), &report(), &BTreeMap::new()).problems;
        let titles: Vec<_> = problems.iter().map(|problem| &problem.title).collect();
        assert_eq!(titles, ["100 nodes are down", "a is overloaded"]);
    }
}
