//! `Round`: what callers and children have seen between two moments at which the cluster was calm.

use std::collections::BTreeMap;

use noex::prelude::*;
use tokio::time::Instant;

use super::feed::Copy;
use super::fleet::Storage;

/// The kinds of faults in a round.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Weather {
    Deployments,
    /// Crashes and deployments.
    Crashes,
    /// Partitions, one-way cuts, freezes and store outages.
    Cuts,
    All,
}

/// Each start has a URL of its own, which identifies the child that it adds.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Action {
    Start(String),
    Terminate,
    Restart,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Outcome {
    Done,
    /// It has found or restarted a child, which has this process.
    Found(Pid),
    /// It has found a child without a process.
    Present,
    NotFound,
    /// The request may take effect at any later time, or never.
    Unknown(String),
}

#[derive(Debug, Clone)]
pub(super) struct Request {
    pub(super) id: &'static str,
    pub(super) node: &'static str,
    pub(super) action: Action,
    pub(super) outcome: Outcome,
    pub(super) began: Instant,
    /// `None` if the outcome is unknown.
    pub(super) answered: Option<Instant>,
}

impl Request {
    pub(super) fn is_before(&self, other: &Self) -> bool {
        self.answered.is_some_and(|answered| answered < other.began)
    }

    pub(super) const fn may_have_effect(&self) -> bool {
        matches!(self.outcome, Outcome::Done | Outcome::Unknown(_))
    }
}

pub(super) struct Round {
    pub(super) storage: Storage,
    pub(super) weather: Weather,
    pub(super) began: Instant,
    /// The URL of each child that ran before the round, and after it.
    pub(super) before: BTreeMap<String, String>,
    pub(super) after: BTreeMap<String, String>,
    /// The hosts that ran throughout the round.
    pub(super) survivors: Vec<&'static str>,
    pub(super) requests: Vec<Request>,
    pub(super) copies: Vec<Copy>,
}

impl Round {
    /// Whether parts of the cluster may have acted without knowing of each other.
    pub(super) fn has_sides(&self) -> bool {
        self.storage == Storage::None && matches!(self.weather, Weather::Cuts | Weather::All)
    }

    pub(super) fn print(&self, id: &str) {
        let time = |at: Instant| at - self.began;
        println!(
            "{id}: {:?} -> {:?}; survivors {:?}",
            self.before.get(id),
            self.after.get(id),
            self.survivors
        );
        for request in self.requests.iter().filter(|request| request.id == id) {
            let Request {
                node,
                action,
                outcome,
                ..
            } = request;
            let began = time(request.began);
            let answered = request.answered.map(time);
            println!("  {began:?} to {answered:?}: {action:?} from {node}: {outcome:?}");
        }
        for copy in self.copies.iter().filter(|copy| copy.id == id) {
            let Copy { url, node, pid, .. } = copy;
            let began = time(copy.began);
            let active = time(copy.active);
            let ended = copy.ended.map(time);
            println!("  {began:?} to {ended:?}: {url} on {node} as {pid}, active at {active:?}");
        }
    }
}
