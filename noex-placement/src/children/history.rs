//! Pure: `History`, which decides whether a dynamic child may start on this host now.
//!
//! Each start has two steps. [`History::delay`] holds back a child that may have made its last node
//! crash. Only if there is no delay does the host run the program's closure, which may itself abort
//! the node. [`History::gate`] then applies the at-most-once rule to the resulting spec.
//!
//! A host that claims such a child before the chosen host does hands it over. Any other host that
//! gets the child removes it, but only with the claim in the store and the coordinator's
//! permission, or a host that is cut off would remove the children of the larger side.

use std::mem::take;

use noex_core::{Creation, ExitReason};
use noex_registry::{ItemHolder, Losses, Probation};
use noex_supervisor::parts::PlacedSpec;

use super::event::{Delay, Gate};
use super::late_aborts::Record;
use super::machine::Listing;
use crate::dynamic::Suspicion;

/// What one host knows of the earlier starts of a dynamic child, and of the nodes lost under it.
#[derive(Debug)]
pub(super) struct History {
    /// Whether no host has run the child yet, so that none can have left anything behind.
    is_new: bool,
    /// The host that the coordinator has chosen for the first start, until this host makes that
    /// start. It is `None` if this host has learned of the child from a copy of the list.
    first_host: Option<Creation>,
    /// Whether the child runs at most once and has started, according to a claim or the list.
    has_run_once: bool,
    /// Whether the child runs at most once, and this host can't tell if it still runs on its first
    /// host. Without a store, nothing stops a host that is cut off.
    may_run_elsewhere: bool,
    /// The crashes shortly after its starts.
    suspicion: Suspicion,
    /// All nodes that were lost under it. Stays empty unless the host detects late aborts.
    record: Record,
}

/// The options of a supervisor that affect whether its children start.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Rules {
    pub(super) detects_late_aborts: bool,
    pub(super) is_at_most_once: bool,
}

/// The counts that a host must put into the claim of a child. `None` leaves a count as it is.
#[derive(Debug)]
pub(super) struct ClaimUpdate {
    pub(super) losses: Option<Losses>,
    pub(super) probation: Option<Probation>,
}

impl History {
    pub(super) fn new(first_host: Option<Creation>) -> Self {
        Self {
            is_new: first_host.is_some(),
            first_host,
            has_run_once: false,
            may_run_elsewhere: false,
            suspicion: Suspicion::default(),
            record: Record::default(),
        }
    }

    /// Follows the claim of another host.
    pub(super) fn observe(&mut self, holder: ItemHolder, rules: Rules) {
        self.is_new = false;
        self.has_run_once |= holder.runs_once;
        self.suspicion.observe(holder.probation);
        if rules.detects_late_aborts {
            self.record.observe(holder);
        }
    }

    /// Records that, according to the list, the child runs at most once and has started.
    pub(super) const fn ran_once(&mut self) {
        self.has_run_once = true;
    }

    /// Handles the crash of the holder. `probation` is the last state of its claim.
    ///
    /// Returns the child's record if the loss can count against it. The host must compare that with
    /// the records of the node's other children, and pass the result to [`Self::loss_counted`].
    pub(super) const fn holder_crashed(
        &mut self,
        probation: Probation,
        rules: Rules,
    ) -> Option<Record> {
        self.suspicion.holder_crashed(probation);
        // A child that was waiting can't be the cause.
        if rules.detects_late_aborts && !matches!(probation, Probation::Delayed(_)) {
            Some(self.record)
        } else {
            None
        }
    }

    pub(super) const fn loss_counted(&mut self, record: Record) {
        self.record = record;
    }

    /// Handles the loss of a host to which the child was offered, and returns the new state of the
    /// claim. The lost host has run the program's closure, perhaps before any other node has seen
    /// its claim.
    ///
    /// This host decides whether the child waits, because the next one may not know of the loss
    /// yet.
    pub(super) const fn offer_lost(&mut self, hosts_left: usize) -> Probation {
        self.suspicion.holder_crashed(Probation::New);
        if self.suspicion.must_wait(hosts_left <= 1) {
            self.suspicion.is_delayed = true;
            Probation::Delayed(self.suspicion.crashes)
        } else {
            Probation::Retried(self.suspicion.crashes)
        }
    }

    /// Records that the child begins to wait.
    pub(super) const fn begin_delay(&mut self, delay: Delay, rules: Rules) -> ClaimUpdate {
        let mut losses = None;
        if rules.detects_late_aborts {
            self.record.losses.was_delayed = true;
            losses = Some(self.record.losses);
        }
        ClaimUpdate {
            losses,
            probation: Some(Probation::Delayed(delay.crashes)),
        }
    }

    /// Records that the child has waited, so that its next start is not delayed again.
    pub(super) fn end_delay(&mut self) {
        self.suspicion = Suspicion::default();
        self.record.start();
    }

    /// Records that a start has no delay. The counts of the child then move into its claim.
    pub(super) fn start_undelayed(&mut self) -> ClaimUpdate {
        self.record.start();
        let crashes = take(&mut self.suspicion).crashes;
        ClaimUpdate {
            losses: if self.has_losses() {
                Some(self.record.losses)
            } else {
                None
            },
            probation: if crashes > 0 {
                Some(Probation::Retried(crashes))
            } else {
                None
            },
        }
    }

    /// Records the gate of the next start.
    pub(super) const fn record_gate(&mut self, gate: Gate, has_store: bool) {
        self.may_run_elsewhere = matches!(gate, Gate::Spent) && !has_store;
    }

    /// Records that this host spawns the child. Returns `true` if no host has run it before.
    pub(super) fn spawn(&mut self) -> bool {
        self.first_host = None;
        take(&mut self.is_new)
    }

    /// Forgets the lost nodes. Returns `true` if there were any.
    pub(super) fn forget_losses(&mut self) -> bool {
        take(&mut self.record).losses != Losses::NONE
    }

    /// Returns how long the next start must wait, if it must.
    pub(super) fn delay(&self, rules: Rules, has_other_host: bool, random: u64) -> Option<Delay> {
        // This host will only remove a child that has run once. If that child still runs beyond a
        // partition, the claim of a delayed start could stop it.
        let is_spent = rules.is_at_most_once && self.has_run_once;
        let is_last_host = !is_spent && !has_other_host;

        if let Some(delay) = self.record.delay(is_last_host, random) {
            return Some(delay);
        }
        if !self.suspicion.must_wait(is_last_host) {
            return None;
        }
        Some(Delay {
            time: self.suspicion.delay(random)?,
            crashes: self.suspicion.crashes,
            is_named: false,
        })
    }

    /// Returns the gate of a start on `node` that has no delay. `is_host` tells whether another
    /// node is among the hosts.
    ///
    /// A child that runs at most once only starts on the host that the coordinator has chosen, and
    /// only the first time. So no host needs to learn whether another one has started it.
    pub(super) fn gate(
        &self,
        rules: Rules,
        spec: &PlacedSpec,
        listing: Listing,
        node: Creation,
        is_host: impl FnOnce(Creation) -> bool,
    ) -> Gate {
        if !rules.runs_once(spec) {
            return Gate::Open;
        }
        if self.first_host == Some(node) || listing == Listing::Restarting {
            return Gate::Once;
        }

        // This host has claimed a new child before its first host did.
        if self.is_new
            && let Some(first) = self.first_host
            && is_host(first)
        {
            return Gate::Reserved(first);
        }
        Gate::Spent
    }

    /// Returns the number of consecutive crashes during the child's probations.
    pub(super) const fn crashes(&self) -> u8 {
        self.suspicion.crashes
    }

    pub(super) const fn is_suspected(&self) -> bool {
        self.crashes() > 0
    }

    pub(super) fn has_losses(&self) -> bool {
        self.record.losses != Losses::NONE
    }

    pub(super) const fn is_new(&self) -> bool {
        self.is_new
    }

    pub(super) const fn may_run_elsewhere(&self) -> bool {
        self.may_run_elsewhere
    }
}

impl Rules {
    pub(super) fn runs_once(self, spec: &PlacedSpec) -> bool {
        let is_temporary = !spec.is_restarted(&ExitReason::Killed);
        self.is_at_most_once && is_temporary
    }
}
