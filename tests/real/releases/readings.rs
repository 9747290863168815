//! Compares what the working tree reads from a fixture with what its release has read from it.
//!
//! A file `NAME.readings` has commands of `noex`, each followed by its lines of JSON. It ends with
//! `$ node`, and the ids of the jobs that the timers of the fixture start.

use std::collections::BTreeMap;
use std::fs;

use noex_durable::all_controls;
use serde_json::Value;
use tempfile::TempDir;

use super::program::{Program, Release};
use crate::cli::program::noex;

/// The kind of the jobs that were resumed gradually.
const IMPORTS: &str = "noex.job:release-tenant.import";

/// Reads and uses the filed jobs, controls, series of steps, summaries and timers of a `fixture`,
/// which the store at `url` has. No server of theirs may have run.
pub(super) async fn check_readings(release: &Release, fixture: &str, url: &str) {
    let (name, _extension) = fixture.split_once('.').unwrap();
    let readings = fs::read_to_string(release.fixture(&format!("{name}.readings"))).unwrap();
    let (commands, ids) = readings.split_once("$ node\n").unwrap();

    let commands: Vec<_> = commands.split("$ noex ").skip(1).collect();
    assert!(commands.len() > 10, "{readings}");
    for command in commands {
        let (command, recorded) = command.split_once('\n').unwrap();
        check_command(command, url, recorded).await;
    }

    if release.has_gradual_resume() {
        assert_eq!(decoded_resume(url).await, recorded_resume(&readings));
    }

    let tasks = "tenants-use tenants-use-timers";
    let log = Program::current().run(tasks, url).unwrap();
    assert_eq!(derived_ids(ids).len(), 2, "{ids}");
    assert_eq!(derived_ids(&log), derived_ids(ids), "{fixture}");
}

async fn check_command(command: &str, url: &str, recorded: &str) {
    let arguments: Vec<_> = command
        .split(' ')
        .map(|word| if word == "STORE" { url } else { word })
        .collect();
    let printed = noex(&arguments).await.unwrap();

    let parse = |text: &str| -> Value {
        let lines = text.lines().map(serde_json::from_str::<Value>);
        lines.map(Result::unwrap).collect()
    };
    assert!(
        is_contained(&parse(recorded), &parse(&printed)),
        "`{command}` has printed\n{printed}instead of\n{recorded}"
    );
}

/// Returns the time of the gradual resume, as the release has printed it from the stored controls.
fn recorded_resume(readings: &str) -> u64 {
    let command = format!("$ noex store show STORE {IMPORTS} controls\n");
    let (_before, rest) = readings.split_once(&command).unwrap();
    let shown: Value = serde_json::from_str(rest.lines().next().unwrap()).unwrap();
    shown["state"]["resumed"].as_u64().unwrap()
}

/// Returns that time as a queue gets it. `noex store show` also prints fields that no code reads.
async fn decoded_resume(url: &str) -> u64 {
    let rows = noex_store::open_to_read(url).await.unwrap();
    let functions = BTreeMap::from_iter(all_controls(&*rows).await.unwrap());
    let controls = serde_json::to_value(&functions[IMPORTS]).unwrap();
    controls["resumed"].as_u64().unwrap()
}

/// Returns `true` if `new` is `old`, except that its objects can have more fields.
fn is_contained(old: &Value, new: &Value) -> bool {
    match (old, new) {
        (Value::Object(old), Value::Object(new)) => old
            .iter()
            .all(|(name, old)| new.get(name).is_some_and(|new| is_contained(old, new))),
        (Value::Array(old), Value::Array(new)) => {
            old.len() == new.len() && old.iter().zip(new).all(|(old, new)| is_contained(old, new))
        }
        _ => old == new,
    }
}

fn derived_ids(log: &str) -> Vec<&str> {
    let lines = log.lines();
    lines
        .filter(|line| line.starts_with("derived from "))
        .collect()
}

#[test]
fn a_retry_that_a_release_has_set_with_a_wrong_clock_keeps_its_stored_delay() {
    for release in Release::all().into_iter().filter(Release::has_turns) {
        let folder = TempDir::new().unwrap();
        let url = release.unpack("ahead.redb", &folder);
        Program::current().run("tenants-use-delay", &url).unwrap();
    }
}
