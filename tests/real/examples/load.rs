//! Short runs of the examples `million` and `soak`.

use crate::examples::support::{Example, command};

#[test]
fn many_processes_live_at_once() {
    assert!(output("million", "20000").contains("20000 live at once\n"));
}

#[test]
fn nothing_is_left_behind_by_a_short_soak() {
    assert!(output("soak", "0.05").contains("round 5: "));
}

fn output(example: &str, argument: &str) -> String {
    let mut example = Example::spawn(command(example).arg(argument).env_remove("RUST_LOG"));
    example.wait_for_success();
    let output = example.output();
    assert_eq!(output.lines().last(), Some("done"));
    output
}
