//! Pure: `Heartbeats`, the heartbeat timer. If it fires late, this process was paused.

use std::time::Instant;

use rand::RngExt;

use crate::proto::membership::context::Context;
use crate::proto::membership::injected_fault::InjectedFault;
use crate::proto::membership::output::{Notice, Output};
use crate::proto::membership::tables::Tables;

/// Sends heartbeats, and briefly prevents members from being declared down after this process was
/// paused.
#[derive(Debug)]
pub(super) struct Heartbeats {
    due: Instant,
    /// No member is declared down before this time.
    verdicts_at: Instant,
}

impl Heartbeats {
    pub(super) const fn new(now: Instant) -> Self {
        Self {
            due: now,
            verdicts_at: now,
        }
    }

    /// Sends the heartbeats to all watchers at once, so that they all measure silence from the
    /// same moment. The next heartbeats are due within one interval, so that none counts as missed.
    pub(super) fn send(&mut self, tables: &Tables, cx: &mut Context) {
        let interval = cx.rules.heartbeat_interval;
        if self.is_resuming(cx) {
            cx.notice(Notice::Paused);
            self.verdicts_at = cx.now + interval / 5;
        }
        let watchers = tables.neighbours.watchers();
        for session in watchers.filter_map(|slot| tables.sessions.id_of(slot)) {
            cx.emit(Output::Heartbeat { session });
        }
        self.due = cx.now + interval.mul_f64(cx.rng.random_range(0.9..=1.0));
    }

    /// Whether this process was paused, and has sent no heartbeats since.
    pub(super) fn is_resuming(&self, cx: &Context) -> bool {
        cx.elapsed(self.due) > cx.rules.heartbeat_interval / 2
            && cx.rules.fault != InjectedFault::IgnoreResume
    }

    pub(super) fn is_verdict_held(&self, cx: &Context) -> bool {
        cx.now < self.verdicts_at || self.is_resuming(cx)
    }

    pub(super) const fn verdicts_at(&self) -> Instant {
        self.verdicts_at
    }

    pub(super) const fn timeout(&self) -> Instant {
        self.due
    }
}
