//! The log of a real program: keys, counts, the texts of users, and a subscriber of its own.

use std::process::Command;

use noex_testkit::example;
use serde_json::Value;

/// How the text of `tests/programs/logging.rs` begins when it is escaped.
const ESCAPED: &str = r"a\n2026-01-01T00:00:00Z ERROR forged\r";

/// Runs a program to its end. Returns its log, and whether it has succeeded.
fn run(name: &str, variables: &[(&str, &str)]) -> (String, bool) {
    let output = Command::new(example("test_node"))
        .envs([("TEST_PROGRAM", name), ("NOEX_PORT", "0")])
        .envs([("RUST_LOG", "info"), ("RUST_BACKTRACE", "0")])
        .envs(variables.iter().copied())
        .output()
        .unwrap();
    let log = String::from_utf8(output.stderr).unwrap();
    (log, output.status.success())
}

fn default_log(variables: &[(&str, &str)]) -> String {
    let (log, is_ok) = run("default_logging", variables);
    assert!(is_ok, "{log}");
    let is_plain = |letter| matches!(letter, ' '..='~' | '\n');
    assert!(log.chars().all(is_plain), "{log:?}");
    assert!(!log.contains("\n2026-01-01T00:00:00Z"), "{log}");
    log
}

fn lines<'a>(log: &'a str, with: &str) -> Vec<&'a str> {
    let lines = Vec::from_iter(log.lines().filter(|line| line.contains(with)));
    assert!(!lines.is_empty(), "no `{with}` in\n{log}");
    lines
}

#[test]
fn contract_c74_text_lines_have_the_key_of_their_entity_and_escape_the_texts_of_users() {
    let log = default_log(&[]);
    assert!(lines(&log, "cart opened")[0].contains("Cart key=\"ann\" "));
    let note = lines(&log, "note a")[0];
    assert!(note.contains("Cart key=\"ann\" "), "{note}");
    assert_eq!(note.matches(ESCAPED).count(), 4, "{note}");
    for words in ["process panicked", "entity failed"] {
        let line = lines(&log, words)[0];
        assert!(line.contains("key=\"cart 0\"") && line.contains(ESCAPED));
    }
}

#[test]
fn contract_c74_json_lines_have_the_key_of_their_entity_and_the_exact_texts_of_users() {
    let log = default_log(&[("NOEX_LOG", "json")]);
    let parse = |line: &str| serde_json::from_str::<Value>(line).unwrap();
    assert!(log.lines().map(parse).all(|line| line["level"].is_string()));
    assert_eq!(parse(lines(&log, "cart opened")[0])["key"], "\"ann\"");
    let note = parse(lines(&log, "note a")[0]);
    assert_eq!(note["key"], "\"ann\"");
    let quoted = note["fields"]["quoted"].as_str().unwrap();
    assert!(quoted.starts_with("a\n") && quoted.ends_with("\u{9b}\u{2028}\u{2029}\u{202e}"));
    assert_eq!(note["span"]["tenant"], quoted);
    let panicked = parse(lines(&log, "process panicked")[0]);
    assert_eq!(panicked["key"], "\"cart 0\"");
    assert_eq!(panicked["fields"]["event"], "panicked");
}

#[test]
fn contract_c74_entities_that_panic_at_one_place_log_one_line_and_a_count() {
    let log = default_log(&[("TEST_CARTS", "300")]);
    for words in ["process panicked", "entity failed"] {
        let lines = lines(&log, words);
        let count = |line: &&str| match line.split_once(" repeated=") {
            Some((_, rest)) => rest.split(' ').next().unwrap().parse().unwrap(),
            None => 1,
        };
        // A slow machine can need more than one interval.
        assert!(lines.len() <= 4, "{log}");
        assert_eq!(lines.iter().map(count).sum::<u64>(), 300, "{log}");
    }
}

#[test]
fn a_backtrace_has_a_line_for_each_frame_with_a_margin() {
    let log = default_log(&[("RUST_BACKTRACE", "1")]);
    assert!(lines(&log, "::pay")[0].starts_with("    | "), "{log}");
    let has_time = |line: &str| line.starts_with(char::is_numeric);
    assert!(
        log.lines()
            .all(|it| has_time(it) || it.starts_with("    | "))
    );
}

#[test]
fn contract_c74_a_program_sets_up_its_own_logging_and_flushes_it_after_the_node_has_stopped() {
    let (log, is_ok) = run("own_logging", &[]);
    assert!(is_ok, "{log}");
    // Only the subscriber of the program leaves out the time.
    assert!(lines(&log, "starting cluster node")[0].starts_with(" INFO"));
    assert!(lines(&log, "process panicked")[0].contains("key=\"cart 0\""));
    let (_, end) = log.split_once("node stopped").unwrap();
    assert!(end.contains("exporter flushed"), "{log}");
}

#[test]
fn a_program_without_a_subscriber_still_shows_its_panics() {
    let (log, is_ok) = run("own_logging", &[("TEST_LOGGING", "none")]);
    assert!(is_ok && log.contains("cart 0 has no money"), "{log}");
}

#[test]
fn a_program_does_not_start_if_its_logging_fails() {
    let (log, is_ok) = run("own_logging", &[("TEST_LOGGING", "fails")]);
    assert!(
        !is_ok && log.starts_with("cannot set up logging: "),
        "{log}"
    );
}

#[test]
fn the_program_of_the_guide_logs_with_the_layer_of_noex() {
    let (log, is_ok) = run("own_subscriber", &[("NOEX_LOG", "json")]);
    let line: Value = serde_json::from_str(lines(&log, "has_node")[0]).unwrap();
    assert!(is_ok && line["node"].is_string(), "{log}");
}
