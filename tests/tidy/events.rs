//! Checks that each warning and error has an event, and that the guide explains each of these.

use std::collections::BTreeMap;

use crate::files::{Files, words};

/// The kinds that are never a warning or an error, and therefore need no section.
const HARMLESS: &[&str] = &[
    "NodeUp",
    "NodeLeft",
    "ChildMoved",
    "ChildrenClaimed",
    "SlotsMoved",
    "OperatorAction",
    "ProgramEnded",
    "JobNotCancelled",
];

/// Returns the files of the library, without their comments and their tests.
pub(crate) fn library(files: &Files) -> impl Iterator<Item = (&str, String)> {
    let sources = files.rust().filter(|(path, _)| {
        let is_crate = path.starts_with("noex-") && path.split('/').nth(1) == Some("src");
        (is_crate || path.starts_with("src/")) && !path.contains("tests")
    });
    sources.map(|(path, text)| {
        let lines = text.lines().take_while(|line| *line != "mod tests {");
        let code = lines.filter(|line| !line.trim_start().starts_with("//"));
        (path, code.collect::<Vec<_>>().join("\n"))
    })
}

/// Whether `code` can log a warning or an error in another way than with `report!`.
fn warns_without_event(code: &str) -> bool {
    let before_macros = code.rsplit("!(").skip(1);
    let mut macros = before_macros.filter_map(|before| words(before).last());
    macros.any(|name| ["warn", "error", "event"].contains(&name))
}

#[test]
fn contract_c74_each_warning_and_error_has_an_event() {
    assert!(warns_without_event("tracing::warn!(\"full\")"));
    assert!(!warns_without_event("report!(warn, node, kind, \"full\")"));
    let files = Files::read();
    let bad = library(&files).filter(|(_, code)| warns_without_event(code));
    let paths = Vec::from_iter(bad.map(|(path, _)| path));
    assert_eq!(paths, [""; 0], "use `report!` with an `EventKind`");
}

#[test]
fn contract_c74_each_event_of_a_warning_or_error_is_in_the_troubleshooting_page() {
    let files = Files::read();
    let lines = files.0["noex-core/src/event.rs"].lines();
    let kinds = lines.filter_map(|line| line.trim().strip_suffix("\",")?.split_once(" = \""));
    let mut kinds: BTreeMap<&str, &str> = kinds.collect();
    assert_eq!(kinds.get("Deadlock"), Some(&"deadlock"));

    for (path, code) in library(&files) {
        for arguments in code.split("report!(").skip(1) {
            let before_message = arguments.split("\"\n").next().unwrap_or_default();
            let mut head = before_message.split(',').map(str::trim);
            let level = head.find(|it| !it.starts_with("target:"));
            let kind = head.take(2).find_map(|it| it.strip_prefix("EventKind::"));
            if let (Some("warn" | "error"), Some(kind)) = (level, kind) {
                assert!(!HARMLESS.contains(&kind), "{path}: {kind} needs a section");
            }
        }
    }

    let page = &files.0["docs/guide/troubleshooting.md"];
    let shown = page.split("event=").filter_map(|rest| words(rest).next());
    let shown = Vec::from_iter(shown);
    kinds.retain(|kind, name| !HARMLESS.contains(kind) && !shown.contains(name));
    assert_eq!(kinds, BTreeMap::new(), "show a line with `event=…`");
}
