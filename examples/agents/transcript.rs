//! What the log of a session contains.

use noex::job::JobId;
use noex::prelude::*;

use super::tools::Tool;

/// A line of the transcript.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Entry {
    Prompt(String),
    /// This job asks the model. The page shows its draft until the text is stored.
    Thinking(JobId),
    #[serde(alias = "token")]
    Text(String),
    /// The model wants to use a tool, and waits for the user.
    Request(Tool),
    Use(Tool),
    /// What the tool has returned, or why it has not run.
    Output(String),
    /// The output of a tool that finished after the user had cancelled its turn. The next turn may
    /// have begun by then, so the page shows this entry, but the model never gets it.
    Late(String),
    End(End),
    /// This program never appends it. It is here so that the logs of its earlier version decode.
    Node(String),
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum End {
    Done,
    Cancelled,
    Failed,
}

impl Entry {
    /// The page only shows the start of an output.
    pub(crate) fn shortened(mut self) -> Self {
        if let Self::Output(text) | Self::Late(text) = &mut self {
            *text = text.chars().take(100).collect();
        }
        self
    }
}
