//! `Operation`: the calls with which a client carries out one request.
//!
//! The caller of `terminate_child` waits for the child's exit itself, by asking each host, so that
//! one slow child holds up no other request. `child` asks the child's host for its pid, because the
//! caller's registry can be outdated right after a start. It only uses that registry if the host
//! doesn't answer in 1 s.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use noex_core::runtime::{sleep, timeout};
use noex_core::sorted::sort_by;
use noex_core::{CallError, ExitReason, LocalNode, Pid, ReplyTo, Wire};
use noex_gen_server::{GenServer, StartError};
use noex_registry::{Global, Registry};
use noex_supervisor::supervisor::{RestartChildError, StartChildError, TerminateChildError};
use tokio::time::Instant;

use super::coordinator::Coordinator;
use super::info::{DynamicChildInfo, DynamicChildState};
use super::list::PAGES;
use super::message::{Answer, CoordinatorCall, LocalState, Question, ReplicaCall, Request};
use super::names::{coordinator_name, helper_name, item_of};
use super::page::{ChildId, Tag};
use super::replica::{RETRY_DELAY, Replica};

/// The limit of the registry.
const NAME_SIZE_MAX: usize = 255;

const RETRY_DELAY_MIN: Duration = Duration::from_millis(1);

/// How long a request waits for a host if it has a useful result without the host's answer.
const HOST_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct Operation {
    node: LocalNode,
    registry: Arc<Registry>,
    supervisor: Arc<str>,
    began: Instant,
    timeout: Duration,
}

/// What a call does with the list. An edit with an unknown outcome is not repeated.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    Reads,
    Edits,
}

impl Operation {
    pub(super) fn new(supervisor: Arc<str>, timeout: Duration) -> Result<Self, CallError> {
        let node = LocalNode::current().ok_or(CallError::NoNode)?;
        Ok(Self {
            registry: Registry::of(&node).ok_or(CallError::NoNode)?,
            node,
            supervisor,
            began: Instant::now(),
            timeout,
        })
    }

    pub(super) async fn start(self, id: ChildId, args: Bytes) -> Result<Pid, StartChildError> {
        if !self.is_valid(&id) {
            return Err(StartError::InvalidName.into());
        }

        loop {
            match self.request(&id, Request::Start(args.clone())).await? {
                Answer::Started(result) => return result,
                Answer::Added(tag) => return self.await_start(&id, tag).await,
                Answer::Later => {}
                Answer::Found(_, replicas) => {
                    match self.ask(replicas, &id, Question::State).await {
                        LocalState::Running(pid) => {
                            return Err(StartChildError::AlreadyStarted(pid));
                        }
                        LocalState::Starting | LocalState::Failed(_) => {
                            return Err(StartChildError::AlreadyPresent);
                        }
                        // It may have finished, and is then about to be removed.
                        LocalState::Absent => {}
                    }
                }
            }
            self.pause().await?;
        }
    }

    pub(super) async fn terminate(self, id: ChildId) -> Result<(), TerminateChildError> {
        let (tag, mut replicas) = self.find(&id, Request::Remove).await?;

        // An earlier attempt may have removed the child, so this also waits if it was not found.
        while !replicas.is_empty() {
            let id = Arc::clone(&id);
            let make = move |reply| ReplicaCall::Ask(id, Question::AwaitExit, reply);
            let outcome = Replica::call_many(replicas, make)
                .timeout(self.time_left())
                .await;
            replicas = Vec::new();
            for (replica, error) in outcome.failures {
                if is_timeout(&error) {
                    return Err(error.into());
                }
                if self.replicas().contains(&replica) {
                    replicas.push(replica);
                }
            }
            if !replicas.is_empty() {
                self.pause().await?;
            }
        }

        // A host that is cut off runs the child for as long as it has the claim in the store.
        while self.is_valid(&id) && !self.is_released(&id).await? {
            self.pause().await?;
        }

        match tag {
            Some(_) => Ok(()),
            None => Err(TerminateChildError::NotFound),
        }
    }

    pub(super) async fn restart(self, id: ChildId) -> Result<Pid, RestartChildError> {
        loop {
            let (Some(_), replicas) = self.find(&id, Request::Find).await? else {
                return Err(RestartChildError::NotFound);
            };
            match self.ask(replicas, &id, Question::Restart).await {
                LocalState::Running(pid) => return Ok(pid),
                LocalState::Starting => return Err(RestartChildError::Restarting),
                LocalState::Failed(failed) => return Err(failed.error.into()),
                LocalState::Absent => self.pause().await?,
            }
        }
    }

    pub(super) async fn list(self) -> Result<Vec<DynamicChildInfo>, CallError> {
        let mut children = Vec::new();
        let mut next = 0;
        while next < PAGES {
            match self
                .call(Effect::Reads, move |reply| {
                    CoordinatorCall::List(next, reply)
                })
                .await?
            {
                Some(listing) if listing.next > next => {
                    children.extend(listing.children);
                    next = listing.next;
                }
                Some(_) | None => self.pause().await?,
            }
        }
        sort_by(&mut children, |one, other| one.id.cmp(&other.id));
        Ok(children)
    }

    pub(super) async fn count(self) -> Result<usize, CallError> {
        let no_pages = |reply| CoordinatorCall::List(PAGES, reply);
        if let Some(listing) = self.call(Effect::Reads, no_pages).await?
            && let Some(total) = listing.total
        {
            return Ok(total);
        }
        // The coordinator is not ready.
        Ok(self.list().await?.len())
    }

    pub(super) async fn look_up(self, id: ChildId) -> Result<Option<DynamicChildInfo>, CallError> {
        let (Some(_), mut replicas) = self.find(&id, Request::Find).await? else {
            return Ok(None);
        };

        // The registry of this node may not have heard of the child's latest start yet.
        if let Some(holder) = self.registry.item_holder(&item_of(&self.supervisor, &id)) {
            replicas.retain(|replica| replica.creation() == holder.node);
        }
        let limit = HOST_TIMEOUT.min(self.time_left());
        let state = timeout(limit, self.ask(replicas, &id, Question::State)).await;

        let mut info = DynamicChildInfo::new(&self.node, &self.registry, &self.supervisor, &id);
        if let Ok(LocalState::Running(pid)) = state {
            info.node = self.node.node_of(pid.creation());
            info.pid = Some(pid);
            info.state = DynamicChildState::Running;
        }
        Ok(Some(info))
    }

    pub(super) async fn last_error(self, id: ChildId) -> Result<Option<String>, CallError> {
        let (Some(_), replicas) = self.find(&id, Request::Find).await? else {
            return Ok(None);
        };
        let make = move |reply| ReplicaCall::LastError(id, reply);
        let outcome = Replica::call_many(replicas, make)
            .timeout(self.time_left())
            .await;
        if outcome.failures.iter().any(|(_, error)| is_timeout(error)) {
            return Err(CallError::Timeout);
        }
        let errors = outcome.replies.into_iter().filter_map(|(_, error)| error);
        Ok(errors.min_by_key(|(_, age)| *age).map(|(error, _)| error))
    }

    pub(super) async fn slow_starts(self) -> BTreeMap<ChildId, Duration> {
        let outcome = Replica::call_many(self.replicas(), ReplicaCall::SlowStarts)
            .timeout(HOST_TIMEOUT)
            .await;
        let replies = outcome.replies.into_iter();
        replies.flat_map(|(_, starts)| starts).collect()
    }

    /// Asks the hosts for the outcome of a start, because the coordinator has changed.
    async fn await_start(&self, id: &ChildId, tag: Tag) -> Result<Pid, StartChildError> {
        loop {
            let (found, replicas) = match self.find(id, Request::Find).await {
                Ok(found) => found,
                // `NoProcess` would tell the caller that the child was not added.
                Err(CallError::NoProcess) => (None, Vec::new()),
                Err(error) => return Err(error.into()),
            };
            match found {
                // It has finished, was terminated or has lost its last host, so it may have run.
                None => return Err(CallError::Exited(ExitReason::Shutdown).into()),
                Some(other) if other != tag => return Err(StartChildError::AlreadyPresent),
                Some(_) => {}
            }
            match self.ask(replicas, id, Question::State).await {
                LocalState::Running(pid) => return Ok(pid),
                // The child stays, because it may have run, and other callers may rely on it by now.
                LocalState::Failed(failed) if failed.move_after.is_none() => {
                    return Err(CallError::Exited(failed.error.into()).into());
                }
                LocalState::Failed(_) | LocalState::Starting | LocalState::Absent => {}
            }
            self.pause().await?;
        }
    }

    /// Returns the tag that the id had before the request, and the replicas.
    async fn find(
        &self,
        id: &ChildId,
        request: Request,
    ) -> Result<(Option<Tag>, Vec<Pid>), CallError> {
        if !self.is_valid(id) {
            return Ok((None, Vec::new()));
        }
        loop {
            if let Answer::Found(tag, replicas) = self.request(id, request.clone()).await? {
                return Ok((tag, replicas));
            }
            self.pause().await?;
        }
    }

    async fn is_released(&self, id: &ChildId) -> Result<bool, CallError> {
        let id = Arc::clone(id);
        let make = move |reply| CoordinatorCall::IsReleased(id, reply);
        match self.call(Effect::Reads, make).await {
            Ok(is_released) => Ok(is_released == Some(true)),
            // `NoProcess` would tell the caller that nothing has changed.
            Err(CallError::NoProcess) => Ok(false),
            Err(error) => Err(error),
        }
    }

    async fn request(&self, id: &ChildId, request: Request) -> Result<Answer, CallError> {
        let id = Arc::clone(id);
        let effect = match request {
            Request::Find => Effect::Reads,
            Request::Start(_) | Request::Remove => Effect::Edits,
        };
        let answer = self
            .call(effect, move |reply| {
                CoordinatorCall::Request(id, request, reply)
            })
            .await?;
        Ok(answer.unwrap_or(Answer::Later))
    }

    /// Calls the coordinator. Returns `None` if the call had no effect, and should be repeated.
    async fn call<R: Wire>(
        &self,
        effect: Effect,
        make: impl FnOnce(ReplyTo<R>) -> CoordinatorCall + Send,
    ) -> Result<Option<R>, CallError> {
        if self.replicas().is_empty() {
            return Err(CallError::NoProcess);
        }
        let coordinator = Global(coordinator_name(&self.supervisor));
        match Coordinator::call(coordinator, make)
            .timeout(self.time_left())
            .await
        {
            Ok(reply) => Ok(Some(reply)),
            Err(
                CallError::NoProcess
                | CallError::Draining
                | CallError::Full
                | CallError::NoConnection { sent: false },
            ) => Ok(None),
            Err(
                CallError::NoConnection { .. } | CallError::Exited(_) | CallError::ReplyDropped,
            ) if effect == Effect::Reads => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns the answer of the host that has the child. A host that fails counts as not having it.
    async fn ask(&self, replicas: Vec<Pid>, id: &ChildId, question: Question) -> LocalState {
        let id = Arc::clone(id);
        let make = move |reply| ReplicaCall::Ask(id, question, reply);
        let outcome = Replica::call_many(replicas, make)
            .timeout(self.time_left())
            .await;
        for (_, state) in outcome.replies {
            if !matches!(state, LocalState::Absent) {
                return state;
            }
        }
        LocalState::Absent
    }

    /// Waits before the next attempt.
    async fn pause(&self) -> Result<(), CallError> {
        let delay = (self.began.elapsed() / 4).clamp(RETRY_DELAY_MIN, RETRY_DELAY);
        sleep(delay.min(self.time_left())).await;
        if self.time_left().is_zero() {
            return Err(CallError::Timeout);
        }
        Ok(())
    }

    fn time_left(&self) -> Duration {
        self.timeout.saturating_sub(self.began.elapsed())
    }

    fn replicas(&self) -> Vec<Pid> {
        self.registry.members(&helper_name(&self.supervisor))
    }

    fn is_valid(&self, id: &str) -> bool {
        !id.is_empty() && self.supervisor.len() + "/".len() + id.len() <= NAME_SIZE_MAX
    }
}

const fn is_timeout(error: &CallError) -> bool {
    matches!(error, CallError::Timeout | CallError::DeadlineInherited)
}
