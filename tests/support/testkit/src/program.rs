//! Finding programs, and running them to their end.

use std::env::consts::EXE_EXTENSION;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Returns the path of an example of the workspace. `cargo test` builds the examples first.
///
/// With `TEST_EXAMPLES`, the examples come from that folder, such as those of a build for musl.
pub fn example(name: &str) -> PathBuf {
    let folder = match std::env::var_os("TEST_EXAMPLES") {
        Some(folder) => folder.into(),
        None => build_folder().join("examples"),
    };
    let path = folder.join(name).with_extension(EXE_EXTENSION);
    let advice = format!("run `cargo build --workspace --example {name}` first");
    assert!(path.exists(), "{advice}");
    path
}

/// Returns the root folder of the repository.
pub fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .nth(3)
        .unwrap()
}

/// Returns a command for the program `noex`.
pub fn cli() -> Command {
    let path = build_folder().join("noex").with_extension(EXE_EXTENSION);
    assert!(path.exists(), "run `cargo build -p noex-cli` first");
    Command::new(path)
}

/// Runs a command, which must succeed. Returns its standard output.
#[track_caller]
pub fn run(command: &mut Command) -> String {
    let output = match command.output() {
        Ok(output) => output,
        Err(error) => panic!("this test needs {:?}: {error}", command.get_program()),
    };
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Returns the folder of the profile that this test was built with, such as `target/debug`.
pub(crate) fn build_folder() -> PathBuf {
    let mut path = std::env::current_exe().expect("this test runs from a file");
    path.pop();
    path.pop();
    path
}

/// Finds a server. Debian installs them in a folder that is only in the `PATH` of root.
#[cfg(unix)]
pub(crate) fn server_program(name: &str) -> PathBuf {
    let debian = Path::new("/usr/sbin").join(name);
    if debian.exists() { debian } else { name.into() }
}
