//! `Series`: the runs of a search that have the same hosts.
//!
//! `explore` keeps one `Series` of runs for each host layout, and alternates between the series. A
//! test normally has one layout, or two with `.previous` (one per order of the versions).
//! `also_with_one_host` adds a single-host layout. Each series has its own baseline run, because
//! the sites differ between layouts.

use noex_core::sorted::SortedSet;

use super::blind::BlindSpot;
use super::fault::Fault;
use super::report::{End, Run};
use super::run::Stage;
use super::search::Search;

pub(super) struct Series<'a> {
    pub(super) stage: Stage<'a>,
    pub(super) search: Search,
    /// The run without faults, once it has passed.
    usual: Option<Run>,
    spots: SortedSet<BlindSpot>,
    runs_left: usize,
}

impl<'a> Series<'a> {
    pub(super) fn new(stage: Stage<'a>, seed: u64, runs: usize) -> Self {
        Self {
            search: Search::new(seed, runs, stage.scope.clone()),
            stage,
            usual: None,
            spots: SortedSet::new(),
            runs_left: runs,
        }
    }

    /// Performs the next run, if one is left. It has this `number` in its search, and panics with its
    /// story if it fails.
    pub(super) fn perform_next(&mut self, number: usize) -> Option<Run> {
        self.runs_left = self.runs_left.checked_sub(1)?;
        let plan = self.search.next();
        let mut run = match self.usual {
            Some(_) => self.stage.perform(&plan),
            None => self.stage.rehearse(&plan),
        };
        let is_first = self.usual.is_none();
        let usual = self.usual.get_or_insert_with(|| run.clone());

        match run.end {
            End::Passed => {
                self.search
                    .handle_passed(&run.plan, &run.sites, &run.moments);
                if run.versions.has_state_crossed() {
                    self.search.handle_crossed(&run.plan, &run.sites);
                }
            }
            End::TooLong(time) => self.search.handle_too_long(time),
            End::Failed(_) => {
                let repeats = shrink(&self.stage, &mut run);
                let report = run.report(&format!("run {number}"), usual, repeats);
                let spots = blind_spots(&self.stage, usual, usual.sight.spots().clone());
                panic!("{report}{}", list_of(&spots));
            }
        }
        assert!(
            !usual.sites.is_empty(),
            "the scenario has nothing to disturb: before its last `quiet`, it must use `on_host`, or \
             a server or a listener that the closure `host` has started"
        );
        let spots = run.sight.spots().iter().cloned();
        self.spots
            .extend(spots.filter(|spot| is_first || matches!(spot, BlindSpot::ForeignTask(_))));
        Some(run)
    }

    pub(super) fn blind_spots(&self) -> SortedSet<BlindSpot> {
        let mut spots = self.spots.clone();
        if self.search.misses_its_sites() {
            spots.insert(BlindSpot::FaultsMiss);
        }
        match &self.usual {
            Some(usual) => blind_spots(&self.stage, usual, spots),
            None => spots,
        }
    }
}

/// Replaces a `run` that has failed with the simplest one that fails in the same way. Returns
/// `false` if it does not repeat.
fn shrink(stage: &Stage<'_>, run: &mut Run) -> bool {
    // The texts of two runs can differ, for example in a random id.
    let kind = run.cause().map(|cause| cause.kind.clone());
    let again = stage.perform(&run.plan);
    if again.cause().map(|cause| &cause.kind) != kind.as_ref() || again.plan != run.plan {
        return false;
    }
    loop {
        let mut runs = run
            .plan
            .simpler()
            .into_iter()
            .map(|plan| stage.perform(&plan));
        match runs.find(|simpler| simpler.cause().map(|cause| &cause.kind) == kind.as_ref()) {
            Some(simpler) => *run = simpler,
            None => return true,
        }
    }
}

/// Returns what the faults could not reach. `spots` are those that the runs have seen.
fn blind_spots(
    stage: &Stage<'_>,
    usual: &Run,
    mut spots: SortedSet<BlindSpot>,
) -> SortedSet<BlindSpot> {
    let ends_nodes = stage
        .scope
        .faults
        .iter()
        .any(|fault| matches!(fault, Fault::Crash | Fault::Deploy));
    spots.retain(|spot| ends_nodes || !matches!(spot, BlindSpot::ForeignTask(_)));
    if usual.sight.has_far_timer()
        && usual
            .sight
            .follows_real_clock(&stage.perform(&usual.plan).sight)
    {
        spots.insert(BlindSpot::RealClock);
    }
    spots
}

pub(super) fn list_of(spots: &SortedSet<BlindSpot>) -> String {
    if spots.is_empty() {
        return String::new();
    }
    let lines = Vec::from_iter(spots.iter().map(ToString::to_string));
    format!("\n\nThe search was blind:\n- {}", lines.join("\n- "))
}
