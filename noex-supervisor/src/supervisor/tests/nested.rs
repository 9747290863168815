//! Children that start while the start of a later one is in progress.

use std::time::Duration;

use noex_core::process::Fault;
use noex_core::{Creation, ExitReason, Pid};
use noex_gen_server::StartError;
use noex_testkit::quick_or_thorough;
use proptest::prelude::{ProptestConfig, prop, proptest};

use super::rig::{Rig, crash, exited, holder, spec, taken_by};
use crate::intensity::Intensity;
use crate::supervisor::child_spec::ChildId;
use crate::supervisor::children::ChildState;
use crate::supervisor::error::Answer;
use crate::supervisor::machine::{Input, Machine, Output, Rules, SupervisorKind, Work};
use crate::{RestartDelay, Strategy};

const STRATEGIES: [Strategy; 3] = [
    Strategy::OneForOne,
    Strategy::OneForAll,
    Strategy::RestForOne,
];

const SECOND: Duration = Duration::from_secs(1);

/// Returns a supervisor whose children `a`, `b` and `c` stand by, although their names are free.
fn standing_by(strategy: Strategy) -> Rig {
    let mut rig = Rig::new(strategy);
    rig.taken.extend(["a", "b", "c"]);
    rig.put(Input::Begin(["a", "b", "c"].map(spec).into()));
    rig.taken.clear();
    rig
}

fn release(rig: &mut Rig, id: &str) -> String {
    rig.put(Input::NameReleased(id.into()));
    rig.time_out()
}

#[test]
fn earlier_children_take_over_while_a_later_one_starts() {
    for strategy in STRATEGIES {
        let mut rig = standing_by(strategy);
        rig.slow.extend(["b", "c"]);
        assert_eq!(release(&mut rig, "c"), "c…");
        assert_eq!(release(&mut rig, "b"), "b…");
        assert_eq!(release(&mut rig, "a"), "+a");
        rig.finish();
        assert!(rig.pid("b").is_some() && rig.pid("c").is_none());
        rig.finish();
        assert_eq!(rig.put(Input::Shutdown), "-c…");
    }
}

#[test]
fn a_later_child_waits_for_the_start_of_an_earlier_one() {
    let mut rig = standing_by(Strategy::OneForOne);
    rig.slow.insert("a");
    assert_eq!(release(&mut rig, "a"), "a…");
    rig.put(Input::NameReleased("b".into()));
    assert_eq!(rig.machine.poll_timeout(), None);
    rig.finish();
    assert_eq!(rig.time_out(), "+b");
}

#[test]
fn the_first_start_a_restart_and_a_request_continue_after_a_takeover() {
    for strategy in STRATEGIES {
        let mut rig = Rig::new(strategy);
        rig.taken.extend(["a", "b", "c"]);
        rig.slow.insert("d");
        let specs = ["a", "b", "c", "d", "e"].map(spec).into();
        assert!(rig.put(Input::Begin(specs)).ends_with("=c d…"));
        rig.taken.clear();
        assert_eq!(release(&mut rig, "a"), "+a");
        assert_eq!(rig.finish(), "+e");

        assert!(rig.exit("d", crash()).ends_with("d…"));
        assert_eq!(release(&mut rig, "b"), "+b");
        let rest = if strategy == Strategy::OneForOne {
            ""
        } else {
            "+e"
        };
        assert_eq!(rig.finish(), rest);

        rig.slow.insert("f");
        assert_eq!(rig.put(Input::StartChild(spec("f"))), "f…");
        assert_eq!(release(&mut rig, "c"), "+c");
        let pid = Pid::new(Creation::from_bits(1), 99);
        assert_eq!(rig.request(Input::Started(pid)).1, Answer::Started(pid));
    }
}

#[test]
fn a_failed_takeover_is_repeated_until_the_limit_aborts_the_later_start() {
    for strategy in STRATEGIES {
        let mut rig = standing_by(strategy);
        rig.machine.rules.has_own_limit = true;
        rig.slow.insert("b");
        rig.broken.insert("a");
        assert_eq!(release(&mut rig, "b"), "b…");
        assert_eq!(release(&mut rig, "a"), "!a");
        for _ in 0..3 {
            assert_eq!(rig.time_out(), "!a");
        }
        assert_eq!(rig.time_out(), "abort");
        rig.time_out();
        assert!(matches!(rig.end, Some(ExitReason::ShutdownWith(_))));
    }
}

#[test]
fn a_delayed_restart_is_only_nested_if_it_affects_no_other_child() {
    for strategy in STRATEGIES {
        let mut rig = Rig::with(Rules {
            strategy,
            has_own_limit: true,
            restart_delay: RestartDelay {
                first: SECOND,
                max: SECOND,
            },
            ..Rules::default()
        });
        rig.put(Input::Begin(vec![spec("a")]));
        rig.exit("a", crash());
        rig.slow.insert("b");
        assert_eq!(rig.put(Input::StartChild(spec("b"))), "b…");
        rig.now += SECOND;
        if strategy == Strategy::OneForOne {
            assert_eq!(rig.time_out(), "+a");
        }
        assert_eq!(rig.machine.poll_timeout(), None);
    }
}

#[test]
fn a_dynamic_supervisor_starts_one_child_at_a_time() {
    let mut rig = Rig::with(Rules {
        kind: SupervisorKind::Dynamic { children_max: 2 },
        ..Rules::default()
    });
    rig.put(Input::StartChild(spec("a")));
    rig.exit("a.0", ExitReason::NameConflict(holder()));
    rig.slow.insert("b.1");
    assert_eq!(rig.put(Input::StartChild(spec("b"))), "b.1…");
    assert_eq!(rig.machine.poll_timeout(), None);
}

/// A shell in which every start and stop takes until the test ends it.
struct SlowShell {
    machine: Machine,
    /// The children that start or stop, the innermost last.
    waiting: Vec<(ChildId, Option<Pid>)>,
    alive: Vec<(ChildId, Pid)>,
    pids: u64,
    now: std::time::Instant,
}

impl SlowShell {
    fn put(&mut self, input: Input) {
        self.machine.handle_input(input, self.now);
        self.perform();
    }

    fn perform(&mut self) {
        while let Some(output) = self.machine.poll_output() {
            match output {
                Output::Start(id) | Output::StartToDrain(id) => {
                    assert!(self.alive.iter().all(|(other, _)| *other != id));
                    assert!(self.waiting.iter().all(|(later, _)| id < *later));
                    self.waiting.push((id, None));
                }
                Output::Stop { child, pid, .. } => {
                    assert!(self.waiting.is_empty(), "a stop is never nested");
                    self.waiting.push((child, Some(pid)));
                }
                Output::AbortStart => {
                    assert!(matches!(self.waiting.pop(), Some((_, None))));
                    self.put(Input::StartFailed(StartError::Timeout));
                }
                Output::End(_) => assert!(self.alive.is_empty() && self.waiting.is_empty()),
                Output::StandBy(..) | Output::CloseMailbox(_) | Output::RefuseCalls(_) => {}
                Output::StopAll(_) | Output::Answer(_) => panic!("{output:?}"),
            }
        }
    }

    /// Ends the innermost step, with one of its possible results.
    fn finish(&mut self, choice: usize) {
        let input = match self.waiting.pop() {
            None => return,
            Some((_, Some(pid))) => {
                self.alive.retain(|(_, other)| *other != pid);
                match choice {
                    1 => Input::DrainFailed(crash(), Fault::Own),
                    _ => Input::Stopped,
                }
            }
            Some((id, None)) => match choice {
                1 => Input::StartFailed(StartError::Timeout),
                2 | 3 => Input::NameTaken(taken_by(holder())),
                _ => {
                    self.pids += 1;
                    let pid = Pid::new(Creation::from_bits(1), self.pids);
                    self.alive.push((id, pid));
                    Input::Started(pid)
                }
            },
        };
        self.put(input);
    }

    fn crash(&mut self, choice: usize) {
        let sees_exits = self.waiting.is_empty() || self.machine.is_draining();
        if sees_exits && choice < self.alive.len() {
            let (_, pid) = self.alive.remove(choice);
            let reason = crash();
            self.put(exited(pid, reason));
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(quick_or_thorough(256, 4096)))]

    #[test]
    fn only_earlier_children_are_nested_and_each_process_is_stopped(
        strategy in prop::sample::select(STRATEGIES.to_vec()),
        restarts_max in 0..12_usize,
        events in prop::collection::vec((0..12_usize, 0..6_usize), 0..80),
    ) {
        let ids = ["a", "b", "c", "d"];
        let rig = Rig::with(Rules {
            strategy,
            intensity: Intensity::new(restarts_max, SECOND),
            has_own_limit: true,
            ..Rules::default()
        });
        let mut shell = SlowShell {
            machine: rig.machine,
            waiting: Vec::new(),
            alive: Vec::new(),
            pids: 0,
            now: rig.now,
        };
        shell.put(Input::Begin(ids.map(spec).into()));
        for (event, choice) in events {
            match event {
                0..4 => shell.finish(choice),
                4..7 => {
                    shell.machine.handle_timeout(shell.now);
                    shell.perform();
                }
                7..9 => shell.put(Input::NameReleased(ids[choice % 4].into())),
                11 if choice == 0 && shell.waiting.is_empty() => shell.put(Input::Shutdown),
                _ => shell.crash(choice),
            }
            // No child that could take over waits for the start of a later one.
            if let Some((later, None)) = shell.waiting.last() {
                for (_, id) in shell.machine.schedule.iter() {
                    if id < later && shell.machine.state(id) == Some(ChildState::Standby) {
                        assert!(shell.machine.poll_timeout().is_some());
                    }
                }
            }
        }

        for _ in 0..2 {
            while !shell.waiting.is_empty() {
                shell.finish(0);
            }
            shell.put(Input::Shutdown);
        }
        assert_eq!(shell.machine.work, Work::Ended);
    }
}
