//! A test rig: a machine, and a fake shell that performs its outputs with results that the test
//! chooses.

use std::collections::BTreeSet;
use std::time::Instant;

use noex_core::process::Fault;
use noex_core::{Creation, ExitReason, Pid};
use noex_gen_server::{Context, Flow, GenServer, StartError};

use crate::Strategy;
use crate::supervisor::child_spec::ChildSpec;
use crate::supervisor::children::ChildState;
use crate::supervisor::error::Answer;
use crate::supervisor::machine::{Input, Machine, Output, Rules, WaitingMail};
use crate::supervisor::taken_name::TakenName;

struct Dummy;

impl GenServer for Dummy {
    type Args = ();
    type Call = ();
    type Cast = ();

    async fn init((): (), _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(Self)
    }

    async fn handle_call(&mut self, (): (), _cx: &mut Context<Self>) -> Flow {
        Flow::Continue
    }
}

pub(super) fn spec(id: &str) -> ChildSpec {
    ChildSpec::new(id, || Dummy::start(()))
}

/// Returns a `TakenName` for a name that the process `holder` owns.
pub(super) fn taken_by(holder: Pid) -> TakenName {
    TakenName {
        name: "taken".into(),
        holder,
        node: Creation::from_bits(1),
        released: Box::pin(std::future::pending()),
    }
}

/// Returns the process that owns the names of the children in [`Rig::taken`].
pub(super) fn holder() -> Pid {
    Pid::new(Creation::from_bits(2), 1)
}

/// A machine, and a shell that performs its outputs. All starts succeed, except those of the
/// children in `broken`, `idle` and `taken`.
pub(super) struct Rig {
    pub(super) machine: Machine,
    pub(super) broken: BTreeSet<&'static str>,
    pub(super) idle: BTreeSet<&'static str>,
    /// The children that can't start because another process owns their name.
    pub(super) taken: BTreeSet<&'static str>,
    /// The children whose starts and stops only end with [`finish`](Self::finish).
    pub(super) slow: BTreeSet<&'static str>,
    /// The children that have no messages.
    pub(super) empty: BTreeSet<&'static str>,
    /// Whether any children have messages, and the actions show what becomes of them.
    pub(super) has_mail: bool,
    pids: u64,
    pub(super) now: Instant,
    answer: Option<Answer>,
    pub(super) end: Option<ExitReason>,
}

impl Rig {
    pub(super) fn new(strategy: Strategy) -> Self {
        Self::with(Rules {
            strategy,
            ..Rules::default()
        })
    }

    pub(super) fn with(rules: Rules) -> Self {
        Self {
            machine: Machine::new(rules),
            broken: BTreeSet::new(),
            idle: BTreeSet::new(),
            taken: BTreeSet::new(),
            slow: BTreeSet::new(),
            empty: BTreeSet::new(),
            has_mail: false,
            pids: 0,
            now: tokio::time::Instant::now().into_std(),
            answer: None,
            end: None,
        }
    }

    pub(super) fn begun(strategy: Strategy, specs: [ChildSpec; 3]) -> Self {
        let mut rig = Self::new(strategy);
        assert_eq!(rig.put(Input::Begin(specs.into())), "+a +b +c");
        rig
    }

    /// Handles an input and returns the resulting actions: `+a` is a start, `!a` a failed start,
    /// `?a` a start that is ignored, `~a` a start that fails because another process owns the
    /// name, `=a` the request to wait for that name, and `-a` a stop. `a…` is a slow start,
    /// `-a…` a slow stop, and `abort` kills a start. With `has_mail`, `-a<` is a stop after the
    /// waiting messages, `-a>` one that passes them on, `xa` closes the mailbox, and `#a` refuses
    /// calls.
    pub(super) fn put(&mut self, input: Input) -> String {
        self.machine.handle_input(input, self.now);
        self.perform()
    }

    pub(super) fn time_out(&mut self) -> String {
        assert!(self.machine.poll_timeout().is_some_and(|at| at <= self.now));
        self.machine.handle_timeout(self.now);
        self.perform()
    }

    /// Lets the slow start that is in progress succeed.
    pub(super) fn finish(&mut self) -> String {
        self.pids += 1;
        self.put(Input::Started(Pid::new(Creation::from_bits(1), self.pids)))
    }

    pub(super) fn perform(&mut self) -> String {
        let mut done = Vec::new();
        while let Some(output) = self.machine.poll_output() {
            let input = match output {
                Output::Start(id) if self.broken.contains(&*id) => {
                    done.push(format!("!{id}"));
                    Input::StartFailed(StartError::Timeout)
                }
                Output::Start(id) if self.idle.contains(&*id) => {
                    done.push(format!("?{id}"));
                    Input::StartIgnored
                }
                Output::Start(id) if self.taken.contains(&*id) => {
                    done.push(format!("~{id}"));
                    Input::NameTaken(taken_by(holder()))
                }
                Output::StandBy(id, name) => {
                    assert_eq!(name.holder, holder());
                    done.push(format!("={id}"));
                    continue;
                }
                Output::Start(id) if self.slow.contains(&*id) => {
                    done.push(format!("{id}…"));
                    continue;
                }
                Output::StartToDrain(id) if !self.has_mail || self.empty.contains(&*id) => {
                    Input::StartIgnored
                }
                Output::CloseMailbox(_) | Output::RefuseCalls(_) if !self.has_mail => continue,
                Output::RefuseCalls(id) => {
                    done.push(format!("#{id}"));
                    continue;
                }
                Output::AbortStart => {
                    done.push("abort".into());
                    Input::StartFailed(StartError::Timeout)
                }
                Output::CloseMailbox(id) => {
                    done.push(format!("x{id}"));
                    continue;
                }
                Output::Start(id) | Output::StartToDrain(id) => {
                    done.push(format!("+{id}"));
                    self.pids += 1;
                    Input::Started(Pid::new(Creation::from_bits(1), self.pids))
                }
                Output::Stop { child, .. } if self.slow.contains(&*child) => {
                    done.push(format!("-{child}…"));
                    continue;
                }
                Output::Stop { child, mail, .. } => {
                    done.push(match mail {
                        _ if !self.has_mail => format!("-{child}"),
                        WaitingMail::Handled => format!("-{child}<"),
                        WaitingMail::PassedOn => format!("-{child}>"),
                    });
                    Input::Stopped
                }
                Output::StopAll(children) => {
                    done.push(format!("-{}", children.len()));
                    let unfinished = Vec::new();
                    Input::StoppedAll { unfinished }
                }
                Output::Answer(answer) => {
                    self.answer = Some(answer);
                    continue;
                }
                Output::End(reason) => {
                    self.end = Some(reason);
                    continue;
                }
            };
            self.machine.handle_input(input, self.now);
        }
        done.join(" ")
    }

    pub(super) fn exit(&mut self, id: &str, reason: ExitReason) -> String {
        let pid = self.pid(id).expect("the child runs");
        self.put(exited(pid, reason))
    }

    /// Lets a child crash that has got through its start.
    pub(super) fn fail(&mut self, id: &str, fault: Fault) -> String {
        let pid = self.pid(id).expect("the child runs");
        self.put(Input::Served(id.into()));
        let reason = crash();
        self.put(Input::Exited { pid, reason, fault })
    }

    pub(super) fn pid(&self, id: &str) -> Option<Pid> {
        self.state(id)?.pid()
    }

    pub(super) fn state(&self, id: &str) -> Option<ChildState> {
        self.machine.children().find(id).map(|child| child.state)
    }

    pub(super) fn request(&mut self, input: Input) -> (String, Answer) {
        let done = self.put(input);
        (done, self.answer.take().expect("requests are answered"))
    }
}

pub(super) const fn exited(pid: Pid, reason: ExitReason) -> Input {
    let fault = Fault::Own;
    Input::Exited { pid, reason, fault }
}

pub(super) fn crash() -> ExitReason {
    ExitReason::error("broken")
}
