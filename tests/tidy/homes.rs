//! Where tests live, by the rule in `CONTRIBUTING.md`.

use crate::files::{Files, words};

/// The folders of `tests/` that hold no tests, but what tests use.
const WITHOUT_TESTS: &[&str] = &["programs", "releases", "support"];

/// What a test needs for a socket or another program.
const REAL: &[&str] = &[
    "ClusterConfig",
    "NodeCommand",
    "PostgresServer",
    "TcpListener",
    "TcpStream",
    "noex_testkit::cli",
    "noex_testkit::example",
];

fn has_tests(text: &str) -> bool {
    let is_attribute =
        |line: &str| line.starts_with("#[test]") || line.starts_with("#[tokio::test");
    text.lines().map(str::trim_start).any(is_attribute)
}

#[test]
fn each_file_in_tests_has_a_home_and_a_subject() {
    let files = Files::read();
    let manifest = &files.0["tests/Cargo.toml"];
    for (path, text) in files.rust() {
        let Some(inner) = path.strip_prefix("tests/") else {
            continue;
        };
        match Vec::from_iter(inner.split('/'))[..] {
            ["macros" | "sim" | "tidy", _, ..] | ["real", "main.rs"] | ["real", _, _, ..] => {}
            ["simulated", subject, _, ..] => {
                let target = format!("path = \"simulated/{subject}/main.rs\"");
                assert!(manifest.contains(&target), "{path}: no target has it");
            }
            [folder, _, ..] if WITHOUT_TESTS.contains(&folder) => {
                assert!(!has_tests(text), "{path}: no target runs its tests");
            }
            _ => panic!("{path}: see \"Where a test lives\" in CONTRIBUTING.md"),
        }
    }
}

#[test]
fn the_tests_of_a_crate_do_not_use_noex() {
    let mut checked = 0;
    for (path, text) in Files::read().rust() {
        if path.starts_with("noex-") && path.split('/').nth(1) == Some("tests") {
            checked += 1;
            let uses_noex = text.contains("use noex::") || text.contains("#[noex::");
            assert!(!uses_noex, "{path} belongs in tests/");
        }
    }
    assert!(checked > 0);
}

#[test]
fn simulated_tests_need_no_socket_and_no_other_program() {
    let files = Files::read();
    let simulated = files
        .rust()
        .filter(|(path, _)| path.starts_with("tests/simulated/"));
    for (path, text) in simulated {
        for name in REAL {
            assert!(!text.contains(name), "{path}: `{name}` is for tests/real");
        }
    }
}

/// An included file is compiled once for each target. So shared code is in a crate, unless it is a
/// part of a program that is also built by itself.
#[test]
fn tests_include_only_the_files_of_examples_and_of_the_node_of_releases() {
    let files = Files::read();
    let is_test = |path: &str| words(path).any(|word| word == "tests");
    for (path, text) in files.rust().filter(|(path, _)| is_test(path)) {
        for line in text.lines() {
            let Some(included) = line.trim_start().strip_prefix("#[path = \"../") else {
                continue;
            };
            let included = included.trim_start_matches("../");
            assert!(
                included.starts_with("examples/") || included.starts_with("releases/node/"),
                "{path}: move the included file to tests/support"
            );
        }
    }
}

/// Cargo passes if a filter matches nothing, so a renamed module would go unnoticed.
#[test]
fn each_module_that_the_short_tests_select_has_contract_tests() {
    let files = Files::read();
    let program = &files.0["tests/support/short/src/main.rs"];
    let filters = program.split([' ', '"']);
    let modules = Vec::from_iter(filters.filter_map(|it| it.strip_suffix("::contract_")));
    assert!(!modules.is_empty(), "the filters have another form now");

    for module in modules {
        let has_tests = ["jobs", "handover"].iter().any(|target| {
            let path = format!("tests/simulated/{target}/{module}.rs");
            let text = files.0.get(&path);
            text.is_some_and(|text| text.contains("fn contract_"))
        });
        assert!(has_tests, "no test matches `{module}::contract_`");
    }
}

/// README's commands must pass on a slow or busy machine.
#[test]
fn the_short_tests_assert_no_limit_in_real_time() {
    let files = Files::read();
    let program = &files.0["tests/support/short/src/main.rs"];
    for rest in program.split("--test ").skip(1) {
        let target = rest.split([' ', '"']).next().expect("a split has a part");
        let folder = format!("tests/simulated/{target}/");
        let file = format!("tests/real/examples/{target}.rs");
        let mut sources = Vec::from_iter(&files.0);
        sources.retain(|(path, _)| path.starts_with(&folder) || **path == file);
        assert!(!sources.is_empty(), "`{target}` runs in real time");
        for (path, text) in sources {
            assert!(!text.contains("assert_in_time"), "{path}");
        }
    }
}
