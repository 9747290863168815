//! Pure: what a search says when it fails, and `Explored`, what it says when it passes.

use std::fmt::{self, Write};
use std::time::Duration;

use super::plan::{Fault, Harm, Plan};
use super::site::Site;
use super::story::Story;
use super::words::span;

/// The variable that selects one run.
pub(super) const REPEAT: &str = "NOEX_EXPLORE";

/// The errors of a call that noex would have repeated with an id.
const CALL_ERRORS: [&str; 3] = ["NoConnection", "NoProcess", "Exited("];

/// What one run has done.
#[derive(Debug)]
pub(super) struct Run {
    /// It has only the faults that have struck.
    pub(super) plan: Plan,
    pub(super) end: End,
    pub(super) story: Story,
    /// The sites after the last fault.
    pub(super) sites: Vec<Site>,
    /// When something has happened or was due, in order.
    pub(super) moments: Vec<Duration>,
    pub(super) cost: Cost,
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

/// What [`explore`](super::explore) has tried. It also prints this.
#[derive(Debug, Clone, Default)]
pub struct Explored {
    runs: usize,
    node_faults: usize,
    delays: usize,
    failures: usize,
    runs_with_several: usize,
    /// How many were tried, and how many there are.
    pub(super) single_faults: (usize, usize),
    /// The length from which faults were left out.
    pub(super) too_long: Option<Duration>,
}

impl Run {
    pub(super) const fn cause(&self) -> Option<&Cause> {
        match &self.end {
            End::Failed(cause) => Some(cause),
            End::Passed | End::TooLong(_) => None,
        }
    }

    /// Returns the text of the failure. `title` says which run it is, and `usual` is the story of
    /// the run without faults.
    pub(super) fn report(&self, title: &str, usual: &Story, repeats: bool) -> String {
        let cause = self.cause().map_or("", |cause| cause.text.trim_end());
        let needs = match self.plan.faults.len() {
            0 => "It needs no fault:".into(),
            1 => "One fault is enough:".into(),
            count => format!("It needs {count} faults:"),
        };
        let story = self.story.tell(usual);
        let mut text = format!("{title} fails: {cause}\n\n{needs}\n\n{story}\n");

        let missing = self.story.missing(usual);
        if !missing.is_empty() {
            let list = missing.join("; ");
            let _infallible = writeln!(text, "Without faults, this happens too: {list}.");
        }
        let hits_node = self.plan.faults.iter().any(|fault| fault.harm.hits_node());
        if hits_node && CALL_ERRORS.iter().any(|error| cause.contains(error)) {
            text += "A crash can fail any call. With `.once()` or `.id(…)`, noex repeats it.\n";
        }
        if cause.contains("Timeout") {
            text += "Work can be late by hours. Await `quiet` instead of `until`, or give `until` a \
                     long `timeout`.\n";
        }

        if repeats {
            let _infallible = write!(text, "To repeat only this run, set {REPEAT}={}", self.plan);
        } else {
            let _infallible = write!(
                text,
                "This run does not repeat, so its faults may not be the fewest. Look for the \
                 order of a hash map, random numbers, the wall clock, a `select!` without \
                 `biased`, or a `static` that outlives a run. It was {REPEAT}={}",
                self.plan
            );
        }
        text
    }
}

impl Explored {
    pub(super) fn add(&mut self, run: &Run) {
        self.runs += 1;
        if run.end != End::Passed {
            return;
        }
        self.runs_with_several += usize::from(run.plan.faults.len() > 1);
        for Fault { harm, .. } in &run.plan.faults {
            match harm {
                Harm::CrashBefore | Harm::CrashAfter | Harm::Node(..) => self.node_faults += 1,
                Harm::Delay(_) => self.delays += 1,
                Harm::Fail(..) => self.failures += 1,
            }
        }
    }
}

impl fmt::Display for Explored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            runs,
            node_faults,
            delays,
            failures,
            runs_with_several,
            single_faults: (tried, all),
            too_long,
        } = self;
        let plural = if *runs == 1 { "" } else { "s" };
        write!(
            f,
            "{runs} run{plural} found no mistake, with {node_faults} faults of nodes, {delays} delays \
             and {failures} failures."
        )?;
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
        Ok(())
    }
}
