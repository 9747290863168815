//! The features of dependencies: what README.md's commands share, and what users get.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use noex_testkit::{repository, run};

/// Returns the crates that `cargo tree` lists with these arguments, and their features.
fn crates(arguments: &[&str]) -> BTreeSet<String> {
    let mut command = Command::new(env!("CARGO"));
    command
        .args(["tree", "--offline", "--prefix=none", "--format={p} [{f}]"])
        .args(arguments)
        .env_remove("CARGO_RESOLVER_FEATURE_UNIFICATION")
        .current_dir(repository());
    let tree = run(&mut command);
    let lines = tree.lines().map(|line| line.trim_end_matches(" (*)"));
    lines.map(str::to_owned).collect()
}

#[test]
fn the_tests_build_no_dependency_of_the_examples_again() {
    let of_examples = crates(&[]);
    let of_tests = crates(&["--workspace"]);
    // Only the tests use the feature `postgres` of these two.
    let may_differ =
        |line: &&String| line.starts_with("noex v") || line.starts_with("noex-store v");
    let different = of_examples.difference(&of_tests);
    let built_again = Vec::from_iter(different.filter(|line| !may_differ(line)));
    assert!(
        built_again.is_empty(),
        "`cargo test --workspace` gives these crates more features; \
         add those to tests/support/features/Cargo.toml: {built_again:#?}"
    );
}

fn crates_of_the_short_tests() -> BTreeSet<String> {
    let program = fs::read_to_string(repository().join("tests/support/short/src/main.rs"));
    let program = program.expect("the file is readable");
    let (_, rest) = program
        .split_once("SELECTION: &str = \"")
        .expect("the constant exists");
    let (selection, _) = rest.split_once('"').expect("the string ends");
    let selection = selection.replace('\\', "");
    crates(&Vec::from_iter(selection.split_whitespace()))
}

#[test]
fn the_commands_of_the_readme_build_no_postgres_client() {
    let has_client =
        |crates: BTreeSet<String>| crates.iter().any(|it| it.starts_with("tokio-postgres v"));
    assert!(has_client(crates(&["--workspace"])));
    assert!(!has_client(crates(&[])));
    assert!(!has_client(crates_of_the_short_tests()));
}

#[test]
fn the_short_tests_build_nothing_of_the_examples_again() {
    let of_examples = crates(&[]);
    let of_tests = crates_of_the_short_tests();
    let built_again = Vec::from_iter(of_examples.difference(&of_tests));
    assert!(
        built_again.is_empty(),
        "`cargo short-test` gives these crates other features: {built_again:#?}"
    );
}

/// Cargo gives these features to the user's own code too. `docs/guide/configuration.md` names those
/// that it can notice.
#[test]
fn users_get_only_the_known_features_of_crates_that_they_share_with_noex() {
    let all = "--features=cron,observe,postgres";
    let crates = crates(&["--package=noex", "--edges=normal,no-proc-macro", all]);
    for (name, features) in [
        ("jiff", "[alloc,std,tzdb-bundle-always]"),
        ("rustls", "[ring,std,tls12]"),
        ("serde", "[alloc,default,derive,rc,serde_derive,std]"),
        ("serde_json", "[default,raw_value,std]"),
        ("tracing", "[std]"),
    ] {
        let start = format!("{name} v");
        let line = crates.iter().find(|it| it.starts_with(&start)).unwrap();
        assert!(line.ends_with(features), "{line}");
    }
}
