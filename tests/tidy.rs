//! Checks the rules of the repository that neither Cargo nor clippy can check.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs;
use std::path::Path;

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

/// Commands that README.md tells its readers to run, and that `.ci/run` must run, too.
const COMMANDS: &[&str] = &[
    "cargo run --release --example cluster",
    "cargo test --workspace",
];

fn is_text(extension: &OsStr) -> bool {
    ["rs", "md", "toml", "yaml"]
        .iter()
        .any(|text| extension == *text)
}

/// The text files of the repository, by path.
struct Files(BTreeMap<String, String>);

impl Files {
    fn read() -> Self {
        let mut files = Self(BTreeMap::new());
        files.add_folder(Path::new(env!("CARGO_MANIFEST_DIR")), "");
        files
    }

    fn add_folder(&mut self, folder: &Path, prefix: &str) {
        for entry in fs::read_dir(folder).expect("the folder is readable") {
            let path = entry.expect("the folder is readable").path();
            let name = path.file_name().and_then(|name| name.to_str());
            let name = name.expect("names are UTF-8");
            let relative = format!("{prefix}{name}");
            if path.is_dir() && ![".git", "target"].contains(&name) {
                self.add_folder(&path, &format!("{relative}/"));
            } else if relative == ".ci/run" || path.extension().is_some_and(is_text) {
                let text = fs::read_to_string(&path).expect("the file is readable");
                self.0.insert(relative, text);
            }
        }
    }

    fn rust(&self) -> impl Iterator<Item = (&str, &str)> {
        let files = self.0.iter().filter(|(path, _)| path.ends_with(".rs"));
        files.map(|(path, text)| (path.as_str(), text.as_str()))
    }
}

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

#[test]
fn every_crate_takes_the_lints_of_the_workspace() {
    for (path, text) in &Files::read().0 {
        let is_other_workspace = path.starts_with("fuzz/") || path.starts_with("peers/");
        if path.ends_with("Cargo.toml") && !is_other_workspace {
            assert!(text.contains("[lints]\nworkspace = true"), "{path}");
        }
    }
}

#[test]
fn the_readme_has_every_example_and_the_commands_that_ci_runs() {
    let files = Files::read();
    let readme = &files.0["README.md"];
    for command in COMMANDS {
        assert!(readme.contains(command), "README.md lacks `{command}`");
        assert!(
            files.0[".ci/run"].contains(command),
            ".ci/run lacks `{command}`"
        );
    }
    for (path, _) in files.rust() {
        let file = path.strip_prefix("examples/").unwrap_or_default();
        let name = file
            .strip_suffix("/main.rs")
            .or_else(|| file.strip_suffix(".rs"))
            .unwrap_or_default();
        if !name.is_empty() && !name.contains('/') {
            assert!(
                readme.contains(&format!("--example {name}")),
                "README.md lacks the example `{name}`"
            );
        }
    }
}

/// Returns the items that a program of the guide imports from the root of the crate.
fn imports(program: &str) -> Vec<&str> {
    let imports = program.split("use noex::").skip(1);
    let imports = imports.filter_map(|import| Some(import.split_once(';')?.0));
    let items = imports.flat_map(|import| import.trim_matches(['{', '}']).split(','));
    items
        .map(str::trim)
        .filter(|item| !item.is_empty() && *item != "prelude::*")
        .collect()
}

#[test]
fn items_that_several_programs_of_the_guide_need_are_in_the_prelude() {
    let files = Files::read();
    let mut counts = BTreeMap::new();
    let is_original = |path: &str| path.starts_with("docs/guide/") && !path.ends_with(".cs.md");
    for (_, page) in files.0.iter().filter(|(path, _)| is_original(path)) {
        for item in page.split("```rust").skip(1).flat_map(imports) {
            *counts.entry(item).or_insert(0) += 1;
        }
    }
    counts.retain(|_, programs| *programs > 1);
    assert_eq!(counts, BTreeMap::new(), "add them to `noex::prelude`");
}

/// This program is tested in `tests/web_server.rs`.
#[test]
fn the_web_server_in_the_guide_is_the_one_that_is_tested() {
    let files = Files::read();
    let example = &files.0["tests/processes/web_server.rs"];
    let (_description, program) = example.split_once("\n\n").unwrap();
    assert!(files.0["docs/guide/in-a-web-server.md"].contains(program));
}

/// The examples in `docs/guide/testing.md` are tests, so they can't run as doc tests.
#[test]
fn the_tests_in_the_guide_are_in_tests_testing() {
    let files = Files::read();
    let examples = files.0["docs/guide/testing.md"].split("```rust\n").skip(1);
    for example in examples.filter_map(|rest| rest.split("```").next()) {
        assert!(files.0["tests/testing.rs"].contains(example), "{example}");
    }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric() && letter != '_')
}

/// Returns the texts between backquotes.
fn quoted(text: &str) -> Vec<&str> {
    text.split('`').skip(1).step_by(2).collect()
}

/// Whether this test exists, written `package/target name`, as in `docs/contract.md`.
fn is_test(files: &Files, test: &str) -> bool {
    let Some((target, name)) = test.split_once(' ') else {
        return false;
    };
    let Some((package, target)) = target.split_once('/') else {
        return false;
    };
    let package = if package == "noex" {
        String::new()
    } else {
        format!("{package}/")
    };
    let place = match target {
        "lib" => format!("{package}src/"),
        _ => format!("{package}tests/{target}"),
    };
    let head = format!("fn {name}()");
    files
        .rust()
        .any(|(path, text)| path.starts_with(&place) && text.contains(&head))
}

/// Checks the input of `scripts/contract_red.sh` without building anything.
#[test]
fn the_contract_names_tests_that_exist_and_changes_that_can_be_made() {
    let files = Files::read();
    let contract = &files.0["docs/contract.md"];
    let rows = contract.lines().filter(|line| line.starts_with("| C"));
    let known: BTreeSet<&str> = files.rust().flat_map(|(_, text)| words(text)).collect();
    for row in rows.filter(|row| !row.contains("| not yet |")) {
        let cells: Vec<&str> = row.trim_end_matches(" |").split(" | ").collect();
        let [number, _, tests, change] = cells[..] else {
            panic!("four cells: {row}")
        };
        let prefix = format!(" contract_{}_", number[2..].to_lowercase());
        assert!(!quoted(tests).is_empty(), "{row}");
        for test in quoted(tests) {
            assert!(
                test.contains(&prefix) && is_test(&files, test),
                "there is no test `{test}`"
            );
        }
        let [file, old, new] = quoted(change)[..] else {
            panic!("file, old, new: {change}")
        };
        let count = files.0[file].matches(old).count();
        assert!(
            count == 1 && old != new,
            "`{old}` is in {file} {count} times"
        );
        for word in words(new).filter(|word| word.starts_with(char::is_uppercase)) {
            assert!(known.contains(word), "`{new}`: there is no `{word}`");
        }
    }
    for (path, text) in files.rust() {
        for line in text.lines() {
            let line = line.trim_start().trim_start_matches("async ");
            if line.starts_with("fn contract_c") {
                let name = &line["fn ".len()..line.find('(').unwrap()];
                let in_table = contract.contains(&format!(" {name}`"));
                assert!(in_table, "{path}: `{name}` is not in docs/contract.md");
            }
        }
    }
}
