//! `Director`: the state of one run, which its tasks share.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use noex_core::explorer::{self, BegunAttempt};
use noex_core::{LocalNode, Pid};
use tokio::sync::{Notify, oneshot};
use tokio::task;
use tokio::time::Instant;

use super::plan::{Harm, NodeFault, Plan};
use super::report::{Cause, End};
use super::script::{Name, Script, Verdict};
use super::site::Place;
use super::story::{Line, Story, Weight};

/// The node of the scenario and of the mocks, and their actor in a story. It has no faults.
pub(super) const CLIENT: &str = "client";

thread_local! {
    static DIRECTOR: OnceCell<Arc<Director>> = const { OnceCell::new() };
}

pub(super) struct Director {
    state: Mutex<State>,
    /// It has no lock, because a panic can happen under that of the state.
    end: OnceLock<End>,
    /// Notified when the story has a new line, or the scenario waits for `quiet`.
    pub(super) changed: Notify,
    pub(super) has_node_fault: Notify,
    pub(super) has_ended: Notify,
    /// Whether panics are printed.
    pub(super) is_loud: bool,
}

#[derive(Default)]
pub(super) struct State {
    /// The start of the scenario, and its node. Before that, nothing is told or disturbed.
    pub(super) start: Option<(Instant, LocalNode)>,
    pub(super) script: Script,
    pub(super) story: Story,
    pub(super) moments: BTreeSet<Duration>,
    /// When the last line was added.
    pub(super) changed_at: Duration,

    /// What each task is, or was last.
    pub(super) actors: HashMap<task::Id, Actor>,
    /// The stored row that the next handler gets.
    pub(super) taken_row: Option<String>,
    /// The servers that are in a handler, since when, and the line of that handler.
    pub(super) handlers: BTreeMap<Pid, (Duration, usize)>,
    /// The actor and the action that the next commit of a server or a function stores.
    pub(super) unstored: BTreeMap<String, (String, String)>,
    pub(super) deleted: BTreeSet<String>,
    /// Each step that has begun its work, as the id of its job and its own name.
    pub(super) begun_steps: BTreeSet<(String, String)>,
    /// The running steps that will lose their replies, by their actors and actions.
    pub(super) lost_steps: BTreeMap<(String, String), Harm>,
    /// How many requests of mocks are on their way.
    pub(super) requests: usize,

    /// There is at most one, until its node runs again.
    pub(super) node_fault: Option<PendingNodeFault>,
    /// `quiet` waits until this time for the end of a fault.
    pub(super) recovered_at: Duration,
    /// When the faults that last have begun, and when the last of them ends.
    pub(super) fault_time: (Duration, Duration),
    pub(super) quiet_waiters: Vec<oneshot::Sender<()>>,
    pub(super) quiets: usize,
    /// How many sites the script had at the end of the last `quiet`.
    pub(super) sites_before_quiet: Option<usize>,
    pub(super) scenario_polls: usize,
}

#[derive(Debug, Clone)]
pub(super) struct Actor {
    pub(super) name: String,
    /// The line to which its effects belong.
    pub(super) line: Option<usize>,
    pub(super) attempt: Option<BegunAttempt>,
}

#[derive(Debug, Clone)]
pub(super) struct PendingNodeFault {
    pub(super) node: String,
    pub(super) fault: NodeFault,
    pub(super) delay: Duration,
    /// Whether the story already has it.
    pub(super) is_told: bool,
}

impl Director {
    pub(super) fn new(plan: &Plan, is_loud: bool) -> Arc<Self> {
        Arc::new(Self {
            state: Mutex::new(State {
                script: Script::new(plan.faults.clone()),
                ..State::default()
            }),
            end: OnceLock::new(),
            changed: Notify::new(),
            has_node_fault: Notify::new(),
            has_ended: Notify::new(),
            is_loud,
        })
    }

    /// Returns the director of the run that this thread belongs to.
    pub(super) fn current() -> Option<Arc<Self>> {
        // Access fails while the thread exits.
        DIRECTOR.try_with(|own| own.get().cloned()).ok()?
    }

    /// Makes this the director of the current thread.
    pub(super) fn enter(self: &Arc<Self>) {
        DIRECTOR.with(|own| drop(own.set(Arc::clone(self))));
        explorer::install(Arc::<Self>::clone(self));
    }

    /// A panic under the lock has already ended the run.
    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs `work` while the scenario runs, and tells the waiting tasks what it has changed.
    pub(super) fn during_run<T: Default>(&self, work: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state();
        if state.start.is_none() || self.end.get().is_some() {
            return T::default();
        }
        let had_node_fault = state.node_fault.is_some();
        let done = work(&mut state);
        if state.node_fault.is_some() && !had_node_fault {
            self.has_node_fault.notify_one();
        }
        self.changed.notify_one();
        done
    }

    /// Ends the run, unless it has ended.
    pub(super) fn end(&self, end: End) -> &End {
        self.has_ended.notify_one();
        self.end.get_or_init(|| end)
    }

    pub(super) fn fail(&self, kind: &str, text: String) {
        let kind = kind.into();
        self.end(End::Failed(Cause { kind, text }));
    }
}

impl State {
    /// Returns the time since the start of the scenario.
    pub(super) fn now(&self) -> Duration {
        let start = self.start.as_ref();
        start.map_or(Duration::ZERO, |(start, _)| start.elapsed())
    }

    /// Returns what the running task is.
    pub(super) fn actor(&self) -> Actor {
        if let Some(actor) = task::try_id().and_then(|id| self.actors.get(&id)) {
            return actor.clone();
        }
        let name = match current_node() {
            Some(node) if node != CLIENT => "a task",
            Some(_) | None => CLIENT,
        };
        Actor {
            name: name.into(),
            line: None,
            attempt: None,
        }
    }

    pub(super) fn set_actor(&mut self, actor: Actor) {
        if let Some(id) = task::try_id() {
            self.actors.insert(id, actor);
        }
    }

    /// Adds a line to the story, and returns its number.
    pub(super) fn tell(
        &mut self,
        actor: &str,
        action: &str,
        text: String,
        weight: Weight,
    ) -> usize {
        let at = self.now();
        self.changed_at = at;
        self.moments.insert(at);
        self.story.add(Line {
            at,
            actor: actor.into(),
            action: action.into(),
            text,
            effects: Vec::new(),
            weight,
        })
    }

    /// Handles a site of the current node at the time `at`. If a fault of the node strikes, this
    /// also asks for that.
    pub(super) fn meet(&mut self, name: Name<'_>, place: Place, at: Duration) -> Verdict {
        let node = current_node().filter(|node| node != CLIENT && self.node_fault.is_none());
        let verdict = self.script.meet(name, place, at, node.is_some());
        let Verdict::Struck(harm) = verdict else {
            return verdict;
        };

        self.extend_faults(at + harm.time());
        let (fault, is_told) = match harm {
            Harm::CrashBefore | Harm::CrashAfter => (NodeFault::Crash, true),
            Harm::Node(fault, _) => (fault, false),
            Harm::Delay(_) | Harm::Fail(..) => return verdict,
        };
        self.node_fault = node.map(|node| PendingNodeFault {
            node,
            fault,
            delay: harm.time(),
            is_told,
        });
        verdict
    }

    /// Lets `quiet` wait for at least this `time` from now.
    pub(super) fn recover_after(&mut self, time: Duration) {
        self.recovered_at = self.recovered_at.max(self.now() + time);
    }

    /// Records that a fault lasts `until` this time.
    pub(super) fn extend_faults(&mut self, until: Duration) {
        let now = self.now();
        let (began, ends) = self.fault_time;
        self.fault_time = (if now < ends { began } else { now }, ends.max(until));
    }
}

pub(super) fn current_node() -> Option<String> {
    LocalNode::current().map(|node| node.id().name().to_owned())
}
