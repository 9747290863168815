//! Prints the failures, the ratios from the worst to the best, and the costs that grow.

use crate::runner::{Cost, Measured};

/// Caches alone can make a unit of the large input this much more expensive.
const GROWTH_MAX: f64 = 2.5;

pub fn print(results: &[Measured<'_>]) {
    print_failures(results);
    print_ratios(results);
    print_growth(results);
}

fn print_failures(results: &[Measured<'_>]) {
    for result in results {
        let row = result.row;
        for (side, costs) in [("", &result.costs), (" (baseline)", &result.baselines)] {
            for (size, cost) in row.sizes().iter().zip(costs) {
                if let Err(error) = cost {
                    println!("FAILED {}{side}, {size} {}: {error}", row.name, row.input);
                }
            }
        }
    }
}

fn print_ratios(results: &[Measured<'_>]) {
    let ratios = |result: &Measured<'_>| {
        [0, 1].map(|size| ratio(&result.costs[size], &result.baselines[size]))
    };
    let worst = |result| ratios(result).into_iter().flatten().fold(0.0, f64::max);
    let mut sorted: Vec<_> = results.iter().collect();
    sorted.sort_by(|a, b| worst(b).total_cmp(&worst(a)));

    println!("\nCPU time for each unit of work, and as a multiple of the baseline\n");
    println!(
        "{:>7} {:>7} {:>9} {:>9}  {:52} {:26} baseline",
        "small", "large", "small", "large", "row", "input"
    );
    for result in sorted {
        let [small, large] = ratios(result).map(times);
        let [small_cost, large_cost] = result.costs.each_ref().map(time);
        println!(
            "{small:>7} {large:>7} {small_cost:>9} {large_cost:>9}  {:52} {:26} {}",
            result.row.name,
            input(result),
            result.row.baseline.name
        );
    }
}

fn print_growth(results: &[Measured<'_>]) {
    let growth = |[small, large]: &[Cost; 2]| ratio(large, small);
    let mut growing: Vec<_> = results
        .iter()
        .filter_map(|result| Some((growth(&result.costs)?, result)))
        .filter(|(growth, _)| *growth > GROWTH_MAX)
        .collect();
    growing.sort_by(|a, b| b.0.total_cmp(&a.0));

    println!("\nRows in which a unit costs over {GROWTH_MAX} times as much with the large input\n");
    println!("{:>7} {:>9}  {:52} input", "growth", "baseline", "row");
    for (own, result) in growing {
        println!(
            "{:>7} {:>9}  {:52} {}",
            times(Some(own)),
            times(growth(&result.baselines)),
            result.row.name,
            input(result)
        );
    }
}

fn ratio(cost: &Cost, other: &Cost) -> Option<f64> {
    Some(cost.as_ref().ok()? / other.as_ref().ok()?)
}

fn input(result: &Measured<'_>) -> String {
    let [small, large] = result.row.sizes();
    format!("{small}/{large} {}", result.row.input)
}

fn times(ratio: Option<f64>) -> String {
    ratio.map_or("-".into(), |ratio| format!("{ratio:.1}x"))
}

fn time(cost: &Cost) -> String {
    match *cost {
        Ok(nanos @ 1e6..) => format!("{:.1} ms", nanos / 1e6),
        Ok(nanos @ 1e3..) => format!("{:.1} µs", nanos / 1e3),
        Ok(nanos) => format!("{nanos:.1} ns"),
        Err(_) => "failed".into(),
    }
}
