//! `BlindSpot`, a reason why a search that passes proves too little, and `Sight`, which
//! finds these in a run.
//!
//! A search only injects faults on the hosts, and only until the last `quiet` of the scenario. The
//! scenario itself runs on the *client*, a node without faults. Work on the client, after the last
//! `quiet` or outside of the simulation passes whether it is correct or not. The hooks of a run
//! tell its `Sight` what happens, and the search reports the spots at its end.
//!
//! Timers from the real clock are only detected, because starting the simulated clock at the real
//! time would make tests depend on the date.

use std::fmt;
use std::time::Duration;

use noex_core::sorted::SortedSet;

use super::activity::Action;
use super::fault::Reach;

/// The simulated clock is further than this behind the real one.
const FAR: Duration = Duration::from_hours(24 * 365);

/// A timer that is this close to the real time was set from it.
const NEAR: Duration = Duration::from_mins(2);

/// A reason why the faults could not reach a part of the program. `Display` says what to do.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum BlindSpot {
    /// This handler changes something after the last `quiet`.
    WorkAfterQuiet(String),
    /// A server of this type runs on the client.
    OnClient(String),
    /// A timer is set from the real clock, and so never rings.
    RealClock,
    /// An actor of this type spawns a task that a simulated crash does not end.
    ForeignTask(String),
    /// A server of this type is blocking, so it runs on its own thread. The operating system
    /// schedules that thread, so two runs with the same seed can differ.
    Thread(String),
    /// Only plain servers have run, and the search only disturbs durable ones.
    PlainServers,
    /// The scenario has no site for any of the chosen faults.
    NoFaultFits,
    /// The runs differ so much that most faults have not met their sites.
    FaultsMiss,
    /// The two versions of the program have exchanged nothing.
    NothingCrosses,
}

/// What a run has used. Except for a durable server, it is on a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Used {
    DurableServer,
    PlainServer,
    /// Code that publishes, listens or is present in a group.
    Group,
    /// A request that the scenario has made with `on_host`.
    OnHost,
}

/// What one run has shown about the reach of its faults.
#[derive(Debug, Clone, Default)]
pub(super) struct Sight {
    spots: SortedSet<BlindSpot>,
    used: SortedSet<Used>,
    /// The type of a plain server that has handled a message on the node of the scenario.
    on_client: Option<String>,
    /// The earliest timer that is years ahead: when it is due, and the real time at which it was set.
    far_timer: Option<(Duration, Duration)>,
    /// The handlers that have changed something before the latest `quiet`, so under faults.
    disturbed: SortedSet<Action>,
    /// The handlers that have changed something since then.
    recent: SortedSet<Action>,
    /// The messages that the scenario has sent since the latest `quiet`, and those that their
    /// handlers have sent. `None` before the first `quiet`.
    sent: Option<SortedSet<String>>,
    /// The first handler of these that was more than a check.
    late_work: Option<Action>,
}

impl Sight {
    pub(super) fn add(&mut self, spot: BlindSpot) {
        self.spots.insert(spot);
    }

    pub(super) fn handle_use(&mut self, used: Used) {
        self.used.insert(used);
    }

    /// Notes a plain server on the client. It may be a mock, so only `close` can make it a spot.
    pub(super) fn handle_work_on_client(&mut self, server: &str) {
        self.on_client = Some(server.into());
    }

    /// Ends the run. Returns `true` if a fault of a host would have changed nothing.
    pub(super) fn close(&mut self, reach: Reach) -> bool {
        // Each search disturbs these.
        if self.has(Used::DurableServer) || self.has(Used::OnHost) {
            return false;
        }
        if self.has(Used::PlainServer) {
            if reach == Reach::Durable {
                self.add(BlindSpot::PlainServers);
            }
            return false;
        }

        // No server has worked on a host, so the one on the client is probably the program.
        self.spots
            .extend(self.on_client.take().map(BlindSpot::OnClient));
        match reach {
            Reach::Durable => false,
            Reach::Servers => true,
            Reach::Tasks => !self.has(Used::Group),
        }
    }

    /// Handles a `quiet`. The work before it was not late after all.
    pub(super) fn handle_quiet(&mut self) {
        self.disturbed.append(&mut self.recent);
        self.sent = Some(SortedSet::new());
        self.late_work = None;
    }

    /// Handles a message that the scenario has sent, itself or through a handler.
    pub(super) fn handle_sent(&mut self, method: &str) {
        if let Some(sent) = &mut self.sent {
            sent.insert(method.into());
        }
    }

    /// Returns `true` if the scenario has caused a message for `method` since the latest `quiet`.
    pub(super) fn is_asked(&self, method: &str) -> bool {
        self.sent.as_ref().is_some_and(|sent| sent.contains(method))
    }

    /// Handles a handler that changes its state or has an effect. A check may repeat one that has
    /// run under faults, unless it `leaves_work` in the store.
    pub(super) fn handle_change(&mut self, action: Action, leaves_work: bool) {
        // Work that the scenario has not asked for, such as that of a timer, is not its mistake.
        let (_, method) = &action;
        if self.is_asked(method) && (leaves_work || !self.disturbed.contains(&action)) {
            self.late_work.get_or_insert_with(|| action.clone());
        }
        self.recent.insert(action);
    }

    /// Handles the end of the scenario. Only now is it known that the latest `quiet` was the last.
    pub(super) fn handle_end(&mut self) {
        if let Some((server, method)) = self.late_work.take() {
            self.spots
                .insert(BlindSpot::WorkAfterQuiet(format!("`{method}` of {server}")));
        }
    }

    /// Handles a timer that rings after `delay`. Both clocks count from the Unix epoch.
    pub(super) fn handle_timer(&mut self, clock: Duration, delay: Duration, real_time: Duration) {
        let due = clock.saturating_add(delay);
        if delay > FAR && due.abs_diff(real_time) < NEAR {
            self.spots.insert(BlindSpot::RealClock);
        }
        // Any other far timer may be a fixed date. Only `follows_real_clock` can tell.
        if delay > FAR && self.far_timer.is_none_or(|(earliest, _)| due < earliest) {
            self.far_timer = Some((due, real_time));
        }
    }

    pub(super) fn has(&self, used: Used) -> bool {
        self.used.contains(&used)
    }

    pub(super) const fn spots(&self) -> &SortedSet<BlindSpot> {
        &self.spots
    }

    pub(super) const fn has_far_timer(&self) -> bool {
        self.far_timer.is_some()
    }

    /// Returns `true` if a timer has moved with the real clock between this run and its repetition.
    pub(super) fn follows_real_clock(&self, again: &Self) -> bool {
        let (Some((due, set)), Some((due_again, set_again))) = (self.far_timer, again.far_timer)
        else {
            return false;
        };
        // A fixed date does not move at all, and a time from the real clock moves by about
        // `passed`.
        let passed = set_again.saturating_sub(set);
        due_again.saturating_sub(due).abs_diff(passed) < passed / 2
    }
}

impl fmt::Display for BlindSpot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::WorkAfterQuiet(handler) => write!(
                f,
                "{handler} runs after the last `quiet`, when the faults have ended. Await `quiet` \
                 after it. If it only reads, let it take `&self`."
            ),
            Self::OnClient(server) => write!(
                f,
                "{server} runs on the node of the scenario, which has no faults. Start it in the \
                 closure `host`, and not in the scenario."
            ),
            Self::RealClock => f.write_str(
                "A timer is set from the real clock, which is years ahead of the simulated one, so \
                 it never rings. Take the time from `cx.now()`.",
            ),
            Self::ForeignTask(actor) => write!(
                f,
                "{actor} calls `tokio::spawn`, whose task survives a simulated crash, but not a real \
                 one. Use `cx.spawn` or `noex::spawn`."
            ),
            Self::Thread(server) => write!(
                f,
                "{server} is a blocking server, and a seed does not repeat the timing of its \
                 thread. Replace it with a mock."
            ),
            Self::PlainServers => f.write_str(
                "Only plain servers have run. To disturb these, add `.faults(Fault::COMMON)`.",
            ),
            Self::NoFaultFits => {
                f.write_str("None of the chosen faults can strike in this scenario.")
            }
            Self::NothingCrosses => f.write_str(
                "Nothing has crossed between the versions. Give each server the same `protocol` in \
                 both, and let both use one copy of noex. new-version.md says: \"Give each durable or \
                 movable server a `protocol`, and never change it.\"",
            ),
            Self::FaultsMiss => f.write_str(
                "Most faults have not struck, because the runs differ. Use the same keys and names \
                 in each run.",
            ),
        }
    }
}
