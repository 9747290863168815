//! How the node of a stopping remote child shows the child's progress to the supervisor's node.
//!
//! The supervisor alone decides when the child is out of time. Without reports, as from a frozen node
//! or an older release, the child makes no progress.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::watch::StopRule;
use crate::codec::{decode_value, encode_value};
use crate::id::{Creation, Pid};
use crate::node::LocalNode;
use crate::process::AnyProcess;
use crate::signal::{Signal, Target};
use crate::task;

/// Most children have ended by then, and need no report.
const FIRST_REPORT_DELAY: Duration = Duration::from_millis(10);

const REPORT_INTERVAL: Duration = Duration::from_millis(250);

/// The payload of a flood to a node itself. This is a wire format.
#[derive(Debug, Serialize, Deserialize)]
struct StopReport {
    child: Pid,
    activity: StopActivity,
    /// Whether a kill would lose work.
    has_work: bool,
}

/// What a stopping child has done since the last look. This is a wire format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum StopActivity {
    /// It, or a child of it, has finished a message from before its stop.
    Working,
    /// It waits for its own children.
    Waiting,
    Stalled,
}

/// What the supervisor's node knows about a remote child that it has asked to stop.
#[derive(Debug, Default)]
pub(super) struct RemoteStop {
    /// Whether it has waited for its children since its watch has last looked.
    pub(super) has_waited: bool,
    pub(super) has_nothing_to_lose: bool,
}

impl LocalNode {
    /// Begins the reports, if the node `from` is about to ask its remote child `process` to stop.
    pub(in crate::node) fn report_stop_to(&self, from: Creation, process: &dyn AnyProcess) {
        let mailbox = process.mailbox();
        if from == self.creation()
            || process.parent().map(Pid::creation) != Some(from)
            || !mailbox.is_remote_child()
            || mailbox.header.is_stop_queued()
        {
            return;
        }

        let child = process.pid();
        let mut watch = self.watch_stop(None, child, StopRule::Unlimited);
        let node = self.clone();
        // The task ends with the child. After a panic, the supervisor sees no more progress.
        drop(task::spawn(self, async move {
            let mut reported = None;
            let mut look_at = Instant::now() + FIRST_REPORT_DELAY;
            while let Some(activity) = watch.activity_at(look_at).await {
                let has_work = node.would_kill_lose_work(child);
                if activity != StopActivity::Stalled || reported != Some(has_work) {
                    let report = StopReport {
                        child,
                        activity,
                        has_work,
                    };
                    node.send_stop_report(from, &report);
                    reported = Some(has_work);
                }
                look_at = Instant::now() + REPORT_INTERVAL;
            }
        }));
    }

    /// Returns `false` if `payload` is no report.
    pub(in crate::node) fn deliver_stop_report(&self, payload: &[u8]) -> bool {
        let Ok(report) = decode_value::<StopReport>(payload) else {
            return false;
        };
        let clock = self.stop_clock();
        let mut state = clock.state.lock();
        if let Some(stop) = state.remote_stops.get_mut(&report.child) {
            stop.has_nothing_to_lose = !report.has_work;
            stop.has_waited |= report.activity == StopActivity::Waiting;
            if report.activity == StopActivity::Working {
                state.reports.insert(report.child);
            }
        }
        true
    }

    fn send_stop_report(&self, to: Creation, report: &StopReport) {
        let from = self.creation();
        let payload = encode_value(report).expect("a report has only numbers and text");
        if let Err(error) = self.send(&Target::Node(to), Signal::Flood { from, payload }) {
            crate::debug!(child = %report.child, %error, "progress of a stopping child not sent");
        }
    }
}
