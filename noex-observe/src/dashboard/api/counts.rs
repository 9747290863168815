//! Pure: the part of a moment that `noex status` gets without a token.
//!
//! Only the fields that are listed here are passed on, so a new field of a moment is private.

use noex_durable::job_function_of;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::dashboard::report::problem::Subject;

/// Replaces the texts that can have a key, an argument or an error in them.
const HIDDEN: &str = "Set NOEX_HTTP_TOKEN to see the details.";

const OF_MOMENT: &[&str] = &["time", "served_by", "figures", "more_problems"];
const OF_PROBLEM: &[&str] = &["level", "since", "node"];
const OF_NODE: &[&str] = &[
    "id",
    "name",
    "state",
    "since",
    "reason",
    "processes",
    "figures",
    "versions",
    "share",
    "level",
];
const OF_RELEASE: &[&str] = &[
    "program",
    "share",
    "nodes",
    "slots",
    "messages",
    "failures",
    "is_worse",
    "is_judged",
];

/// Reduces the JSON of a [`Moment`](super::moment::Moment). `null` stays `null`.
pub(super) fn of_moment(moment: &Value) -> Value {
    if moment.is_null() {
        return Value::Null;
    }
    let mut counts = pick(moment, OF_MOMENT);
    counts["nodes"] = map(&moment["nodes"], |node| pick(node, OF_NODE));
    counts["problems"] = map(&moment["problems"], of_problem);
    counts["releases"] = map(&moment["releases"], of_release);
    counts
}

fn of_problem(problem: &Value) -> Value {
    let mut shown = pick(problem, OF_PROBLEM);
    shown["title"] = problem["title"].clone();
    shown["text"] = HIDDEN.into();
    // The title of a problem names nothing but its subject.
    match Subject::deserialize(&problem["subject"]) {
        // The serving node has written this text, about a node that is down or does not answer.
        Ok(Subject::Node(_)) if problem["node"].is_null() => {
            shown["text"] = problem["text"].clone();
        }
        Ok(Subject::Node(_) | Subject::Calls(_) | Subject::Events(_) | Subject::Release(_)) => {}
        // `noex status --fail-on-jobs` reads the subject.
        Ok(Subject::Child(kind)) if job_function_of(&kind).is_some() => {
            shown["subject"] = problem["subject"].clone();
        }
        Ok(Subject::Child(_)) => shown["title"] = "A child has a problem".into(),
        Ok(Subject::Placement(_)) => shown["title"] = "A placement has a problem".into(),
        Ok(Subject::Process(_)) | Err(_) => shown["title"] = "A process has a problem".into(),
    }
    shown
}

fn of_release(release: &Value) -> Value {
    let mut shown = pick(release, OF_RELEASE);
    let of_finding = |finding: &Value| json!({ "reason": finding["reason"], "text": HIDDEN });
    shown["findings"] = map(&release["findings"], of_finding);
    shown
}

fn pick(object: &Value, fields: &[&str]) -> Value {
    let mut picked = Map::new();
    for field in fields {
        if let Some(value) = object.get(field) {
            picked.insert((*field).to_owned(), value.clone());
        }
    }
    picked.into()
}

fn map(list: &Value, convert: fn(&Value) -> Value) -> Value {
    list.as_array().into_iter().flatten().map(convert).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contract_c103_the_counts_have_no_key_and_no_error() {
        const KEY: &str = "ann@example.com";
        let problem = |subject: Value, title: &str| {
            json!({
                "level": "failure", "node": "a@h:1", "subject": subject, "title": title,
                "text": KEY, "about": KEY,
            })
        };
        let counts = of_moment(&json!({
            "nodes": [{ "name": "a", "lists": [KEY] }],
            "events": [KEY],
            "releases": [{ "findings": [{ "reason": "jobs", "text": KEY }] }],
            "problems": [
                problem(json!({ "process": KEY }), KEY),
                problem(json!({ "child": KEY }), KEY),
                problem(json!({ "placement": KEY }), KEY),
                problem(json!({ "node": "a@h:1" }), "a is overloaded"),
                problem(json!({ "child": "noex.job:order.pay" }), "Jobs of order.pay fail"),
            ],
        }));
        assert!(!counts.to_string().contains(KEY), "{counts}");
        assert_eq!(counts["problems"][0]["level"], "failure");
        assert_eq!(counts["problems"][3]["title"], "a is overloaded");
        let subject = &counts["problems"][4]["subject"];
        assert_eq!(subject["child"], "noex.job:order.pay");
    }
}
