//! The prices of options: each harm that is accepted, with the guide's sentence that states it.

use std::fs;

use test_servers::lists::secs;

use super::harm::Harm;
use super::program::{AVOIDED_FOR, HOSTS, Program, RESTART_DELAY, Setting};
use super::run::{Fate, Fault};

/// A harm that `program` would have been spared without `option`.
#[derive(Debug)]
pub(super) struct Case<'a> {
    pub(super) option: Setting,
    pub(super) program: &'a Program,
    pub(super) fault: Fault,
    pub(super) child: Option<&'a Fate>,
    pub(super) harm: Harm,
    /// Whether a supervisor has only given up in the run without the option.
    pub(super) has_saved_supervisor: bool,
}

impl Case<'_> {
    pub(super) fn is_stated(&self) -> bool {
        PRICES.iter().any(|price| (price.covers)(self))
    }
}

struct Price {
    page: &'static str,
    sentence: &'static str,
    covers: fn(&Case<'_>) -> bool,
}

const PRICES: &[Price] = &[
    Price {
        page: "distributed-supervision.md",
        sentence: "Each node has its own backoff, so a child that fails on all nodes is started more \
                   often than without the option, which can fire `NoexChildrenRestart`.",
        covers: |case| {
            case.option == Setting::MoveAfter
                && matches!(case.fault, Fault::DatabaseDown(_))
                && matches!(case.harm, Harm::Alert("NoexChildrenRestart"))
        },
    },
    Price {
        page: "distributed-supervision.md",
        sentence: "a child that has been failing for 5 s is [reported as down]",
        // The children of a supervisor that has given up are not down, but gone.
        covers: |case| {
            case.has_saved_supervisor && matches!(case.harm, Harm::Alert("NoexChildDown"))
        },
    },
    Price {
        page: "supervision.md",
        sentence: "A restart can therefore come up to `max` later than it would have been possible, \
                   also for the siblings that the strategy restarts with the child.",
        covers: |case| {
            // Before two writers stand by, each is restarted after its crash and after a failure.
            let restarts = if case.program.has(Setting::AvoidFailedNodes) {
                4
            } else {
                1
            };
            let limit = RESTART_DELAY.max * restarts;
            case.option == Setting::RestartDelay
                && case.harm.delay().is_some_and(|delay| delay <= limit)
        },
    },
    Price {
        page: "trees-across-nodes.md",
        sentence: "The nodes are tried one after another, so if `init` fails slowly on all of them, \
                   each attempt keeps the supervisor waiting for that much longer.",
        covers: |case| {
            let other_nodes = case.program.connect_timeout() * (HOSTS.len() as u32 - 1);
            case.option == Setting::AvoidFailedNodes
                && matches!(case.fault, Fault::DatabaseDown(_))
                && case.harm.delay().is_some_and(|delay| delay <= other_nodes)
        },
    },
    Price {
        page: "trees-across-nodes.md",
        sentence: "So when an outage of all nodes ends, the child can stay down for about as long as \
                   the outage has lasted, but no longer than the period.",
        covers: |case| {
            let Fault::DatabaseDown(seconds) = case.fault else {
                return false;
            };
            let limit = secs(seconds).min(AVOIDED_FOR);
            case.option == Setting::AvoidFailedNodes
                && matches!(case.harm, Harm::Late(by) if by <= limit)
        },
    },
    Price {
        page: "distributed-supervision.md",
        sentence: "They start over from `init` on the new node.",
        // `at_most_once` keeps the tasks in place, so rebalancing moves other children instead. The
        // removal of a task can cause a second round.
        covers: |case| {
            let rounds = 1 + usize::from(case.program.has(Setting::AtMostOnce));
            case.program.has(Setting::Rebalance)
                && matches!(case.option, Setting::Rebalance | Setting::AtMostOnce)
                && matches!(case.fault, Fault::CutOff { .. })
                && matches!(case.harm, Harm::LostStates(more) if more <= rounds)
        },
    },
    Price {
        page: "children-at-run-time.md",
        sentence: "The child keeps running if it is on the side that continues, and is removed \
                   otherwise.",
        covers: |case| {
            case.option == Setting::AtMostOnce
                && case.fault == Fault::CutOff { has_store: true }
                && matches!(case.harm, Harm::Away(_))
                && case
                    .child
                    .is_some_and(|child| child.was_cut_off && child.id.starts_with("task"))
        },
    },
];

#[test]
fn the_guide_states_each_price() {
    for Price { page, sentence, .. } in PRICES {
        let path = format!("{}/../docs/guide/{page}", env!("CARGO_MANIFEST_DIR"));
        let text = fs::read_to_string(path).unwrap();
        let text = Vec::from_iter(text.split_whitespace()).join(" ");
        assert!(text.contains(sentence), "{page}: {sentence}");
    }
}
