//! Pure: finds cycles of calls that wait for each other.

use crate::sorted::{SortedMap, sort};

/// A waiting call, as an edge from its caller to its callee in a graph of processes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Edge<C> {
    /// Identifies the call.
    pub(super) call: C,
    pub(super) caller: usize,
    pub(super) callee: usize,
}

/// The calls of a cycle, in order. The smallest call is first, so that equal cycles compare equal.
pub(super) type Cycle<C> = Vec<Edge<C>>;

/// Finds cycles in `edges`: at least one in each set of processes that wait for each other.
pub(super) fn find<C: Copy + Ord>(mut edges: Vec<Edge<C>>) -> Vec<Cycle<C>> {
    prune(&mut edges);
    let mut graph: SortedMap<usize, Vec<Edge<C>>> = SortedMap::new();
    sort(&mut edges);
    for edge in edges {
        graph.entry(edge.caller).or_default().push(edge);
    }
    search(&graph)
}

/// Searches depth first along the calls, which `graph` lists for each caller.
fn search<C: Copy + Ord>(graph: &SortedMap<usize, Vec<Edge<C>>>) -> Vec<Cycle<C>> {
    // For each process that the search has reached, how many of its calls have been followed.
    let mut seen: SortedMap<usize, usize> = SortedMap::new();
    // The calls from the start to the current process.
    let mut path: Vec<Edge<C>> = Vec::new();
    let mut cycles = Vec::new();

    for mut at in graph.keys().copied() {
        loop {
            let walked = seen.entry(at).or_insert(0);
            let Some(edge) = graph.get(&at).and_then(|edges| edges.get(*walked)) else {
                let Some(back) = path.pop() else {
                    break;
                };
                at = back.caller;
                continue;
            };
            *walked += 1;

            path.push(*edge);
            if let Some(first) = path.iter().position(|way| way.caller == edge.callee) {
                cycles.push(smallest_first(path[first..].to_vec()));
            }
            if seen.contains_key(&edge.callee) {
                path.pop();
            } else {
                at = edge.callee;
            }
        }
    }
    cycles
}

fn smallest_first<C: Copy + Ord>(mut cycle: Vec<Edge<C>>) -> Cycle<C> {
    let least = (0..cycle.len()).min_by_key(|index| cycle[*index].call);
    cycle.rotate_left(least.unwrap_or(0));
    cycle
}

/// Removes most of the calls that can't be part of a cycle: those whose caller is not being called,
/// or whose callee is not making a call.
fn prune<C>(edges: &mut Vec<Edge<C>>) {
    loop {
        let before = edges.len();
        let mut callers: Vec<usize> = edges.iter().map(|edge| edge.caller).collect();
        sort(&mut callers);
        edges.retain(|edge| callers.binary_search(&edge.callee).is_ok());
        let mut callees: Vec<usize> = edges.iter().map(|edge| edge.callee).collect();
        sort(&mut callees);
        edges.retain(|edge| callees.binary_search(&edge.caller).is_ok());
        // Repeat as long as a round removes at least half of the edges. The depth-first search
        // handles the rest.
        if edges.is_empty() || edges.len() > before / 2 {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the cycles in `calls`, as lists of indices.
    fn cycles_of(calls: &[(usize, usize)]) -> Vec<Vec<usize>> {
        let edges = calls.iter().enumerate();
        let edges = edges.map(|(call, (caller, callee))| Edge {
            call,
            caller: *caller,
            callee: *callee,
        });
        let cycles = find(edges.collect());
        let numbers = |cycle: Cycle<usize>| cycle.into_iter().map(|edge| edge.call).collect();
        cycles.into_iter().map(numbers).collect()
    }

    #[test]
    fn calls_that_lead_nowhere_back_are_no_cycle() {
        assert!(cycles_of(&[]).is_empty());
        assert!(cycles_of(&[(1, 2)]).is_empty());
        assert!(cycles_of(&[(1, 2), (2, 3), (4, 3), (1, 3), (4, 1)]).is_empty());
    }

    #[test]
    fn two_processes_that_call_each_other_are_a_cycle() {
        assert_eq!(cycles_of(&[(1, 2), (2, 1)]), [[0, 1]]);
        assert_eq!(cycles_of(&[(2, 1), (1, 2)]), [[0, 1]]);
    }

    #[test]
    fn a_process_that_calls_itself_is_a_cycle() {
        assert_eq!(cycles_of(&[(1, 1)]), [[0]]);
        assert_eq!(cycles_of(&[(2, 1), (1, 1), (1, 3)]), [[1]]);
    }

    #[test]
    fn a_cycle_is_found_among_calls_that_lead_to_it_and_away() {
        let calls = [(9, 1), (3, 1), (1, 2), (2, 3), (3, 8), (7, 9), (2, 8)];
        assert_eq!(cycles_of(&calls), [[1, 2, 3]]);
    }

    #[test]
    fn separate_cycles_are_all_found() {
        assert_eq!(
            cycles_of(&[(1, 2), (2, 1), (3, 4), (4, 3)]),
            [[0, 1], [2, 3]]
        );
    }

    #[test]
    fn a_cycle_is_found_if_one_of_its_processes_makes_other_calls_too() {
        // Process 1 waits for processes 2 and 3 at the same time.
        assert_eq!(
            cycles_of(&[(1, 2), (1, 3), (3, 1), (2, 5), (5, 6)]),
            [[1, 2]]
        );
        assert_eq!(
            cycles_of(&[(1, 2), (1, 3), (3, 1), (2, 1)]),
            [[0, 3], [1, 2]]
        );
    }

    #[test]
    fn a_cycle_is_found_in_every_set_of_processes_that_wait_for_each_other() {
        // Compare the result for all graphs of three processes and four calls with a simple search.
        let pairs: Vec<(usize, usize)> = (1..=3)
            .flat_map(|caller| (1..=3).map(move |callee| (caller, callee)))
            .collect();
        for number in 0..pairs.len().pow(4) {
            let calls: Vec<_> = (0..4)
                .map(|place| pairs[number / pairs.len().pow(place) % pairs.len()])
                .collect();
            let found = cycles_of(&calls);
            let has_way_back = calls.iter().any(|(from, to)| reaches(&calls, *to, *from));
            assert_eq!(found.is_empty(), !has_way_back, "{calls:?}: {found:?}");
            for cycle in found {
                let next = cycle.iter().cycle().skip(1);
                let joined = cycle.iter().zip(next);
                assert!(
                    joined
                        .clone()
                        .all(|(one, next)| calls[*one].1 == calls[*next].0),
                    "{calls:?}: {cycle:?}"
                );
            }
        }
    }

    fn reaches(calls: &[(usize, usize)], from: usize, to: usize) -> bool {
        let mut reached = vec![from];
        for _ in 0..calls.len() {
            for (caller, callee) in calls {
                if reached.contains(caller) && !reached.contains(callee) {
                    reached.push(*callee);
                }
            }
        }
        reached.contains(&to)
    }
}
