//! `Outlet`: sends the casts of one server to one receiver, and numbers them.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use noex_core::mailbox::Info;
use noex_core::{
    CallError, Encoded, EventKind, ExitReason, LocalNode, MonitorRef, Pid, codec, report,
};
use parking_lot::Mutex;

use crate::connections::ClientId;
use crate::connections::client_monitor::end_monitor;
use crate::connections::local_push::LocalPush;
use crate::connections::message::{PROTOCOL, Push, UNSENT};

pub(super) struct Outlet {
    node: LocalNode,
    server: Pid,
    receiver: Pid,
    state: Mutex<State>,
    local_bytes: Arc<AtomicUsize>,
    message_size_max: usize,
}

struct State {
    next_number: u64,
    /// Whether the receiver was told to cut its connections, and has got no mark since.
    is_cut: bool,
}

impl Outlet {
    pub(super) fn new(
        node: &LocalNode,
        server: Pid,
        receiver: Pid,
        first: MonitorRef,
    ) -> Arc<Self> {
        let state = State {
            // So the numbers don't continue those of an earlier outlet.
            next_number: first.bits().rotate_left(32),
            is_cut: false,
        };
        Arc::new(Self {
            node: node.clone(),
            server,
            receiver,
            state: Mutex::new(state),
            local_bytes: Arc::default(),
            message_size_max: node.router().message_size_max(),
        })
    }

    /// Sends the mark of a new client. If that fails, ends its monitor, and returns `false`.
    pub(super) fn mark(&self, client: ClientId, monitor: MonitorRef) -> bool {
        let ClientId(_, number) = client;
        let mut state = self.state.lock();
        if self.send(&mut state, Push::Mark(number, monitor)).is_err() {
            end_monitor(&self.node, self.server, self.receiver, monitor);
            return false;
        }
        state.is_cut = false;
        true
    }

    /// Sends a cast. If that fails, the receiver is told to cut its connections to this server.
    pub(super) fn send_or_cut(&self, push: Push) {
        let mut state = self.state.lock();
        if state.is_cut {
            return;
        }

        let mut sent = self.send(&mut state, push.clone());
        if let Err(error @ CallError::TooLarge { .. }) = &sent {
            report_unsent(&self.node, self.server, error);
            match push {
                Push::All(_) => sent = self.send(&mut state, Push::All(UNSENT)),
                Push::To(clients, _) => sent = self.send(&mut state, Push::To(clients, UNSENT)),
                Push::Mark(..) | Push::Close(_) | Push::Deleted => {}
            }
        }
        let Err(error) = sent else { return };
        noex_core::debug!(pid = %self.server, %error, "value not pushed");

        state.is_cut = true;
        state.next_number = state.next_number.wrapping_add(1);
        // This signal needs no credit. If it fails, the session is lost, and the monitors end.
        let _lost = self
            .node
            .exit(self.server, self.receiver, ExitReason::Normal);
    }

    /// Returns the maximum size of a value for this receiver.
    pub(super) fn value_size_max(&self) -> usize {
        self.node.message_size_max(self.receiver.creation())
    }

    /// Makes the receiver cut its connections when the next cast arrives.
    pub(super) fn skip_number(&self) {
        let mut state = self.state.lock();
        state.next_number = state.next_number.wrapping_add(1);
    }

    fn send(&self, state: &mut State, push: Push) -> Result<(), CallError> {
        let number = state.next_number;
        if self.receiver.creation() == self.node.creation() {
            if push.size() > self.message_size_max {
                report_only_local(&self.node, self.server, push.size(), self.message_size_max);
            }
            let push = LocalPush::new(self.server, number, push, &self.local_bytes)?;
            self.node.post(self.receiver, Info::Other(Box::new(push)));
        } else {
            let mut message = Encoded::empty(PROTOCOL, None);
            message.from = Some(self.server);
            let to = self.receiver.into();
            codec::encode_into(&mut message, &self.node, &to, &(number, push))?;
            self.node.send_message(&to, message)?;
        }
        state.next_number = number.wrapping_add(1);
        Ok(())
    }
}

pub(super) fn report_unsent(node: &LocalNode, pid: Pid, error: &CallError) {
    report!(
        warn, node, EventKind::BadMessage, %pid, %error,
        "pushed value can't be sent: its clients get a new snapshot instead"
    );
}

/// Logs a snapshot or a value that works in a test with one node, and would fail in a cluster.
pub(super) fn report_only_local(node: &LocalNode, pid: Pid, size: usize, limit: usize) {
    report!(
        warn, node, EventKind::BadMessage, %pid, size, limit,
        "snapshot or pushed value is over message_size_max: only clients on the server's own node \
         can get it; send less, or raise the limit"
    );
}
