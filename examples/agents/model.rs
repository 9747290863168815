//! The interface of the model, and a mock. Implement `Model` with the client of your provider.

use std::time::Duration;

use futures_util::stream::{self, BoxStream, StreamExt};
use noex::job::Failure;

use super::tools::Tool;
use super::transcript::Entry;

const TOKEN_DELAY: Duration = Duration::from_millis(50);

pub(crate) trait Model: Send + Sync {
    /// Continues the conversation. The history can end with the start of an answer, and the first
    /// tool ends the reply. After an error, the job tries again.
    fn complete(&self, history: Vec<Entry>) -> BoxStream<'static, Result<Chunk, Failure>>;
}

pub(crate) enum Chunk {
    Token(String),
    Tool(Tool),
}

pub(crate) struct Mock;

impl Model for Mock {
    fn complete(&self, history: Vec<Entry>) -> BoxStream<'static, Result<Chunk, Failure>> {
        let (text, tool) = Self::reply(&history);
        let tokens = text.split_inclusive(' ').map(String::from);
        let chunks = Vec::from_iter(tokens.map(Chunk::Token).chain(tool.map(Chunk::Tool)));
        let delayed = stream::iter(chunks).then(async |chunk| {
            tokio::time::sleep(TOKEN_DELAY).await;
            Ok(chunk)
        });
        delayed.boxed()
    }
}

impl Mock {
    fn reply(history: &[Entry]) -> (String, Option<Tool>) {
        let mut prompts = Vec::new();
        let mut output = None;
        let mut said = String::new();
        for entry in history {
            match entry {
                Entry::Prompt(prompt) => {
                    prompts.push(prompt.as_str());
                    output = None;
                    said.clear();
                }
                Entry::Text(text) => said += text,
                Entry::Output(text) => output = Some(text),
                _ => {}
            }
        }

        let prompt = prompts.last().expect("there is a prompt");
        assert_ne!(*prompt, "panic", "the client of the model has a bug");
        let number_after = |words| prompt.strip_prefix(words)?.parse::<u64>().ok();
        if let Some(output) = output {
            let line = output.lines().next().unwrap_or_default();
            (format!("I read {} bytes: {line}", output.len()), None)
        } else if let Some(words) = prompt.strip_prefix("search ") {
            ("Let me look.".into(), Some(Tool::Search(words.into())))
        } else if let Some(order) = number_after("refund ") {
            (
                "That needs your approval.".into(),
                Some(Tool::Refund(order)),
            )
        } else if let Some(last) = number_after("count to ") {
            let text: String = (1..=last.min(2_000)).map(|n| format!("{n} ")).collect();
            (text.strip_prefix(&said).unwrap_or(&text).into(), None)
        } else {
            let first = prompts[0];
            let hint = "Try “count to 500”, “search cats”, “refund 7” or “panic”.";
            let text = format!("You said “{prompt}”, and began with “{first}”. {hint}");
            (text.strip_prefix(&said).unwrap_or(&text).into(), None)
        }
    }
}
