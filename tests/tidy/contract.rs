//! Checks `docs/contract.md`, the input of `scripts/contract_red.sh`, without building anything.

use std::collections::BTreeSet;
use std::fs;

use noex_testkit::repository;

use crate::files::{Files, words};

const PAGE: &str = "docs/contract.md";

/// Returns the number and the text of each row.
fn rows(files: &Files) -> Vec<(&str, &str)> {
    let page = &files.0[PAGE];
    assert!(!page.contains("\n| C"), "a row is no line of a table");

    let mut rows = Vec::new();
    for row in page.split("\n**C").skip(1) {
        rows.push(
            row.split_once("**: ")
                .expect("a row begins with `**C01**: `"),
        );
    }
    assert!(!rows.is_empty());
    assert_eq!(
        rows.len(),
        page.matches("\n```diff\n").count(),
        "each row has one change"
    );
    rows
}

/// Whether this test exists, written `package/target name`, as in `docs/contract.md`.
fn is_test(files: &Files, test: &str) -> bool {
    let Some((target, name)) = test.split_once(' ') else {
        return false;
    };
    let Some((package, target)) = target.split_once('/') else {
        return false;
    };
    let place = match (package, target) {
        ("noex", "lib") => "src/".to_owned(),
        ("noex-tests", "macros" | "real" | "tidy") => format!("tests/{target}/"),
        ("noex-tests", "systems") => "tests/real/examples/systems.rs".to_owned(),
        ("noex-tests", _) => format!("tests/simulated/{target}/"),
        ("noex-sim", _) => format!("tests/sim/tests/{target}"),
        (_, "lib") => format!("{package}/src/"),
        _ => format!("{package}/tests/{target}"),
    };
    let head = format!("fn {name}()");
    files
        .rust()
        .any(|(path, text)| path.starts_with(&place) && text.contains(&head))
}

#[test]
fn each_row_names_tests_that_exist() {
    let files = Files::read();
    for (number, row) in rows(&files) {
        let prefix = format!(" contract_c{number}_");
        assert!(row.contains("\n- `"), "C{number} has no test");
        for test in row.lines().filter_map(|line| line.strip_prefix("- `")) {
            let test = test.trim_end_matches('`');
            assert!(
                test.contains(&prefix) && is_test(&files, test),
                "C{number}: there is no test `{test}`"
            );
        }
    }
}

/// Returns the file, the old text and the new text.
fn change(row: &str) -> Option<[&str; 3]> {
    let (_, block) = row.split_once("\n```diff\n")?;
    let mut lines = block.lines();
    let file = lines.next()?.strip_prefix("--- ")?;
    let old = lines.next()?.strip_prefix('-')?;
    let new = lines.next()?.strip_prefix('+')?;
    if lines.next()? != "```" {
        return None;
    }
    Some([file, old, new])
}

#[test]
fn each_change_still_applies() {
    let files = Files::read();
    let known: BTreeSet<&str> = files.rust().flat_map(|(_, text)| words(text)).collect();
    let mut problems = Vec::new();
    for (number, row) in rows(&files) {
        let Some([file, old, new]) = change(row) else {
            panic!("C{number}: a change has the lines `--- file`, `-old` and `+new`")
        };
        assert_ne!(old, new);

        let text = fs::read_to_string(repository().join(file)).unwrap_or_default();
        let count = text.matches(old).count();
        if count != 1 {
            problems.push(format!("C{number}: `{old}` is in {file} {count} times"));
        }
        for word in words(new) {
            if word.starts_with(char::is_uppercase) && !known.contains(word) {
                problems.push(format!("C{number}: there is no `{word}`"));
            }
        }
    }
    assert!(problems.is_empty(), "{problems:#?}");
}

#[test]
fn each_test_with_a_number_is_in_a_row() {
    let files = Files::read();
    for (path, text) in files.rust() {
        for line in text.lines() {
            let line = line.trim_start().trim_start_matches("async ");
            if line.starts_with("fn contract_c") {
                let name = &line["fn ".len()..line.find('(').unwrap()];
                let is_listed = files.0[PAGE].contains(&format!(" {name}`"));
                assert!(is_listed, "{path}: `{name}` is not in {PAGE}");
            }
        }
    }
}
