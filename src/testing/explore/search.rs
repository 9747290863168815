//! Pure: `Search`, which chooses the faults of the next run from what earlier runs have met.
//!
//! Each run that passes offers *candidates*: its own faults, and one more at a later site. They are
//! sorted into classes, such as "lose the reply of the step `charge`", and the class that was tried
//! least is next. So a rare site gets as many runs as one that a loop meets a thousand times.
//!
//! The length of an injected delay is not purely random. It is chosen to extend past one of the
//! run's next *moments*: the times at which something happened or a timer would have fired. This
//! finds a race whether the events are a second or an hour apart.
//!
//! Deployments move entities and jobs to the other version, so a search with two versions favours
//! them. Until all have been tried, every second run has one as its last fault.

use std::time::Duration;

use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::testing::Rng;

use super::fault::{Fault, Layout, Scope};
use super::plan::{Burst, Harm, NodeFault, Plan, Point, Strike};
use super::site::{Place, Setting, Site};

const FAULTS_MAX: usize = 3;

/// Each can keep a call waiting for ten seconds, and a call with an id waits for 30.
const NODE_FAULTS_MAX: usize = 2;

/// Faults of this length are never left out.
const LENGTH_MIN: Duration = Duration::from_mins(1);

/// How many candidates with several faults a class keeps.
const CANDIDATES_MAX: usize = 16;

/// So many faults can miss their sites by chance, because each run has other delays.
const MISSES_MAX: usize = 8;

const DEPLOY: Harm = Harm::Node(NodeFault::Deploy, Duration::ZERO);

pub(super) struct Search {
    rng: Rng,
    runs: usize,
    scope: Scope,
    /// Longer faults are left out, because a run with one has taken too much work.
    length_max: Duration,
    classes: SortedMap<Class, Candidates>,
    /// The points of the run without faults.
    usual: SortedSet<Point>,
    /// How many plans were chosen.
    count: usize,
    /// Whether the last plan has one fault.
    is_single: bool,
    passed_singles: usize,
    /// How many single faults have not found their site.
    missed_singles: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Class {
    group: Group,
    site: u32,
    /// The position among the choices of the site.
    choice: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Group {
    Single,
    /// The last fault strikes at a point that only the earlier ones have caused, such as a retry.
    Recovery,
    Combined,
    /// A second deployment returns a state that the first one has moved to the other version.
    WayBack,
}

#[derive(Default)]
struct Candidates {
    /// Each with the length of its longest fault.
    plans: Vec<(Plan, Duration)>,
    fault: Option<Fault>,
    offered: u64,
    tried: usize,
}

impl Search {
    pub(super) const fn new(seed: u64, runs: usize, scope: Scope) -> Self {
        Self {
            rng: Rng::new(seed),
            runs,
            scope,
            length_max: Duration::MAX,
            classes: SortedMap::new(),
            usual: SortedSet::new(),
            count: 0,
            is_single: false,
            passed_singles: 0,
            missed_singles: 0,
        }
    }

    /// Returns the plan of the next run. It has no faults if there is no candidate, as at first.
    pub(super) fn next(&mut self) -> Plan {
        use Group::{Combined, Recovery, Single, WayBack};
        // Most mistakes need one fault, so those go first. But a long scenario has too many.
        let mut groups = match self.count % 3 {
            0 => [Single, Combined, Recovery],
            _ => [Single, Recovery, Combined],
        };
        if self.count >= self.runs - self.runs / 4 {
            groups.rotate_left(1);
        }
        self.count += 1;

        let seed = self.rng.next_u64() % 1_000_000;
        let mut plan = None;
        let has_two_versions = matches!(self.scope.layout, Layout::Mixed(_));
        // Deployments are what moves states between two versions.
        if has_two_versions && self.count.is_multiple_of(2) {
            let mut groups = groups.to_vec();
            groups.insert(1, WayBack);
            plan = groups
                .into_iter()
                .find_map(|group| self.take(group, Some(Fault::Deploy)));
        }
        if plan.is_none() {
            plan = groups.into_iter().find_map(|group| self.take(group, None));
        }
        self.is_single = plan.as_ref().is_some_and(|plan| plan.faults.len() == 1);
        match plan {
            // Further faults need the order of events in which their sites were met.
            Some(plan) if plan.faults.len() > 1 => plan,
            // Another seed could put the receiver on another node for each connection that is tried.
            Some(plan) if plan.faults.iter().any(|fault| fault.harm.is_lag()) => plan,
            // With another seed, a key could begin on the same version in both orders of the hosts.
            Some(plan) if has_two_versions && plan.faults[0].harm == DEPLOY => plan,
            Some(Plan { faults, .. }) => Plan { seed, faults },
            None => Plan {
                seed,
                faults: Vec::new(),
            },
        }
    }

    /// Takes the candidates of a run that has passed with the faults of `plan`. `sites` are those
    /// after its last fault.
    pub(super) fn handle_passed(&mut self, plan: &Plan, sites: &[Site], moments: &[Duration]) {
        self.passed_singles += usize::from(self.is_single && !plan.faults.is_empty());
        self.missed_singles += usize::from(self.is_single && plan.faults.is_empty());
        let is_first = self.count == 1;
        if is_first {
            self.usual = sites.iter().map(|site| site.point).collect();
        } else if plan.faults.is_empty() || plan.faults.len() >= FAULTS_MAX {
            return;
        }

        let harms = || plan.faults.iter().map(|fault| fault.harm);
        let has_room_for_node = harms().filter(|harm| harm.is_outage()).count() < NODE_FAULTS_MAX;
        let scope = &self.scope.clone();
        let setting = Setting {
            moments,
            delay_max: scope.delay_max.saturating_sub(harms().map(delay_of).sum()),
            scope,
        };

        for site in sites {
            let group = if is_first {
                Group::Single
            } else if self.usual.contains(&site.point) {
                Group::Combined
            } else {
                Group::Recovery
            };
            let choices = site.choices(&setting, &mut self.rng).into_iter();
            for (index, choice) in choices.enumerate() {
                if choice.length > self.length_max || choice.harm.is_outage() && !has_room_for_node
                {
                    continue;
                }
                let plan = plan.with(site.point, choice.harm);
                let class = Class {
                    group,
                    site: site.class,
                    choice: index,
                };
                self.offer(class, site.fault_of(choice.harm), plan, choice.length);
            }
        }
    }

    /// Takes further candidates of such a run, if a state has passed between the versions in it.
    /// What one version drops is only missed when the state is back in the other.
    pub(super) fn handle_crossed(&mut self, plan: &Plan, sites: &[Site]) {
        let [Strike { harm: DEPLOY, .. }] = plan.faults[..] else {
            return;
        };
        for site in sites.iter().filter(|site| site.place == Place::Handler) {
            let plan = plan.with(site.point, DEPLOY);
            let class = Class {
                group: Group::WayBack,
                site: site.class,
                choice: 0,
            };
            self.offer(class, Fault::Deploy, plan, Duration::ZERO);
        }
    }

    /// Handles a run that was given up when a fault had lasted for this `time`.
    pub(super) fn handle_too_long(&mut self, time: Duration) {
        self.length_max = self.length_max.min(LENGTH_MIN.max(time / 4));
        for candidates in self.classes.values_mut() {
            (candidates.plans).retain(|(_, length)| *length <= self.length_max);
        }
    }

    /// Returns how many single faults have struck in a run that has passed, and how many there are.
    pub(super) fn single_faults(&self) -> (usize, usize) {
        let classes = self.classes.iter();
        let single = classes.filter(|(class, _)| class.group == Group::Single);
        let offered = single.map(|(_, candidates)| candidates.offered as usize);
        (self.passed_singles, offered.sum())
    }

    pub(super) fn has_tried(&self, fault: Fault) -> bool {
        let mut classes = self.classes.values();
        classes.any(|candidates| candidates.fault == Some(fault) && candidates.tried > 0)
    }

    /// Returns `true` if the runs differ so much that most faults don't find their sites.
    pub(super) const fn misses_its_sites(&self) -> bool {
        self.missed_singles > MISSES_MAX + 2 * self.passed_singles
    }

    /// Returns the length from which faults are left out, if there is one.
    pub(super) fn too_long(&self) -> Option<Duration> {
        Some(self.length_max).filter(|length| *length < Duration::MAX)
    }

    /// A full class keeps a random sample of all that it was offered.
    fn offer(&mut self, class: Class, fault: Fault, plan: Plan, length: Duration) {
        let candidates = self.classes.entry(class).or_default();
        candidates.fault = Some(fault);
        candidates.offered += 1;
        if class.group == Group::Single || candidates.plans.len() < CANDIDATES_MAX {
            return candidates.plans.push((plan, length));
        }
        let index = self.rng.next_u64() % candidates.offered;
        if let Some(replaced) = candidates.plans.get_mut(index as usize) {
            *replaced = (plan, length);
        }
    }

    fn take(&mut self, group: Group, only: Option<Fault>) -> Option<Plan> {
        let is_open = |(class, candidates): &(&Class, &mut Candidates)| {
            class.group == group
                && !candidates.plans.is_empty()
                && (only.is_none() || candidates.fault == only)
        };
        let open = self.classes.iter_mut().filter(is_open);
        let (_, least) = open.min_by_key(|(_, open)| (open.tried, self.rng.next_u64()))?;
        least.tried += 1;
        let index = self.rng.next_u64() % least.plans.len() as u64;
        Some(least.plans.swap_remove(index as usize).0)
    }
}

/// Returns what a harm uses up of the delays of its run. An outage is as long as its job says.
const fn delay_of(harm: Harm) -> Duration {
    match harm {
        Harm::Fail(_, Burst::UntilGivenUp) => Duration::ZERO,
        _ => harm.time(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rare_site_is_tried_as_soon_as_a_frequent_one() {
        let site = |label, nth| Site {
            point: Point { label, nth },
            class: label,
            place: Place::Commit,
            at: Duration::ZERO,
        };
        let mut sites = Vec::from_iter((1..1_000).map(|nth| site(1, nth)));
        sites.push(site(2, 1));

        let mut search = Search::new(1, 200, Scope::new(None, 1, Duration::MAX));
        let first = search.next();
        search.handle_passed(&first, &sites, &[]);
        let faults = (0..6).flat_map(|_| search.next().faults);
        assert_eq!(faults.filter(|fault| fault.point.label == 2).count(), 3);
        assert_eq!(search.single_faults(), (0, 3_000));
    }
}
