//! `Session`: the entity that keeps one conversation. A task waits for the model, so the session
//! handles other messages during an answer.

use std::pin::pin;
use std::time::Duration;

use futures_util::StreamExt;
use noex::prelude::*;
use tokio::time::timeout;

use crate::model;

/// A session ends, and drops its history, when it has had no client for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60 * 60);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5 * 60);
const ANSWER_BYTES_MAX: usize = 16 * 1_024;
/// Older turns are dropped.
const TURNS_MAX: usize = 20;

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Session {
    id: u64,
    turns: Vec<Turn>,
    changes: u64,
    /// The task that streams the last answer. It can't move, so `resume` starts another one.
    #[serde(skip)]
    task: Option<Pid>,
}

#[noex::server(entity, movable, protocol = "session", idle_timeout = IDLE_TIMEOUT)]
impl Session {
    fn init(id: u64) -> Self {
        Self {
            id,
            ..Self::default()
        }
    }

    /// Starts a task if the last answer is incomplete. Also runs after each move.
    #[continue_]
    fn resume(&mut self, cx: &mut Context<Self>) {
        if self.turns.last().is_some_and(|turn| turn.end.is_none()) {
            let answer = stream_answer(cx.this(), self.turns.clone());
            // A monitor instead of a link, so that the history survives a panic of the task.
            let task = Task::spawn_unlinked(timeout(ANSWER_TIMEOUT, answer)).pid();
            cx.monitor(task);
            self.task = Some(task);
        }
    }

    /// Starts a turn. This cancels the previous answer if it is incomplete.
    #[call]
    fn ask(&mut self, prompt: String, cx: &mut Context<Self>) {
        self.cancel(cx);
        if self.turns.len() >= TURNS_MAX {
            self.turns.remove(0);
        }
        self.turns.push(Turn {
            prompt,
            answer: String::new(),
            end: None,
        });
        self.publish(None, cx);
        self.resume(cx);
    }

    #[call]
    fn cancel(&mut self, cx: &mut Context<Self>) {
        self.end_turn(End::Cancelled, cx);
    }

    /// Takes the next token from `task`, or `None` after the last one.
    #[call]
    fn append(&mut self, task: Pid, token: Option<String>, cx: &mut Context<Self>) {
        // A token of a cancelled task can still be in the mailbox.
        let Some(turn) = self.turns.last_mut().filter(|_| self.task == Some(task)) else {
            return;
        };
        match token {
            Some(token) if turn.answer.len() + token.len() <= ANSWER_BYTES_MAX => {
                turn.answer.push_str(&token);
                self.publish(Some(token), cx);
            }
            Some(_) => self.end_turn(End::Failed, cx),
            None => self.end_turn(End::Done, cx),
        }
    }

    #[info]
    fn task_down(&mut self, down: Down, cx: &mut Context<Self>) {
        if self.task == Some(down.pid) {
            self.end_turn(End::Failed, cx);
        }
    }

    /// Returns the current version, and its view unless the caller has `seen` it.
    #[call]
    fn view(&self, seen: Option<Version>, cx: &mut Context<Self>) -> (Version, Option<View>) {
        let version = self.version(cx);
        let view = (seen != Some(version)).then(|| View {
            turns: self.turns.clone(),
            node: cx.node().id().name().into(),
        });
        (version, view)
    }

    fn end_turn(&mut self, end: End, cx: &Context<Self>) {
        if let (Some(task), Some(turn)) = (self.task.take(), self.turns.last_mut()) {
            cx.exit(task, ExitReason::Shutdown);
            turn.end = Some(end);
            self.publish(None, cx);
        }
    }

    fn publish(&mut self, token: Option<String>, cx: &Context<Self>) {
        self.changes += 1;
        let version = self.version(cx);
        viewers(self.id).publish(&Change { version, token });
    }

    fn version(&self, cx: &Context<Self>) -> Version {
        Version {
            pid: cx.pid(),
            changes: self.changes,
        }
    }
}

/// Passes the tokens of the model to `session`. Fails if the session has moved or ended.
async fn stream_answer(session: ServerRef<Session>, turns: Vec<Turn>) -> Result<(), CallError> {
    let task = noex::process::current_pid().expect("a task is a process");
    let mut tokens = pin!(model::complete(&turns));
    while let Some(token) = tokens.next().await {
        session.append(task, Some(token)).await?;
    }
    session.append(task, None).await
}

/// Returns the group to which a session publishes each `Change`.
pub(crate) fn viewers(session: u64) -> Group<String> {
    Group(format!("viewers/{session}"))
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Change {
    pub(crate) version: Version,
    /// Without a token, a turn has begun or ended.
    pub(crate) token: Option<String>,
}

/// Identifies a state of a session. The pid changes with each move or crash.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct Version {
    pub(crate) pid: Pid,
    pub(crate) changes: u64,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct View {
    turns: Vec<Turn>,
    /// The node on which the session runs.
    node: String,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Turn {
    pub(crate) prompt: String,
    pub(crate) answer: String,
    end: Option<End>,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum End {
    Done,
    Cancelled,
    Failed,
}
