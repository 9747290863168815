//! `Talker`: a member of a random tree that fails, calls and casts, and keeps books about it.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use noex::prelude::*;
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::member::{Plan, Tie};

/// What a cast makes a talker do.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Action {
    Work(Duration),
    ReturnError,
    StopWithError,
    Panic,
    CastToParent(OnError),
    CallParent(OnError),
    /// Sends a queued call to this talker, followed by a cast.
    QueueCall(Pid),
    /// The cast that follows the queued call with this index.
    FollowCall(usize),
    CallChildrenInTerminate,
    PanicInTerminate,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) enum OnError {
    GoOn,
    Fail,
}

/// What the talkers of a tree have sent, taken and done.
#[derive(Debug, Clone, Default)]
pub(super) struct Ledger(Arc<Mutex<Books>>);

#[derive(Debug, Default)]
pub(super) struct Books {
    /// For each talker, the casts that its mailbox has accepted, and that no handler has taken.
    pub(super) open_casts: BTreeMap<Pid, u64>,
    pub(super) queued_calls: Vec<QueuedCall>,
    /// The texts of the errors and panics of all callbacks. Each is unique.
    pub(super) failures: Vec<String>,
    pub(super) handled_exits: Vec<Exit>,
    pub(super) terminated: Vec<Pid>,
}

#[derive(Debug, Default)]
pub(super) struct QueuedCall {
    pub(super) is_handled: bool,
    /// Whether the cast that follows it was handled first, or instead.
    pub(super) is_overtaken: bool,
    /// What the task of the sender has got. `None` if the task ended first.
    pub(super) outcome: Option<Result<(), CallError>>,
}

impl Ledger {
    pub(super) fn books(&self) -> MutexGuard<'_, Books> {
        self.0.lock()
    }

    pub(super) fn cast(&self, to: Pid, action: Action) -> Result<(), ()> {
        Talker::at(to).act(action).map_err(drop)?;
        *self.books().open_casts.entry(to).or_default() += 1;
        Ok(())
    }

    fn new_failure(&self) -> String {
        let mut books = self.books();
        let text = format!("failure <{}>", books.failures.len());
        books.failures.push(text.clone());
        text
    }
}

type Started = Pin<Box<dyn Future<Output = Result<ServerRef<Talker>, StartError>> + Send>>;

/// Boxed, because the future is part of the `init` that it runs.
pub(super) fn start(plan: &Plan, parent: Option<Pid>, ledger: &Ledger) -> Started {
    let start = Talker::start((plan.clone(), ledger.clone())).name(plan.name.clone());
    Box::pin(match (parent, plan.tie) {
        (None, _) => start,
        (Some(parent), Tie::Owned) => start.owned_by(parent),
        (Some(parent), Tie::Linked) => start.link_with(parent),
    })
}

pub(super) struct Talker {
    ledger: Ledger,
    children: Vec<ServerRef<Self>>,
    stops_in: Duration,
    calls_in_terminate: bool,
    panics_in_terminate: bool,
}

#[noex::server]
impl Talker {
    async fn init(plan: Plan, ledger: Ledger, cx: &mut Context<Self>) -> Result<Self, StartError> {
        cx.trap_exit(plan.traps_exits);
        let mut children = Vec::new();
        for child in &plan.children {
            children.push(start(child, Some(cx.pid()), &ledger).await?);
        }
        Ok(Self {
            ledger,
            children,
            stops_in: plan.stops_in,
            calls_in_terminate: false,
            panics_in_terminate: false,
        })
    }

    #[cast]
    async fn act(&mut self, action: Action, cx: &mut Context<Self>) -> Result<Flow, String> {
        *self.ledger.books().open_casts.entry(cx.pid()).or_default() -= 1;
        let pause = Action::Work(Duration::from_millis(1));
        match action {
            Action::Work(time) => sleep(time).await,
            Action::ReturnError => return Err(self.ledger.new_failure()),
            Action::StopWithError => {
                return Ok(Flow::Stop(ExitReason::error(self.ledger.new_failure())));
            }
            Action::Panic => self.panic(),
            Action::CastToParent(on_error) => {
                if let Some(parent) = cx.node().parent_of(cx.pid()) {
                    self.check(self.ledger.cast(parent, pause), on_error)?;
                }
            }
            Action::CallParent(on_error) => {
                if let Some(parent) = cx.node().parent_of(cx.pid()) {
                    let answer = Self::at(parent).answer(None).await;
                    self.check(answer.map_err(drop), on_error)?;
                }
            }
            Action::QueueCall(to) => {
                let index = self.queue_call(to, cx);
                self.check(
                    self.ledger.cast(to, Action::FollowCall(index)),
                    OnError::GoOn,
                )?;
            }
            Action::FollowCall(index) => {
                let call = &mut self.ledger.books().queued_calls[index];
                call.is_overtaken = !call.is_handled;
            }
            Action::CallChildrenInTerminate => self.calls_in_terminate = true,
            Action::PanicInTerminate => self.panics_in_terminate = true,
        }
        Ok(Flow::Continue)
    }

    #[call]
    fn answer(&self, queued_call: Option<usize>) {
        if let Some(index) = queued_call {
            self.ledger.books().queued_calls[index].is_handled = true;
        }
    }

    #[cast]
    fn answered(&self) {}

    #[info]
    fn exited(&self, exit: Exit) {
        self.ledger.books().handled_exits.push(exit);
    }

    #[terminate]
    async fn finish(&self, cx: &mut Context<Self>) {
        if self.calls_in_terminate {
            for child in &self.children {
                // The child may be gone.
                drop(child.answer(None).await);
            }
        }
        sleep(self.stops_in).await;
        if self.panics_in_terminate {
            self.panic();
        }
        self.ledger.books().terminated.push(cx.pid());
    }
}

impl Talker {
    fn queue_call(&self, to: Pid, cx: &Context<Self>) -> usize {
        let mut books = self.ledger.books();
        let index = books.queued_calls.len();
        books.queued_calls.push(QueuedCall::default());
        drop(books);

        // No call times out, so none may be skipped.
        let server = Self::at(to);
        let call = server.answer(Some(index)).timeout(Duration::MAX);
        let reply = call.enqueue();
        let ledger = self.ledger.clone();
        cx.cast_when(async move {
            let outcome = reply.await;
            ledger.books().queued_calls[index].outcome = Some(outcome);
            TalkerCast::Answered {}
        });
        index
    }

    fn check(&self, sent: Result<(), ()>, on_error: OnError) -> Result<(), String> {
        match (sent, on_error) {
            (Err(()), OnError::Fail) => Err(self.ledger.new_failure()),
            (Ok(()), _) | (Err(()), OnError::GoOn) => Ok(()),
        }
    }

    /// Bypasses the panic hook, which would print thousands of lines.
    fn panic(&self) {
        std::panic::resume_unwind(Box::new(self.ledger.new_failure()));
    }
}
