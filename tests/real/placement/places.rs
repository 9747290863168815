//! Where the workers of a test cluster run, according to the programs that call them.

use std::collections::BTreeMap;
use std::time::Duration;

use noex_testkit::{eventually, is_long_run};

use crate::nodes::plan::NodeProcess;

/// Where each worker runs: the name of the node and the process.
pub(crate) type Places = BTreeMap<usize, String>;

/// Waits until all nodes agree where all workers are, and none of them is in `gone`.
pub(crate) async fn agreed_places(nodes: &[NodeProcess], workers: usize, gone: &Places) -> Places {
    let is_new = |(worker, place): (&usize, &String)| gone.get(worker) != Some(place);
    eventually("all nodes agree where the workers are", async || {
        let views: Vec<Places> = nodes.iter().map(places_of).collect();
        let agree = views.windows(2).all(|views| views[0] == views[1]);
        agree && views[0].len() == workers && views[0].iter().all(is_new)
    })
    .await;
    places_of(&nodes[0])
}

/// Returns where the workers are, according to the calls of this node.
pub(crate) fn places_of(node: &NodeProcess) -> Places {
    let lines = node.lines_so_far().into_iter();
    let places = lines.filter_map(|line| {
        let (worker, place) = line.strip_prefix("worker ")?.split_once(' ')?;
        Some((worker.parse().ok()?, place.to_owned()))
    });
    places.collect()
}

/// Returns how many lines that begin with `word` the nodes have printed.
pub(crate) fn count(nodes: &[NodeProcess], word: &str) -> usize {
    let lines = nodes.iter().flat_map(NodeProcess::lines_so_far);
    lines.filter(|line| line.starts_with(word)).count()
}

/// Prints how long something took. The goal is only checked in the long form, because it needs an
/// optimized build and a machine that does nothing else.
pub(crate) fn check_time(what: &str, took: Duration, goal: Duration) {
    println!("measured: {what}: {} ms", took.as_millis());
    assert!(took <= goal || !is_long_run(), "the goal is {goal:?}");
}
