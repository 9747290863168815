//! The example `pipeline`.

use rustix::process::Signal;

use crate::examples::support::{Example, command, poll};

#[test]
fn contract_c88_a_pipeline_loses_no_item_when_its_source_ends() {
    let mut pipeline = Example::spawn(command("pipeline").arg("500"));
    pipeline.wait_for_success();
    assert_eq!(printed(&pipeline), Vec::from_iter(1..=500));
    assert!(pipeline.output().contains("492 = [2, 2, 3, 41]"));
}

#[test]
fn contract_c88_a_pipeline_loses_no_item_when_it_is_stopped() {
    let mut pipeline = Example::spawn(&mut command("pipeline"));
    poll(|| printed(&pipeline).get(100).copied());
    pipeline.signal(Signal::INT);
    pipeline.wait_for_success();
    let count = pipeline.logged("numbers read")[0]["count"]
        .as_u64()
        .unwrap();
    assert_eq!(printed(&pipeline), Vec::from_iter(1..=count));
}

#[test]
fn contract_c89_a_pipeline_loses_only_the_items_that_panic() {
    // The last numbers panic while the supervisors already stop the stages.
    for [source, worker, printer] in [[100, 200, 300], [3, 2, 1], [500, 499, 470]] {
        let faults = [
            format!("source={source}"),
            format!("worker={worker}"),
            format!("printer={printer}"),
        ];
        let mut pipeline = Example::spawn(command("pipeline").arg("500").args(faults));
        pipeline.wait_for_success();
        let others = (1..=500).filter(|number| ![source, worker, printer].contains(number));
        assert_eq!(printed(&pipeline), Vec::from_iter(others));
    }
}

#[test]
fn a_pipeline_survives_many_bad_items_in_a_row() {
    let faults = (100..110).map(|number| format!("worker={number}"));
    let mut pipeline = Example::spawn(command("pipeline").arg("500").args(faults));
    pipeline.wait_for_success();
    assert_eq!(
        printed(&pipeline),
        Vec::from_iter((1..100).chain(110..=500))
    );
}

fn printed(pipeline: &Example) -> Vec<u64> {
    let number = |line: &str| line.split_once(" = ")?.0.parse().ok();
    let mut numbers = Vec::from_iter(pipeline.output().lines().filter_map(number));
    numbers.sort_unstable();
    numbers
}
