//! Pure: `Restarts`, which finds what a server has lost although it has continued with its state.
//!
//! serde does not reveal a skipped field. It shows when a server replies differently after a restart
//! than in the run without faults, although it has handled the same messages.
//!
//! A lost timer or monitor is only hinted at if the server had one when it exited, and has not set
//! one since.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::mem;
use std::time::Duration;

use noex_core::sorted::SortedMap;

use super::story::Who;
use super::words::without_ids;

#[derive(Debug, Clone, Default)]
pub(super) struct Restarts(SortedMap<String, Memory>);

/// What is known of the processes that have had one name.
#[derive(Debug, Clone, Default)]
struct Memory {
    /// The hash of the messages that have changed the state: now, and when it was last stored or moved.
    history: u64,
    kept_history: u64,
    /// Whether anything else may have changed it, such as the reply to a call.
    has_outside_input: bool,
    /// The node on which it has handled its last message, and that message.
    node: Option<String>,
    message: String,
    has_resumed: bool,
    /// The last reply for each history and message, and whether it came after a restart.
    replies: SortedMap<(u64, String), (String, bool)>,
    /// What the process has set up, such as a monitor, and until when that lasts.
    set_up: SortedMap<&'static str, Duration>,
    /// What earlier processes had set up at their end.
    lost: Vec<&'static str>,
}

impl Restarts {
    pub(super) fn handle_start(&mut self, who: &Who) {
        let memory = self.of(who);
        memory.kept_history = mem::take(&mut memory.history);
        memory.has_resumed = false;
    }

    /// Returns the node from which the state comes.
    pub(super) fn handle_resume(&mut self, who: &Who) -> Option<String> {
        let memory = self.of(who);
        memory.history = memory.kept_history;
        memory.has_resumed = true;
        memory.node.clone()
    }

    pub(super) fn handle_message(&mut self, who: &Who, text: &str, is_changing: bool) {
        let memory = self.of(who);
        memory.node = Some(who.node.clone());
        memory.message = text.into();
        if is_changing {
            let hasher = BuildHasherDefault::<DefaultHasher>::new();
            memory.history = hasher.hash_one((memory.history, text));
        }
    }

    pub(super) fn handle_outside_input(&mut self, who: &Who) {
        self.of(who).has_outside_input = true;
    }

    pub(super) fn handle_reply(&mut self, who: &Who, reply: &str) {
        let memory = self.of(who);
        if !memory.has_outside_input && without_ids(reply) == reply {
            let key = (memory.history, memory.message.clone());
            memory
                .replies
                .insert(key, (reply.into(), memory.has_resumed));
        }
    }

    pub(super) fn handle_commit(&mut self, server: &str) {
        if let Some(memory) = self.0.get_mut(server) {
            memory.kept_history = memory.history;
        }
    }

    pub(super) fn handle_set(&mut self, who: &Who, what: &'static str, until: Duration) {
        let memory = self.of(who);
        memory.lost.retain(|lost| *lost != what);
        memory.set_up.insert(what, until);
    }

    pub(super) fn handle_end(&mut self, who: &Who, now: Duration) {
        let memory = self.of(who);
        for (what, until) in mem::take(&mut memory.set_up) {
            if until > now {
                memory.lost.push(what);
            }
        }
    }

    pub(super) fn has_set(&self, who: &Who, what: &str) -> bool {
        let memory = self.0.get(&who.name);
        memory.is_some_and(|memory| memory.set_up.contains_key(what))
    }

    /// Returns what a restart has lost. `usual` is from the run without faults.
    pub(super) fn hint(&self, usual: &Self) -> Option<String> {
        for (name, memory) in self.0.iter().filter(|(_, memory)| memory.has_resumed) {
            if let Some(what) = memory.lost.first() {
                return Some(format!(
                    "{name} has restarted, and has not set its {what} again."
                ));
            }
            for (key @ (_, message), (reply, has_resumed)) in &memory.replies {
                if let Some((expected, _)) =
                    usual.0.get(name).and_then(|usual| usual.replies.get(key))
                    && *has_resumed
                    && reply != expected
                {
                    return Some(format!(
                        "After the same messages, {name} replies {reply} to `{message}` instead of \
                         {expected}. It has restarted, which resets what is not encoded, such as a \
                         `#[serde(skip)]` field."
                    ));
                }
            }
        }
        None
    }

    fn of(&mut self, who: &Who) -> &mut Memory {
        self.0.entry(who.name.clone()).or_default()
    }
}
