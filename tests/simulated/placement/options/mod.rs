//! An option must never be worse than having none.
//!
//! Each program runs with one or two options, and again without one of them. The faults reach all
//! nodes at once. The run with the option may only be worse by a price that the guide states.
//!
//! A seed chooses the layout of the program, the host that is cut off, and the network's delays.

mod member;
mod program;
mod run;
mod harm;
mod prices;

use std::collections::BTreeMap;
use std::ops::Range;

use noex_testkit::seeds;

use self::harm::harms;
use self::prices::Case;
use self::program::{Kind, Program, Setting};
use self::run::{FAULTS, Fault, Outcome, run};

#[test]
fn contract_c96_no_option_harms_a_distributed_tree() {
    check(&[Kind::Tree], 0..1, Pairs::No);
}

#[test]
fn contract_c96_no_option_harms_remote_children() {
    check(&[Kind::Remote], 0..1, Pairs::No);
}

#[test]
fn contract_c96_no_option_harms_distributed_children() {
    check(&[Kind::Fixed], 0..1, Pairs::No);
}

#[test]
fn contract_c97_no_option_harms_dynamic_children() {
    check(&[Kind::Dynamic], 0..1, Pairs::No);
}

#[test]
#[ignore = "takes long: each pair of options, with many seeds"]
fn contract_c96_no_pair_of_options_harms_the_children_of_a_supervisor() {
    check(&[Kind::Tree, Kind::Remote], 0..16, Pairs::Yes);
}

#[test]
#[ignore = "takes long: each pair of options, with many seeds"]
fn contract_c97_no_pair_of_options_harms_distributed_children() {
    check(&[Kind::Fixed, Kind::Dynamic], 0..6, Pairs::Yes);
}

#[derive(Clone, Copy, PartialEq)]
enum Pairs {
    Yes,
    No,
}

fn check(kinds: &[Kind], default_seeds: Range<u64>, pairs: Pairs) {
    let mut findings = Vec::new();
    for seed in seeds(default_seeds) {
        for &kind in kinds {
            for fault in FAULTS {
                findings.extend(compare(&Program::plain(kind, seed), fault, pairs));
            }
        }
    }
    assert!(findings.is_empty(), "{}", findings.join("\n"));
}

/// Returns the harm that each option does to `plain`, unless the guide states it.
fn compare(plain: &Program, fault: Fault, pairs: Pairs) -> Vec<String> {
    let options = plain.options();
    let mut others: Vec<Option<Setting>> = vec![None];
    if pairs == Pairs::Yes {
        others.extend(options.iter().copied().map(Some));
    }

    let mut outcomes: BTreeMap<Program, Outcome> = BTreeMap::new();
    let mut findings = Vec::new();
    for other in others {
        let without = match other {
            Some(other) => plain.with(other),
            None => plain.clone(),
        };
        for &option in options.iter().filter(|option| Some(**option) != other) {
            let with = without.with(option);
            for program in [&with, &without] {
                if !outcomes.contains_key(program) {
                    outcomes.insert(program.clone(), run(program, fault));
                }
            }
            for (child, harm) in harms(&outcomes[&with], &outcomes[&without]) {
                let case = Case {
                    option,
                    program: &with,
                    fault,
                    child,
                    harm,
                    has_saved_supervisor: outcomes[&without].has_given_up
                        && !outcomes[&with].has_given_up,
                };
                if !case.is_stated() {
                    findings.push(format!("{case:?}"));
                }
            }
        }
    }
    findings
}
