//! Pure: `Losses`, the canaries that have gone down while they had keys.
//!
//! A canary forgets its failures when it restarts, and can't report that it has crashed. So the
//! other nodes remember both.

use std::time::Duration;

use noex_core::{NodeDownReason, NodeId};

use crate::dashboard::report::briefs::Brief;
use crate::dashboard::report::finding::{Finding, Reason};
use crate::dashboard::report::standing::Loss;

/// How long a loss counts, unless the canary runs again and has lost its share.
const LOSS_TIME: Duration = Duration::from_mins(10);

/// If an ordinary node falls silent this close to a canary, the cause is not the release.
const SAME_CAUSE_TIME: Duration = Duration::from_secs(15);

/// A silent canary is reported after this time, in which the other nodes of a partition follow it.
const FREEZE_DELAY: Duration = Duration::from_secs(5);

/// For this time, briefs from before a loss can still arrive.
const STALE_TIME: Duration = Duration::from_secs(20);

const LOSSES_MAX: usize = 8;

/// A node that has gone down.
#[derive(Debug)]
pub(crate) struct Down {
    /// An uptime of this node at which the run was up. An earlier run can have had the same id.
    pub(crate) up_since: Duration,
    pub(crate) reason: NodeDownReason,
    /// Its last share, and what its release was worse for until then.
    pub(crate) loss: Loss,
}

#[derive(Debug, Default)]
pub(crate) struct Losses {
    /// The canaries, each with the uptime at which it went down.
    downs: Vec<(Duration, Down)>,
    /// When an ordinary node, or this one, has last been silent.
    ordinary_silence: Option<Duration>,
}

/// What the running nodes of a program say about its share.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CanaryState {
    /// An operator has set the share of each one to 0 %, or has turned it off.
    TakenBack,
    /// One of them has started with 0 %, and has got no other share since.
    Reset,
    /// They have keys, or none runs.
    Open,
}

impl CanaryState {
    pub(crate) fn of(program: Option<&String>, briefs: &[(&NodeId, &Brief)]) -> Self {
        let mut is_taken_back = false;
        let mut has_keys = false;
        for (_, brief) in briefs {
            let Some(standing) = brief.standing.filter(|_| brief.program() == program) else {
                continue;
            };
            match (standing.share.slots(), standing.has_start_share) {
                (Some(0), true) => return Self::Reset,
                (None, true) => {}
                (None | Some(0), false) => is_taken_back = true,
                (Some(_), _) => has_keys = true,
            }
        }
        if is_taken_back && !has_keys {
            Self::TakenBack
        } else {
            Self::Open
        }
    }
}

impl Losses {
    pub(crate) fn handle_down(&mut self, down: Down, now: Duration) {
        let is_silent = down.reason == NodeDownReason::HeartbeatTimeout;
        if down.loss.share.slots().unwrap_or(0) == 0 {
            if is_silent {
                self.handle_silence(now);
            }
            return;
        }
        let has_same_cause = |time| now < time + SAME_CAUSE_TIME;
        if is_silent && self.ordinary_silence.is_some_and(has_same_cause) {
            return;
        }
        if self.downs.len() == LOSSES_MAX {
            self.downs.remove(0);
        }
        self.downs.push((now, down));
    }

    /// Notes that this node, or another one that is no canary with keys, has been silent.
    pub(crate) fn handle_silence(&mut self, now: Duration) {
        self.ordinary_silence = Some(now);
        self.downs.retain(|(time, down)| {
            down.reason != NodeDownReason::HeartbeatTimeout || *time + SAME_CAUSE_TIME <= now
        });
    }

    /// Forgets the losses of a program, because an operator has stopped its last canary at 0 %.
    pub(crate) fn forget(&mut self, program: Option<&String>) {
        self.downs
            .retain(|(_, down)| down.loss.program.as_ref() != program);
    }

    /// Returns the losses that count at the uptime `now`. `has_exited` says whether a node that has
    /// left was ended by its own program.
    pub(crate) fn advance(
        &mut self,
        briefs: &[(&NodeId, &Brief)],
        has_exited: impl Fn(&Down) -> bool,
        now: Duration,
    ) -> Vec<Loss> {
        self.downs.retain(|(time, down)| {
            match CanaryState::of(down.loss.program.as_ref(), briefs) {
                CanaryState::TakenBack => now < *time + STALE_TIME,
                CanaryState::Reset => true,
                CanaryState::Open => now < *time + LOSS_TIME,
            }
        });

        let mut losses = Vec::new();
        for (time, down) in &mut self.downs {
            let cause = match down.reason {
                NodeDownReason::HeartbeatTimeout if now < *time + FREEZE_DELAY => None,
                NodeDownReason::HeartbeatTimeout => Some((Reason::Freeze, "stopped answering")),
                NodeDownReason::GracefulShutdown if has_exited(down) => {
                    Some((Reason::Exit, "exited by itself"))
                }
                NodeDownReason::GracefulShutdown => None,
                _ => Some((Reason::Crash, "crashed or was killed")),
            };
            let findings = &mut down.loss.findings;
            if let Some((reason, what)) = cause
                && !findings.iter().any(|known| known.reason == reason)
            {
                let name = down.loss.node.name();
                let text = format!("{name} has {what} with a share of {}.", down.loss.share);
                findings.insert(0, Finding { reason, text });
            }
            if !findings.is_empty() {
                losses.push(down.loss.clone());
            }
        }
        losses
    }
}
