//! Pure: the rank of this node, which decides which claims survive a network partition or a pause.

use std::time::{Duration, Instant};

use noex_core::sorted::SortedMap;
use noex_core::{Creation, NodeId, Peer};

use super::counting::Counting;

/// The highest rank. A node has it while it can reach a majority of the cluster.
pub(crate) const RANK_MAX: u32 = u32::MAX;

/// How long the rank stays low after a lost node returns or after a pause. During this time, the
/// other nodes may still be comparing their claims with those of this node.
const RECOVERY: Duration = Duration::from_secs(3);

/// The minimum time for which a node that stays down counts as lost. Older records are removed
/// whenever any node comes up. A node that returns after a longer partition is recognised before
/// its record is removed, so the rank still stays low for [`RECOVERY`].
const LOST_TIMEOUT: Duration = Duration::from_hours(1);

/// The rank of this node. In a name conflict, the claim from the node with the higher rank wins.
///
/// The rank is [`RANK_MAX`] while the node sees more nodes than it has lost. On the smaller side of
/// a network partition, it is the number of nodes on that side. After a long pause, it is 0. The
/// rank drops before other nodes see this node again, and rises only after they have had time to
/// compare their claims. These numbers only include the nodes that [count](Counting).
#[derive(Debug)]
pub(crate) struct Rank {
    rank: u32,
    own: Counting,
    up: SortedMap<Creation, Counting>,
    /// The nodes that went down without leaving the cluster. A node is removed from this map when
    /// it comes back or restarts.
    lost: SortedMap<Creation, Lost>,
    /// Kept up to date, because the rank is updated for each input of the registry.
    sizes: Sizes,
    /// Whether this node is running without having found its cluster. The cluster may be running
    /// elsewhere, so this node does not get the highest rank.
    is_alone: bool,
    /// Whether this node has no seeds. It then begins a cluster, and is not cut off from one.
    is_first: bool,
    /// How many nodes were lost since a node last came up.
    newly_lost: usize,
    /// When a lost node last came back, or this node was last paused.
    disturbed: Option<Instant>,
    /// When this node first met others again after it was apart, until the replica reports that.
    pub(in crate::proto) rejoined: Option<Instant>,
}

#[derive(Debug)]
struct Lost {
    id: NodeId,
    since: Instant,
    counting: Counting,
}

/// The size of the side of this node, and that of the rest of the cluster.
#[derive(Debug, Clone, Copy)]
struct Sizes {
    seen: usize,
    lost: usize,
}

impl Rank {
    pub(crate) const fn new() -> Self {
        Self {
            rank: RANK_MAX,
            own: Counting::Unaware,
            up: SortedMap::new(),
            lost: SortedMap::new(),
            sizes: Sizes { seen: 1, lost: 0 },
            is_alone: false,
            is_first: false,
            newly_lost: 0,
            disturbed: None,
            rejoined: None,
        }
    }

    pub(crate) const fn set_first(&mut self) {
        self.is_first = true;
    }

    /// Records that this node has stopped waiting for its cluster. If it has looked for one and
    /// found no other node, it is marked as running alone.
    pub(crate) fn started(&mut self) {
        self.is_alone = !self.is_first && self.up.is_empty();
        self.sizes = self.count();
    }

    pub(crate) fn node_up(&mut self, peer: &Peer, now: Instant) {
        // The nodes that the smaller side of a partition has lost may all have been replaced.
        let has_new_loss = std::mem::take(&mut self.newly_lost) > 0;
        let was_cut_off = self.is_alone || (has_new_loss && self.up.len() < self.lost.len());
        if was_cut_off || self.lost.contains_key(&peer.creation) {
            self.rejoined.get_or_insert(now);
        }

        // The entries of a node that returns arrive only after this event.
        let known = self.lost.get(&peer.creation).map(|lost| lost.counting);
        self.up
            .entry(peer.creation)
            .or_insert_with(|| known.unwrap_or_default());
        if std::mem::take(&mut self.is_alone) || self.lost.contains_key(&peer.creation) {
            self.disturbed = Some(now);
        }
        let is_recent = |since: Instant| now.saturating_duration_since(since) < LOST_TIMEOUT;
        self.lost
            .retain(|_, lost| lost.id != peer.id && is_recent(lost.since));
        self.sizes = self.count();
    }

    /// Records what another node that is up has announced.
    pub(crate) fn set_counting(&mut self, node: Creation, counting: Counting) {
        if let Some(known) = self.up.get_mut(&node) {
            *known = counting;
            self.sizes = self.count();
        }
    }

    pub(crate) fn set_own_counting(&mut self, counting: Counting) {
        self.own = counting;
        self.sizes = self.count();
    }

    /// Records that a node is down. `has_left` is `true` if it was stopped gracefully.
    pub(crate) fn node_down(&mut self, peer: &Peer, has_left: bool, now: Instant) {
        let counting = self.up.remove(&peer.creation).unwrap_or_default();
        if !has_left {
            self.newly_lost += 1;
            let lost = Lost {
                id: peer.id.clone(),
                since: now,
                counting,
            };
            self.lost.insert(peer.creation, lost);
        }
        self.sizes = self.count();
    }

    /// Records that this node was paused for so long that other nodes may have replaced its
    /// processes.
    pub(crate) fn paused(&mut self, now: Instant) {
        if !self.up.is_empty() {
            self.rank = 0;
            self.rejoined.get_or_insert(now);
            self.disturbed = Some(now);
        }
    }

    /// Records that another node has timed out while this node was running and up to date. If this
    /// node is on the larger side of the partition, raises its rank, so that its claims win when
    /// the other node returns. This applies even while this node is still recovering from a pause.
    pub(crate) fn other_timed_out(&mut self) {
        let Sizes { seen, lost } = self.sizes;
        if seen > lost {
            self.rank = self.rank.max(u32::try_from(seen).unwrap_or(RANK_MAX));
        }
    }

    /// Delays the recovery of a lowered rank while this node waits for the claims of other nodes.
    pub(crate) fn delay_recovery(&mut self, now: Instant) {
        self.disturbed = self.disturbed.map(|_| now);
    }

    /// Calculates the current rank, and returns it.
    pub(crate) fn update(&mut self, now: Instant) -> u32 {
        let Sizes { seen, lost } = self.sizes;
        let is_calm = |since: Instant| now.saturating_duration_since(since) >= RECOVERY;
        if seen <= lost {
            self.rank = self.rank.min(u32::try_from(seen).unwrap_or(RANK_MAX));
        } else if self.disturbed.is_none_or(is_calm) {
            self.rank = RANK_MAX;
            self.disturbed = None;
        }
        self.rank
    }

    pub(in crate::proto) fn has_lost_nodes(&self) -> bool {
        !self.lost.is_empty()
    }

    pub(in crate::proto) const fn own_counting(&self) -> Counting {
        self.own
    }

    /// If no node of the cluster counts, all do.
    fn count(&self) -> Sizes {
        let size = |side: &[Counting]| Counting::counted(side.iter().map(|node| ((), *node))).len();
        let seen = Vec::from_iter(self.up.values().copied().chain([self.own]));
        let lost = Vec::from_iter(self.lost.values().map(|lost| lost.counting));
        let counted = Sizes {
            seen: size(&seen),
            // The cluster that this node has not found has at least one node.
            lost: size(&lost) + usize::from(self.is_alone),
        };
        if counted.seen + counted.lost > 0 {
            return counted;
        }
        Sizes {
            seen: seen.len(),
            lost: lost.len(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(number: u64) -> Peer {
        let id = NodeId::new(&format!("n{number}"), "localhost", 1).unwrap();
        Peer::new(id, Creation::from_bits(number))
    }

    /// Returns the rank of a node that sees the nodes 1 to `others`.
    fn rank(others: u64) -> (Rank, Instant) {
        let now = tokio::time::Instant::now().into_std();
        let mut rank = Rank::new();
        for number in 1..=others {
            rank.node_up(&peer(number), now);
        }
        (rank, now)
    }

    /// Returns the rank of the first node of `own` after it has lost the nodes of `other`. A node
    /// is `+` if it counts, `-` if it does not, and `?` if it is unaware.
    fn rank_in_split(own: &str, other: &str) -> u32 {
        let nodes = Vec::from_iter(own.chars().chain(other.chars()).map(|node| match node {
            '+' => Counting::Counted,
            '-' => Counting::Uncounted,
            _ => Counting::Unaware,
        }));
        let (mut rank, now) = rank(nodes.len() as u64 - 1);
        rank.set_own_counting(nodes[0]);
        for (index, counting) in nodes.iter().enumerate().skip(1) {
            // Here, an unaware node also misses what the others announce.
            if nodes[0] != Counting::Unaware {
                rank.set_counting(peer(index as u64).creation, *counting);
            }
        }
        for index in own.len()..nodes.len() {
            rank.node_down(&peer(index as u64), false, now);
            rank.update(now);
        }
        rank.update(now)
    }

    #[test]
    fn each_node_of_the_side_with_more_counted_nodes_has_the_higher_rank() {
        for (winner, loser) in [
            ("++", "---"),
            ("+", "--"),
            ("++", "+---"),
            ("--", "-"),
            ("??", "---"),
            ("?+", "+--"),
            ("?--", "++"),
            ("?--", "??"),
        ] {
            let ranks = |own: &str, other: &str| {
                let from = |first| format!("{}{}", &own[first..], &own[..first]);
                Vec::from_iter((0..own.len()).map(|first| rank_in_split(&from(first), other)))
            };
            let higher = ranks(winner, loser);
            let lower = ranks(loser, winner);
            assert!(
                higher.iter().min() > lower.iter().max(),
                "{winner} has {higher:?}, {loser} has {lower:?}"
            );
        }
    }

    #[test]
    fn uncounted_nodes_do_not_break_a_tie() {
        assert_eq!(rank_in_split("+--", "+"), rank_in_split("+", "+--"));
    }

    #[test]
    fn an_uncounted_node_that_starts_alone_has_the_lowest_rank() {
        let (mut rank, now) = rank(0);
        rank.set_own_counting(Counting::Uncounted);
        rank.started();
        assert_eq!(rank.update(now), 0);
    }

    #[test]
    fn a_clean_deployment_after_a_replaced_crash_is_no_rejoin() {
        let (mut rank, now) = rank(1);
        rank.node_down(&peer(1), false, now);
        rank.node_up(&peer(2), now);
        assert_eq!(rank.rejoined.take(), Some(now));
        rank.node_down(&peer(2), true, now);
        rank.node_up(&peer(3), now);
        assert_eq!(rank.rejoined, None);
    }

    #[test]
    fn the_smaller_side_of_a_partition_has_its_size_as_rank_until_the_cluster_is_whole() {
        let (mut rank, now) = rank(4);
        for lost in [1, 2] {
            rank.node_down(&peer(lost), false, now);
            assert_eq!(rank.update(now), RANK_MAX);
        }
        rank.node_down(&peer(3), false, now);
        assert_eq!(rank.update(now), 2);
        rank.node_up(&peer(1), now);
        rank.node_up(&peer(2), now);
        rank.node_up(&peer(3), now);
        assert_eq!(rank.update(now), 2);
        assert_eq!(rank.update(now + RECOVERY), RANK_MAX);
    }

    #[test]
    fn nodes_that_leave_or_are_restarted_are_not_lost() {
        let (mut rank, now) = rank(2);
        rank.node_down(&peer(1), true, now);
        rank.node_down(&peer(2), false, now);
        assert_eq!(rank.update(now), 1);
        let restarted = Peer::new(peer(2).id, Creation::from_bits(9));
        rank.node_up(&restarted, now);
        assert_eq!(rank.update(now), RANK_MAX);
    }

    #[test]
    fn lost_nodes_that_were_replaced_by_others_are_forgotten() {
        let (mut rank, now) = rank(2);
        rank.node_down(&peer(1), false, now);
        rank.node_down(&peer(2), false, now);
        rank.node_up(&peer(3), now);
        assert_eq!(rank.update(now), 2);
        let later = now + LOST_TIMEOUT;
        rank.node_up(&peer(4), later);
        assert_eq!(rank.update(later), RANK_MAX);
        assert!(rank.lost.is_empty());
    }

    #[test]
    fn a_node_that_starts_alone_has_a_low_rank_until_it_has_joined_its_cluster() {
        let (mut rank, now) = rank(0);
        rank.started();
        assert_eq!(rank.update(now), 1);
        rank.node_up(&peer(1), now);
        assert_eq!(rank.update(now), 1);
        assert_eq!(rank.update(now + RECOVERY), RANK_MAX);
    }

    #[test]
    fn of_two_nodes_that_were_paused_in_turn_the_first_has_the_higher_rank() {
        let (mut first, now) = rank(2);
        first.paused(now);
        first.node_down(&peer(1), false, now);
        first.other_timed_out();
        first.node_up(&peer(1), now);
        assert_eq!(first.update(now), 2);
        first.paused(now);
        assert_eq!(first.update(now), 0);
    }

    #[test]
    fn a_node_that_was_paused_has_a_higher_rank_than_one_that_is_cut_off_afterwards() {
        let (mut paused, now) = rank(2);
        paused.paused(now);
        paused.node_down(&peer(1), false, now);
        paused.other_timed_out();
        let (mut cut_off, now) = rank(2);
        for other in [1, 2] {
            cut_off.node_down(&peer(other), false, now);
            cut_off.other_timed_out();
        }
        assert!(paused.update(now) > cut_off.update(now));
    }

    #[test]
    fn a_paused_node_that_loses_half_of_the_cluster_keeps_the_lowest_rank() {
        let (mut rank, now) = rank(1);
        rank.paused(now);
        rank.node_down(&peer(1), false, now);
        rank.other_timed_out();
        assert_eq!(rank.update(now), 0);
    }

    #[test]
    fn a_pause_lowers_the_rank_to_zero_unless_the_node_is_alone() {
        let (mut alone, now) = rank(0);
        alone.paused(now);
        assert_eq!(alone.update(now), RANK_MAX);
        let (mut rank, now) = rank(1);
        rank.paused(now);
        assert_eq!(rank.update(now), 0);
        assert_eq!(rank.update(now + RECOVERY), RANK_MAX);
    }
}
