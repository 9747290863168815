//! `Session`: the durable entity that keeps one conversation in its log. A job waits for the model,
//! so the session handles other messages during an answer.

use std::collections::VecDeque;
use std::pin::pin;
use std::time::Duration;

use futures_util::StreamExt;
use noex::job::{Failure, Job, JobError, JobId};
use noex::prelude::*;
use noex::store::{Log, LogError, Store};

use super::model::{self, Turn};

/// How many turns the model gets. The log keeps the older ones too.
const TURNS_MAX: usize = 20;

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Session {
    /// The numbers of the latest prompts in the log.
    prompts: VecDeque<u64>,
    /// The job that is answering, and its latest attempt.
    job: Option<JobId>,
    attempt: u32,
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
    fn ask(&mut self, prompt: String, #[serde(default)] tenant: String, cx: &mut Context<Self>) {
        self.cancel(cx);
        if self.prompts.len() == TURNS_MAX {
            self.prompts.pop_front();
        }
        self.prompts.push_back(cx.append(Entry::Prompt(prompt)));
        self.job = Some(cx.job().answer(self.prompts[0], tenant));
        self.attempt = 0;
    }

    #[call]
    fn cancel(&mut self, cx: &mut Context<Self>) {
        if let Some(id) = self.job.take() {
            cx.cancel_job(id);
            cx.append(Entry::End(End::Cancelled));
        }
    }

    /// Lets the model continue the transcript that begins with the entry `first`. After a failure,
    /// a move or a crash, the next attempt finds the tokens so far in the log.
    ///
    /// Tenants take turns for the 100 places, and the limit in `per` keeps one tenant from taking
    /// all of them. Jobs that were stored without a tenant get the default.
    #[job(
        then = finished,
        timeout = Duration::from_mins(10),
        give_up_after = Duration::from_mins(30),
        attempts = 3,
        abortable,
        limit = 100,
        per(tenant, limit = 3, rate = "5/s")
    )]
    async fn answer(
        first: u64,
        #[serde(default)] tenant: String,
        job: Job<Self>,
    ) -> Result<End, Failure> {
        tracing::info!(session = job.key(), tenant, "answering");
        let session = job.owner();
        // A token needs neither a step nor an id, which would each store a further row. If a call
        // fails, the next attempt sees in the log whether its token has arrived.
        let write = |entry| session.write(job.id(), job.attempt(), entry);
        let node = Node::current().ok_or("no node")?;
        // From here on, no earlier attempt can add a token.
        write(Entry::Node(node.id().name().into())).await?;
        let turns = read_turns(&Store::current()?.log(job.key()), first).await?;
        let mut tokens = pin!(model::complete(&turns));
        while let Some(token) = tokens.next().await {
            write(Entry::Token(token)).await?;
        }
        Ok(End::Done)
    }

    /// Ignores the late entries of a cancelled job, and those of an earlier attempt.
    #[call]
    fn write(&mut self, id: JobId, attempt: u32, entry: Entry, cx: &mut Context<Self>) {
        if self.job == Some(id) && attempt >= self.attempt {
            self.attempt = attempt;
            cx.append(entry);
        }
    }

    #[cast]
    fn finished(&mut self, id: JobId, result: Result<End, JobError>, cx: &mut Context<Self>) {
        if self.job == Some(id) {
            self.job = None;
            cx.append(Entry::End(result.unwrap_or(End::Failed)));
        }
    }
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
