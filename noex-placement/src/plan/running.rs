//! Pure: when the servers of this host's items start, restart and are evicted.

use std::sync::Arc;
use std::time::{Duration, Instant};

use noex_core::Pid;

use super::event::{ItemId, Output};
use super::item::{Server, State};
use super::placement::Placement;
use crate::start_limits::restart_delay;

/// The delay of restarts is reset once the server has run for this long.
const GOOD_RUN: Duration = Duration::from_secs(5);

impl Placement {
    /// Starts the server of an item, unless the item is finished or its previous server is still
    /// running.
    pub(super) fn start(&mut self, id: ItemId, now: Instant) {
        if let Some(item) = self.items.get_mut(&id) {
            if item.is_finished {
                item.state = State::Waiting;
                return self.outputs.push_back(Output::Finish(id));
            }
            item.state = State::Running { since: now };
            if item.server == Server::Ended {
                item.server = Server::Started;
                self.outputs.push_back(Output::Start(id));
            }
        }
    }

    pub(super) fn server_ended(&mut self, item: &ItemId, is_restarted: bool, now: Instant) {
        let Some(known) = self.items.get_mut(item) else {
            return;
        };
        let before = std::mem::replace(&mut known.server, Server::Ended);
        known.asked = None;
        match known.state {
            State::Running { .. } if before == Server::Evicted => {
                self.start(Arc::clone(item), now);
            }
            State::Running { since } => {
                known.state = State::Waiting;
                if is_restarted {
                    if now.saturating_duration_since(since) >= GOOD_RUN {
                        known.restarts = 0;
                    }
                    let wait = restart_delay(known.restarts);
                    known.restarts = known.restarts.saturating_add(1);
                    self.schedule.set(Arc::clone(item), now + wait);
                } else {
                    self.outputs.push_back(Output::Finish(Arc::clone(item)));
                }
            }
            State::Announced { to } | State::Stopping { to } => {
                self.offer(Arc::clone(item), to, 1, now);
            }
            State::Elsewhere | State::Waiting | State::Offered { .. } => {}
        }
    }

    pub(super) fn progressed(&mut self, item: &str) {
        if let Some(item) = self.items.get_mut(item) {
            item.restarts = 0;
        }
    }

    pub(super) fn lost(&mut self, item: &ItemId, winner: Pid, now: Instant) {
        self.schedule.remove(item);
        if let Some(known) = self.items.get_mut(item) {
            known.state = State::Elsewhere;
            known.is_needed = false;
            known.pulled_at = None;
            if known.server == Server::Started {
                known.server = Server::Evicted;
                let item = Arc::clone(item);
                self.outputs.push_back(Output::Evict { item, winner });
            }
        }
        self.check_handed_over(now);
    }
}
