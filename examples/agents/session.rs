//! `Session`: the durable entity that keeps one conversation in its log. A task waits for the
//! model, so the session handles other messages during an answer.

use std::collections::VecDeque;
use std::pin::pin;
use std::time::Duration;

use futures_util::StreamExt;
use noex::prelude::*;
use noex::store::{Log, LogError};
use tokio::time::timeout;

use crate::model::{self, Turn};

/// An answer fails if the model sends no token for this long.
const TOKEN_TIMEOUT: Duration = Duration::from_mins(1);
const ANSWER_BYTES_MAX: usize = 16 * 1_024;
/// How many turns the model gets. The log keeps the older ones too.
const TURNS_MAX: usize = 20;
/// How soon an answer continues after a move or a crash, if no message starts its session.
const WAKE_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Session {
    /// The numbers of the latest prompts in the log.
    prompts: VecDeque<u64>,
    is_answering: bool,
    /// The task that streams the answer. It ends with this process, so `resume` starts another one.
    #[serde(skip)]
    task: Option<Pid>,
}

/// A line of the transcript.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Entry {
    Prompt(String),
    /// The answer begins or continues on this node.
    Node(String),
    Token(String),
    End(End),
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum End {
    Done,
    Cancelled,
    Failed,
}

#[noex::server(entity, durable, protocol = "session", log = Entry)]
impl Session {
    fn init(_id: u64) -> Self {
        Self::default()
    }

    /// Starts a turn. This cancels the previous answer if it is incomplete.
    #[call]
    fn ask(&mut self, prompt: String, cx: &mut Context<Self>) {
        self.cancel(cx);
        if self.prompts.len() == TURNS_MAX {
            self.prompts.pop_front();
        }
        self.prompts.push_back(cx.append(Entry::Prompt(prompt)));
        self.is_answering = true;
        self.resume(cx);
    }

    #[call]
    fn cancel(&mut self, cx: &mut Context<Self>) {
        self.end_turn(End::Cancelled, cx);
    }

    /// Keeps an incomplete answer going. Its timer is stored, so it also starts the session again
    /// after a move or a crash.
    #[cast]
    fn resume(&mut self, cx: &mut Context<Self>) {
        if !self.is_answering {
            return;
        }
        cx.schedule("resume", WAKE_INTERVAL).resume();
        if self.task.is_none() {
            cx.append(Entry::Node(cx.node().id().name().into()));
            // The task begins after the commit, so it finds the prompt in the log.
            let task = cx.spawn(answer(cx.this(), cx.log(), self.prompts[0]));
            cx.monitor(task);
            self.task = Some(task);
        }
    }

    /// Takes the next token, or the end of the answer.
    #[cast]
    fn write(&mut self, task: Pid, next: Result<String, End>, cx: &mut Context<Self>) {
        // The tokens of an earlier task can still be in the mailbox.
        if self.task != Some(task) {
            return;
        }
        match next {
            Ok(token) => {
                cx.append(Entry::Token(token));
            }
            Err(end) => self.end_turn(end, cx),
        }
    }

    /// A task that could not read the log is replaced by the next `resume`.
    #[info]
    fn task_down(&mut self, down: Down, cx: &mut Context<Self>) {
        if self.task != Some(down.pid) {
            return;
        }
        self.task = None;
        if matches!(down.reason, ExitReason::Panic(_)) {
            self.end_turn(End::Failed, cx);
        }
    }

    fn end_turn(&mut self, end: End, cx: &Context<Self>) {
        if let Some(task) = self.task.take() {
            cx.exit(task, ExitReason::Shutdown);
        }
        if self.is_answering {
            self.is_answering = false;
            cx.append(Entry::End(end));
            cx.unschedule("resume");
        }
    }
}

/// Lets the model continue the transcript that begins with the entry `first`.
async fn answer(
    session: ServerRef<Session>,
    log: Log<Session>,
    first: u64,
) -> Result<(), axum::BoxError> {
    let task = noex::process::current_pid().expect("a task is a process");
    let turns = read_turns(&log, first).await?;
    let mut bytes = turns.last().map_or(0, |turn| turn.answer.len());
    let mut tokens = pin!(model::complete(&turns));
    let end = loop {
        match timeout(TOKEN_TIMEOUT, tokens.next()).await {
            Ok(Some(token)) if bytes + token.len() <= ANSWER_BYTES_MAX => {
                bytes += token.len();
                session.write(task, Ok(token))?;
            }
            Ok(Some(_)) | Err(_) => break End::Failed,
            Ok(None) => break End::Done,
        }
    };
    Ok(session.write(task, Err(end))?)
}

async fn read_turns(log: &Log<Session>, first: u64) -> Result<Vec<Turn>, LogError> {
    let mut turns = Vec::<Turn>::new();
    for (_, entry) in log.after(first - 1, usize::MAX).await? {
        match (entry, turns.last_mut()) {
            (Entry::Prompt(prompt), _) => turns.push(Turn {
                prompt,
                answer: String::new(),
            }),
            (Entry::Token(token), Some(turn)) => turn.answer += &token,
            (Entry::Token(_) | Entry::Node(_) | Entry::End(_), _) => {}
        }
    }
    Ok(turns)
}
