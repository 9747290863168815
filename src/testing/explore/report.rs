//! Pure: what a search says when it fails, and `Explored`, what it says when it passes.

use std::fmt::{self, Write};
use std::time::Duration;

use noex_core::CallError;
use noex_core::log::Escaped;

use super::activity::Endless;
use super::blind::{Sight, Used};
use super::fault::Layout;
use super::plan::{Harm, Plan, Strike};
use super::restarts::Restarts;
use super::search::Search;
use super::site::Site;
use super::story::Story;
use super::versions::Versions;
use super::words::span;

/// The variable that selects one run.
pub(super) const REPEAT: &str = "NOEX_EXPLORE";

/// What one run has done.
#[derive(Debug, Clone)]
pub(super) struct Run {
    /// It has only the faults that have struck.
    pub(super) plan: Plan,
    pub(super) layout: Layout,
    pub(super) end: End,
    pub(super) story: Story,
    /// The sites after the last fault.
    pub(super) sites: Vec<Site>,
    /// When something has happened or was due, in order.
    pub(super) moments: Vec<Duration>,
    pub(super) cost: Cost,
    pub(super) sight: Sight,
    pub(super) endless: Endless,
    /// The error of the scenario's last call, if that has failed.
    pub(super) last_error: Option<CallError>,
    pub(super) restarts: Restarts,
    pub(super) versions: Versions,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum End {
    Passed,
    Failed(Cause),
    /// It was given up when a fault had lasted for this time, because the program is never idle.
    TooLong(Duration),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Cause {
    /// The place of the panic, or the kind of the failure. Shrinking keeps it.
    pub(super) kind: String,
    pub(super) text: String,
}

/// What a run has needed. That of the run without faults sets the limits of the others.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Cost {
    pub(super) time: Duration,
    /// The part of the time in which the cluster has not rested.
    pub(super) awake: Duration,
    /// The lines of the story, and how often the scenario was woken.
    pub(super) events: usize,
    /// How often the scenario has called `quiet`.
    pub(super) quiets: usize,
}

/// A summary of what [`explore`](super::explore) tested. The same summary is printed in the test's
/// output.
///
/// <span class="stab portability">Requires the `testing` feature</span>
#[derive(Debug, Clone, Default)]
pub struct Explored {
    pub(super) runs: usize,
    node_faults: usize,
    kills: usize,
    delays: usize,
    failures: usize,
    runs_with_several: usize,
    /// How many were tried, and how many there are.
    pub(super) single_faults: (usize, usize),
    /// The length from which faults were left out.
    too_long: Option<Duration>,
    /// What was not tried, and what may be a mistake.
    pub(super) notes: Vec<String>,
}

impl Run {
    pub(super) const fn cause(&self) -> Option<&Cause> {
        match &self.end {
            End::Failed(cause) => Some(cause),
            End::Passed | End::TooLong(_) => None,
        }
    }

    /// Returns the text of the failure. `title` says which run it is, and `usual` is the run
    /// without faults.
    pub(super) fn report(&self, title: &str, usual: &Self, repeats: bool) -> String {
        let cause = self.cause().map_or("", |cause| cause.text.trim_end());
        let needs = match self.plan.faults.len() {
            0 => "It needs no fault:".into(),
            1 => "One fault is enough:".into(),
            count => format!("It needs {count} faults:"),
        };
        let story = self.story.tell(&usual.story);
        let mut text = format!("{title} fails: {cause}\n\n{needs}\n\n{story}\n");

        let missing = self.story.missing(&usual.story);
        if !missing.is_empty() {
            let list = missing.join("; ");
            let _infallible = writeln!(text, "Without faults, this happens too: {list}.");
        }
        if let Some(advice) = self.advice() {
            let _infallible = writeln!(text, "{advice}");
        } else if let Some(hint) = self.versions.hint() {
            let _infallible = writeln!(text, "{hint}");
        } else if let Some(hint) = self.restarts.hint(&usual.restarts) {
            let _infallible = writeln!(text, "{}", Escaped(hint));
        }

        let plan = format!("{}{}", self.layout.prefix(), self.plan);
        if repeats {
            let _infallible = write!(text, "To repeat only this run, set {REPEAT}={plan}");
        } else {
            let _infallible = write!(
                text,
                "This run does not repeat, so its faults may not be the fewest. Look for the \
                 order of a hash map, random numbers, the wall clock, a `select!` without \
                 `biased`, or a `static` that outlives a run. It was {REPEAT}={plan}"
            );
        }
        text
    }

    /// Returns advice for a scenario that has not expected a call to fail.
    fn advice(&self) -> Option<&'static str> {
        use CallError::{
            Codec, Exited, NoConnection, NoProcess, NotUnderstood, Timeout, WrongServer,
        };
        let has_outage = self.plan.faults.iter().any(|fault| fault.harm.is_outage());
        let error = self.last_error.as_ref()?;
        if matches!(error, Codec(_) | NotUnderstood(_) | WrongServer)
            || self.versions.has_broken_rule()
        {
            return None;
        }
        if !self.sight.has(Used::DurableServer) {
            let advice =
                "A fault can fail any call before the last `quiet`. Try it again after a sleep.";
            return has_outage
                .then_some(advice)
                .filter(|_| self.cost.quiets == 0);
        }
        match error {
            NoConnection { .. } | NoProcess | Exited(_) if has_outage => {
                Some("A crash can fail any call. With `.once()` or `.id(…)`, noex repeats it.")
            }
            Timeout => Some(
                "Work can be late by hours. Await `quiet` instead of `until`, or give `until` a \
                 long `timeout`.",
            ),
            _ => None,
        }
    }
}

impl Explored {
    pub(super) fn add_search(&mut self, search: &Search) {
        let (tried, all) = search.single_faults();
        self.single_faults.0 += tried;
        self.single_faults.1 += all;
        self.too_long = self.too_long.into_iter().chain(search.too_long()).min();
    }

    pub(super) fn add(&mut self, run: &Run) {
        self.runs += 1;
        if run.end != End::Passed {
            return;
        }
        self.runs_with_several += usize::from(run.plan.faults.len() > 1);
        for Strike { harm, .. } in &run.plan.faults {
            match harm {
                Harm::Fail(..) => self.failures += 1,
                Harm::Kill => self.kills += 1,
                harm if harm.is_outage() => self.node_faults += 1,
                _ => self.delays += 1,
            }
        }
    }
}

impl fmt::Display for Explored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            runs,
            node_faults,
            kills,
            delays,
            failures,
            runs_with_several,
            single_faults: (tried, all),
            too_long,
            notes,
        } = self;
        let plural = if *runs == 1 { "" } else { "s" };
        write!(
            f,
            "{runs} run{plural} found no mistake, with {node_faults} faults of nodes, {delays} delays \
             and {failures} failures."
        )?;
        if *kills > 0 {
            write!(f, " They killed {kills} servers.")?;
        }
        if *all > 0 {
            write!(
                f,
                " They tried {tried} of {all} single faults, and {runs_with_several} combinations."
            )?;
        }
        if let Some(time) = too_long {
            write!(
                f,
                " Faults of {} or more were left out: the program is never idle, so they take too \
                 long.",
                span(*time)
            )?;
        }
        for note in notes {
            write!(f, "\n{note}")?;
        }
        Ok(())
    }
}
