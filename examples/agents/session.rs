//! `Session`: the durable entity that keeps one conversation in its log. Jobs wait for the model
//! and for tools, so the session handles other messages meanwhile.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use futures_util::TryStreamExt;
use noex::job::{Draft, Failure, Job, JobError, JobId, Piece};
use noex::prelude::*;
use noex::store::Store;

use super::model::{Chunk, Model};
use super::tools::Tool;
use super::transcript::{End, Entry};

/// How many turns the model gets. The log keeps the older ones too.
const TURNS_MAX: usize = 20;
/// How often the model may use a tool in one turn.
const USES_MAX: u32 = 10;
/// After an output of this size, the model no longer gets the earlier turns.
const LARGE_BYTES: usize = 100_000;
const APPROVAL_TIME: Duration = Duration::from_hours(7 * 24);

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Session {
    /// The numbers of the latest prompts in the log.
    prompts: VecDeque<u64>,
    tenant: String,
    uses: u32,
    /// The job that the turn waits for.
    job: Option<JobId>,
    /// The tools that have not returned yet, including those of cancelled turns. It is `None` in
    /// a state from an earlier version of this program, which could not delete a session.
    tools: Option<BTreeSet<JobId>>,
    /// The tool that waits for the user, and the number of its entry.
    request: Option<(u64, Tool)>,
    #[serde(skip)]
    draft: Draft,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Reply {
    Text(String),
    Tool(String, Tool),
    /// There is no text to add: the session was deleted, or an earlier version has logged the text.
    Done,
}

#[noex::server(entity, durable, protocol = "session", log = Entry, removed = ["attempt"])]
impl Session {
    fn init(_id: u64, _model: Arc<dyn Model>) -> Self {
        Self {
            tools: Some(BTreeSet::new()),
            ..Self::default()
        }
    }

    /// Starts a turn. This cancels the previous one if it has not ended.
    #[call]
    fn ask(&mut self, prompt: String, #[serde(default)] tenant: String, cx: &mut Context<Self>) {
        self.cancel(cx);
        if self.prompts.len() == TURNS_MAX {
            self.prompts.pop_front();
        }
        self.prompts.push_back(cx.append(Entry::Prompt(prompt)));
        self.tenant = tenant;
        self.uses = 0;
        self.think(cx);
    }

    /// Ends the turn, and stores the draft, which can lag just after a move or a crash.
    #[call]
    fn cancel(&mut self, cx: &mut Context<Self>) {
        if let Some(piece) = self.draft.whole(self.job) {
            cx.append(Entry::Text(piece.text));
        }
        if let Some(id) = self.job.take() {
            cx.cancel_job(id);
            cx.append(Entry::End(End::Cancelled));
        }
        if self.request.take().is_some() {
            cx.unschedule("approval");
            cx.append(Entry::End(End::Cancelled));
        }
    }

    /// Removes the state, the transcript and the timer. A tool that has begun still finishes.
    #[call]
    fn delete(&mut self, cx: &mut Context<Self>) {
        if let Some(id) = self.job.take() {
            cx.cancel_job(id);
        }
        cx.delete_state();
    }

    /// Returns `false` if the entry `number` is not the request that waits, as after a second click.
    #[call]
    fn decide(&mut self, number: u64, is_approved: bool, cx: &mut Context<Self>) -> bool {
        let Some((_, tool)) = self.request.take_if(|(waiting, _)| *waiting == number) else {
            return false;
        };
        cx.unschedule("approval");
        if is_approved {
            self.start(tool, cx);
        } else {
            cx.append(Entry::Output("The user has not approved that.".into()));
            self.think(cx);
        }
        true
    }

    #[cast]
    fn expire(&mut self, number: u64, cx: &mut Context<Self>) {
        self.decide(number, false, cx);
    }

    /// Lets the model continue the transcript that begins with the entry `first`.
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
    ) -> Result<Reply, Failure> {
        let log = Store::current()?.log::<Self>(job.key());
        let entries = log.after(first - 1, usize::MAX).await?;
        if entries.first().is_none_or(|(number, _)| *number != first) {
            // The session was deleted, so any entries belong to a new one with the same key.
            return Ok(Reply::Done);
        }
        let history = entries.into_iter().map(|(_, entry)| entry).collect();

        tracing::info!(session = job.key(), tenant, "answering");
        let show = job.draft(async |session, piece| session.write(piece).if_exists().await);
        let mut chunks = job.shared().complete(history);
        let mut text = String::new();
        while let Some(chunk) = chunks.try_next().await? {
            match chunk {
                Chunk::Token(token) => {
                    show(&token);
                    text += &token;
                }
                Chunk::Tool(tool) => return Ok(Reply::Tool(text, tool)),
            }
        }
        Ok(Reply::Text(text))
    }

    #[call]
    fn write(&mut self, piece: Piece, cx: &mut Context<Self>) -> bool {
        self.draft.add(self.job, piece, cx)
    }

    #[connect]
    fn watch(&self) -> Option<Piece> {
        self.draft.whole(self.job)
    }

    #[cast]
    fn finished(&mut self, id: JobId, result: Result<Reply, JobError>, cx: &mut Context<Self>) {
        if self.job.take_if(|job| *job == id).is_none() {
            return;
        }
        match result {
            Ok(Reply::Text(text)) => {
                cx.append(Entry::Text(text));
                cx.append(Entry::End(End::Done));
            }
            Ok(Reply::Tool(text, tool)) => {
                cx.append(Entry::Text(text));
                self.propose(tool, cx);
            }
            Ok(Reply::Done) => _ = cx.append(Entry::End(End::Done)),
            Err(_) => _ = cx.append(Entry::End(End::Failed)),
        }
    }

    /// It is not `abortable`, because a refund that has begun must reach the transcript.
    #[job(
        then = used,
        timeout = Duration::from_mins(1),
        give_up_after = Duration::from_mins(30),
        limit = 100
    )]
    async fn use_tool(tool: Tool, job: Job<Self>) -> Result<String, Failure> {
        job.step("run", |id| tool.run(id)).await
    }

    #[cast]
    fn used(&mut self, id: JobId, result: Result<String, JobError>, cx: &mut Context<Self>) {
        if let Some(tools) = &mut self.tools
            && !tools.remove(&id)
        {
            // A deleted session with the same key has started this tool.
            return;
        }
        let output = match result {
            Ok(output) => output,
            // It has not begun.
            Err(JobError::Cancelled) => return,
            Err(error) => format!("It is not known whether the tool has had an effect: {error}"),
        };
        if output.len() > LARGE_BYTES {
            self.prompts.drain(..self.prompts.len() - 1);
        }
        if self.job == Some(id) {
            cx.append(Entry::Output(output));
            self.think(cx);
        } else {
            cx.append(Entry::Late(output));
        }
    }

    fn think(&mut self, cx: &Context<Self>) {
        let id = cx.job().answer(self.prompts[0], self.tenant.clone());
        cx.append(Entry::Thinking(id));
        self.job = Some(id);
    }

    /// No job runs while a request waits, so a session without an open page leaves the memory.
    fn propose(&mut self, tool: Tool, cx: &Context<Self>) {
        self.uses += 1;
        if self.uses > USES_MAX {
            cx.append(Entry::End(End::Failed));
        } else if tool.needs_approval() {
            let number = cx.append(Entry::Request(tool.clone()));
            cx.schedule("approval", APPROVAL_TIME).expire(number);
            self.request = Some((number, tool));
        } else {
            self.start(tool, cx);
        }
    }

    fn start(&mut self, tool: Tool, cx: &Context<Self>) {
        cx.append(Entry::Use(tool.clone()));
        let id = cx.job().use_tool(tool);
        self.job = Some(id);
        if let Some(tools) = &mut self.tools {
            tools.insert(id);
        }
    }
}
