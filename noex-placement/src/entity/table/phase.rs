//! Pure: `SlotPhase`, which decides whether this node takes the messages for a slot.
//!
//! Each entity type has 1,024 of these machines, and an input has at most one output. So
//! [`SlotPhase::handle_input`] returns its output instead of queueing it. There are no time-outs.

use std::time::Instant;

use noex_core::Creation;
use noex_registry::ItemHolder;

/// The phase of one slot on this node: three states, which the same inputs drive.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct SlotPhase {
    holder: Holder,
    gate: Gate,
    resident_nodes: ResidentNodes,
}

/// The claim that holds a slot, as this node sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Claim {
    /// This node has the claim, even if it is taking the slot over or handing it over.
    Own,
    /// Another node has the claim, but is taking the slot over or handing it over.
    InTransit,
    /// This other node has the claim, and takes messages and residents.
    Other(Creation),
}

/// What the registry says about a slot.
///
/// | from | `Claimed(claim)` | `Released` |
/// |---|---|---|
/// | `None`, `Released` | `Claimed(claim)` | |
/// | `Claimed(Own)` | `Claimed(claim)` | `None` |
/// | `Claimed(InTransit)`, `Claimed(Other)` | `Claimed(claim)` | `Released` |
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Holder {
    /// The slot has never had a claim, or this node had the last one.
    #[default]
    None,
    /// Another node has released its claim at this time. That of the next holder may only be late.
    Released(Instant),
    Claimed(Claim),
}

/// Whether this node takes the messages for a slot.
///
/// | from | `Ask` | `Answered` | `Open` | `Close` | `Abandon` | `Claimed` by another node |
/// |---|---|---|---|---|---|---|
/// | `Closed` | `Asking` | | `Open`* | | | |
/// | `Asking` | | `Open`* | `Open`* | `Cancelled` | | |
/// | `Cancelled` | `Asking` | `Closed`* | `Open`* | | | |
/// | `Open` | `Asking` | | `Open`* | `Closed` | `Closed` | `Closed`, with [`Output::Conflict`] |
///
/// An empty cell is no change. The transitions with * have [`Output::CancelDeparture`] if this node
/// has the claim. If it has lost the claim in the meantime, they lead to `Closed` instead.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Gate {
    #[default]
    Closed,
    /// This node asks the others for their residents, and opens the slot after that.
    Asking,
    /// The slot was closed while this node was asking. It still waits for the answers, because the
    /// next holder needs the residents.
    Cancelled,
    Open,
}

/// Whether the nodes of the residents are known to be members.
///
/// The transitions of [`Gate`] with * lead to `Unchecked`, and `ResidentNodesChecked` to `Checked`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum ResidentNodes {
    #[default]
    Checked,
    /// The list of the residents arrived at this time.
    Unchecked(Instant),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Input {
    /// The registry has this claim for the slot.
    Claimed(Claim),
    /// The registry has no claim for the slot.
    Released,
    /// The host has started a slot that had no holder, so other nodes may have residents in it.
    Ask,
    /// All members have named their residents.
    Answered,
    /// The host has started the slot, and knows its residents.
    Open,
    /// The host has stopped the slot, or ends.
    Close,
    /// The node has stopped.
    Abandon,
    /// Each resident is on a member, or was forgotten.
    ResidentNodesChecked,
}

/// What must happen to the keys of the slot that are on this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Output {
    /// They need not leave any more, because the slot has come back to this node.
    CancelDeparture,
    /// They must end, because another node has claimed the slot while it was open here.
    Conflict,
}

impl Claim {
    /// Returns the claim of `holder`, as the node `me` sees it.
    pub(crate) fn new(holder: ItemHolder, me: Creation) -> Self {
        if holder.node == me {
            Self::Own
        } else if holder.is_draining || holder.is_arriving {
            Self::InTransit
        } else {
            Self::Other(holder.node)
        }
    }
}

impl SlotPhase {
    #[must_use]
    pub(crate) fn handle_input(&mut self, input: Input, now: Instant) -> Option<Output> {
        match input {
            Input::Claimed(claim) => {
                self.holder = Holder::Claimed(claim);
                if self.gate == Gate::Open && claim != Claim::Own {
                    self.gate = Gate::Closed;
                    return Some(Output::Conflict);
                }
            }
            Input::Released => match self.holder {
                Holder::Claimed(Claim::Own) => self.holder = Holder::None,
                Holder::Claimed(Claim::InTransit | Claim::Other(_)) => {
                    self.holder = Holder::Released(now);
                }
                Holder::None | Holder::Released(_) => {}
            },
            Input::Ask => self.gate = Gate::Asking,
            Input::Answered => match self.gate {
                Gate::Asking => return self.residents_known(Gate::Open, now),
                Gate::Cancelled => return self.residents_known(Gate::Closed, now),
                Gate::Closed | Gate::Open => {}
            },
            Input::Open => return self.residents_known(Gate::Open, now),
            Input::Close => match self.gate {
                Gate::Asking => self.gate = Gate::Cancelled,
                Gate::Open => self.gate = Gate::Closed,
                Gate::Closed | Gate::Cancelled => {}
            },
            Input::Abandon => match self.gate {
                Gate::Open => self.gate = Gate::Closed,
                Gate::Closed | Gate::Asking | Gate::Cancelled => {}
            },
            Input::ResidentNodesChecked => self.resident_nodes = ResidentNodes::Checked,
        }
        None
    }

    /// Returns `true` if this node takes the messages for the slot.
    #[inline]
    pub(crate) fn is_open(&self) -> bool {
        self.gate == Gate::Open
    }

    /// Returns `true` while this node waits for the others to name their residents.
    pub(crate) const fn is_asking(&self) -> bool {
        matches!(self.gate, Gate::Asking | Gate::Cancelled)
    }

    pub(crate) const fn holder(&self) -> Holder {
        self.holder
    }

    pub(crate) const fn is_claimed(&self) -> bool {
        matches!(self.holder, Holder::Claimed(_))
    }

    pub(crate) fn is_claimed_here(&self) -> bool {
        self.holder == Holder::Claimed(Claim::Own)
    }

    pub(crate) fn is_claimed_elsewhere(&self) -> bool {
        self.is_claimed() && !self.is_claimed_here()
    }

    /// Returns when the residents were listed, unless their nodes are known to be members.
    pub(crate) const fn unchecked_since(&self) -> Option<Instant> {
        match self.resident_nodes {
            ResidentNodes::Unchecked(since) => Some(since),
            ResidentNodes::Checked => None,
        }
    }

    /// Moves the gate to `next`, unless this node has lost its claim in the meantime.
    fn residents_known(&mut self, next: Gate, now: Instant) -> Option<Output> {
        self.resident_nodes = ResidentNodes::Unchecked(now);
        if self.is_claimed_here() {
            self.gate = next;
            Some(Output::CancelDeparture)
        } else {
            self.gate = Gate::Closed;
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::Gate::{Asking, Cancelled, Closed, Open};
    use super::*;

    const ME: Creation = Creation::from_bits(1);
    const PEER: Creation = Creation::from_bits(2);

    const INPUTS: [Input; 10] = [
        Input::Claimed(Claim::Own),
        Input::Claimed(Claim::InTransit),
        Input::Claimed(Claim::Other(PEER)),
        Input::Released,
        Input::Ask,
        Input::Answered,
        Input::Open,
        Input::Close,
        Input::Abandon,
        Input::ResidentNodesChecked,
    ];

    struct Transition {
        before: SlotPhase,
        input: Input,
        now: Instant,
        after: SlotPhase,
        output: Option<Output>,
    }

    /// Calls `check` with the transition for every pair of state and input.
    fn for_each_transition(check: impl Fn(&Transition)) {
        let earlier = crate::clock::now();
        let now = earlier + Duration::from_secs(1);
        let holders = [
            Holder::None,
            Holder::Released(earlier),
            Holder::Claimed(Claim::Own),
            Holder::Claimed(Claim::InTransit),
            Holder::Claimed(Claim::Other(PEER)),
        ];
        for holder in holders {
            for gate in [Closed, Asking, Cancelled, Open] {
                for resident_nodes in [ResidentNodes::Checked, ResidentNodes::Unchecked(earlier)] {
                    for input in INPUTS {
                        let before = SlotPhase {
                            holder,
                            gate,
                            resident_nodes,
                        };
                        let mut after = before;
                        let output = after.handle_input(input, now);
                        check(&Transition {
                            before,
                            input,
                            now,
                            after,
                            output,
                        });
                    }
                }
            }
        }
    }

    impl Transition {
        /// Returns `true` for the transitions with * in the table of `Gate`.
        fn brings_residents(&self) -> bool {
            matches!(
                (self.before.gate, self.input),
                (_, Input::Open) | (Asking | Cancelled, Input::Answered)
            )
        }

        fn is_conflict(&self) -> bool {
            matches!(
                (self.before.gate, self.input),
                (Open, Input::Claimed(Claim::InTransit | Claim::Other(_)))
            )
        }

        #[track_caller]
        fn assert_eq<T: PartialEq + std::fmt::Debug>(&self, found: &T, expected: &T) {
            assert_eq!(found, expected, "{:?} in {:?}", self.input, self.before);
        }
    }

    #[test]
    fn the_holder_follows_its_table() {
        for_each_transition(|step| {
            let expected = match (step.before.holder, step.input) {
                (_, Input::Claimed(claim)) => Holder::Claimed(claim),
                (Holder::Claimed(Claim::Own), Input::Released) => Holder::None,
                (Holder::Claimed(_), Input::Released) => Holder::Released(step.now),
                (unchanged, _) => unchanged,
            };
            step.assert_eq(&step.after.holder, &expected);
        });
    }

    #[test]
    fn the_gate_follows_its_table() {
        for_each_transition(|step| {
            let expected = match (step.before.gate, step.input) {
                _ if step.is_conflict() => Closed,
                _ if step.brings_residents() && !step.before.is_claimed_here() => Closed,
                (_, Input::Ask) => Asking,
                (_, Input::Open) | (Asking, Input::Answered) => Open,
                (Asking, Input::Close) => Cancelled,
                (Cancelled, Input::Answered) | (Open, Input::Close | Input::Abandon) => Closed,
                (unchanged, _) => unchanged,
            };
            step.assert_eq(&step.after.gate, &expected);
        });
    }

    #[test]
    fn the_nodes_of_new_residents_are_unchecked_until_they_are_checked() {
        for_each_transition(|step| {
            let expected = if step.brings_residents() {
                Some(step.now)
            } else if step.input == Input::ResidentNodesChecked {
                None
            } else {
                step.before.unchecked_since()
            };
            step.assert_eq(&step.after.unchecked_since(), &expected);
        });
    }

    #[test]
    fn only_a_conflict_or_a_slot_that_comes_back_has_an_output() {
        for_each_transition(|step| {
            let expected = if step.is_conflict() {
                Some(Output::Conflict)
            } else if step.brings_residents() && step.before.is_claimed_here() {
                Some(Output::CancelDeparture)
            } else {
                None
            };
            step.assert_eq(&step.output, &expected);
        });
    }

    #[test]
    fn a_slot_is_never_open_while_another_node_has_its_claim() {
        let is_wrong = |phase: SlotPhase| phase.is_open() && phase.is_claimed_elsewhere();
        for_each_transition(|step| {
            if !is_wrong(step.before) {
                step.assert_eq(&is_wrong(step.after), &false);
            }
        });
    }

    #[test]
    fn only_the_claim_of_another_node_is_in_transit() {
        let claim = |node, is_draining| Claim::new(ItemHolder::new(node, is_draining), ME);
        assert_eq!(claim(ME, true), Claim::Own);
        assert_eq!(claim(PEER, false), Claim::Other(PEER));
        assert_eq!(claim(PEER, true), Claim::InTransit);

        let mut arriving = ItemHolder::new(PEER, false);
        arriving.is_arriving = true;
        assert_eq!(Claim::new(arriving, ME), Claim::InTransit);
    }
}
