//! Random inputs for the machine and the history of a child, and the order of events in its shell.

use std::collections::BTreeSet;
use std::future::pending;
use std::hash::BuildHasher;
use std::time::Duration;

use foldhash::quality::FixedState;
use noex_core::mailbox::{self, Info};
use noex_core::{Creation, ExitReason, LocalNode, Pid};
use noex_gen_server::{Context, Flow, GenServer, StartError};
use noex_registry::{ItemHolder, Losses, Probation, Registry};
use noex_supervisor::parts::{Failure, PlacedSpec};
use noex_supervisor::{ChildSpec, Restart};
use tokio::sync::mpsc::{Sender, channel};
use tokio::time::timeout;

use super::child::Event;
use super::event::{Delay, Exit, Gate, Input, Outcome, Output};
use super::history::{History, Rules};
use super::late_aborts::{Record, count_loss};
use super::machine::{Listing, Machine, State};
use super::starting::StartOutcome;
use crate::DistributedSupervisor;
use crate::host::{End, Fate};

const NODE: Creation = Creation::from_bits(1);
const OTHER_NODE: Creation = Creation::from_bits(2);
const WINNER: Pid = Pid::new(OTHER_NODE, 1);

/// The answer that the shell owes to the machine.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Owed {
    Release,
    DelayOver,
    RetryAnnounced,
    Start,
    Started,
    Exit(Pid),
    WorkersEnded,
}

/// A placement, a list, other hosts and a shell that do anything they may, and check each output.
struct World {
    seed: u64,
    draws: u64,
    machine: Machine,
    history: History,
    rules: Rules,
    spec: PlacedSpec,
    is_dynamic: bool,
    runs_once: bool,
    first_host: Option<Creation>,
    has_spawned: bool,
    /// Whether the child has lost a node, or another host has delayed it, since its last start.
    may_be_delayed: bool,
    /// The nodes that were lost in a row while they had only just got the child.
    early_losses: u32,
    is_claim_only: bool,
    owed: Option<Owed>,
    /// Whether the placement has asked for a start, and has not learned of its end.
    is_started: bool,
    /// Whether the placement or the list wants that start to end.
    must_end: bool,
    /// Whether the present process was asked to stop.
    is_asked_to_stop: bool,
    /// Whether a lost child still has its mailbox here.
    must_leave: bool,
    has_restart_caller: bool,
    is_finished: bool,
    is_removed: bool,
    is_forgotten: bool,
    /// The names of the outputs so far.
    seen: BTreeSet<String>,
}

impl World {
    fn new(seed: u64) -> Self {
        let policies = [Restart::Permanent, Restart::Transient, Restart::Temporary];
        let spec = ChildSpec::task("child", pending::<()>).restart(policies[seed as usize % 3]);
        let is_dynamic = !seed.is_multiple_of(4);
        let first_host = [Some(NODE), Some(OTHER_NODE), None][seed as usize / 6 % 3];
        Self {
            seed,
            draws: 0,
            machine: Machine::new(is_dynamic),
            history: History::new(first_host),
            rules: Rules {
                detects_late_aborts: is_dynamic && seed % 5 < 2,
                is_at_most_once: is_dynamic && seed % 2 == 1,
            },
            spec: PlacedSpec::new(spec),
            is_dynamic,
            runs_once: is_dynamic && seed % 6 == 5,
            first_host,
            has_spawned: false,
            may_be_delayed: false,
            early_losses: 0,
            is_claim_only: false,
            owed: None,
            is_started: false,
            must_end: false,
            is_asked_to_stop: false,
            must_leave: false,
            has_restart_caller: false,
            is_finished: false,
            is_removed: false,
            is_forgotten: false,
            seen: BTreeSet::new(),
        }
    }

    fn below(&mut self, limit: u64) -> u64 {
        self.draws += 1;
        FixedState::with_seed(self.seed).hash_one(self.draws) % limit
    }

    fn step(&mut self) {
        match self.below(27) {
            0..4 if !self.is_started && !self.is_finished && !self.is_removed => {
                self.is_started = true;
                self.must_end = false;
                if self.below(3) == 0 {
                    self.owed = Some(Owed::Release);
                    self.put(Input::Arrive);
                } else {
                    self.start();
                }
            }
            4 => self.stop(End::InOrder),
            5 => {
                self.must_leave = true;
                self.put(Input::Left(Fate::Lost));
                self.stop(End::Evicted(WINNER));
            }
            6 => self.put(Input::Hurry),
            7 if !self.is_started => self.put(Input::Left(Fate::Refused)),
            8 if self.is_dynamic => {
                let is_taken =
                    !self.machine.is_starting() && self.machine.listing() == Listing::Placed;
                self.has_restart_caller |= is_taken;
                self.put(Input::Restart);
            }
            9 if self.is_dynamic && self.below(4) == 0 => {
                self.is_removed = true;
                self.must_end = true;
                self.put(Input::Remove);
            }
            // A timer can fire just before it is cancelled.
            10 if !matches!(self.machine.state(), State::Delayed) => {
                self.put(Input::DelayOver);
                self.put(Input::RetryAnnounced);
            }
            11..15 => self.put(Input::NamesAnnounced),
            15..18 if self.is_dynamic && !self.is_started => self.step_elsewhere(),
            _ => self.answer(),
        }
    }

    /// Lets another host claim the child, or crash with it.
    fn step_elsewhere(&mut self) {
        let count = self.below(4) as u8;
        let probation = match self.below(6) {
            0 => Probation::Delayed(count + 1),
            1 => Probation::Retried(count),
            2 => Probation::Passed,
            _ => Probation::New,
        };
        if probation != Probation::New {
            self.early_losses = 0;
        }

        match self.below(4) {
            0 => {
                let mut holder = ItemHolder::new(OTHER_NODE, false);
                holder.probation = probation;
                holder.losses = Losses {
                    count,
                    was_delayed: false,
                };
                holder.runs_once = self.runs_once;
                self.history.observe(holder, self.rules);
                self.may_be_delayed |= matches!(probation, Probation::Delayed(_));
            }
            1 if probation == Probation::New => {
                let hosts_left = 1 + self.below(2) as usize;
                self.history.offer_lost(hosts_left);
                self.may_be_delayed = true;
                self.early_losses += 1;
            }
            _ => self.crash_holder(probation),
        }
    }

    fn crash_holder(&mut self, probation: Probation) {
        if let Some(record) = self.history.holder_crashed(probation, self.rules) {
            let mut children = vec![("child".into(), record)];
            if self.below(2) == 0 {
                children.push(("neighbour".into(), Record::default()));
            }
            count_loss(&mut children);
            self.history.loss_counted(children[0].1);
        }
        self.may_be_delayed = true;
        if probation == Probation::New {
            self.early_losses += 1;
        }
    }

    fn start(&mut self) {
        self.is_claim_only = false;
        let has_other_host = self.below(2) == 0;
        let gate = match self.history.delay(self.rules, has_other_host, self.draws) {
            Some(delay) => Gate::Suspected(delay),
            None => {
                assert!(self.early_losses < 2, "seed {}: no delay", self.seed);
                self.history.start_undelayed();
                self.may_be_delayed = false;
                self.early_losses = 0;
                let listing = self.machine.listing();
                self.history
                    .gate(self.rules, &self.spec, listing, NODE, |_| has_other_host)
            }
        };
        self.put(Input::Start(gate));
    }

    fn retry(&mut self) {
        self.history.end_delay();
        self.may_be_delayed = false;
        self.early_losses = 0;
        self.start();
    }

    fn stop(&mut self, end: End) {
        self.must_end = self.is_started;
        self.put(Input::Stop(end));
    }

    fn answer(&mut self) {
        let input = match self.owed.take() {
            None => return,
            Some(Owed::Release) => return self.start(),
            Some(Owed::Start) => return self.retry(),
            Some(Owed::DelayOver) => Input::DelayOver,
            Some(Owed::RetryAnnounced) => Input::RetryAnnounced,
            Some(Owed::Started) => Input::Started(self.outcome()),
            Some(Owed::Exit(_)) => Input::Exited(self.exit()),
            Some(Owed::WorkersEnded) => Input::WorkersEnded,
        };
        self.put(input);
    }

    fn outcome(&mut self) -> Outcome {
        let pid = Pid::new(NODE, self.draws);
        match self.below(10) {
            0 if self.is_claim_only => Outcome::Failed(StartError::Init(ExitReason::Shutdown)),
            _ if self.is_claim_only => Outcome::Claimed,
            0 => Outcome::NameTaken,
            1 => Outcome::TimedOut,
            2 | 3 => Outcome::Failed(StartError::Init(self.exit().reason)),
            4 => Outcome::Running(pid, Some(self.exit())),
            _ => Outcome::Running(pid, None),
        }
    }

    fn exit(&mut self) -> Exit {
        let reason = match self.below(6) {
            0 => ExitReason::Normal,
            1 => ExitReason::Shutdown,
            2 => ExitReason::Moved,
            3 => ExitReason::NameConflict(WINNER),
            4 => ExitReason::ShutdownWith("children were restarted too often".into()),
            _ => ExitReason::error("on purpose"),
        };
        Exit {
            reason,
            is_node_stopping: self.below(10) == 0,
        }
    }

    fn put(&mut self, input: Input) {
        for output in self.machine.handle_input(input, &self.spec) {
            let text = format!("{output:?}");
            assert!(!self.is_forgotten, "seed {}: {text} is late", self.seed);
            assert!(self.allows(&output), "seed {}: {text}", self.seed);
            self.seen
                .extend(text.split(['(', ' ']).next().map(str::to_owned));
            self.perform(&output);
        }

        let seed = self.seed;
        // Nothing waits for an input that never comes.
        assert_eq!(self.is_started, self.owed.is_some(), "seed {seed}");
        if self.must_end && matches!(self.owed, Some(Owed::Exit(_))) {
            assert!(self.is_asked_to_stop, "seed {seed}: the process runs on");
        }
        if !self.is_started && !self.is_forgotten {
            assert!(!self.must_leave, "seed {seed}: the mailbox stays");
            assert!(!self.is_removed, "seed {seed}: the child stays");
        }
        let is_restarting = self.machine.listing() == Listing::Restarting;
        assert_eq!(self.has_restart_caller, is_restarting, "seed {seed}");
    }

    fn allows(&self, output: &Output) -> bool {
        match output {
            // Only `restart_child` repeats a child that runs at most once.
            Output::Spawn
                if self.runs_once && !self.has_restart_caller && !self.is_first_start() =>
            {
                false
            }
            Output::ClaimOnly => self.runs_once && !self.is_first_start(),
            Output::PassOn(host) => {
                self.runs_once
                    && !self.has_spawned
                    && self.first_host == Some(*host)
                    && *host != NODE
            }
            Output::Delay(Delay { is_named, .. }) => {
                self.may_be_delayed && (self.rules.detects_late_aborts || !is_named)
            }
            // One process at a time, and none that is no longer wanted.
            Output::Spawn | Output::StandBy => {
                let is_free = matches!(self.owed, None | Some(Owed::Release));
                self.is_started && is_free && !self.must_end && !self.is_finished
            }
            Output::StopForMove(pid)
            | Output::Evict { pid, .. }
            | Output::ShutDown(pid)
            | Output::Kill(pid) => self.owed == Some(Owed::Exit(*pid)),
            // Each start ends once, after its processes.
            Output::Ended { .. } => self.is_started && self.owed.is_none() && !self.is_removed,
            // No process can still add to a mailbox that is passed on or dropped.
            Output::Leave(_) | Output::Finish(_) => !self.is_started,
            Output::Forget => self.is_removed && self.owed.is_none(),
            Output::CancelRestart | Output::RestartNow | Output::RestartAfterEnd => {
                self.has_restart_caller
            }
            Output::Report(_) => self.is_dynamic,
            Output::CountGivingUp(_) | Output::CountFailure(Failure::Crash, _) => !self.runs_once,
            _ => true,
        }
    }

    fn is_first_start(&self) -> bool {
        self.first_host == Some(NODE) && !self.has_spawned
    }

    fn perform(&mut self, output: &Output) {
        match output {
            Output::Delay(delay) => {
                self.history.begin_delay(*delay, self.rules);
                self.owed = Some(Owed::DelayOver);
            }
            Output::SkipDelay => self.owed = Some(Owed::DelayOver),
            Output::AnnounceRetry => self.owed = Some(Owed::RetryAnnounced),
            Output::Retry => self.owed = Some(Owed::Start),
            Output::Spawn | Output::StandBy => {
                self.history.spawn();
                self.has_spawned = true;
                self.owed = Some(Owed::Started);
            }
            Output::ClaimOnly => {
                self.is_claim_only = true;
                self.owed = Some(Owed::Started);
            }
            Output::Adopt(pid) => {
                self.owed = Some(Owed::Exit(*pid));
                self.is_asked_to_stop = false;
            }
            Output::StopForMove(_) | Output::Evict { .. } | Output::ShutDown(_) => {
                self.is_asked_to_stop = true;
            }
            Output::AwaitWorkers => self.owed = Some(Owed::WorkersEnded),
            Output::Ended { .. } => self.is_started = false,
            Output::Report(_) | Output::CancelRestart => self.has_restart_caller = false,
            Output::Leave(_) => self.must_leave = false,
            Output::Finish(_) => {
                let is_permanent = self.spec.is_restarted(&ExitReason::Normal);
                assert!(!(self.is_dynamic && is_permanent), "seed {}", self.seed);
                self.is_finished = true;
            }
            Output::Forget => {
                self.is_started = false;
                self.is_forgotten = true;
            }
            _ => {}
        }
    }
}

#[test]
fn each_start_ends_once_and_each_caller_is_answered_whatever_happens() {
    let mut seen = BTreeSet::new();
    for seed in 0..2_000 {
        let mut world = World::new(seed);
        for _ in 0..100 {
            if !world.is_forgotten {
                world.step();
            }
        }
        seen.append(&mut world.seen);
    }
    // The schedules reach every kind of output.
    assert_eq!(seen.len(), 36, "{seen:?}");
}

/// Reports its start, and hangs in `init`.
struct Hanging;

impl GenServer for Hanging {
    type Args = Sender<()>;
    type Call = ();
    type Cast = ();

    async fn init(starts: Sender<()>, _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        starts.try_send(()).unwrap();
        pending().await
    }

    async fn handle_call(&mut self, (): (), _cx: &mut Context<Self>) -> Flow {
        Flow::Continue
    }
}

#[tokio::test(start_paused = true)]
async fn a_child_is_restarted_even_if_its_end_is_reported_before_its_start() {
    let node = LocalNode::start("a@localhost:1".parse().unwrap());
    let _registry = Registry::start(&node).await.unwrap();
    let (tx, mut starts) = channel(2);
    let child = ChildSpec::new("child", move || Hanging::start(tx.clone()));
    let supervisor = DistributedSupervisor::builder("s").child(child);
    let supervisor = supervisor.start().await.unwrap();
    starts.recv().await.unwrap();

    let pid = Pid::new(node.creation(), u64::MAX);
    let exit = mailbox::Exit::new(pid, ExitReason::Killed);
    assert!(node.post(supervisor.pid(), Info::Exit(exit)));
    Event::Started("s/child".into(), StartOutcome::Running(pid)).post(&node, supervisor.pid());
    let restarted = timeout(Duration::from_secs(1), starts.recv());
    assert_eq!(restarted.await, Ok(Some(())));
}
