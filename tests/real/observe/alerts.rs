//! The alerts in `deploy/monitoring` cover the events, have tests, and lead to the guide.

use std::collections::{BTreeMap, BTreeSet};

use noex::observe::EventKind;

use crate::deploy::manifest::{Manifest, read};

/// Returns the alerting rules, by name.
fn alerts() -> BTreeMap<String, Manifest> {
    let rules = Manifest::read("monitoring/alerts.yaml").list("groups.0.rules");
    let named = |rule: Manifest| Some((rule.find("alert")?.text(""), rule));
    rules.into_iter().filter_map(named).collect()
}

/// Returns the events that an alert counts.
fn counted_by(alert: &Manifest) -> Vec<String> {
    let expression = alert.text("expr");
    let selectors = expression.split("noex:recent_events{event=").skip(1);
    let events = selectors.flat_map(|it| it.split('"').nth(1).unwrap().split('|'));
    events.map(str::to_owned).collect()
}

#[test]
fn contract_c72_each_event_has_an_alert_or_a_reason_why_not() {
    let page = read("monitoring/README.md");
    let alerts = alerts();
    let (_, table) = page.split_once("\n## Events\n").unwrap();
    let mut listed = Vec::new();
    let mut counted = BTreeSet::new();
    for row in table.lines().filter(|line| line.starts_with("| `")) {
        let cells: Vec<_> = row.split('|').map(str::trim).collect();
        let ["", events, alert, reason, ""] = cells[..] else {
            panic!("three cells: {row}")
        };
        let alert = alert.trim_matches('`');
        assert!(alert == "none" || alerts.contains_key(alert), "{row}");
        for event in events.split(", ").map(|it| it.trim_matches('`')) {
            listed.push(event);
            if reason.is_empty() {
                counted.insert((event.to_owned(), alert.to_owned()));
            }
        }
    }
    let mut kinds: Vec<_> = EventKind::ALL.iter().map(|kind| kind.name()).collect();
    for kind in &kinds {
        let advice = "add it to the table in deploy/monitoring/README.md";
        assert!(listed.contains(kind), "`{kind}`: {advice}");
    }
    kinds.sort_unstable();
    listed.sort_unstable();
    assert_eq!(listed, kinds);

    let mut in_rules = BTreeSet::new();
    for (name, alert) in &alerts {
        in_rules.extend(counted_by(alert).into_iter().map(|it| (it, name.clone())));
    }
    let different: Vec<_> = counted.symmetric_difference(&in_rules).collect();
    assert!(different.is_empty(), "table and rules: {different:?}");
}

#[test]
fn contract_c72_each_alert_has_a_case_that_fires_and_one_that_does_not() {
    let mut cases = BTreeSet::new();
    for test in Manifest::read("monitoring/alerts.test.yaml").list("tests") {
        for case in test.list("promql_expr_test") {
            cases.insert((case.text("expr"), !case.list("exp_samples").is_empty()));
        }
    }
    for name in alerts().keys() {
        let any = format!(r#"count(ALERTS{{alertname="{name}"}})"#);
        let firing = format!(r#"count(ALERTS{{alertname="{name}",alertstate="firing"}})"#);
        assert!(cases.contains(&(firing, true)), "{name} never fires");
        assert!(cases.contains(&(any, false)), "{name} is never silent");
    }
}

#[test]
fn contract_c72_each_alert_links_to_its_section_of_the_troubleshooting_page() {
    const PAGE: &str = "docs/guide/troubleshooting.md";
    let page = read(&format!("../{PAGE}"));
    let link = |heading: &str| {
        let mut title = heading.trim_start_matches(['#', ' ']).to_lowercase();
        title.retain(|letter| letter.is_alphanumeric() || " -_".contains(letter));
        format!("{PAGE}#{}", title.replace(' ', "-"))
    };
    let headings = page.lines().filter(|line| line.starts_with("##"));
    let links: BTreeSet<_> = headings.map(link).collect();
    for (name, alert) in alerts() {
        assert!(links.contains(&alert.text("annotations.runbook")), "{name}");
    }
}
