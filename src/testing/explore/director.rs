//! `Director`: lets the tasks of one run share its state, and ends the run.

use std::cell::OnceCell;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use tokio::sync::Notify;

use super::plan::Plan;
use super::report::{Cause, End};
use super::run::Stage;
use super::state::State;

thread_local! {
    static DIRECTOR: OnceCell<Arc<Director>> = const { OnceCell::new() };
}

#[derive(Default)]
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

impl Director {
    pub(super) fn new(plan: &Plan, stage: &Stage<'_>) -> Arc<Self> {
        let state = State::new(plan, &stage.scope, stage.endless.clone());
        Arc::new(Self {
            state: Mutex::new(state),
            is_loud: stage.is_loud,
            expected_panics: stage.expected_panics.to_vec(),
            ..Self::default()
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
        if !self.state().has_begun() || self.end.get().is_some() {
            return T::default();
        }
        let done = self.act(work);
        self.changed.notify_one();
        done
    }

    /// Runs `work`, and begins the fault of a node that it asks for.
    pub(super) fn act<T>(&self, work: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state();
        let had_node_fault = state.outages.node_fault().is_some();
        let done = work(&mut state);
        if state.outages.node_fault().is_some() && !had_node_fault {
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
