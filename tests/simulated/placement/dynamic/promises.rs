//! The promises about one id, checked against a round. They know nothing of the implementation.
//!
//! With a store, or without a cut, the requests are linearizable: each takes effect at one moment
//! before its answer. Otherwise each side can act alone, and an answer counts if the host that got
//! it survives.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;

use super::feed::Copy;
use super::fleet::{CALLER, Storage};
use super::round::{Action, Outcome, Request, Round, Weather};

/// Returns the promises that the round has broken for this id.
pub(super) fn broken(round: &Round, id: &str) -> Vec<&'static str> {
    let history = History {
        round,
        before: round.before.get(id).map(String::as_str),
        after: round.after.get(id).map(String::as_str),
        requests: round
            .requests
            .iter()
            .filter(|request| request.id == id)
            .collect(),
        copies: round.copies.iter().filter(|copy| copy.id == id).collect(),
    };
    let mut promises = vec![(
        "only accepted children run",
        history.only_accepted_children_run(),
    )];
    if round.has_sides() {
        promises.push(("starts outlast a partition", history.starts_are_kept()));
        promises.push((
            "terminations outlast a partition",
            history.terminations_are_kept(),
        ));
    } else {
        promises.push(("requests are linearizable", history.is_linearizable()));
        promises.push((
            "a terminated child runs no code",
            history.terminated_children_are_silent(),
        ));
    }
    if round.storage == Storage::Shared || round.weather == Weather::Deployments {
        promises.push(("one copy is active at a time", history.copies_take_turns()));
    }
    if round.weather == Weather::Deployments {
        promises.push(("a deployment fails no request", history.all_are_answered()));
    }
    promises.retain(|(_, is_kept)| !is_kept);
    promises.into_iter().map(|(promise, _)| promise).collect()
}

struct History<'a> {
    round: &'a Round,
    before: Option<&'a str>,
    after: Option<&'a str>,
    requests: Vec<&'a Request>,
    copies: Vec<&'a Copy>,
}

impl<'a> History<'a> {
    /// Rules out refused starts, and the children that earlier rounds have terminated.
    fn only_accepted_children_run(&self) -> bool {
        self.copies
            .iter()
            .all(|copy| match self.start_of(&copy.url) {
                Some(start) => start.may_have_effect(),
                None => self.before == Some(&copy.url),
            })
    }

    fn starts_are_kept(&self) -> bool {
        if self.after.is_some() {
            return true;
        }
        if self.before.is_some() && self.terminations().next().is_none() {
            return false;
        }
        let mut starts = self.requests.iter().filter(|request| {
            matches!(request.action, Action::Start(_)) && self.is_remembered(request)
        });
        starts.all(|start| self.terminations().any(|end| !end.is_before(start)))
    }

    fn terminations_are_kept(&self) -> bool {
        let Some(url) = self.after else { return true };
        let has_known_child = |end: &Request| match self.start_of(url) {
            Some(start) => start.node == end.node && start.is_before(end),
            None => true,
        };
        !self
            .terminations()
            .any(|end| self.is_remembered(end) && has_known_child(end))
    }

    fn terminated_children_are_silent(&self) -> bool {
        for end in self.terminations() {
            let Some(answered) = end.answered else {
                continue;
            };
            for copy in self.copies.iter().filter(|copy| copy.active > answered) {
                if self
                    .start_of(&copy.url)
                    .is_none_or(|start| start.is_before(end))
                {
                    return false;
                }
            }
        }
        true
    }

    fn copies_take_turns(&self) -> bool {
        self.copies
            .windows(2)
            .all(|pair| pair[0].active <= pair[1].began)
    }

    /// A concurrent termination may interrupt a start, and a move a restart.
    fn all_are_answered(&self) -> bool {
        self.requests.iter().all(|request| {
            let has_caller = request.node == CALLER || self.round.survivors.contains(&request.node);
            let may_fail = match request.action {
                Action::Start(_) => self.terminations().any(|end| !end.is_before(request)),
                Action::Terminate => false,
                Action::Restart => true,
            };
            request.answered.is_some() || !has_caller || may_fail
        })
    }

    /// Searches for an order of the requests that explains all answers and the final child. A state
    /// of the search is the requests that have not taken effect yet, and the child's URL.
    fn is_linearizable(&self) -> bool {
        let mut open = vec![(Vec::from_iter(0..self.requests.len()), self.before)];
        let mut seen = BTreeSet::new();
        while let Some((left, child)) = open.pop() {
            let waiting = || left.iter().map(|index| self.requests[*index]);
            if child == self.after && waiting().all(|request| request.answered.is_none()) {
                return true;
            }
            for (position, request) in waiting().enumerate() {
                if waiting().any(|other| other.is_before(request)) {
                    continue;
                }
                let next = match (&request.action, &request.outcome, child) {
                    (Action::Start(url), Outcome::Done | Outcome::Unknown(_), None) => {
                        Some(url.as_str())
                    }
                    (Action::Terminate, Outcome::Done | Outcome::Unknown(_), Some(_))
                    | (_, Outcome::NotFound, None) => None,
                    (_, Outcome::Present, Some(_)) => child,
                    (_, Outcome::Found(pid), Some(url))
                        if self
                            .copies
                            .iter()
                            .any(|copy| copy.pid == *pid && copy.url == url) =>
                    {
                        child
                    }
                    _ => continue,
                };
                let mut left = left.clone();
                left.remove(position);
                if seen.insert((left.clone(), next)) {
                    open.push((left, next));
                }
            }
        }
        false
    }

    fn is_remembered(&self, request: &Request) -> bool {
        request.outcome == Outcome::Done && self.round.survivors.contains(&request.node)
    }

    fn start_of(&self, url: &str) -> Option<&'a Request> {
        let action = Action::Start(url.to_owned());
        self.requests
            .iter()
            .copied()
            .find(|request| request.action == action)
    }

    fn terminations(&self) -> impl Iterator<Item = &'a Request> {
        let requests = self.requests.iter().copied();
        requests.filter(|request| request.action == Action::Terminate && request.may_have_effect())
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_start_and_an_undone_termination_break_a_promise() {
    let now = Instant::now();
    let running = BTreeMap::from([("p".to_owned(), "url".to_owned())]);
    let start = Action::Start("url".into());
    for weather in [Weather::Crashes, Weather::Cuts] {
        for (action, before, after) in [
            (start.clone(), BTreeMap::new(), running.clone()),
            (Action::Terminate, running.clone(), BTreeMap::new()),
        ] {
            let request = Request {
                id: "p",
                node: "a",
                action,
                outcome: Outcome::Done,
                began: now,
                answered: Some(now),
            };
            let mut round = Round {
                storage: Storage::None,
                weather,
                began: now,
                before,
                after,
                survivors: vec!["a"],
                requests: vec![request],
                copies: Vec::new(),
            };
            assert_eq!(broken(&round, "p"), [""; 0]);
            round.after = round.before.clone();
            assert_eq!(broken(&round, "p").len(), 1);
        }
    }
}
