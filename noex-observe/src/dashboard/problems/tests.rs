//! Tests of problems, from the scans of single nodes to what a client gets.

use std::time::Duration;

use noex_cluster::PathFault;
use noex_core::process::SpawnOptions;
use noex_core::{EventKind, LocalNode, NodeId, Pid};
use noex_durable::{Backlog, JobActivity};
use serde_json::{Value, json};

use crate::dashboard::api::moment::Moment;
use crate::dashboard::problems;
use crate::dashboard::report::Report;
use crate::dashboard::report::briefs::Brief;
use crate::dashboard::report::calls::CallRow;
use crate::dashboard::report::census::Census;
use crate::dashboard::report::events::EventRow;
use crate::dashboard::report::members::Member;
use crate::dashboard::report::names::Names;
use crate::dashboard::report::problem::{Level, Problem, Subject};
use crate::trouble::{History, Reading};

fn id(node: usize) -> NodeId {
    format!("n{node}@h:1").parse().unwrap()
}

/// Returns the report of a node after five scans. Each server has a growing mailbox with this
/// capacity, and is given by its type and the calls that it refuses in each scan.
fn serving(servers: &[(&'static str, u64)], capacity: Option<usize>) -> Report {
    let node = LocalNode::start(id(0));
    let idle = node.spawn::<(), _, _>(SpawnOptions::default(), |_| std::future::pending());
    let mut process = node.process_summary(idle.pid()).unwrap();
    let mut histories = vec![History::default(); servers.len()];
    let mut census = Census::default();
    let mut processes = Vec::new();
    for scan in 1..=5 {
        let mut next = census.next(Duration::from_secs(scan));
        processes.clear();
        for (serial, (server, refused)) in servers.iter().enumerate() {
            process.pid = Pid::new(node.creation(), serial as u64 + 1);
            process.server = Some((*server).into());
            process.mailbox.len = 900 + scan as usize;
            let reading = Reading {
                len: process.mailbox.len,
                capacity,
                refused: refused * scan,
                ..Reading::default()
            };
            histories[serial] = histories[serial].after(reading, Duration::from_secs(1));
            next.add(&process, histories[serial]);
            processes.push(process.clone());
        }
        census = next.finish();
    }

    let describe = |process| census.describe(process, &Names::default());
    let mut report = Report {
        processes: processes.iter().map(describe).collect(),
        overload: census.overload.clone(),
        ..Report::default()
    };
    report.brief.more_problems = census.more_troubled;
    report
}

/// Returns the report of a node where half of the calls to each server end with an error.
fn calling(failures: &[(&str, &str)]) -> Report {
    let row = |(server, error): &(&str, &str)| {
        let mut row = CallRow::default();
        row.server = (*server).to_owned();
        row.rate = 200.0;
        row.errors.insert((*error).to_owned(), 100.0);
        row
    };
    Report {
        calls: failures.iter().map(row).collect(),
        ..Report::default()
    }
}

fn reporting(kinds: &[EventKind]) -> Report {
    let row = |kind: &EventKind| EventRow {
        time: 0,
        kind: *kind,
        level: Some(Level::Warning),
        message: "advice".to_owned(),
        fields: [].into(),
    };
    Report {
        events: kinds.iter().map(row).collect(),
        ..Report::default()
    }
}

/// Returns what a client gets if the nodes send these reports.
fn moment(reports: &[Report]) -> Value {
    let briefs = reports.iter().enumerate().map(|(node, report)| {
        let brief = Brief {
            problems: problems::of_node(&id(node), report, Duration::ZERO, false, &[], &[], &[]),
            ..report.brief.clone()
        };
        (id(node), brief)
    });
    let members = (0..reports.len()).map(|node| Member::up(id(node), 0, 1));
    let own = Report {
        members: members.collect(),
        briefs: std::sync::Arc::new(briefs.collect()),
        ..Report::default()
    };
    serde_json::to_value(Moment::new(&id(0), &own, &[].into())).unwrap()
}

fn each(moment: &Value, list: &str, field: &str) -> Value {
    let items = moment[list].as_array().unwrap();
    items.iter().map(|item| item[field].clone()).collect()
}

fn titles(reports: &[Report]) -> Value {
    each(&moment(reports), "problems", "title")
}

#[tokio::test]
async fn contract_c93_an_overloaded_server_and_its_symptoms_on_all_nodes_are_one_problem() {
    let moment = moment(&[
        calling(&[("Till", "full")]),
        serving(&[("shop::Till", 100)], None),
        calling(&[("Till", "timeout")]),
    ]);
    let text = "It has refused 500 calls, now 100 a second, and 905 messages wait.";
    let [problem] = &moment["problems"].as_array().unwrap()[..] else {
        panic!("{moment}")
    };
    assert_eq!(problem["title"], "Till is overloaded");
    assert_eq!(problem["node"], json!(id(1)));
    assert!(problem["text"].as_str().unwrap().starts_with(text));
    assert_eq!(
        each(&moment, "nodes", "level"),
        json!([null, "failure", null])
    );
}

#[tokio::test]
async fn an_overload_is_a_failure_only_if_a_symptom_is_one() {
    let level = |reports: &[Report]| each(&moment(reports), "problems", "level");
    let till = |capacity| serving(&[("Till", 1)], capacity);
    assert_eq!(level(&[till(None)]), json!(["warning"]));
    assert_eq!(level(&[till(Some(1_000))]), json!(["failure"]));
    let caller = calling(&[("Till", "full")]);
    assert_eq!(level(&[till(None), caller]), json!(["failure"]));
}

#[tokio::test]
async fn an_overload_hides_no_problem_with_another_cause() {
    let reports = [
        serving(&[("Till", 100), ("Till", 0)], None),
        calling(&[("Till", "full"), ("Till", "exited"), ("Cart", "full")]),
    ];
    assert_eq!(
        titles(&reports),
        json!([
            "Calls to Till fail",
            "Calls to Cart fail",
            "Till is overloaded",
            "Till can't keep up"
        ])
    );
}

#[tokio::test]
async fn contract_c93_many_overloaded_servers_are_one_problem_with_their_node() {
    let servers = [[("Till", 1); 20], [("Till", 0); 20]].concat();
    let servers = [&servers[..], &[("Cart", 80)]].concat();
    let callers = calling(&[("Till", "full"), ("Cart", "full")]);
    let moment = moment(&[serving(&servers, None), callers]);
    assert_eq!(
        each(&moment, "problems", "title"),
        json!(["n0 is overloaded"])
    );
    assert_eq!(moment["more_problems"], 0);
    let text = "21 servers have refused 500 calls, now 100 a second; Cart has refused most.";
    let shown = moment["problems"][0]["text"].as_str().unwrap();
    assert!(shown.starts_with(text), "{shown}");
}

#[test]
fn contract_c93_a_slow_store_and_low_memory_are_one_problem_each() {
    let both = [EventKind::StoreSlow, EventKind::MemoryLow];
    let moment = moment(&[
        reporting(&[both, both].concat()),
        reporting(&[EventKind::MemoryLow]),
    ]);
    assert_eq!(
        each(&moment, "problems", "title"),
        json!(["The store is slow for n0", "n0 is low on memory"])
    );
    assert_eq!(
        each(&moment, "problems", "text"),
        json!(["advice", "advice (on 2 nodes)"])
    );
}

#[test]
fn a_store_that_is_unavailable_is_not_also_slow() {
    let report = reporting(&[EventKind::StoreSlow]);
    let found = problems::of_node(&id(0), &report, Duration::ZERO, true, &[], &[], &[]);
    let titles = Vec::from_iter(found.iter().map(|problem| &problem.title));
    assert_eq!(titles, ["The store is unavailable"]);
}

#[test]
fn contract_c103_jobs_that_failed_are_paused_since_their_pause() {
    let kind = "noex.job:order.pay";
    let mut activity = JobActivity::default();
    activity.is_paused = true;
    let mut backlog = Backlog::default();
    backlog.kind = kind.to_owned();
    backlog.waiting = 1;
    let functions = [(kind.into(), activity)];
    let backlog = [backlog];
    let at = |time, before: &[Problem]| {
        let report = Report {
            time,
            ..Report::default()
        };
        let delay = Duration::ZERO;
        problems::of_node(&id(0), &report, delay, false, &backlog, &functions, before)
    };

    let title = "Jobs of order.pay fail".to_owned();
    let failing = Problem::warning(Subject::Child(kind.into()), title, String::new());
    let paused = at(60_000, &[failing]);
    assert_eq!(paused[0].title, "Jobs of order.pay are paused");
    assert_eq!(paused[0].since, 60_000);
    assert_eq!(at(61_000, &paused)[0].since, 60_000);
}

#[test]
fn contract_c104_broken_paths_are_one_problem_that_names_the_pairs() {
    let cut_off_from = |peers: std::ops::Range<usize>| {
        let mut report = Report::default();
        report.set_broken_paths(peers.map(|peer| (id(peer), PathFault::Refused)).collect());
        report
    };
    let few = moment(&[cut_off_from(1..3), cut_off_from(0..1), Report::default()]);
    assert_eq!(
        each(&few, "problems", "title"),
        json!(["n0 can't reach n1"])
    );
    let text = few["problems"][0]["text"].as_str().unwrap();
    assert!(text.starts_with("n1@h:1 is up, but connections to its address are refused"));
    assert!(text.ends_with("Also broken: n0 to n2 (refused), n1 to n0 (refused)."));
    assert_eq!(
        few["nodes"][1]["unreachable"],
        json!({ "n0@h:1": "refused" })
    );

    let many = moment(&vec![cut_off_from(100..200); 100]);
    let text = many["problems"][0]["text"].as_str().unwrap();
    assert!(text.len() < 500 && text.ends_with("and more."), "{text}");
}
