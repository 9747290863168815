//! Pure: `ReplyHandleOwner` tracks which node has the reply handle of a call.
//!
//! A handle can be sent from node to node. Each node that passes it on reports this to the node of
//! the caller. Reports from different nodes can arrive in any order. A report from a node that is
//! not known to have had the handle is therefore kept, until another report says that the handle
//! was passed there. A node that never had the handle can't answer the call.
//!
//! A node confirms that a handle has arrived by reporting a move to itself. Until then, the call
//! also depends on the node that has sent the handle. If that node leaves the cluster first, the
//! handle is *adrift*: it may still arrive, or it may have been lost.
//!
//! A node that forwards a handle is not responsible for the call, because the call would then fail
//! with that node, although the next one could still answer. A handle that is adrift does not fail
//! its call at once, because a goodbye can overtake a confirmation in any deployment.

use super::CallError;
use crate::codec::Payload;
use crate::id::Creation;

/// The maximum number of early reports kept for a call. A report is early if its node is not yet
/// known to have had the handle. Even a handle that moves quickly causes only a few.
const EARLY_MAX: usize = 32;

/// A report from a node about the reply handle of a call.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// The node forwarded the handle to the given node.
    Moved(Creation),
    /// The node answered the call.
    Answered(Answer),
}

/// The answer to a call.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    Reply(Payload),
    Failed(CallError),
}

/// Tracks which node has the reply handle of a call, and which nodes had it before.
#[derive(Debug)]
pub(crate) struct ReplyHandleOwner {
    /// The node of the caller, which had the handle first.
    origin: Creation,
    holder: Creation,
    /// The node that forwarded the handle to `holder`. Cleared when `holder` confirms that the
    /// handle has arrived.
    sender: Option<Creation>,
    /// Whether `sender` has left the cluster.
    is_adrift: bool,
    former: Vec<Creation>,
    early: Vec<(Creation, Step)>,
}

impl ReplyHandleOwner {
    /// Begins to track a handle that is sent from `origin`, the node of the caller, to `holder`.
    pub(crate) const fn new(origin: Creation, holder: Creation) -> Self {
        Self {
            origin,
            holder,
            sender: None,
            is_adrift: false,
            former: Vec::new(),
            early: Vec::new(),
        }
    }

    /// Handles a report from the node `from`. Returns the answer to the call as soon as there is a
    /// valid one.
    #[inline]
    pub(crate) fn take(&mut self, from: Creation, step: Step) -> Option<Answer> {
        match step {
            Step::Answered(answer) if from == self.holder => Some(answer),
            step => self.take_in_order(from, step),
        }
    }

    #[cold]
    fn take_in_order(&mut self, from: Creation, step: Step) -> Option<Answer> {
        // A former holder may report a lost session that no longer matters. Don't keep such a
        // report, because it would fail the call if the handle later returned to that node.
        let is_obsolete = matches!(step, Step::Answered(_))
            && self.former.contains(&from)
            && self.early.iter().all(|(node, _)| *node != from);
        if self.early.len() < EARLY_MAX && !is_obsolete || self.counts(from, &step) {
            self.early.push((from, step));
        }
        loop {
            let next = self
                .early
                .iter()
                .position(|(from, step)| self.counts(*from, step))?;
            let (_from, step) = self.early.remove(next);
            match step {
                Step::Moved(to) => self.pass_on(to),
                Step::Answered(answer) => return Some(answer),
            }
        }
    }

    /// Changes the holder from `planned` to `to`. Returns `false` if `planned` does not have the
    /// handle.
    pub(crate) fn redirect(&mut self, planned: Creation, to: Creation) -> bool {
        let has_handle = self.holder == planned;
        if has_handle {
            self.holder = to;
        }
        has_handle
    }

    /// Records that `node` has left the cluster. Returns `true` if the handle is adrift from now on.
    pub(crate) fn left(&mut self, node: Creation) -> bool {
        if self.sender() != Some(node) {
            return false;
        }
        self.is_adrift = true;
        true
    }

    /// Returns the node that has sent the handle, unless it has left or the handle has arrived.
    pub(crate) const fn sender(&self) -> Option<Creation> {
        if self.is_adrift { None } else { self.sender }
    }

    /// Returns `true` if `node` has sent the handle and left, and the handle has not arrived yet.
    pub(crate) fn is_adrift_from(&self, node: Creation) -> bool {
        self.is_adrift && self.sender == Some(node)
    }

    /// Returns the node that has the handle.
    pub(crate) const fn holder(&self) -> Creation {
        self.holder
    }

    /// Whether the handle may be gone if `node` is lost.
    pub(crate) fn depends_on(&self, node: Creation) -> bool {
        node == self.holder || Some(node) == self.sender()
    }

    /// Returns the nodes that have reported that they passed the handle on.
    pub(crate) fn forwarders(&self) -> impl Iterator<Item = Creation> {
        let early = self.early.iter().map(|(from, _)| *from);
        self.former.iter().copied().chain(early)
    }

    fn pass_on(&mut self, to: Creation) {
        self.is_adrift = false;
        self.sender = if self.holder == to {
            None
        } else {
            Some(self.holder)
        };
        if self.sender.is_some() && !self.former.contains(&self.holder) {
            self.former.push(self.holder);
        }
        self.holder = to;
    }

    /// Whether a report is valid. Only the holder can pass the handle on. Answers from former
    /// holders are valid too, because a former holder must be able to fail the call if the handle
    /// is lost in transit.
    fn counts(&self, from: Creation, step: &Step) -> bool {
        match step {
            Step::Moved(_) => from == self.holder,
            // A lost session only fails the call if the reporting node is the caller's node, has
            // the handle, or has sent it without a confirmation yet.
            Step::Answered(Answer::Failed(CallError::NoConnection { .. })) => {
                from == self.origin || self.depends_on(from)
            }
            Step::Answered(_) => {
                from == self.origin || from == self.holder || self.former.contains(&from)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(number: u64) -> Creation {
        Creation::from_bits(number)
    }

    fn moved(to: u64) -> Step {
        Step::Moved(node(to))
    }

    fn reply() -> Step {
        Step::Answered(Answer::Reply(Payload::copy_from_slice(b"yes")))
    }

    fn is_answered(steps: impl IntoIterator<Item = (u64, Step)>) -> bool {
        let mut handle_owner = ReplyHandleOwner::new(node(1), node(2));
        let mut steps = steps.into_iter();
        steps.any(|(from, step)| handle_owner.take(node(from), step).is_some())
    }

    #[test]
    fn the_current_holder_earlier_ones_and_the_caller_s_node_may_answer() {
        assert!(is_answered([(2, reply())]));
        assert!(is_answered([(1, reply())]));
        assert!(is_answered([(2, moved(3)), (3, reply())]));
        assert!(is_answered([(2, moved(3)), (2, reply())]));
    }

    #[test]
    fn a_node_without_the_handle_can_neither_answer_nor_move_it() {
        assert!(!is_answered([(3, reply())]));
        assert!(!is_answered([(3, moved(3)), (3, reply())]));
        let mut handle_owner = ReplyHandleOwner::new(node(1), node(2));
        assert_eq!(handle_owner.take(node(3), moved(3)), None);
        assert_eq!(handle_owner.holder(), node(2));
    }

    #[test]
    fn an_early_report_counts_once_its_node_is_known_to_have_had_the_handle() {
        assert!(is_answered([(3, reply()), (2, moved(3))]));
        assert!(is_answered([(4, reply()), (3, moved(4)), (2, moved(3))]));
        let mut handle_owner = ReplyHandleOwner::new(node(1), node(2));
        let way = [(2, moved(3)), (2, moved(4)), (3, moved(2))];
        for (from, step) in way {
            assert_eq!(handle_owner.take(node(from), step), None);
        }
        assert_eq!(handle_owner.holder(), node(4));
    }

    #[test]
    fn a_lost_session_only_fails_the_call_until_the_handle_has_arrived() {
        let lost = || Step::Answered(Answer::Failed(CallError::NoConnection { sent: true }));
        assert!(is_answered([(2, moved(3)), (2, lost())]));
        assert!(!is_answered([(2, moved(3)), (3, moved(3)), (2, lost())]));
        assert!(!is_answered([(3, moved(3)), (2, moved(3)), (2, lost())]));
        assert!(!is_answered([(2, moved(3)), (3, moved(4)), (2, lost())]));
        assert!(!is_answered([
            (2, moved(3)),
            (3, moved(3)),
            (2, lost()),
            (3, moved(2))
        ]));
    }

    #[test]
    fn a_handle_is_adrift_from_when_its_sender_leaves_until_it_arrives() {
        let mut handle_owner = ReplyHandleOwner::new(node(1), node(2));
        assert_eq!(handle_owner.take(node(2), moved(3)), None);
        assert!(!handle_owner.left(node(3)));
        assert!(handle_owner.left(node(2)));
        assert!(!handle_owner.left(node(2)));
        assert!(handle_owner.is_adrift_from(node(2)) && !handle_owner.depends_on(node(2)));

        assert_eq!(handle_owner.take(node(3), moved(4)), None);
        assert!(!handle_owner.is_adrift_from(node(2)) && handle_owner.depends_on(node(3)));
    }

    #[test]
    fn early_reports_are_limited_and_do_not_keep_the_holder_from_answering() {
        let mut handle_owner = ReplyHandleOwner::new(node(1), node(2));
        for stranger in 10..100 {
            assert_eq!(handle_owner.take(node(stranger), reply()), None);
        }
        assert_eq!(handle_owner.early.len(), EARLY_MAX);
        assert!(handle_owner.take(node(2), reply()).is_some());
    }
}
