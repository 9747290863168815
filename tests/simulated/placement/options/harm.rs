//! `Harm`: how the run with an option was worse than the one without it.

use std::time::Duration;

use test_servers::lists::millis;

use super::run::{Fate, Outcome};

/// Covers the delays of the network, and the intervals at which noex polls.
const SLACK: Duration = millis(300);

#[derive(Debug)]
pub(super) enum Harm {
    /// A healthy child has lost its state this many times more.
    LostStates(usize),
    /// A healthy child was away for this much longer.
    Away(Duration),
    /// A failed child has returned this much later.
    Late(Duration),
    GaveUp,
    Alert(&'static str),
}

impl Harm {
    pub(super) const fn delay(&self) -> Option<Duration> {
        match self {
            Self::Away(delay) | Self::Late(delay) => Some(*delay),
            Self::LostStates(_) | Self::GaveUp | Self::Alert(_) => None,
        }
    }
}

/// Returns each harm, with the child that it has hit, if any.
pub(super) fn harms<'a>(with: &'a Outcome, without: &Outcome) -> Vec<(Option<&'a Fate>, Harm)> {
    // How much later the failed children would have returned in the worst phase of their backoff.
    let mut phase = Duration::ZERO;
    for failed in without.children.values().filter(|fate| fate.has_failed) {
        phase = phase.max(failed.backoff - failed.late);
    }

    let mut harms = Vec::new();
    for (id, fate) in &with.children {
        let plain = &without.children[id];
        // An option that spreads the children also decides which of them the cut-off host has.
        if fate.was_cut_off && !plain.was_cut_off {
            continue;
        }

        if fate.has_failed {
            // The phase of a backoff is chance, so the limit is the worst phase.
            if fate.late > plain.backoff + SLACK {
                harms.push((Some(fate), Harm::Late(fate.late - plain.backoff)));
            }
            continue;
        }

        if fate.lost_states > plain.lost_states {
            let more = fate.lost_states - plain.lost_states;
            harms.push((Some(fate), Harm::LostStates(more)));
        }
        // A child that has waited for the failed ones depends on that phase too.
        let mut limit = plain.away + SLACK;
        if plain.has_started_after_fault {
            limit += phase;
        }
        if fate.away > limit {
            harms.push((Some(fate), Harm::Away(fate.away - plain.away)));
        }
    }

    if with.has_given_up && !without.has_given_up {
        harms.push((None, Harm::GaveUp));
    }
    for alert in with.alerts.difference(&without.alerts) {
        harms.push((None, Harm::Alert(alert)));
    }
    harms
}
