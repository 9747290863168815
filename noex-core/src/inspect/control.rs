//! Suspends and traces processes.

use std::any::Any;
use std::time::SystemTime;

use super::traced_message::encoded_variant;
use super::{MessageKind, TracedMessage};
use crate::call::Inbound;
use crate::exit::ExitReason;
use crate::id::Pid;
use crate::log::Escaped;
use crate::mailbox::Incoming;
use crate::node::LocalNode;
use crate::process::AnyProcess;

/// The `tracing` target of the events about traced processes.
const TARGET: &str = "noex::trace";

impl LocalNode {
    /// Suspends `pid`, a process on this node, until it is [resumed](Self::resume). Returns `false`
    /// if the process is not running.
    ///
    /// The process finishes its current message, and then stops handling messages. Messages, timers
    /// and stop requests wait in its mailbox. You can still read its [state](Self::process_state),
    /// and exit signals still terminate it. A single `resume` undoes any number of `suspend` calls.
    pub fn suspend(&self, pid: Pid) -> bool {
        self.process(pid)
            .is_some_and(|process| process.mailbox().suspend())
    }

    /// Lets a suspended process handle messages again. Returns `false` if the process is not
    /// running.
    pub fn resume(&self, pid: Pid) -> bool {
        self.process(pid)
            .is_some_and(|process| process.mailbox().resume())
    }

    /// Turns tracing of `pid`, a process on this node, on or off. While tracing is on, each message
    /// that the process receives is logged with the `tracing` crate, as is the process's exit. The
    /// events are logged at the `debug` level with the target `noex::trace`. Returns `false` if the
    /// process is not running.
    pub fn trace(&self, pid: Pid, on: bool) -> bool {
        self.process(pid)
            .is_some_and(|process| process.mailbox().trace(on))
    }
}

/// Logs a message that a traced process takes from its mailbox, and adds it to the recent traced
/// messages.
#[cold]
pub(crate) fn trace_taken<M: Any>(process: &dyn AnyProcess, incoming: &Incoming<M>) {
    match incoming {
        Incoming::Message(message) => trace_message(process, message),
        Incoming::Encoded(inbound) => trace_encoded(process, inbound),
        Incoming::Info(info) => trace_item(process, MessageKind::of_info(info), None),
    }
}

/// Logs that a traced process handles one of its own events.
#[cold]
pub(crate) fn trace_event(process: &dyn AnyProcess) {
    trace_item(process, MessageKind::Event, None);
}

fn trace_message(process: &dyn AnyProcess, message: &dyn Any) {
    let process_type = process.origin().process_type();
    let name = (process_type.name)(message);
    trace_item(process, process_type.kind_of(message), name);
}

fn trace_encoded(process: &dyn AnyProcess, inbound: &Inbound) {
    let name = encoded_variant(inbound.payload());
    trace_item(process, MessageKind::of_encoded(inbound), name);
}

fn trace_item(process: &dyn AnyProcess, kind: MessageKind, name: Option<&str>) {
    let queued = process.mailbox().len();
    let server = process.origin().process_type().server_type();
    crate::debug!(target: TARGET, pid = %process.pid(), server, %kind, queued, "message taken");
    // Don't record state requests, because they would displace the messages that the observer wants
    // to see.
    if kind == MessageKind::Describe {
        return;
    }
    process.mailbox().keep_traced(TracedMessage {
        time: SystemTime::UNIX_EPOCH + process.node().wall_clock(),
        kind,
        name: name.map(Box::from),
        queued,
    });
}

/// Logs the exit of a process, if it is traced.
pub(crate) fn trace_ended(process: &dyn AnyProcess, reason: &ExitReason) {
    if process.mailbox().header.is_traced() {
        let server = process.origin().process_type().server_type();
        crate::debug!(
            target: TARGET, pid = %process.pid(), server, reason = %Escaped(&reason),
            "process ended"
        );
    }
}
