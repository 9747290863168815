//! `Load`: a task that performs random actions on the workers.

use std::future::IntoFuture;
use std::time::Duration;

use noex::Wire;
use noex::prelude::*;
use noex::process::LocalNode;
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, timeout};

use crate::program::{DYNAMIC_SUPERVISOR, SUPERVISORS, WORKERS, name, short_lived_worker};
use crate::token::Token;
use crate::worker::{Worker, WorkerCall, WorkerCast};

/// Performs random actions, always the same ones for the same seed.
pub(crate) struct Load {
    random: u64,
    node: LocalNode,
    tasks: TaskSupervisor,
    end: Instant,
}

impl Load {
    pub(crate) fn new(seed: u64, node: LocalNode, tasks: TaskSupervisor, end: Instant) -> Self {
        Self {
            random: seed.wrapping_mul(0x9E37_79B9_7F4A_7C15),
            node,
            tasks,
            end,
        }
    }

    /// Runs until its time is over. Returns the number of actions.
    pub(crate) async fn run(mut self) -> u64 {
        let mut actions = 0;
        while Instant::now() < self.end {
            self.run_action().await;
            actions += 1;
            consume_budget().await;
        }
        actions
    }

    /// Performs one action. Many actions fail on purpose, so errors are ignored. `Resources`
    /// detects leaks after the round.
    async fn run_action(&mut self) {
        let by = self.below(3);
        let token = Token::new();
        match self.below(100) {
            0..30 => {
                let call = |reply| WorkerCall::Add { by, token, reply };
                self.call(call).await;
            }
            30..34 => {
                let call = |reply| WorkerCall::Divide { by, token, reply };
                self.call(call).await;
            }
            34..38 => self.call(|reply| WorkerCall::Later { token, reply }).await,
            38..40 => self.abandon_call().await,
            40..48 => self.cast(WorkerCast::Answer {}),
            48..60 => self.cast(WorkerCast::Keep { token }),
            60..70 => {
                let delay = Duration::from_millis(self.below(2000));
                self.cast(WorkerCast::SetTimer { delay });
            }
            70..73 => self.cast_with_pid(|other| WorkerCast::Link { other }),
            73..80 => self.cast_with_pid(|other| WorkerCast::Monitor { other }),
            80..82 => self.cast(WorkerCast::End {
                reason: ExitReason::error("ended on purpose"),
            }),
            82..84 => self.kill(),
            84..92 => self.change_dynamic_worker().await,
            _ => self.task().await,
        }
    }

    async fn call<R: Wire>(&mut self, make: impl FnOnce(ReplyTo<R>) -> WorkerCall) {
        let name = self.worker();
        let call = Worker::call(name.as_str(), make);
        drop(call.timeout(Duration::from_millis(20)).await);
    }

    /// Sends a call, and does not wait for its reply.
    async fn abandon_call(&mut self) {
        let name = self.worker();
        let call = Worker::call(name.as_str(), |reply| WorkerCall::Later {
            token: Token::new(),
            reply,
        });
        drop(timeout(Duration::ZERO, call).await);
    }

    fn cast(&mut self, cast: WorkerCast) {
        let name = self.worker();
        drop(Worker::cast(name.as_str(), cast));
    }

    fn cast_with_pid(&mut self, make: impl FnOnce(Pid) -> WorkerCast) {
        let other = self.worker();
        if let Some(other) = self.node.whereis(&other) {
            self.cast(make(other));
        }
    }

    fn kill(&mut self) {
        let name = self.worker();
        if let Some(pid) = self.node.whereis(&name) {
            let _gone_before = self.node.exit(self.node.pid(), pid, ExitReason::Killed);
        }
    }

    /// Starts a short-lived worker, or ends one.
    async fn change_dynamic_worker(&mut self) {
        let Some(dynamic) = self.node.whereis(DYNAMIC_SUPERVISOR) else {
            return;
        };
        let dynamic: ServerRef<DynamicSupervisor> = ServerRef::from_pid(dynamic);
        if self.below(2) == 0 {
            let restart = [Restart::Permanent, Restart::Transient, Restart::Temporary];
            let spec = short_lived_worker(restart[self.below(3) as usize]);
            drop(dynamic.start_child(spec).await);
            return;
        }
        let Ok(children) = dynamic.which_children().await else {
            return;
        };
        let chosen = self.below(children.len().max(1) as u64) as usize;
        let Some(pid) = children.get(chosen).and_then(|child| child.pid) else {
            return;
        };
        match self.below(3) {
            0 => drop(dynamic.terminate_child(pid).await),
            1 => drop(
                Worker::call(pid, |reply| WorkerCall::Divide {
                    by: 0,
                    token: Token::new(),
                    reply,
                })
                .await,
            ),
            _ => drop(Worker::cast(
                pid,
                WorkerCast::End {
                    reason: ExitReason::Normal,
                },
            )),
        }
    }

    /// Starts a task, and awaits it, drops it or shuts it down. Some tasks panic. If such a task is
    /// linked to its caller, the caller ends as well.
    async fn task(&mut self) {
        let token = Token::new();
        let time = Duration::from_millis(self.below(20));
        let fails = self.below(4) == 0;
        let work = async move {
            tokio::time::sleep(time).await;
            assert!(!fails, "failed on purpose");
            drop(token);
        };
        match self.below(5) {
            0 => {
                let tasks = self.tasks.clone();
                let caller = Task::spawn_unlinked(async move {
                    if let Ok(task) = tasks.spawn(work).await {
                        drop(task.await);
                    }
                });
                drop(caller.await);
            }
            1 => drop(
                timeout(
                    Duration::ZERO,
                    self.tasks.spawn_unlinked(work).into_future(),
                )
                .await,
            ),
            choice => {
                let Ok(task) = self.tasks.spawn_unlinked(work).await else {
                    return;
                };
                match choice {
                    2 => drop(task.await),
                    3 => drop(task.shutdown(Duration::from_millis(1)).await),
                    _ => drop(task),
                }
            }
        }
    }

    fn worker(&mut self) -> String {
        let supervisor = self.below(SUPERVISORS);
        let worker = self.below(WORKERS);
        name(supervisor, worker)
    }

    /// A random number below `end`, by Marsaglia's xorshift.
    fn below(&mut self, end: u64) -> u64 {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        self.random % end
    }
}
