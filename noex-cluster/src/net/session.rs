//! `Session`: the streams of one session, and how they are closed.

use std::sync::Arc;
use std::time::Duration;

use noex_core::task::spawn_on;
use tokio::runtime::Handle;
use tokio::time::timeout;

use super::control::Control;
use super::driver_event::Greeting;
use super::keep_alive::KeepAlive;
use super::lane::{LaneQueue, LaneTasks};
use super::stream::SecureStream;
use crate::abort_on_drop::AbortOnDrop;

/// The time-out for writing the queued signals, and for writing the goodbye after them.
const GOODBYE_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The streams of one session. Dropping it closes them.
#[derive(Debug)]
pub(super) struct Session {
    /// The identity of the peer.
    pub(super) greeting: Greeting,
    /// The control connection, which carries heartbeats and gossip.
    pub(super) control: Option<Control>,
    /// The lane's stream, before the lane is started.
    pub(super) lane_stream: Option<Box<SecureStream>>,
    /// The lane and its queue, after it was started.
    pub(super) lane: Option<(LaneTasks, Arc<LaneQueue>)>,
    /// A background task: either the timer for the lane of an accepted session, or the task that
    /// sends the goodbye.
    pub(super) task: Option<AbortOnDrop>,
    pub(super) keep_alive: Arc<KeepAlive>,
    is_leaving: bool,
    is_closing_idle: bool,
}

impl Session {
    /// Creates a session without streams.
    pub(super) const fn new(greeting: Greeting, keep_alive: Arc<KeepAlive>) -> Self {
        Self {
            greeting,
            control: None,
            lane_stream: None,
            lane: None,
            task: None,
            keep_alive,
            is_leaving: false,
            is_closing_idle: false,
        }
    }

    /// Ends the lane after the queued signals, then sends a goodbye, which tells the peer that this
    /// node ends the session on purpose.
    pub(super) fn say_goodbye(&mut self) {
        let Some(goodbye) = self.control.as_ref().map(Control::goodbye) else {
            return;
        };
        let queue = self.lane.as_ref().map(|(_, queue)| Arc::clone(queue));
        self.is_leaving = true;
        // After a panic, the peer sees a closed connection instead.
        self.task = Some(AbortOnDrop(spawn_on(&Handle::current(), async move {
            if let Some(queue) = queue {
                queue.end();
                // If the peer reads too slowly, the goodbye doesn't wait for the end of the lane.
                drop(timeout(GOODBYE_TIMEOUT, queue.ended()).await);
            }
            goodbye.send();
        })));
    }

    /// Makes [`close`](Self::close) write the queued control messages first.
    pub(super) const fn close_idle(&mut self) {
        self.is_closing_idle = true;
    }

    /// Whether the session still waits for its lane.
    pub(super) const fn awaits_lane(&self) -> bool {
        self.lane_stream.is_none() && self.lane.is_none()
    }

    /// Closes all streams. If the session is ending on purpose, its last control messages are
    /// written first.
    pub(super) fn close(mut self) {
        // From here on, no signals are delivered or queued.
        if let Some((lane, queue)) = &self.lane {
            lane.shut();
            queue.interrupt();
        }
        if !self.is_leaving && !self.is_closing_idle {
            return;
        }
        let Some(mut control) = self.control.take() else {
            return;
        };
        if self.is_closing_idle {
            control.end();
        }
        // Dropping the handle does not stop the task. It ends by itself in bounded time, or with
        // its runtime.
        // A panic also closes the streams.
        drop(spawn_on(&Handle::current(), async move {
            drop(timeout(GOODBYE_TIMEOUT, control.written()).await);
            drop(self);
        }));
    }
}
