//! How a host passes inputs to the machine of a child, and performs its outputs.

use std::sync::Arc;
use std::time::Duration;

use noex_core::log::Escaped;
use noex_core::{CallError, EventKind, ExitReason, Pid, report};
use noex_durable::Urgency;
use noex_gen_server::StartError;
use noex_registry::NameKeeper;
use noex_supervisor::parts::{FailedStart, Failure, Subtree};

use super::child::Event;
use super::child_servers::Children;
use super::event::{Exit, Input, Outcome, Output};
use super::starting::StartOutcome;
use crate::dynamic::LocalState;
use crate::host::{Cause, Fate, ItemEnded, Posted, Servers};
use crate::named_children::NamedChildren;
use crate::plan::{self, ItemId};

impl Children {
    pub(super) fn handle(&mut self, item: &ItemId, input: Input) {
        let Some(child) = self.children.get_mut(item) else {
            return;
        };
        for output in child.machine.handle_input(input, &child.spec) {
            self.perform(item, output);
        }
    }

    pub(super) fn handle_event(&mut self, event: Event) {
        match event {
            Event::Input(item, input) => self.handle(&item, input),
            Event::InputFor(pid, input) => {
                if let Some(item) = self.items_by_pid.get(&pid).cloned() {
                    self.handle(&item, input);
                }
            }
            Event::Started(item, outcome) => self.started(&item, outcome),
            Event::EndOfProbation => self.end_probations(),
            Event::Cleared(item, claim) => self.clear_losses(item, claim),
            Event::RunsElsewhere(item) => self.runs_elsewhere(&item),
            Event::HelpersStarted(helpers) => self.listed.helpers = helpers,
        }
    }

    /// Handles the end of a process that is linked to the host.
    pub(super) fn exited(&mut self, pid: Pid, reason: ExitReason) {
        if let Some(item) = self.items_by_pid.remove(&pid) {
            self.handle(&item, Input::Exited(self.exit(reason)));
        } else if self.listed.helpers.contains(&pid) {
            self.stop_host(reason);
        } else {
            self.ended_early.insert(pid, reason, self.children.len());
        }
    }

    fn started(&mut self, item: &ItemId, outcome: StartOutcome) {
        let Some(child) = self.children.get_mut(item) else {
            return;
        };
        child.claiming = None;
        let outcome = match outcome {
            StartOutcome::Running(pid) => {
                let reason = self.ended_early.remove(pid);
                Outcome::Running(pid, reason.map(|reason| self.exit(reason)))
            }
            StartOutcome::TimedOut => Outcome::TimedOut,
            StartOutcome::Failed(FailedStart::NameTaken(taken)) => {
                child.taken = Some(Box::new(taken));
                Outcome::NameTaken
            }
            StartOutcome::Failed(FailedStart::Other(error)) => Outcome::Failed(error),
            StartOutcome::Failed(other) => {
                Outcome::Failed(StartError::Init(ExitReason::error(other)))
            }
        };
        self.handle(item, Input::Started(outcome));
    }

    fn exit(&self, reason: ExitReason) -> Exit {
        Exit {
            reason,
            is_node_stopping: self.node.is_stopping_processes(),
        }
    }

    fn perform(&mut self, item: &ItemId, output: Output) {
        let node = &self.node;
        let child = self
            .children
            .get_mut(item)
            .expect("`Forget` is the last output");
        match output {
            Output::SeatArrival => child.seat_arrival(node),
            Output::DropArrival => child.arrival = None,
            Output::Delay(delay) => self.delay(item, delay),
            Output::SkipDelay => self.start_after(item, Duration::ZERO),
            Output::CancelDelay => self.cancel_delay(item),
            Output::AnnounceRetry => self.announce_retry(item),
            Output::Retry => self.retry(item),
            Output::Spawn => self.spawn(item),
            Output::StandBy => self.stand_by(item),
            Output::ClaimOnly => self.claim_only(item),
            Output::PassOn(to) => {
                let item = Arc::clone(item);
                self.inputs.push_back(plan::Input::Unloadable { item, to });
            }
            Output::CancelClaims => child.claiming = None,

            Output::BeginProbation => self.begin_probation(item),
            Output::Adopt(pid) => self.adopt(item, pid),
            Output::AnnounceNames(pid) => {
                let node = node.clone();
                let host = self.host;
                let registry = Arc::clone(&self.registry);
                self.tasks.spawn(async move {
                    registry.announce_briefly(None).await;
                    Event::InputFor(pid, Input::NamesAnnounced).post(&node, host);
                });
            }
            Output::RepeatVacate => {
                if let Some(leaving) = &self.leaving {
                    self.vacate(item, Urgency::Leave, leaving.upgrade());
                }
            }
            Output::Report(result) => self.report_start(item, result),
            Output::CountFailure(failure, error) => {
                self.count_failure(item, failure, &error, self.move_after);
            }
            Output::CountGivingUp(error) => {
                self.count_failure(item, Failure::Crash, &error, self.move_after.and(Some(1)));
            }
            Output::ExtendInitTimeout => child.local().slow_inits += 1,
            Output::FailMail(reason) => child.local().start_failed(node, &reason),

            Output::StopForMove(pid) => {
                child.local().subtree.expect_next_host();
                self.stop_for_move(item, pid);
            }
            Output::Evict { pid, winner } => self.evict(item, pid, winner),
            Output::ShutDown(pid) => self.shut_down(item, pid),
            Output::ShutDownInit => {
                if let Some(pid) = child.last_process() {
                    // A request to stop would wait for the end of `init`.
                    let _is_local = node.exit(self.host, pid, ExitReason::Shutdown);
                    self.shut_down(item, pid);
                }
            }
            Output::Kill(pid) => self.kill(item, pid),
            Output::KillInit => {
                if let Some(pid) = child.last_process() {
                    self.kill(item, pid);
                }
            }
            Output::KillWorkers => self.kill_workers(item),

            Output::AwaitWorkers => self.await_workers(item),
            Output::Ended {
                is_restarted,
                cause,
            } => self.ended(item, is_restarted, cause),
            Output::Finish(reason) => self.finish(item, reason),
            Output::RestartNow => {
                let item = Arc::clone(item);
                self.inputs.push_back(plan::Input::RestartNow { item });
            }
            Output::RestartAfterEnd => {
                let item = Arc::clone(item);
                Posted::Input(plan::Input::RestartNow { item }).post(node, self.host);
            }
            Output::CancelRestart => {
                if let Some(listed) = &mut child.listed {
                    listed.answer_restart(LocalState::Absent);
                }
            }
            Output::Leave(fate) => self.leave(item, fate),
            Output::Forget => self.forget(item),
        }
    }

    fn adopt(&mut self, item: &ItemId, pid: Pid) {
        let Some(child) = self.children.get_mut(item) else {
            return;
        };
        self.outages.started(child.spec.id());
        let local = child.local();
        local.failed_starts = 0;
        local.buffered = None;
        local.named_children = NamedChildren::default();
        let keeper = NameKeeper::new(&self.node, item);
        local.subtree.started(&self.node, &keeper, pid);
        if child.machine.is_running() {
            self.items_by_pid.insert(pid, Arc::clone(item));
        }
    }

    /// Counts a failure, and tells the placement to move the child if it has failed `limit` times.
    fn count_failure(&mut self, item: &ItemId, failure: Failure, error: &str, limit: Option<u32>) {
        if self.workers.is_some() {
            return;
        }
        let child = self.children[item].spec.id();
        let failures = self.outages.failed(&self.node, child, failure, &error);
        if limit.is_some_and(|limit| failures >= limit) {
            noex_core::info!(
                supervisor = %Escaped(&self.supervisor), child, failures,
                "child keeps failing: its restart is left to another node, if one can run it"
            );
            let item = Arc::clone(item);
            Posted::Input(plan::Input::KeepsFailing { item }).post(&self.node, self.host);
        }
    }

    /// Starts a child again as soon as its name is free. A backoff would leave the name unused.
    fn stand_by(&mut self, item: &ItemId) {
        let Some(child) = self.children.get_mut(item) else {
            return;
        };
        let taken = child.taken.take().expect("a start has found it taken");
        let supervisor = &self.supervisor;
        let child = child.spec.id();
        let name = format!("{taken:?}");
        report!(
            warn, self.node, EventKind::ChildFailed, %supervisor, child, name,
            "child stands by: another process has its name"
        );
        self.outages.forget(child);
        self.spawn_after(item, Some(*taken));
    }

    fn await_workers(&mut self, item: &ItemId) {
        let Some(child) = self.children.get_mut(item) else {
            return;
        };
        child.taken = None;
        let orphans = child.local().subtree.processes(&self.node);
        // Its owned children have stopped by now, but the linked ones only begin to.
        let named_children = child.local().named_children.clone();
        if orphans.is_empty() && named_children.is_empty() {
            return self.handle(item, Input::WorkersEnded);
        }

        let node = self.node.clone();
        let host = self.host;
        let item = Arc::clone(item);
        self.tasks.spawn(async move {
            tokio::join!(
                Subtree::await_orphans(&node, orphans),
                named_children.exited(&node)
            );
            Event::Input(item, Input::WorkersEnded).post(&node, host);
        });
    }

    fn ended(&mut self, item: &ItemId, is_restarted: bool, cause: Option<Cause>) {
        let Some(child) = self.children.get_mut(item) else {
            return;
        };
        let remains = child.local().seat.lock();
        let has_progressed = remains.has_progressed && !remains.mail.is_empty();
        drop(remains);
        if !is_restarted {
            self.outages.forget(child.spec.id());
        } else if has_progressed && matches!(cause, Some(Cause::Exited(..))) {
            self.outages.progressed(child.spec.id());
        }

        let ended = ItemEnded {
            item: Arc::clone(item),
            is_restarted,
            has_progressed,
            cause,
        };
        Posted::Ended(ended).post(&self.node, self.host);
    }

    fn finish(&mut self, item: &ItemId, reason: ExitReason) {
        let Some(child) = self.children.get_mut(item) else {
            return;
        };
        let local = child.local();
        local.fail(&self.node, &CallError::Exited(reason), |_| true);
        let keeper = NameKeeper::new(&self.node, item);
        local.subtree.finish(&self.node, &keeper);
        self.report_finished(item);
    }

    fn leave(&mut self, item: &ItemId, fate: Fate) {
        let Some(child) = self.children.get_mut(item) else {
            return;
        };
        let Some(local) = &mut child.local else {
            return;
        };
        if let Fate::HandedOver(to) = fate
            && self.hosts_without_worker_states.contains(&to)
        {
            local.report_ignored_states(&self.node, item);
        }
        match fate {
            Fate::Refused => return local.unpack(),
            Fate::Unconfirmed(to) => {
                local.leave(&self.node, item, fate);
                return self.suspect_offered(item, to);
            }
            Fate::Released => local.deposit(&self.node, item),
            Fate::HandedOver(_) | Fate::Lost => local.leave(&self.node, item, fate),
        }
        self.outages.left(child.spec.id());
        child.local = None;
    }
}
