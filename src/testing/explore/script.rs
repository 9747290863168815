//! Pure: `Script`, which numbers the sites of a run, and decides which fault strikes at each.

use std::time::Duration;

use noex_core::sorted::SortedMap;

use super::fault::Reach;
use super::plan::{Burst, Failing, Harm, Point, Strike};
use super::site::{Place, Site};
use super::words::without_ids;

/// Names a site in the user's words.
#[derive(Debug, Clone, Copy)]
pub(super) struct Name<'a> {
    /// A server or a job, such as `order 1`.
    pub(super) actor: &'a str,
    /// What it does, without arguments, such as `step "charge"`.
    pub(super) action: &'a str,
    /// The id of the job, if it is one.
    pub(super) job: Option<&'a str>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SiteVerdict {
    Unharmed,
    Struck(Harm),
    /// It fails without an effect, as a part of an earlier fault.
    InBurst,
}

#[derive(Debug, Default)]
pub(super) struct Script {
    planned: Vec<Strike>,
    struck: Vec<Strike>,
    /// The sites after the last fault that has struck.
    sites: Vec<Site>,
    /// How many of these there were at the end of the last `quiet`.
    sites_before_quiet: Option<usize>,
    counts: SortedMap<u32, u32>,
    bursts: Vec<OpenBurst>,
    /// The delay of the next attempt, for each job that has one.
    late_retries: SortedMap<String, Duration>,
    has_ended: bool,
    reach: Reach,
}

#[derive(Debug)]
struct OpenBurst {
    label: u32,
    job: Option<String>,
    /// `None` if it lasts until the job gives up.
    left: Option<u32>,
}

impl Script {
    pub(super) fn new(planned: Vec<Strike>, reach: Reach) -> Self {
        Self {
            planned,
            reach,
            ..Self::default()
        }
    }

    /// Handles a site. A fault of a node only strikes if the node `is_ready` for one.
    pub(super) fn meet(
        &mut self,
        name: Name<'_>,
        place: Place,
        at: Duration,
        is_ready: bool,
    ) -> SiteVerdict {
        if self.has_ended {
            return SiteVerdict::Unharmed;
        }
        let hash_of = |actor: &str, action: &str| {
            if self.reach.has_all_servers() {
                hash_of(&without_ids(actor), &without_ids(action), place)
            } else {
                hash_of(actor, action, place)
            }
        };
        let label = hash_of(name.actor, name.action);
        let kind = name.actor.split(' ').next().unwrap_or_default();
        let class = hash_of(kind, name.action);
        if self.continues_burst(label, name.job) {
            return SiteVerdict::InBurst;
        }

        let count = self.counts.entry(label).or_default();
        *count += 1;
        let point = Point { label, nth: *count };
        let strikes =
            |fault: &&Strike| fault.point == point && (is_ready || !fault.harm.hits_node());
        let Some(&fault) = self.planned.iter().find(strikes) else {
            self.sites.push(Site {
                point,
                class,
                place,
                at,
            });
            return SiteVerdict::Unharmed;
        };

        self.struck.push(fault);
        self.sites.clear();
        let left = match fault.harm {
            Harm::Fail(_, Burst::Thrice) => Some(2),
            Harm::Fail(_, Burst::UntilGivenUp) => None,
            Harm::Fail(_, Burst::RetryAfter(time)) => {
                self.late_retries
                    .extend(name.job.map(|job| (job.into(), time)));
                return SiteVerdict::Struck(fault.harm);
            }
            _ => return SiteVerdict::Struck(fault.harm),
        };
        let job = name.job.map(str::to_owned);
        self.bursts.push(OpenBurst { label, job, left });
        SiteVerdict::Struck(fault.harm)
    }

    /// Lets no further fault strike.
    pub(super) const fn end(&mut self) {
        self.has_ended = true;
    }

    pub(super) const fn handle_quiet(&mut self) {
        self.sites_before_quiet = Some(self.sites.len());
    }

    /// Handles the end of the scenario. The run without faults only learns now which `quiet` was the
    /// last one.
    pub(super) fn handle_end(&mut self) {
        if let Some(count) = self.sites_before_quiet {
            self.sites.truncate(count);
            self.end();
        }
    }

    pub(super) fn take_late_retry(&mut self, job: &str) -> Option<Duration> {
        self.late_retries.remove(job)
    }

    /// Returns the faults that have struck, and the sites after the last of them.
    pub(super) fn into_parts(self) -> (Vec<Strike>, Vec<Site>) {
        (self.struck, self.sites)
    }

    /// Returns `true` if this job fails until it gives up.
    pub(super) fn is_doomed(&self, job: &str) -> bool {
        let dooms = |burst: &OpenBurst| burst.left.is_none() && burst.job.as_deref() == Some(job);
        self.bursts.iter().any(dooms)
    }

    fn continues_burst(&mut self, label: u32, job: Option<&str>) -> bool {
        for burst in &mut self.bursts {
            if burst.label == label && burst.job.as_deref() == job && burst.left != Some(0) {
                burst.left = burst.left.map(|left| left - 1);
                return true;
            }
        }
        false
    }
}

impl SiteVerdict {
    pub(super) const fn harm(self) -> Option<Harm> {
        match self {
            Self::Unharmed => None,
            Self::Struck(harm) => Some(harm),
            Self::InBurst => Some(Harm::Fail(Failing::Refused, Burst::Once)),
        }
    }
}

/// FNV-1a. A printed plan must mean the same in the next build.
fn hash_of(actor: &str, action: &str, place: Place) -> u32 {
    let place = match place {
        Place::Commit => 0,
        Place::Handler => 1,
        Place::Row => 2,
        Place::Attempt => 3,
        Place::Step(_) => 4,
        Place::Request(_) => 5,
        Place::Call => 6,
        Place::Node => 7,
        Place::Process => 8,
        Place::Message => 9,
        Place::Start(_) => 10,
        Place::Reply(_) => 11,
        Place::Link(_) => 12,
    };
    let mut hash = 0x811c_9dc5_u32;
    for byte in actor.bytes().chain([place]).chain(action.bytes()) {
        hash = (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    }
    hash
}
