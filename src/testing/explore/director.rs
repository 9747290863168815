//! `Director`: the state of one run, which its tasks share.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, SystemTime};

use noex_core::process::current_pid;
use noex_core::{CallError, LocalNode, Pid};
use noex_durable::explorer::BegunAttempt;
use tokio::sync::{Notify, oneshot};
use tokio::task;
use tokio::time::Instant;

use super::activity::{Action, Activity};
use super::blind::Sight;
use super::plan::{Harm, NodeFault, Plan};
use super::report::{Cause, End};
use super::run::Stage;
use super::script::{Name, Script, Verdict};
use super::servers::Servers;
use super::site::Place;
use super::story::{Line, Story, Weight, Who};

/// The node of the scenario and of the mocks, and their actor in a story. It has no faults.
pub(super) const CLIENT: &str = "client";

/// The beginning of the protocol names of noex's own servers.
pub(super) const OWN: &str = "noex.";

/// After this time, a server that was gone, or those of such a node, can run again.
pub(super) const RECOVERY_TIME: Duration = Duration::from_secs(5);

/// Between two faults, an action of plain servers gets this many lines and sites, and then few.
const REPEATS_MAX: usize = 100;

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
    pub(super) expected_panics: Vec<String>,
    /// How often all tasks have waited, so that the clock has jumped to the next timer.
    pub(super) ticks: AtomicUsize,
}

#[derive(Default)]
pub(super) struct State {
    /// The start of the scenario, and its node. Before that, nothing is told or disturbed.
    pub(super) start: Option<(Instant, LocalNode)>,
    pub(super) script: Script,
    pub(super) story: Story,
    pub(super) hosts: Vec<String>,
    pub(super) servers: Servers,
    pub(super) activity: Activity,
    pub(super) sight: Sight,
    /// The lines of the story that count for the limits of a run.
    pub(super) events: usize,
    /// How often each action of plain servers has happened since the last fault or `quiet`.
    pub(super) repeats: BTreeMap<Action, usize>,
    pub(super) moments: BTreeSet<Duration>,
    /// When the last line was added.
    pub(super) changed_at: Duration,

    /// What each task is, or was last.
    pub(super) actors: HashMap<task::Id, Actor>,
    /// The stored row that the next handler gets.
    pub(super) taken_row: Option<String>,
    /// The durable servers that are in a handler.
    pub(super) handlers: BTreeMap<Pid, RunningHandler>,
    /// What the next commit of a server or a function stores.
    pub(super) unstored: BTreeMap<String, Unstored>,
    pub(super) deleted: BTreeSet<String>,
    /// Each step that has begun its work, as the id of its job and its own name.
    pub(super) begun_steps: BTreeSet<(String, String)>,
    /// The running steps that will lose their replies, by their actors and actions.
    pub(super) lost_steps: BTreeMap<(String, String), Harm>,
    /// The requests of mocks that are on their way, and since when.
    pub(super) requests: BTreeMap<usize, (Action, Duration)>,

    /// There is at most one, until its node runs again.
    pub(super) node_fault: Option<PendingNodeFault>,
    /// Whether `host` runs again. A start may fail in production, but a test unwraps it.
    pub(super) is_hosting: bool,
    /// `quiet` waits until this time for the end of a fault.
    pub(super) recovered_at: Duration,
    /// When the faults that last have begun, and when the last of them ends.
    pub(super) fault_time: (Duration, Duration),
    pub(super) quiet_waiters: Vec<oneshot::Sender<()>>,
    pub(super) quiets: usize,
    /// How many sites the script had at the end of the last `quiet`.
    pub(super) sites_before_quiet: Option<usize>,
    pub(super) scenario_polls: usize,

    /// How many messages there were at the latest moment.
    pub(super) turns: Option<(Instant, usize)>,
    /// How many calls of the scenario have failed in a row, and when the first and the last did.
    pub(super) failed_calls: Option<(usize, Duration, Duration)>,
    /// The last error that the scenario has got.
    pub(super) last_error: Option<CallError>,
    /// A deadlock that no call has ended yet, and when it was found.
    pub(super) deadlock: Option<(String, Duration)>,
}

pub(super) struct RunningHandler {
    pub(super) since: Duration,
    pub(super) line: usize,
    /// Whether it is a call that takes `&self`.
    pub(super) is_reading: bool,
}

pub(super) struct Unstored {
    pub(super) who: Who,
    pub(super) action: String,
    /// What the story calls it.
    pub(super) text: String,
    pub(super) has_change: bool,
}

impl Unstored {
    pub(super) fn new(who: &Who, action: &str) -> Self {
        Self {
            who: who.clone(),
            action: action.into(),
            text: action.into(),
            has_change: true,
        }
    }
}

#[derive(Debug, Clone)]
pub(super) struct Actor {
    pub(super) who: Who,
    /// The line to which its effects belong.
    pub(super) line: Option<usize>,
    pub(super) attempt: Option<BegunAttempt>,
    /// Whether the last step of its attempt has failed.
    pub(super) has_failed_step: bool,
}

impl Actor {
    pub(super) const fn new(who: Who) -> Self {
        Self {
            who,
            line: None,
            attempt: None,
            has_failed_step: false,
        }
    }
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
    pub(super) fn new(plan: &Plan, stage: &Stage<'_>) -> Arc<Self> {
        let mut state = State {
            script: Script::new(plan.faults.clone(), stage.scope.has_all_servers),
            hosts: stage.scope.host_names(),
            ..State::default()
        };
        state.story.shows_nodes = stage.scope.has_all_servers || stage.scope.hosts > 1;
        state.activity.endless = stage.endless.clone();
        Arc::new(Self {
            state: Mutex::new(state),
            end: OnceLock::new(),
            changed: Notify::new(),
            has_node_fault: Notify::new(),
            has_ended: Notify::new(),
            is_loud: stage.is_loud,
            expected_panics: stage.expected_panics.to_vec(),
            ticks: AtomicUsize::new(0),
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
        noex_core::explorer::install(Arc::<Self>::clone(self));
        noex_durable::explorer::install(Arc::<Self>::clone(self));
    }

    /// A panic under the lock has already ended the run.
    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs `work` while the scenario runs, and tells the waiting tasks what it has changed.
    pub(super) fn during_run<T: Default>(&self, work: impl FnOnce(&mut State) -> T) -> T {
        if self.state().start.is_none() || self.end.get().is_some() {
            return T::default();
        }
        let done = self.act(work);
        self.changed.notify_one();
        done
    }

    /// Runs `work`, and begins the fault of a node that it asks for.
    pub(super) fn act<T>(&self, work: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state();
        let had_node_fault = state.node_fault.is_some();
        let done = work(&mut state);
        if state.node_fault.is_some() && !had_node_fault {
            self.has_node_fault.notify_one();
        }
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
        let plain =
            current_pid().filter(|pid| self.script.has_all_servers && self.servers.is_plain(*pid));
        let plain = plain.and_then(|pid| self.servers.actor(pid));
        if let Some(actor) = plain.or_else(|| self.actors.get(&task::try_id()?)) {
            return actor.clone();
        }
        let node = current_node();
        let name = if is_host(&node) { "a task" } else { CLIENT };
        Actor::new(Who::new(name, node))
    }

    pub(super) fn set_actor(&mut self, actor: Actor) {
        if let Some(id) = task::try_id() {
            self.actors.insert(id, actor);
        }
    }

    /// Adds a line to the story, and returns its number.
    pub(super) fn tell(&mut self, who: &Who, action: &str, text: String, weight: Weight) -> usize {
        let at = self.now();
        self.changed_at = at;
        self.moments.insert(at);
        self.events += 1;
        self.activity.add(who.does(action), at);
        self.story.add(Line::new(at, who, action, text, weight))
    }

    /// Returns `true` if plain servers are in the story by now.
    pub(super) const fn tells_all(&self) -> bool {
        self.script.has_all_servers && self.start.is_some()
    }

    /// Like `tell`, for what only a search of all servers knows, and may happen without end.
    pub(super) fn note(&mut self, who: &Who, action: &str, text: String) -> Option<usize> {
        if !self.admit(who, action) {
            return None;
        }
        let line = Line::new(self.now(), who, action, text, Weight::Usual);
        Some(self.story.add(line))
    }

    /// Counts such an action. Returns `true` if it gets a line or a site.
    pub(super) fn admit(&mut self, who: &Who, action: &str) -> bool {
        if !self.tells_all() {
            return false;
        }
        let count = self.repeats.entry(who.does(action)).or_default();
        *count += 1;
        *count <= REPEATS_MAX || count.is_power_of_two()
    }

    pub(super) fn see_timer(&mut self, clock: Duration, delay: Duration) {
        let real_time = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        self.sight.handle_timer(clock, delay, real_time);
    }

    pub(super) fn last_error_text(&self) -> String {
        let error = self.last_error.as_ref();
        error.map_or_else(String::new, |error| format!(". The last error: {error}"))
    }

    /// Handles a site of a server or a host, and returns the fault that strikes there.
    pub(super) fn meet_at(&mut self, who: &Who, action: &str, place: Place) -> Option<Harm> {
        let name = Name {
            actor: &who.name,
            action,
            job: None,
        };
        self.meet(name, &who.node, place, self.now()).harm()
    }

    /// Handles a site of `node` at the time `at`. If a fault of the node strikes, this also asks for
    /// that.
    pub(super) fn meet(
        &mut self,
        name: Name<'_>,
        node: &str,
        place: Place,
        at: Duration,
    ) -> Verdict {
        if self.is_hosting && self.script.has_all_servers {
            return Verdict::Unharmed;
        }
        let can_suffer = is_host(node) || node == CLIENT && matches!(place, Place::Link(_));
        let node = Some(node).filter(|_| can_suffer && self.node_fault.is_none());
        let verdict = self.script.meet(name, place, at, node.is_some());
        let Verdict::Struck(harm) = verdict else {
            return verdict;
        };

        self.repeats.clear();
        self.extend_faults(at + harm.time());
        let (fault, is_told) = match harm {
            Harm::CrashBefore | Harm::CrashAfter => (NodeFault::Crash, true),
            Harm::Node(fault, _) => (fault, false),
            Harm::Kill => {
                self.recover_after(RECOVERY_TIME);
                return verdict;
            }
            Harm::Delay(_) | Harm::Fail(..) => return verdict,
        };
        self.node_fault = node.map(|node| PendingNodeFault {
            node: node.into(),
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

/// It is empty in a task that belongs to no node.
pub(super) fn current_node() -> String {
    LocalNode::current().map_or_else(String::new, |node| node.id().name().to_owned())
}

pub(super) fn is_host(node: &str) -> bool {
    !node.is_empty() && node != CLIENT
}
