//! `examples/supervision_tree`: the trees that it prints after each step.

use std::collections::BTreeSet;

use crate::examples::support::command;

/// Returns the rows of the channels and their workers, as the words `id node change…`.
fn rows(tree: &str) -> Vec<Vec<&str>> {
    let mut rows = Vec::new();
    for line in tree.lines().filter(|line| line.starts_with(['│', ' '])) {
        let (_branches, row) = line.split_once("─ ").expect("a row has a branch");
        rows.push(row.split_whitespace().collect());
    }
    rows
}

#[test]
fn the_tree_survives_a_panic_a_killed_node_and_a_deployment() {
    let output = command("supervision_tree").output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{text}{errors}");

    let trees = text.split("\n\n").filter(|part| part.starts_with("root"));
    let trees: Vec<_> = trees.map(rows).collect();
    let [started, crashed, killed, extended, deployed, reduced] = &trees[..] else {
        panic!("{text}");
    };
    let sizes: Vec<_> = trees.iter().map(Vec::len).collect();
    assert_eq!(sizes, [9, 9, 9, 12, 12, 9], "{text}");

    // A playlist runs beside its channel, and an encoder on another node.
    for channel in started.chunks(3) {
        assert_eq!(channel[0][1], channel[1][1], "{text}");
        assert_ne!(channel[0][1], channel[2][1], "{text}");
    }

    let has_changed = |row: &Vec<&str>| row.len() > 2;
    let restarted: Vec<_> = (0..9).filter(|row| has_changed(&crashed[*row])).collect();
    assert_eq!(restarted, [1, 2], "{text}");

    let survivors: BTreeSet<_> = killed.iter().map(|row| row[1]).collect();
    assert!(!survivors.contains(crashed[0][1]), "{text}");

    // Adding and removing a child disturbs no other.
    assert_eq!(extended[9][0], "concert", "{text}");
    assert!(
        !extended[..9].iter().chain(reduced).any(has_changed),
        "{text}"
    );

    assert!(deployed.iter().all(has_changed), "{text}");
    assert!(
        text.contains("calls during the deployment were answered.\n"),
        "{text}"
    );
}
