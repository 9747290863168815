//! Passes the lines of `report!` to `tracing`: at once, or later if they are repetitions.

use std::sync::OnceLock;
use std::time::Duration;
use std::{fmt, thread};

use super::cause::Cause;
use super::line::{Argument, Line, Site};
use super::output::OUTPUT;
use super::subscriber::{call_subscriber, has_subscriber_panicked};
use crate::event::EventKind;
use crate::node::{LocalNode, WeakNode};
use crate::testing::TestControl;
use crate::{explorer, task};

/// How often a node with waiting repetitions checks whether they are due.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

static MAIN_NODE: OnceLock<WeakNode> = OnceLock::new();

/// Sets the node to which the lines of threads without a current node belong. Later calls have no
/// effect.
pub fn set_main_node(node: &LocalNode) {
    MAIN_NODE.get_or_init(|| node.downgrade());
}

/// Returns the node to which a line of the running code belongs.
#[must_use]
pub fn node() -> Option<LocalNode> {
    LocalNode::current().or_else(|| MAIN_NODE.get()?.upgrade())
}

/// Counts, keeps and logs an event. Called by [`report!`](crate::report).
#[cold]
pub fn report(
    site: &'static Site,
    node: Option<&LocalNode>,
    kind: EventKind,
    message: fmt::Arguments<'_>,
    arguments: &[Argument<'_>],
) {
    let line = Line::new(site, kind, message, arguments);
    let Some(node) = node else {
        return write(&line);
    };
    // A test drops the futures of a node that it kills. In a real crash, no destructor runs.
    if node.test_control().is_killed() {
        return;
    }

    node.record_event(&line);
    explorer::with(|explorer| explorer.logs(node, &line));
    let Some(cause) = Cause::of(&line) else {
        return write(&line);
    };

    let mut repeats = node.event_log().repeats.lock();
    let first = repeats.add(cause, line, node.uptime());
    let needs_task = first.is_none() && !std::mem::replace(&mut repeats.has_task, true);
    // A subscriber can run any code, so the lock must be free.
    drop(repeats);

    if let Some(line) = first {
        write(&line);
    }
    if needs_task {
        // Tests don't control this task, so that it uses none of the random numbers of their seed.
        // It ends by itself.
        let logging = Box::pin(log_when_due(node.downgrade()));
        let control = TestControl::default();
        // A panic only loses log lines.
        drop(task::spawn_controlled(node.runtime(), control, logging));
    }
}

fn write(line: &Line) {
    // This may be a panic hook, in which another panic of the subscriber can't be caught.
    if thread::panicking() && has_subscriber_panicked() {
        return;
    }
    // Any subscriber can block, and the health checks must notice that.
    OUTPUT.track(|| call_subscriber(&mut || line.write()));
}

async fn log_when_due(node: WeakNode) {
    let mut continues = true;
    while continues {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let Some(node) = node.upgrade() else {
            return;
        };
        let mut repeats = node.event_log().repeats.lock();
        let lines = repeats.take_due(node.uptime());
        continues = repeats.has_repetitions();
        repeats.has_task = continues;
        drop(repeats);
        node.write_lines(&lines);
    }
}

impl LocalNode {
    /// Logs the counts of all repeated lines now, because the node or the program ends.
    #[doc(hidden)]
    pub fn flush_log(&self) {
        let lines = self.event_log().repeats.lock().take_all();
        self.write_lines(&lines);
    }

    fn write_lines(&self, lines: &[Line]) {
        if !lines.is_empty() && !self.test_control().is_killed() {
            let _current = self.enter_block();
            lines.iter().for_each(write);
        }
    }
}
