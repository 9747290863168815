//! `ProcessSummary`: the facts about a process that are cheap enough to read for all processes.

use std::borrow::Cow;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{MailboxInfo, MessageKind, Status};
use crate::id::Pid;
use crate::node::LocalNode;

/// The fixed-size part of a [`ProcessInfo`](super::ProcessInfo).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ProcessSummary {
    /// The pid of the process.
    pub pid: Pid,
    /// The type of the server, or `None` if the process is not a server.
    pub server: Option<Cow<'static, str>>,
    /// What the process is doing.
    pub status: Status,
    /// The kind of the message that the process is handling, or that it handled last.
    pub last_message: Option<MessageKind>,
    /// The state of the mailbox.
    pub mailbox: MailboxInfo,
    /// A lower bound on the process's memory usage, in bytes. This is the size of the state type
    /// plus the size of the mailbox. Memory that the state owns, such as the contents of a `Vec`,
    /// is not included.
    pub memory: usize,
    /// The process that this process was linked to at startup, such as its supervisor.
    pub parent: Option<Pid>,
    /// How long the process has been running.
    pub uptime: Duration,
    /// Whether it is a server of noex itself. Only known on the node of the process.
    #[doc(hidden)]
    #[serde(skip)]
    pub is_internal: bool,
}

impl LocalNode {
    /// Returns a summary of `pid`, a process on this node, or `None` if it is not running.
    #[doc(hidden)]
    #[must_use]
    pub fn process_summary(&self, pid: Pid) -> Option<ProcessSummary> {
        let process = self.process(pid)?;
        let origin = process.origin();
        let mailbox = process.mailbox().info();
        Some(ProcessSummary {
            pid,
            server: origin.process_type().server_type().map(Cow::Borrowed),
            status: process.status(),
            last_message: process.mailbox().header.last_kind.get(),
            mailbox,
            memory: size_of_val(&*process) + origin.process_type().state_size + mailbox.bytes,
            parent: process.parent(),
            uptime: process.age(),
            is_internal: process.role().is_internal(),
        })
    }

    /// Marks the message that `pid` is handling. Returns `true` if an earlier call has marked the
    /// same message. This finds slow handlers without reading the clock for each message.
    #[doc(hidden)]
    #[must_use]
    pub fn mark_handler(&self, pid: Pid) -> bool {
        self.process(pid)
            .is_some_and(|process| process.mailbox().header.mark_handler())
    }
}
