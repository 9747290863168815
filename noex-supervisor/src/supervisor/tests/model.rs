//! Pure: `Model`, a reference implementation of a supervisor for the random tests. It is as simple
//! as possible: it keeps its children in a plain list, and handles them one at a time. It shares no
//! code with the machine under test.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use noex_core::{Creation, Pid};
use noex_gen_server::StartError;

use super::rig::holder;
use crate::supervisor::children::ChildState;
use crate::supervisor::error::Answer;
use crate::{AutoShutdown, Restart, RestartDelay, Strategy};

/// The result of a child's start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum StartResult {
    #[default]
    Started,
    Failed,
    Ignored,
    /// Another process owns the child's name.
    NameTaken,
}

/// Why a process ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    Done,
    Crash,
    NameLost,
}

/// The result that future starts of each child will have, by child id.
pub(super) type StartResults = BTreeMap<String, StartResult>;

/// The settings of a supervisor.
#[derive(Debug, Clone)]
pub(super) struct Settings {
    pub(super) strategy: Strategy,
    pub(super) auto_shutdown: AutoShutdown,
    pub(super) restarts_max: usize,
    pub(super) period: Duration,
    pub(super) delay: RestartDelay,
    /// The maximum number of children of a dynamic supervisor, or `None` for a static supervisor.
    pub(super) numbered: Option<usize>,
}

/// The specification of a child.
#[derive(Debug, Clone)]
pub(super) struct Spec {
    pub(super) id: String,
    pub(super) restart: Restart,
    pub(super) is_significant: bool,
}

#[derive(Debug, Clone, PartialEq)]
enum State {
    Running(Pid),
    /// The child waits for a restart. `at` is `None` while the restart is in progress.
    Waiting {
        was: Option<Pid>,
        at: Option<Instant>,
    },
    /// The child waits until its name is free. `at` is the time of the next attempt, if one is due.
    Standby {
        was: Option<Pid>,
        at: Option<Instant>,
    },
    Stopped,
}

#[derive(Debug, Clone)]
struct Child {
    spec: Spec,
    state: State,
    /// When the child was started. Reset to `None` once it has been used to calculate a restart
    /// delay.
    started: Option<Instant>,
    waits: u32,
}

#[derive(Debug)]
pub(super) struct Model {
    settings: Settings,
    children: Vec<Child>,
    start_results: StartResults,
    /// The times of all restarts so far.
    restarts: Vec<Instant>,
    pids: u64,
    added: u64,
    now: Instant,
    /// The actions since the last call of [`done`](Self::done).
    done: Vec<String>,
    pub(super) is_over: bool,
}

impl Model {
    pub(super) fn new(settings: Settings, now: Instant) -> Self {
        Self {
            settings,
            children: Vec::new(),
            start_results: StartResults::new(),
            restarts: Vec::new(),
            pids: 0,
            added: 0,
            now,
            done: Vec::new(),
            is_over: false,
        }
    }

    /// Sets the current time, and the results that future starts will have.
    pub(super) fn set(&mut self, now: Instant, start_results: &StartResults) {
        self.now = now;
        self.start_results.clone_from(start_results);
    }

    /// Returns the actions that the model has performed since this method was last called.
    pub(super) fn done(&mut self) -> Vec<String> {
        std::mem::take(&mut self.done)
    }

    /// Returns each child's id and state.
    pub(super) fn children(&self) -> Vec<(String, ChildState)> {
        let id_and_state = |child: &Child| {
            let state = match child.state {
                State::Running(pid) => ChildState::Running(pid),
                State::Waiting { .. } => ChildState::Restarting,
                State::Standby { .. } => ChildState::Standby,
                State::Stopped => ChildState::Stopped,
            };
            (child.spec.id.clone(), state)
        };
        self.children.iter().map(id_and_state).collect()
    }

    /// Returns the current processes of all children, and the last process of each child that waits
    /// for its next start.
    pub(super) fn pids(&self) -> Vec<Pid> {
        let known = self.children.iter().filter_map(Child::known_pid);
        known.collect()
    }

    /// Returns when the next start is due.
    pub(super) fn next(&self) -> Option<Instant> {
        self.children.iter().filter_map(Child::due).min()
    }

    pub(super) fn begin(&mut self, specs: &[Spec]) {
        for spec in specs {
            self.add(spec.clone());
            match self.start(&spec.id) {
                StartResult::Started | StartResult::Ignored => {}
                StartResult::NameTaken => self.stand_by(&spec.id, None),
                StartResult::Failed => return self.end("gives up"),
            }
        }
    }

    pub(super) fn exit(&mut self, pid: Pid, cause: Cause) {
        let Some(child) = self.children.iter().find(|child| child.pid() == Some(pid)) else {
            return;
        };
        let Spec {
            id,
            restart,
            is_significant,
        } = child.spec.clone();
        let is_over = match restart {
            Restart::Permanent => false,
            Restart::Transient => cause == Cause::Done,
            Restart::Temporary => true,
        };
        if !is_over && cause == Cause::NameLost {
            return self.stand_by(&id, Some(self.now));
        }
        if !is_over {
            let was = Some(pid);
            self.child(&id).state = State::Waiting { was, at: None };
            if self.settings.delay.first.is_zero() {
                self.restart(&id);
            } else {
                self.wait(&id);
            }
            return;
        }
        self.mark_stopped(&id);
        let matters = |child: &Child| child.spec.is_significant && child.state != State::Stopped;
        let others = self.children.iter().any(matters);
        let ends = match self.settings.auto_shutdown {
            AutoShutdown::Never => false,
            AutoShutdown::AnySignificant => is_significant,
            AutoShutdown::AllSignificant => is_significant && !others,
        };
        if ends {
            self.end("is done");
        }
    }

    /// Handles the event that a child's name has become free.
    pub(super) fn release(&mut self, id: &str) {
        if let State::Standby { .. } = self.child(id).state {
            self.stand_by(id, Some(self.now));
        }
    }

    /// Begins the next start that is due.
    pub(super) fn time_out(&mut self) {
        let waiting = self.children.iter().filter(|child| child.due().is_some());
        let first = waiting.min_by_key(|child| (child.due(), child.spec.id.clone()));
        let first = first.expect("a child waits for its start").clone();
        let id = &first.spec.id;
        if !matches!(first.state, State::Standby { .. }) {
            return self.restart(id);
        }
        match self.start(id) {
            StartResult::Started | StartResult::Ignored => {}
            StartResult::NameTaken => self.stand_by(id, None),
            StartResult::Failed if first.spec.restart == Restart::Temporary => {
                self.mark_stopped(id);
            }
            StartResult::Failed => self.wait(id),
        }
    }

    pub(super) fn start_child(&mut self, mut spec: Spec) {
        let known = self.children.iter().find(|child| child.spec.id == spec.id);
        let refusal = match (self.settings.numbered, known.map(|child| &child.state)) {
            (Some(max), _) if self.children.len() >= max => Some(Answer::Full(max)),
            (Some(_), _) | (None, None) => None,
            (None, Some(State::Running(pid))) => Some(Answer::Running(*pid)),
            (None, Some(_)) => Some(Answer::Present),
        };
        if let Some(refusal) = refusal {
            return self.answer(&refusal);
        }
        if self.settings.numbered.is_some() {
            spec.id = format!("{}.{}", spec.id, self.added);
        }
        let id = spec.id.clone();
        self.add(spec);
        if [StartResult::Failed, StartResult::NameTaken].contains(&self.start_on_request(&id)) {
            self.children.retain(|child| child.spec.id != id);
        }
    }

    pub(super) fn restart_child(&mut self, id: &str) {
        match self.why_not_stopped(id) {
            Some(refusal) => self.answer(&refusal),
            None => drop(self.start_on_request(id)),
        }
    }

    pub(super) fn delete_child(&mut self, id: &str) {
        let refusal = self.why_not_stopped(id);
        if refusal.is_none() {
            self.children.retain(|child| child.spec.id != id);
        }
        self.answer(&refusal.unwrap_or(Answer::Done));
    }

    pub(super) fn terminate_child(&mut self, id: &str) {
        if !self.children.iter().any(|child| child.spec.id == id) {
            return self.answer(&Answer::NotFound);
        }
        if self.child(id).pid().is_some() {
            self.done.push(format!("-{id}"));
        }
        self.mark_stopped(id);
        self.answer(&Answer::Done);
    }

    pub(super) fn terminate_pid(&mut self, pid: Pid) {
        let known = |child: &&Child| child.known_pid() == Some(pid);
        match self.children.iter().find(known) {
            None => self.answer(&Answer::NotFound),
            Some(child) => self.terminate_child(&child.spec.id.clone()),
        }
    }

    pub(super) fn shut_down(&mut self) {
        self.end("is done");
    }

    fn answer(&mut self, answer: &Answer) {
        self.done.push(format!("{answer:?}"));
    }

    fn child(&mut self, id: &str) -> &mut Child {
        let child = self.children.iter_mut().find(|child| child.spec.id == id);
        child.expect("the model only uses children that exist")
    }

    fn why_not_stopped(&self, id: &str) -> Option<Answer> {
        let child = self.children.iter().find(|child| child.spec.id == id);
        match child.map(|child| &child.state) {
            None => Some(Answer::NotFound),
            Some(State::Running(pid)) => Some(Answer::Running(*pid)),
            Some(State::Waiting { .. } | State::Standby { .. }) => Some(Answer::Restarting),
            Some(State::Stopped) => None,
        }
    }

    fn add(&mut self, spec: Spec) {
        self.added += 1;
        self.children.push(Child {
            spec,
            state: State::Stopped,
            started: None,
            waits: 0,
        });
    }

    fn stand_by(&mut self, id: &str, at: Option<Instant>) {
        let child = self.child(id);
        let was = child.known_pid();
        child.state = State::Standby { was, at };
    }

    /// Marks a child as stopped after it was terminated, or has ended without a restart. Removes
    /// the child if it is temporary or the supervisor is dynamic.
    fn mark_stopped(&mut self, id: &str) {
        let is_kept = self.settings.numbered.is_none();
        let child = self.child(id);
        child.state = State::Stopped;
        child.waits = 0;
        if !is_kept || child.spec.restart == Restart::Temporary {
            self.children.retain(|child| child.spec.id != id);
        }
    }

    fn start(&mut self, id: &str) -> StartResult {
        let start_result = self.start_results.get(id).copied().unwrap_or_default();
        match start_result {
            StartResult::Started => {
                self.pids += 1;
                let now = self.now;
                let pid = pid(self.pids);
                let child = self.child(id);
                child.state = State::Running(pid);
                child.started = Some(now);
                self.done.push(format!("+{id}"));
            }
            StartResult::Failed => self.done.push(format!("!{id}")),
            StartResult::NameTaken => self.done.push(format!("~{id}")),
            StartResult::Ignored => {
                self.mark_stopped(id);
                self.done.push(format!("?{id}"));
            }
        }
        start_result
    }

    fn start_on_request(&mut self, id: &str) -> StartResult {
        let start_result = self.start(id);
        self.answer(&match start_result {
            StartResult::Started => Answer::Started(pid(self.pids)),
            StartResult::Failed => Answer::Failed(StartError::Timeout),
            StartResult::Ignored => Answer::Ignored,
            StartResult::NameTaken => Answer::Failed(StartError::AlreadyStarted(holder())),
        });
        start_result
    }

    /// Restarts the child and the other children that the strategy affects. Running children are
    /// stopped first.
    fn restart(&mut self, id: &str) {
        let now = self.now;
        let period = self.settings.period;
        let recent = |then: &&Instant| now.duration_since(**then) <= period;
        if self.restarts.iter().filter(recent).count() >= self.settings.restarts_max {
            return self.end("gives up");
        }
        self.restarts.push(now);
        let place = self.children.iter().position(|child| child.spec.id == id);
        let place = place.expect("the child exists");
        let range = match self.settings.strategy {
            Strategy::OneForOne => place..place + 1,
            Strategy::OneForAll => 0..self.children.len(),
            Strategy::RestForOne => place..self.children.len(),
        };
        let affected = self.children[range].iter();
        let ids: Vec<String> = affected.map(|child| child.spec.id.clone()).collect();
        for other in ids.iter().rev() {
            if self.child(other).pid().is_some() {
                self.done.push(format!("-{other}"));
                self.child(other).state = State::Stopped;
            }
        }
        let is_gone = |child: &Child| {
            child.spec.restart == Restart::Temporary && child.state == State::Stopped
        };
        self.children
            .retain(|child| !is_gone(child) || !ids.contains(&child.spec.id));
        for other in &ids {
            let child = self.children.iter().find(|child| child.spec.id == *other);
            if child.is_none_or(|child| matches!(child.state, State::Standby { .. })) {
                continue;
            }
            match self.start(other) {
                StartResult::Started | StartResult::Ignored => {}
                StartResult::NameTaken => self.stand_by(other, None),
                StartResult::Failed => {
                    // The next attempt begins with the child that failed to start, not with the
                    // child that caused the restart.
                    if other != id && matches!(self.child(id).state, State::Waiting { .. }) {
                        self.child(id).state = State::Stopped;
                    }
                    return self.wait(other);
                }
            }
        }
    }

    /// Schedules a restart of the child after its delay.
    fn wait(&mut self, id: &str) {
        let now = self.now;
        let delay = self.settings.delay;
        let child = self.child(id);
        if let Some(then) = child.started.take()
            && now - then >= delay.max
        {
            child.waits = 0;
        }
        let doubled = (0..child.waits).fold(delay.first, |wait, _| wait.min(delay.max) * 2);
        child.waits += 1;
        let was = child.known_pid();
        let at = Some(now + doubled.min(delay.max));
        child.state = State::Waiting { was, at };
    }

    fn end(&mut self, how: &str) {
        let up = self.children.iter().filter(|child| child.pid().is_some());
        let up: Vec<String> = up.rev().map(|child| child.spec.id.clone()).collect();
        match self.settings.numbered {
            Some(_) => self.done.push(format!("-{}", up.len())),
            None => self.done.extend(up.iter().map(|id| format!("-{id}"))),
        }
        self.done.push(how.to_owned());
        self.is_over = true;
    }
}

impl Child {
    fn pid(&self) -> Option<Pid> {
        match self.state {
            State::Running(pid) => Some(pid),
            State::Waiting { .. } | State::Standby { .. } | State::Stopped => None,
        }
    }

    fn known_pid(&self) -> Option<Pid> {
        match self.state {
            State::Running(pid) => Some(pid),
            State::Waiting { was, .. } | State::Standby { was, .. } => was,
            State::Stopped => None,
        }
    }

    fn due(&self) -> Option<Instant> {
        match self.state {
            State::Waiting { at, .. } | State::Standby { at, .. } => at,
            State::Running(_) | State::Stopped => None,
        }
    }
}

/// Returns the pid of the `number`th process that was started.
pub(super) fn pid(number: u64) -> Pid {
    Pid::new(Creation::from_bits(1), number)
}
