//! Pure: the problems of the whole cluster, including those that no single node can report.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use noex_core::NodeId;
use noex_durable::{Ends, job_function_of};

use super::paths::add_other_paths;
use super::ranking::{add_node_counts, limit, merge_symptoms, rank};
use crate::dashboard::report::Report;
use crate::dashboard::report::briefs::{Brief, Figures};
use crate::dashboard::report::members::{Member, MemberState};
use crate::dashboard::report::problem::{Level, Problem, Subject};
use crate::dashboard::report::time::{MINUTE, Millis};
use crate::dashboard::verdict::releases::{self, Release};

/// If more nodes than this are down (or silent), they are combined into a single problem.
const NAMED_NODES_MAX: usize = 3;

/// How long a down node is shown as a failure. After that it is only a warning, because a node with
/// a different name may have replaced it.
const DOWN_TIME: Millis = 10 * MINUTE;

/// A function fails if this many of its jobs give up in a row. [`Ends`] has as many times.
const STREAK_MIN: u64 = 3;

/// Returns the key figures and the problems of the cluster, as the node `own` has recorded them.
pub(crate) fn summarize_known(own: &NodeId, report: &Report) -> (Figures, Vec<Problem>) {
    let (figures, mut problems, _releases) = summarize(report, |id| {
        if id == own {
            Some(&report.brief)
        } else {
            report.briefs.get(id)
        }
    });
    limit(&mut problems);
    (figures, problems)
}

/// Returns the key figures, the problems and the releases of the whole cluster. `brief_of` returns
/// the summary of a node, if one is known.
pub(crate) fn summarize<'a>(
    Report { members, time, .. }: &Report,
    brief_of: impl Fn(&NodeId) -> Option<&'a Brief>,
) -> (Figures, Vec<Problem>, Vec<Release>) {
    let mut briefs = Vec::new();
    let mut figures = Figures::default();
    let mut problems = of_members(members, *time);
    let mut ends = BTreeMap::<_, Vec<_>>::new();
    for member in members
        .iter()
        .filter(|member| member.state == MemberState::Up)
    {
        if let Some(brief) = brief_of(&member.id) {
            briefs.push((&member.id, brief));
            figures = figures.plus(brief.figures);
            problems.extend_from_slice(&brief.problems);
            for (kind, of_node) in &brief.ends {
                ends.entry(kind).or_default().push((&member.id, of_node));
            }
        } else {
            figures.processes = figures.processes.saturating_add(member.processes);
        }
    }
    for (kind, ends) in ends {
        add_given_up(&mut problems, kind, &ends);
    }
    merge_symptoms(&mut problems);
    add_node_counts(&mut problems);
    let releases = releases::compare(&briefs);
    for release in releases.iter().filter(|release| release.is_worse) {
        problems.push(of_release(release, *time));
    }
    problems.extend(of_uneven_shares(&releases, *time));
    let mut problems = rank(problems.into_iter());
    add_other_paths(&mut problems, &briefs);
    (figures, problems, releases)
}

/// Returns the problem to show for a node that is up, but does not answer requests for its status.
pub(crate) fn of_no_answer(id: &NodeId, since: Millis) -> Problem {
    let title = format!("{} does not answer", id.name());
    let text = "It may be overloaded. Its figures are not up to date.".to_owned();
    Problem {
        since,
        ..Problem::warning(Subject::Node(id.clone()), title, text)
    }
}

/// Returns the problems to show for the nodes that are down or silent.
fn of_members(members: &[Member], now: Millis) -> Vec<Problem> {
    let mut problems = Vec::new();
    for (state, level, word) in [
        (MemberState::Down, Level::Failure, "down"),
        (MemberState::Silent, Level::Warning, "silent"),
    ] {
        let mut nodes: Vec<_> = members
            .iter()
            .filter(|member| member.state == state)
            .collect();
        nodes.sort_by_key(|member| Reverse(member.since));

        let problem = |node: &Member, title, text| Problem {
            since: node.since,
            level: if now < node.since + DOWN_TIME {
                level
            } else {
                Level::Warning
            },
            ..Problem::new(level, Subject::Node(node.id.clone()), title, text)
        };

        if nodes.len() > NAMED_NODES_MAX {
            let text = format!("The latest is {}. {}", nodes[0].name, cause(nodes[0]));
            let title = format!("{} nodes are {word}", nodes.len());
            problems.push(problem(nodes[0], title, text));
        } else {
            for node in nodes {
                let title = format!("{} is {word}", node.name);
                problems.push(problem(node, title, cause(node).to_owned()));
            }
        }
    }
    problems
}

/// Returns the problem of a release that is worse than the ordinary nodes.
fn of_release(release: &Release, now: Millis) -> Problem {
    let program = release.program.as_deref().unwrap_or("An unknown version");
    let title = format!("{program} fails more often than the ordinary nodes");
    let mut sentences = Vec::from_iter(release.findings.iter().map(|finding| finding.text.clone()));
    sentences.push(if release.nodes.is_empty() {
        "None of its nodes is up, so the others have its keys. Kill one that is frozen.".into()
    } else if release.is_reset {
        "It has restarted, which has reset its share to 0%. Set its share to 0% to end this.".into()
    } else {
        let share = release.share;
        format!("To take its {share} of the keys back, set its share to 0%.")
    });
    Problem {
        since: release.failing_since.unwrap_or(now),
        ..Problem::failure(Subject::Release(program.into()), title, sentences.join(" "))
    }
}

/// Warns if two canary nodes run the same version but ask for different shares of the keys.
///
/// The largest share applies. Nodes with a share of 0 % are ignored.
pub(crate) fn of_uneven_shares(releases: &[Release], now: Millis) -> Vec<Problem> {
    let mut shares = BTreeMap::<&str, Vec<String>>::new();
    for release in releases {
        if let Some(program) = &release.program
            && release.share.slots() > Some(0)
        {
            shares
                .entry(program)
                .or_default()
                .push(release.share.to_string());
        }
    }
    shares.retain(|_, shares| shares.len() > 1);

    let mut problems = Vec::new();
    for (program, shares) in shares {
        let title = format!("The nodes of {program} have different shares");
        let text = format!(
            "They have {}, so the version gets the keys of the highest one. Set its share again.",
            shares.join(" and ")
        );
        problems.push(Problem {
            since: now,
            ..Problem::warning(Subject::Release(program.into()), title, text)
        });
    }
    problems
}

/// Adds the number of jobs that gave up to the problems of their function, or adds such a problem.
/// If jobs are rare, no node sees enough of them by itself.
fn add_given_up(problems: &mut Vec<Problem>, kind: &str, nodes: &[(&NodeId, &Ends)]) {
    let mut all = Ends::default();
    for (_, ends) in nodes {
        all.done = all.done.saturating_add(ends.done);
        all.gave_up = all.gave_up.saturating_add(ends.gave_up);
        all.done_at = all.done_at.max(ends.done_at);
    }
    let count = match all.gave_up {
        0 => return,
        1 => "A job has given up in the last hour.".to_owned(),
        count => format!("{count} jobs have given up in the last hour."),
    };
    let subject = Subject::Child(kind.into());
    let mut is_known = false;
    for problem in problems.iter_mut().filter(|known| known.subject == subject) {
        problem.text = format!("{} {count}", problem.text);
        is_known = true;
    }

    let mut failing = nodes.to_vec();
    failing.retain(|(_, ends)| ends.gave_up > 0 && ends.gave_up_at[0] > all.done_at);
    failing.sort_by_key(|(_, ends)| ends.gave_up_at);
    let Some((node, last)) = failing.last().filter(|_| !is_known) else {
        return;
    };
    let mut since = last.streak_since;
    for (_, ends) in &failing {
        let times = ends.gave_up_at.iter();
        all.streak += times.filter(|time| **time > all.done_at).count() as u64;
        since = since.min(ends.streak_since);
    }
    if all.streak >= STREAK_MIN || all.gave_up > all.done {
        let title = format!("Jobs of {} fail", job_function_of(kind).unwrap_or(kind));
        let text = format!("{count} The last error is “{}”.", last.error);
        problems.push(Problem {
            since: since.max(all.done_at).as_millis(),
            node: Some((*node).clone()),
            ..Problem::warning(subject, title, text)
        });
    }
}

fn cause(node: &Member) -> &'static str {
    match node.reason.as_deref() {
        Some("connection_closed") => "Its connections closed: it crashed or was killed.",
        None if node.state == MemberState::Down => "The reason was not recorded.",
        _ => "Its heartbeats stopped: it is frozen, powered off or cut off.",
    }
}
