//! Runs the program `noex`.

use std::path::Path;
use std::process::Command;

pub(crate) fn file_url(folder: impl AsRef<Path>, name: &str) -> String {
    format!("file:{}/{name}", folder.as_ref().display())
}

pub(crate) fn command(arguments: &[&str]) -> Command {
    let mut command = noex_testkit::cli();
    command.args(arguments);
    command
}

/// Returns all output of the program, as an error if it has exited with 2.
pub(crate) async fn noex(arguments: &[&str]) -> Result<String, String> {
    let mut command = command(arguments);
    let output = tokio::task::spawn_blocking(move || command.output()).await;
    let output = output.unwrap().unwrap();
    let text = String::from_utf8([output.stderr, output.stdout].concat()).unwrap();
    assert!(matches!(output.status.code(), Some(0 | 2)), "{text}");
    match output.status.success() {
        true => Ok(text),
        false => Err(text),
    }
}

pub(crate) async fn copy(from: &str, to: &str) -> Result<String, String> {
    noex(&["store", "copy", from, to]).await
}

pub(crate) async fn backup(from: &str, to: &str) -> Result<String, String> {
    noex(&["store", "backup", from, to]).await
}

#[track_caller]
pub(crate) fn assert_fails(outcome: Result<String, String>, reason: &str) {
    let text = outcome.unwrap_err();
    assert!(text.contains(reason), "{text}");
}

#[tokio::test]
async fn the_program_has_help_and_a_version() {
    let version = format!("noex {}\n", env!("CARGO_PKG_VERSION"));
    assert_eq!(noex(&["--version"]).await, Ok(version));
    for (arguments, word) in [
        ("--help", "store"),
        ("unknown -h", "status"),
        ("status -h", "NOEX_HTTP_TOKEN"),
        ("store copy --help", "<FROM> <TO>"),
    ] {
        let help = noex(&Vec::from_iter(arguments.split(' '))).await.unwrap();
        assert!(help.contains(word), "{help}");
    }
    for arguments in ["", "store", "store copy a", "top --json", "status a b"] {
        let arguments = Vec::from_iter(arguments.split_whitespace());
        assert_fails(noex(&arguments).await, "Usage: noex");
    }
    assert_fails(noex(&["--json", "top"]).await, "only `status`");
    assert_fails(noex(&["--json"]).await, "Usage: noex");
}
