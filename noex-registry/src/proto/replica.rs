//! Pure: `Replica`, which combines the registry's state machine with this node's rank, the time of
//! the cluster, and the detection of pauses.

use std::time::{Duration, Instant};

use noex_core::node::SkippedTime;
use noex_core::{Creation, NodeDownReason, PeerEvent};

use super::entries::node_pid::is_node_pid;
use super::event::{Input, Now, Output};
use super::group_event::GroupEvent;
use super::machine::Machine;
use super::names::cluster_time::{Clocks, ClusterTime};
use super::names::counting::Counting;
use super::names::rank::{RANK_MAX, Rank};
use super::names::sharing::Sharing;

/// If more than this time passes between two events, this node assumes that it was paused and may
/// have missed changes. A lower limit applies if other nodes are configured to consider a silent
/// node down after less than 4 s.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The number of pause checks within each [`PAUSE_MAX`].
const PULSES: u32 = 4;

/// The length of a long pause, as a multiple of [`PAUSE_MAX`]. After a long pause, other nodes may
/// have replaced the processes of this node.
const LONG_PAUSE: u32 = 3;

/// A shorter jump of the time is no news for the neighbours: it comes from the varying delays of
/// messages.
const JUMP_MIN: Duration = Duration::from_millis(100);

/// How long the report of a rejoin waits for more nodes and their entries, so that one covers all.
const REJOIN_DELAY_MAX: Duration = Duration::from_secs(1);

/// One node's copy of all names and groups of the cluster.
#[derive(Debug)]
pub(crate) struct Replica {
    machine: Machine,
    time: ClusterTime,
    rank: Rank,
    last_rank: u32,
    /// The time of the last input or time-out.
    last: Instant,
    /// The skipped time at that moment, and now.
    last_skipped: SkippedTime,
    skipped: SkippedTime,
    /// The time of the next periodic check for a pause.
    pulse_at: Instant,
    pause_max: Duration,
}

impl Replica {
    /// Creates the replica of a node that knows no other nodes.
    #[must_use]
    pub(crate) fn new(me: Creation, now: Now) -> Self {
        let mut machine = Machine::new(me, now);
        machine.sharing = Sharing::NoClaims;
        Self {
            machine,
            time: ClusterTime::new(now.wall, now.at),
            rank: Rank::new(),
            last_rank: RANK_MAX,
            last: now.at,
            last_skipped: SkippedTime::default(),
            skipped: SkippedTime::default(),
            pulse_at: now.at,
            pause_max: PAUSE_MAX,
        }
    }

    /// Returns how long this node was paused before `now`, or `None` if it was not paused. A pause
    /// can be caused by the operating system, or by code that blocks all threads of the runtime.
    #[must_use]
    pub(crate) fn pause(&self, now: Instant) -> Option<Duration> {
        let pause = self.time_since_last(now);
        if pause > self.pause_max {
            Some(pause)
        } else {
            None
        }
    }

    /// Returns how long the servers of this node's items may keep handling messages, measured from
    /// the last input or time-out. Returns `None` after a pause, until this node knows whether
    /// other nodes have replaced these servers.
    #[must_use]
    pub(crate) fn permit(&self) -> Option<Duration> {
        if self.machine.is_syncing_after_pause() {
            None
        } else {
            Some(self.pause_max)
        }
    }

    /// Records that this node has no seeds. Must be called before its initial synchronisation ends.
    pub(crate) const fn set_first(&mut self) {
        self.rank.set_first();
    }

    /// Records that no time-outs were handled for this `time` on purpose, so it is not a pause.
    pub(crate) fn handle_rest(&mut self, time: Duration) {
        self.last += time;
    }

    /// Records the time that the monotonic clock has missed, for the next input or time-out.
    pub(crate) const fn handle_skipped(&mut self, skipped: SkippedTime) {
        self.skipped = skipped;
    }

    /// Handles an input.
    pub(crate) fn handle_input(&mut self, input: Input, now: Now) {
        let now = self.follow(now.wall, now.at);
        if matches!(input, Input::EndInitialSync) {
            self.rank.started();
        }
        self.check_pause(now);
        if let Input::Neighbours { silence_max, .. } = &input {
            self.pause_max = PAUSE_MAX.min(*silence_max / 4);
        }
        self.machine.handle_input(input, now);
        // Older releases don't send their time, but their stamps show it.
        self.follow(self.machine.clock.latest(), now.at);
    }

    /// Handles the clocks in a cast from another node. Must be called before the `Input` for the
    /// cast is handled.
    pub(crate) fn handle_clocks(&mut self, clocks: Clocks, now: Now) {
        self.follow(clocks.cluster().max(now.wall), now.at);
    }

    /// Handles a time-out.
    pub(crate) fn handle_timeout(&mut self, now: Now) {
        let now = self.follow(now.wall, now.at);
        self.check_pause(now);
        if self.pulse_at <= now.at {
            self.pulse_at = now.at + self.pause_max / PULSES;
        }
        self.machine.handle_timeout(now);
    }

    /// Records that another node is up or down, which affects the rank of this node. Must be called
    /// before the `Input` for the same event is handled, so that the new rank already applies when
    /// claims are compared with those of a returning node.
    pub(crate) fn handle_peer(&mut self, event: &PeerEvent, now: Now) {
        let now = self.follow(now.wall, now.at);
        self.check_pause(now);
        match event {
            PeerEvent::Up(peer) => self.rank.node_up(peer, now.at),
            PeerEvent::Down { peer, reason } => {
                let has_left = *reason == NodeDownReason::GracefulShutdown;
                self.rank.node_down(peer, has_left, now.at);
                let is_silent = *reason == NodeDownReason::HeartbeatTimeout;
                if is_silent && !self.machine.is_syncing_after_pause() {
                    self.rank.other_timed_out();
                }
            }
            _ => {}
        }
        self.update_rank(now);
    }

    /// Handles a change of a group that the machine has published. It affects the rank from the
    /// next input or time-out on.
    pub(crate) fn handle_group(&mut self, event: &GroupEvent) {
        if let GroupEvent::Joined { group, pid } = event
            && is_node_pid(*pid)
            && let Some(counting) = Counting::of_group(group)
        {
            if pid.creation() == self.machine.me {
                self.rank.set_own_counting(counting);
            } else {
                self.rank.set_counting(pid.creation(), counting);
            }
        }
    }

    /// Returns `true` once after this node was apart from others: it ran alone, was cut off, or was
    /// paused for long. By then, they consider it up again.
    pub(crate) fn take_rejoin(&mut self) -> bool {
        let Some(since) = self.rank.rejoined else {
            return false;
        };
        let is_known = |node| self.machine.knows_entries_of(node);
        let is_whole = !self.rank.has_lost_nodes() && self.machine.nodes().all(is_known);
        let is_due = is_whole || self.last >= since + REJOIN_DELAY_MAX;
        if !is_due || self.machine.is_syncing_after_pause() {
            return false;
        }
        self.rank.rejoined = None;
        true
    }

    /// Returns the next action for the driver.
    pub(crate) fn poll_output(&mut self) -> Option<Output> {
        self.machine.poll_output()
    }

    /// Returns when the next time-out is due.
    #[must_use]
    pub(crate) fn poll_timeout(&self) -> Instant {
        let machine = self.machine.poll_timeout();
        machine.into_iter().fold(self.pulse_at, Instant::min)
    }

    pub(crate) const fn counting(&self) -> Counting {
        self.rank.own_counting()
    }

    pub(crate) const fn machine(&self) -> &Machine {
        &self.machine
    }

    /// Returns the clocks to send with a cast.
    pub(crate) fn clocks(&self, wall: Duration) -> Clocks {
        Clocks::new(wall, &self.time)
    }

    /// Moves the time of the cluster forward to `seen`, if that is later, and returns it.
    fn follow(&mut self, seen: Duration, at: Instant) -> Now {
        let jump = self.time.follow(seen, at);
        let wall = self.time.time();
        let now = Now { at, wall };
        if jump >= JUMP_MIN {
            self.machine.time_jumped(jump, now);
        }
        now
    }

    fn time_since_last(&self, now: Instant) -> Duration {
        let suspended = self.skipped.suspended - self.last_skipped.suspended;
        now.saturating_duration_since(self.last) + suspended
    }

    fn check_pause(&mut self, now: Now) {
        let certain = self.time_since_last(now.at);
        let possible = certain + (self.skipped.jumped - self.last_skipped.jumped);
        // A lower rank can end processes, so a jump of the wall clock is no reason for it.
        if certain >= self.pause_max * LONG_PAUSE {
            self.rank.paused(now.at);
        }
        if possible >= self.pause_max * LONG_PAUSE {
            self.machine.discard_answers();
        }
        if possible > self.pause_max {
            self.machine.handle_input(Input::Paused, now);
        }
        self.last = now.at;
        self.last_skipped = self.skipped;
        self.update_rank(now);
    }

    fn update_rank(&mut self, now: Now) {
        if self.machine.is_syncing_after_pause() {
            self.rank.delay_recovery(now.at);
        }
        let rank = self.rank.update(now.at);
        if rank != self.last_rank {
            self.last_rank = rank;
            self.machine.handle_input(Input::SetRank { rank }, now);
        }
    }
}
