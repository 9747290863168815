//! The two commands of README.md share their builds.

use std::collections::BTreeSet;
use std::process::Command;

use noex_testkit::{repository, run};

/// Returns the crates that the tests and examples of these packages need, with their features.
fn crates(packages: &str) -> BTreeSet<String> {
    let mut command = Command::new(env!("CARGO"));
    command
        .args(["tree", "--offline", "--prefix=none", "--format={p} [{f}]"])
        .arg(packages)
        .env_remove("CARGO_RESOLVER_FEATURE_UNIFICATION")
        .current_dir(repository());
    let tree = run(&mut command);
    let lines = tree.lines().map(|line| line.trim_end_matches(" (*)"));
    lines.map(str::to_owned).collect()
}

#[test]
fn the_tests_build_no_dependency_of_the_examples_again() {
    let of_examples = crates("--package=noex");
    let of_tests = crates("--workspace");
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
