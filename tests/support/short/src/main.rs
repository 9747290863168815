//! `cargo short-test`: runs the part of `cargo test --workspace` that tries the most in the least
//! time. It needs only Rust and a C compiler, and builds nothing again that
//! `cargo run --example cluster` has built.
//!
//! It must pass on a slow or busy machine. So its tests run on a paused clock, or only have timeouts
//! that bound a hang. That rules out the targets `it` and `cluster` of the single crates.
//!
//! Options such as `--target` are passed on to cargo. With `--no-run`, the tests are only built.

use std::env;
use std::path::Path;
use std::process::{Command, ExitCode};

/// Cargo unifies the features of the selected packages. This selection has those of the example, and
/// `tests/tidy` checks that. `--workspace` would add `postgres`, and so build noex again.
const SELECTION: &str = "--no-default-features -p noex -p noex-example-traces -p noex-tests";

/// The examples that the tests start.
const EXAMPLES: &str = "--example auction --example durable_auction";

/// Tests that run together.
struct Part {
    title: &'static str,
    targets: &'static str,
    /// Selects and skips tests by their names.
    filters: &'static str,
}

const PARTS: [Part; 3] = [
    Part {
        title: "the promises of placement and of real time, on simulated nodes",
        targets: "--test placement --test publishing --test presence --test connections",
        // The skipped modules simulate the most time.
        filters: "contract_ --skip schedules:: --skip dynamic::bystanders:: \
                  --skip dynamic::partitions:: --skip dynamic::failures:: --skip options::",
    },
    Part {
        title: "the main promises of jobs and of handovers, on simulated nodes",
        targets: "--test jobs --test handover",
        filters: "running::contract_ failing::contract_ moving::contract_ pauses::contract_ \
                  tools::contract_ deploying::contract_",
    },
    Part {
        title: "a deployment and crashes of real processes, and a store in a file",
        targets: "--test auction --test systems",
        // The skipped test has only two seconds for its requests.
        filters: "--skip a_stopping_node_ends_its_streams",
    },
];

fn main() -> ExitCode {
    let mut options = Vec::from_iter(env::args().skip(1));
    let only_builds = options.iter().any(|option| option == "--no-run");
    options.retain(|option| option != "--no-run");

    let outcome = if only_builds {
        build(&options)
    } else {
        test(&options)
    };
    if let Err(error) = outcome {
        eprintln!("error: {error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

fn build(options: &[String]) -> Result<(), String> {
    let targets = PARTS.map(|part| part.targets).join(" ");
    cargo("test", options, &format!("{SELECTION} {targets} --no-run"))?;
    cargo("build", options, EXAMPLES)
}

fn test(options: &[String]) -> Result<(), String> {
    println!("== building the tests, which takes a few minutes");
    build(options)?;

    for part in PARTS {
        println!("== {}", part.title);
        let arguments = format!("{SELECTION} {} -- {}", part.targets, part.filters);
        cargo("test", options, &arguments)?;
    }

    println!("== the programs of README and of the guide");
    cargo("test", options, "--doc")?;
    println!("== all good");
    Ok(())
}

fn cargo(subcommand: &str, options: &[String], arguments: &str) -> Result<(), String> {
    // These are read at run time, because the repository may have been copied with its build.
    let (Some(program), Some(package)) = (env::var_os("CARGO"), env::var_os("CARGO_MANIFEST_DIR"))
    else {
        return Err("start this program with `cargo short-test`".into());
    };

    let mut command = Command::new(program);
    command
        .args([subcommand, "--quiet"])
        .args(options)
        .args(arguments.split_whitespace())
        .current_dir(Path::new(&package).join("../../.."));
    // `cargo run` has set these for this package. The build script of ring watches them, so they
    // would make cargo build ring and noex again.
    for (name, _) in env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            command.env_remove(name);
        }
    }

    match command.status() {
        Ok(status) if status.success() => Ok(()),
        Ok(_failure) => Err(format!("`cargo {subcommand} {arguments}` has failed")),
        Err(error) => Err(format!("can't start cargo: {error}")),
    }
}
