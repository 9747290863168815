//! Rules for the code: purity, plain statements, lints and log targets.

use crate::files::Files;

/// What a file that begins with `//! Pure:` must not use.
const IMPURE: &[&str] = &[
    "async ",
    ".await",
    "tokio::",
    "std::fs",
    "std::thread",
    "TcpListener",
    "TcpStream",
    "Mutex",
    "RwLock",
    "mpsc",
    "Instant::now",
    "SystemTime",
    // Their iteration order differs from run to run.
    "HashMap",
    "HashSet",
    "rand::rng",
];

fn impure_lines(text: &str) -> Vec<&str> {
    if !text.starts_with("//! Pure:") {
        return Vec::new();
    }
    let code = text
        .lines()
        .take_while(|line| !line.starts_with("#[cfg(test)]"));
    let code = code.filter(|line| !line.trim_start().starts_with("//"));
    code.filter(|line| IMPURE.iter().any(|word| line.contains(word)))
        .collect()
}

#[test]
fn pure_files_do_nothing_impure() {
    assert_eq!(
        impure_lines("//! Pure: x.\n// a Mutex\nuse tokio::sync;\n"),
        ["use tokio::sync;"]
    );
    for (path, text) in Files::read().rust() {
        assert_eq!(
            impure_lines(text),
            [""; 0],
            "{path}: take it as an argument or return it as an output"
        );
    }
}

/// Returns the names of each `let` that only takes apart a tuple which it has built itself.
fn joined_statements(text: &str) -> Vec<&str> {
    let mut found = Vec::new();
    for rest in text.split(" let (").skip(1) {
        if let Some((names, value)) = rest.split_once(')')
            && !names.contains(['(', '[', '{'])
            && let Some(value) = value.strip_prefix(" =")
            && is_tuple(value.trim_start())
        {
            found.push(names);
        }
    }
    found
}

/// Returns `true` if the statement ends with the parentheses that `value` begins with.
fn is_tuple(value: &str) -> bool {
    let mut depth = 0;
    for (at, letter) in value.char_indices() {
        depth += i32::from(letter == '(') - i32::from(letter == ')');
        if depth == 0 {
            return value[at..].starts_with(");");
        }
    }
    false
}

#[test]
fn no_tuple_joins_two_statements() {
    let joined = |value| joined_statements(&format!(" let (a, b) = {value};")).len();
    assert_eq!(
        ["(x(), y)", "pair()", "(1..9).unzip()"].map(joined),
        [1, 0, 0]
    );

    for (path, text) in Files::read().rust() {
        assert_eq!(
            joined_statements(text),
            [""; 0],
            "{path}: write one `let` for each"
        );
    }
}

#[test]
fn every_crate_takes_the_lints_of_the_workspace() {
    for (path, text) in &Files::read().0 {
        let is_other_workspace = [
            "fuzz/",
            "benches/",
            "tests/programs/actix-web/",
            "tests/programs/sqlx/",
        ]
        .iter()
        .any(|folder| path.starts_with(folder));
        if path.ends_with("Cargo.toml") && !is_other_workspace {
            assert!(text.contains("[lints]\nworkspace = true"), "{path}");
        }
    }
}
