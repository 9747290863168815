//! The example `scheduler`.

use rustix::process::Signal;

use crate::support::{Example, node_command, poll};

#[test]
fn one_node_runs_the_jobs_after_a_crash_and_after_a_stop() {
    let mut nodes = Vec::new();
    for (name, line) in [("a", "job started"), ("b", "stands by"), ("c", "stands by")] {
        let node = Example::spawn(node_command("scheduler", name, &nodes).arg("mail=1"));
        poll(|| node.logged(line).pop());
        nodes.push(node);
    }
    let first = nodes.remove(0);
    first.signal(Signal::KILL);

    // Both of the others can take the name for a moment. After that, only one runs jobs.
    let is_ahead = |index: &usize| runs_after(&nodes[*index], &nodes[1 - index]) >= 2;
    let mut second = nodes.remove(poll(|| (0..2).find(is_ahead)));
    second.signal(Signal::TERM);
    second.wait_for_success();
    let count = |text| second.logged(text).len();
    let ended = count("job finished") + count("job did not finish in time");
    assert!(ended >= count("job started"), "it waits for its jobs");

    poll(|| (runs_after(&nodes[0], &second) > 0).then_some(()));
}

/// Counts the runs on `node` that were due after the last run on `other`.
fn runs_after(node: &Example, other: &Example) -> usize {
    let due_times = |node: &Example| {
        let runs = node.logged("job started").into_iter();
        runs.map(|run| run["due"].as_u64().expect("a number"))
    };
    let (own, last) = (due_times(node), due_times(other).max());
    own.filter(|due| Some(*due) > last).count()
}
