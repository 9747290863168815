//! Each task and thread of the library has an answer to a panic. See `docs/design/own-tasks.md`.

use crate::events::library;
use crate::files::Files;

/// The ways to start a task or a thread that do nothing about a panic.
const SPAWNS: &[&str] = &[
    "task::spawn(",
    "task::spawn_on(",
    " spawn_on(",
    "(spawn_on(",
    ".spawn_task(",
    "spawn_controlled(",
    "thread::spawn(",
    "Builder::new().name(",
    "thread::Builder",
];

/// What must be in the line of a spawn, or in one of the [`NEARBY`] lines before it.
const ANSWERS: &[&str] = &[".guard(\"", ".restarting(", "panic"];
const NEARBY: usize = 4;

/// What uses tokio's blocking pool.
const BLOCKING: &[&str] = &[
    "spawn_blocking(",
    "block_in_place(",
    "run_blocking_on(",
    "tokio::fs",
    "lookup_host((",
];

/// Returns `false` for tools, for tests, and for the code that implements tasks and processes.
fn is_checked(path: &str) -> bool {
    let exempt = [
        "noex-cli/",
        "/testing/",
        "/paused_clock.rs",
        "noex-core/src/task.rs",
        "noex-core/src/os/blocking_pool.rs",
        "noex-core/src/node/local_node.rs",
        "noex-core/src/process/spawn.rs",
    ];
    !exempt.iter().any(|part| path.contains(part))
}

fn unreviewed(text: &str) -> Vec<&str> {
    let has_any = |line: &str, words: &[&str]| words.iter().any(|word| line.contains(word));
    let lines = Vec::from_iter(text.lines().take_while(|line| *line != "mod tests {"));
    let mut found = Vec::new();
    for (index, line) in lines.iter().enumerate() {
        if line.trim_start().starts_with("//") || line.contains("fn ") {
            continue;
        }
        let nearby = &lines[index.saturating_sub(NEARBY)..=index];
        // A probe only shows that its runtime runs tasks.
        let is_probe = line.contains("async {}");
        let is_answered = is_probe || nearby.iter().any(|line| has_any(line, ANSWERS));
        if has_any(line, BLOCKING) || (has_any(line, SPAWNS) && !is_answered) {
            found.push(line.trim());
        }
    }
    found
}

#[test]
fn each_spawn_has_an_answer_to_a_panic_and_none_uses_the_blocking_pool_of_tokio() {
    assert_eq!(unreviewed("task::spawn(node, work);").len(), 1);
    assert_eq!(
        unreviewed("// A panic is fine.\ntask::spawn(node, work);").len(),
        0
    );
    assert_eq!(
        unreviewed("// A panic is fine.\nspawn_blocking(work);").len(),
        1
    );

    let files = Files::read();
    let mut found = Vec::new();
    for (path, _) in library(&files).filter(|(path, _)| is_checked(path)) {
        found.extend(
            unreviewed(&files.0[path])
                .into_iter()
                .map(|line| (path, line)),
        );
    }
    assert!(found.is_empty(), "see docs/design/own-tasks.md: {found:#?}");
}

/// What calls the program's subscriber or wakers, and the only files that may contain it.
const UNGUARDED: &[(&str, &[&str])] = &[
    ("tracing::info!(", &["log/levels.rs"]),
    ("tracing::debug!(", &["log/levels.rs"]),
    ("tracing::trace!(", &["log/levels.rs"]),
    ("tracing::enabled!(", &["panic_hook.rs", "src/run.rs"]),
    ("span!(", &["trace/scope.rs"]),
    (" Span::current", &[]),
    ("tracing::Span::", &[]),
    ("Waker::wake)", &[]),
    ("waker.wake()", &["process/waker.rs"]),
];

/// Returns `true` if `code` uses a log macro without its path, which hides whose it is.
fn has_imported_macro(code: &str) -> bool {
    let names = [" info!(", " debug!(", " trace!("];
    names.iter().any(|name| code.contains(name))
}

#[test]
fn the_subscriber_and_the_wakers_of_the_program_are_only_called_through_their_guards() {
    let files = Files::read();
    let mut found = Vec::new();
    for (path, code) in library(&files) {
        if path.starts_with("noex-cli/") || path.starts_with("noex-macros/") {
            continue;
        }
        for (call, allowed) in UNGUARDED {
            if code.contains(call) && !allowed.iter().any(|end| path.ends_with(end)) {
                found.push((path, *call));
            }
        }
        if has_imported_macro(&code) {
            found.push((path, "a log macro without `noex_core::`"));
        }
    }
    assert!(found.is_empty(), "see docs/design/own-tasks.md: {found:#?}");
}

#[test]
fn each_vital_task_is_in_the_design_page_and_panics_in_a_test() {
    let files = Files::read();
    let page = &files.0["docs/design/own-tasks.md"];
    let tests = [
        "tests/simulated/durable/own_tasks.rs",
        "tests/real/lifecycle/own_tasks.rs",
    ];
    let mut names = Vec::new();
    for (_, code) in library(&files).filter(|(path, _)| is_checked(path)) {
        for call in ["spawn_vital(", ".guard(", ".guard_process("] {
            for rest in code
                .split(call)
                .skip(1)
                .filter(|rest| !rest.starts_with(')'))
            {
                let statement = rest.split(';').next().unwrap_or_default();
                names.extend(statement.split('"').nth(1).map(str::to_owned));
            }
        }
    }

    assert!(names.iter().any(|name| name == "store"));
    for name in names {
        assert!(
            page.contains(&format!("`{name}`")),
            "{name}: add it to the page"
        );
        let is_in = |path: &&str| files.0[*path].contains(&format!("\"{name}\""));
        assert!(
            tests.iter().any(is_in),
            "{name}: add it to one of {tests:?}"
        );
    }
}
