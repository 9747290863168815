//! The program in the image is built without the dependencies and features of tests.

use std::process::Command;

use noex_testkit::repository;

use crate::deploy::manifest::{Manifest, read};

/// Returns the crates that the Dockerfile builds, each followed by its features.
fn crates(features: &str) -> Vec<String> {
    let dockerfile = read("Dockerfile");
    let (_, command) = dockerfile.split_once("cargo build --release ").unwrap();
    // `cargo tree` takes the same arguments, except the one that selects the program.
    let (arguments, _) = command.split_once(r#" --bin "$EXAMPLE""#).unwrap();
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--offline", "--edges=no-dev", "--prefix=none"])
        .arg("--format={p} {f}")
        .args(arguments.replace(r#""$FEATURES""#, features).split(' '))
        .env_remove("CARGO_RESOLVER_FEATURE_UNIFICATION")
        .current_dir(repository())
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let tree = String::from_utf8(output.stdout).unwrap();
    tree.lines().map(str::to_owned).collect()
}

#[test]
fn contract_c73_the_image_has_no_features_for_tests() {
    let with_database = Manifest::read("postgres/compose.yaml");
    let with_database = with_database.text("services.a.build.args.FEATURES");
    for (features, needed) in [("default", "observe"), (&with_database, "postgres")] {
        let crates = crates(features);
        let has = |line: &str, word| line.split([' ', ',']).any(|it| it == word);
        assert!(crates.iter().any(|it| has(it, "noex") && has(it, needed)));
        for word in ["testing", "test-util", "tempfile", "opentelemetry"] {
            let found = crates.iter().find(|it| has(it, word));
            assert_eq!(found, None, "{features}");
        }
    }
}

/// No test compiles the examples as the Dockerfile does, because all crates would be built again.
#[test]
fn the_image_has_the_crates_that_its_examples_use() {
    let root = read("../Cargo.toml");
    let image = read("image/Cargo.toml");
    let files = [
        "service.rs",
        "auction/auction.rs",
        "auction/web.rs",
        "durable_auction/main.rs",
        "durable_auction/room.rs",
    ];
    let source = files.map(|it| read(&format!("../examples/{it}"))).concat();
    let (_, dependencies) = root.split_once("\n[dependencies]\n").unwrap();
    let dependencies = dependencies.split("[[example]]").next().unwrap().lines();
    let names = dependencies.filter_map(|line| line.split([' ', '.']).next());
    let is_used = |name: &&str| source.contains(&format!(" {}::", name.replace('-', "_")));
    let used: Vec<_> = names.filter(is_used).collect();
    assert!(used.contains(&"axum"), "{used:?}");
    for name in used {
        assert!(image.contains(&format!("\n{name}")), "add `{name}`");
    }
}
