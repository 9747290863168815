//! Random tests that check that the machine behaves like the model, and never runs two processes
//! for the same child.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use noex_core::{ExitReason, Pid};
use noex_gen_server::StartError;
use noex_testkit::quick_or_thorough;
use proptest::prelude::*;

use super::model::{Cause, Model, Settings, Spec, StartResult, StartResults, pid};
use super::rig::{crash, exited, holder, spec, taken_by};
use crate::intensity::Intensity;
use crate::supervisor::child_spec::ChildSpec;
use crate::supervisor::children::ChildState;
use crate::supervisor::machine::{Input, Machine, Output, Rules, SupervisorKind};
use crate::{AutoShutdown, Restart, RestartDelay, Strategy as Restarts};

/// An event of a test.
#[derive(Debug, Clone)]
enum Event {
    /// A running child ends.
    Exit(ProcessExit),
    Start(Spec),
    Terminate(usize),
    Restart(usize),
    Delete(usize),
    /// Sets the result of this child's later starts.
    SetStartResult(usize, StartResult),
    /// The name of a child becomes free.
    ReleaseName(usize),
    Advance(Duration),
    Shutdown,
}

/// The end of a running process.
#[derive(Debug, Clone, Copy)]
struct ProcessExit {
    index: usize,
    cause: Cause,
}

/// One step of a test: an event, and the processes that exit while the event is being handled. Each
/// exit happens after the given number of starts and stops.
#[derive(Debug, Clone)]
struct Step {
    event: Event,
    exits: Vec<(usize, ProcessExit)>,
}

/// Returns one of a few ids, so that events often affect the same child.
fn id(number: usize) -> String {
    ["a", "b", "c", "d", "e", "f"][number % 6].to_owned()
}

fn child_spec(spec_of: &Spec) -> ChildSpec {
    let spec = spec(&spec_of.id).restart(spec_of.restart);
    match spec_of.is_significant {
        true => spec.significant(),
        false => spec,
    }
}

/// A machine, and the processes that it has started.
struct Harness {
    machine: Machine,
    now: Instant,
    start_results: StartResults,
    pids: u64,
    alive: BTreeMap<Pid, String>,
    /// Exits that the supervisor has not handled yet.
    pending_exits: VecDeque<(Pid, Cause)>,
    exits: Vec<(usize, ProcessExit)>,
    /// The number of starts and stops in this step.
    steps_done: usize,
}

impl Harness {
    fn new(settings: &Settings, now: Instant) -> Self {
        let kind = match settings.numbered {
            None => SupervisorKind::Static,
            Some(children_max) => SupervisorKind::Dynamic { children_max },
        };
        let rules = Rules {
            strategy: settings.strategy,
            intensity: Intensity::new(settings.restarts_max, settings.period),
            has_own_limit: true,
            auto_shutdown: settings.auto_shutdown,
            restart_delay: settings.delay,
            kind,
        };
        Self {
            machine: Machine::new(rules),
            now,
            start_results: StartResults::new(),
            pids: 0,
            alive: BTreeMap::new(),
            pending_exits: VecDeque::new(),
            exits: Vec::new(),
            steps_done: 0,
        }
    }

    fn put(&mut self, input: Input) -> Vec<String> {
        self.machine.handle_input(input, self.now);
        self.perform()
    }

    fn time_out(&mut self) -> Vec<String> {
        self.machine.handle_timeout(self.now);
        self.perform()
    }

    fn perform(&mut self) -> Vec<String> {
        let mut done = Vec::new();
        while let Some(output) = self.machine.poll_output() {
            let input = match output {
                Output::Start(id) => Some(self.start(&id, &mut done)),
                Output::Stop { child, pid, .. } => {
                    self.alive.remove(&pid);
                    done.push(format!("-{child}"));
                    Some(Input::Stopped)
                }
                Output::StopAll(children) => {
                    for (pid, _) in &children {
                        self.alive.remove(pid);
                    }
                    done.push(format!("-{}", children.len()));
                    let unfinished = Vec::new();
                    Some(Input::StoppedAll { unfinished })
                }
                Output::StandBy(..) | Output::CloseMailbox(_) | Output::RefuseCalls(_) => None,
                Output::StartToDrain(_) => {
                    self.machine.handle_input(Input::StartIgnored, self.now);
                    None
                }
                Output::AbortStart => panic!("no time-out comes during a start"),
                Output::Answer(answer) => {
                    done.push(format!("{answer:?}"));
                    None
                }
                Output::End(reason) => {
                    let gives_up = matches!(reason, ExitReason::ShutdownWith(_));
                    done.push(if gives_up { "gives up" } else { "is done" }.to_owned());
                    None
                }
            };
            if let Some(outcome) = input {
                self.steps_done += 1;
                self.end_due_processes();
                self.machine.handle_input(outcome, self.now);
            }
        }
        done
    }

    fn start(&mut self, id: &str, done: &mut Vec<String>) -> Input {
        match self.start_results.get(id).copied().unwrap_or_default() {
            StartResult::Started => {
                let is_running = self.alive.values().any(|other| other == id);
                assert!(!is_running, "`{id}` was started while it runs");
                self.pids += 1;
                self.alive.insert(pid(self.pids), id.to_owned());
                done.push(format!("+{id}"));
                Input::Started(pid(self.pids))
            }
            StartResult::Failed => {
                done.push(format!("!{id}"));
                Input::StartFailed(StartError::Timeout)
            }
            StartResult::Ignored => {
                done.push(format!("?{id}"));
                Input::StartIgnored
            }
            StartResult::NameTaken => {
                done.push(format!("~{id}"));
                Input::NameTaken(taken_by(holder()))
            }
        }
    }

    /// Ends the processes whose exit is due after the starts and stops performed so far.
    fn end_due_processes(&mut self) {
        let steps_done = self.steps_done;
        let due: Vec<_> = self
            .exits
            .extract_if(.., |(at, _)| *at < steps_done)
            .collect();
        for (_, process_exit) in due {
            self.end_process(process_exit);
        }
    }

    fn end_process(&mut self, ProcessExit { index, cause }: ProcessExit) {
        let index = index % self.alive.len().max(1);
        if let Some(pid) = self.alive.keys().nth(index).copied() {
            self.alive.remove(&pid);
            self.pending_exits.push_back((pid, cause));
        }
    }

    /// Returns each child's id and state.
    fn children(&self) -> Vec<(String, ChildState)> {
        let infos = self.machine.children().infos().into_iter();
        infos
            .map(|info| (info.id.to_string(), info.state))
            .collect()
    }
}

/// A machine and a model that receive the same inputs.
struct Pair {
    harness: Harness,
    model: Model,
}

impl Pair {
    fn new(settings: &Settings) -> Self {
        let now = tokio::time::Instant::now().into_std();
        Self {
            harness: Harness::new(settings, now),
            model: Model::new(settings.clone(), now),
        }
    }

    /// Passes an input to the machine and to the model, and compares the results.
    fn both(&mut self, input: Input, apply: impl FnOnce(&mut Model)) {
        self.model
            .set(self.harness.now, &self.harness.start_results);
        apply(&mut self.model);
        let what = format!("{input:?}");
        let done = self.harness.put(input);
        self.compare(&done, &what);
    }

    fn compare(&mut self, done: &[String], what: &str) {
        assert_eq!(done, self.model.done(), "actions after {what}");
        let counts = self.harness.machine.children().counts();
        if self.model.is_over {
            assert!(self.harness.alive.is_empty(), "no process is left");
            assert_eq!(counts.active, 0);
            assert_eq!(self.harness.machine.poll_timeout(), None);
            return;
        }
        let children = self.model.children();
        assert_eq!(self.harness.children(), children, "after {what}");
        assert_eq!(
            self.harness.machine.poll_timeout(),
            self.model.next(),
            "after {what}"
        );
        let up = children.iter().filter_map(|(_, state)| state.pid());
        let active = up.clone().count();
        assert_eq!((counts.specs, counts.active), (children.len(), active));
        if self.harness.pending_exits.is_empty() {
            assert!(
                self.harness.alive.keys().copied().eq(sorted(up)),
                "after {what}"
            );
        }
    }

    /// Lets the supervisor handle all exits, and then all restarts that are due.
    fn settle(&mut self) {
        while !self.model.is_over {
            if let Some((pid, cause)) = self.harness.pending_exits.pop_front() {
                let reason = match cause {
                    Cause::Done => ExitReason::Normal,
                    Cause::Crash => crash(),
                    Cause::NameLost => ExitReason::NameConflict(holder()),
                };
                let input = exited(pid, reason);
                self.both(input, |model| model.exit(pid, cause));
            } else if self.model.next().is_some_and(|at| at <= self.harness.now) {
                self.model
                    .set(self.harness.now, &self.harness.start_results);
                self.model.time_out();
                let done = self.harness.time_out();
                self.compare(&done, "a restart that is due");
            } else {
                return;
            }
        }
    }

    fn run_step(&mut self, step: Step) {
        self.harness.steps_done = 0;
        self.harness.exits = step.exits;
        match step.event {
            Event::Exit(process_exit) => self.harness.end_process(process_exit),
            Event::Start(spec) => {
                let input = Input::StartChild(child_spec(&spec));
                self.both(input, |model| model.start_child(spec));
            }
            Event::Terminate(number) => self.terminate(number),
            Event::Restart(number) => {
                let id = id(number);
                let input = Input::RestartChild(id.as_str().into());
                self.both(input, |model| model.restart_child(&id));
            }
            Event::Delete(number) => {
                let id = id(number);
                let input = Input::DeleteChild(id.as_str().into());
                self.both(input, |model| model.delete_child(&id));
            }
            Event::SetStartResult(number, start_result) => {
                self.harness.start_results.insert(id(number), start_result);
                // Set the same result for the children of a dynamic supervisor, whose ids end in a
                // number.
                for place in 0..50 {
                    let numbered = format!("{}.{place}", id(number));
                    self.harness.start_results.insert(numbered, start_result);
                }
            }
            Event::ReleaseName(number) => {
                let mut children = self.model.children();
                if !children.is_empty() {
                    let (id, _) = children.swap_remove(number % children.len());
                    let input = Input::NameReleased(id.as_str().into());
                    self.both(input, |model| model.release(&id));
                }
            }
            Event::Advance(time) => self.advance(time),
            Event::Shutdown => self.both(Input::Shutdown, Model::shut_down),
        }
        self.settle();
    }

    /// Terminates a child by id if `number` is even, and by pid otherwise. The chosen child may not
    /// exist.
    fn terminate(&mut self, number: usize) {
        let pids = self.model.pids();
        if number.is_multiple_of(2) {
            let id = id(number / 2);
            let input = Input::TerminateChild(id.as_str().into());
            self.both(input, |model| model.terminate_child(&id));
        } else {
            let known = pids.get(number / 2).copied();
            let pid = known.unwrap_or_else(|| pid(u64::MAX));
            let input = Input::TerminatePid(pid);
            self.both(input, |model| model.terminate_pid(pid));
        }
    }

    fn advance(&mut self, time: Duration) {
        let until = self.harness.now + time;
        while let Some(at) = self.model.next().filter(|at| *at <= until) {
            self.harness.now = at.max(self.harness.now);
            self.settle();
            if self.model.is_over {
                return;
            }
        }
        self.harness.now = until;
    }
}

fn sorted(pids: impl Iterator<Item = Pid>) -> impl Iterator<Item = Pid> {
    let pids: std::collections::BTreeSet<Pid> = pids.collect();
    pids.into_iter()
}

fn run(settings: &Settings, specs: &[Spec], failing: Option<usize>, steps: Vec<Step>) {
    let mut pair = Pair::new(settings);
    if let Some(number) = failing {
        pair.harness
            .start_results
            .insert(id(number), StartResult::Failed);
    }
    let first = specs.iter().map(child_spec).collect();
    pair.both(Input::Begin(first), |model| model.begin(specs));
    for step in steps {
        if pair.model.is_over {
            return;
        }
        pair.run_step(step);
    }
    if !pair.model.is_over {
        pair.both(Input::Shutdown, Model::shut_down);
    }
}

fn seconds(range: std::ops::Range<u64>) -> impl Strategy<Value = Duration> {
    range.prop_map(Duration::from_secs)
}

fn settings(numbered: impl Strategy<Value = Option<usize>>) -> impl Strategy<Value = Settings> {
    let strategy = prop::sample::select(vec![
        Restarts::OneForOne,
        Restarts::OneForAll,
        Restarts::RestForOne,
    ]);
    let auto_shutdown = prop::sample::select(vec![
        AutoShutdown::Never,
        AutoShutdown::AnySignificant,
        AutoShutdown::AllSignificant,
    ]);
    let delay = prop_oneof![
        Just(RestartDelay::default()),
        (seconds(1..4), seconds(1..9)).prop_map(|(first, max)| RestartDelay { first, max }),
    ];
    let intensity = (0..8_usize, seconds(0..20));
    (strategy, auto_shutdown, intensity, delay, numbered).prop_map(
        |(strategy, auto_shutdown, (restarts_max, period), delay, numbered)| Settings {
            // A dynamic supervisor only supports `OneForOne`.
            strategy: numbered.map_or(strategy, |_| Restarts::OneForOne),
            auto_shutdown,
            restarts_max,
            period,
            delay,
            numbered,
        },
    )
}

fn a_spec() -> impl Strategy<Value = Spec> {
    let restart = prop::sample::select(vec![
        Restart::Permanent,
        Restart::Transient,
        Restart::Temporary,
    ]);
    (0..6_usize, restart, prop::bool::weighted(0.3)).prop_map(
        |(number, restart, is_significant)| Spec {
            id: id(number),
            restart,
            is_significant,
        },
    )
}

fn process_exit() -> impl Strategy<Value = ProcessExit> {
    let cause = prop::sample::select(vec![Cause::Done, Cause::Crash, Cause::NameLost]);
    (0..6_usize, cause).prop_map(|(index, cause)| ProcessExit { index, cause })
}

fn step() -> impl Strategy<Value = Step> {
    let start_results = [
        StartResult::Started,
        StartResult::Failed,
        StartResult::Ignored,
        StartResult::NameTaken,
    ];
    let start_result = prop::sample::select(start_results.to_vec());
    let event = prop_oneof![
        8 => process_exit().prop_map(Event::Exit),
        3 => a_spec().prop_map(Event::Start),
        3 => (0..12_usize).prop_map(Event::Terminate),
        3 => (0..6_usize).prop_map(Event::Restart),
        2 => (0..6_usize).prop_map(Event::Delete),
        4 => (0..6_usize, start_result)
            .prop_map(|(number, result)| Event::SetStartResult(number, result)),
        3 => (0..6_usize).prop_map(Event::ReleaseName),
        5 => (0..6000_u64).prop_map(|time| Event::Advance(Duration::from_millis(time))),
        1 => Just(Event::Shutdown),
    ];
    let exits = prop::collection::vec((0..6_usize, process_exit()), 0..3);
    (event, exits).prop_map(|(event, exits)| Step { event, exits })
}

/// Generates the children that a supervisor has from the start. Their ids are unique, because a
/// supervisor with duplicate ids does not start.
fn first_specs() -> impl Strategy<Value = Vec<Spec>> {
    prop::collection::vec(a_spec(), 0..6).prop_map(|mut specs| {
        for (number, spec) in specs.iter_mut().enumerate() {
            spec.id = id(number);
        }
        specs
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(quick_or_thorough(256, 1024)))]

    #[test]
    fn a_supervisor_does_what_the_model_does(
        settings in settings(Just(None)),
        specs in first_specs(),
        failing in prop::option::weighted(0.1, 0..6_usize),
        steps in prop::collection::vec(step(), 0..40),
    ) {
        run(&settings, &specs, failing, steps);
    }

    #[test]
    fn a_dynamic_supervisor_does_what_the_model_does(
        settings in settings((0..6_usize).prop_map(Some)),
        steps in prop::collection::vec(step(), 0..60),
    ) {
        run(&settings, &[], None, steps);
    }
}
