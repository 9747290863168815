//! Pure: `HostHistory`, what a running node has seen at the hosts of its address.
//!
//! Timelines alone can't tell which server was promoted later. `docs/design/which-store.md`
//! explains the rules.
//!
//! A promoted standby takes the first timeline for which it sees no history file. If B is promoted,
//! and dies before C has followed it, C gets the same timeline as B, or a lower one.
//!
//! So a running node also remembers two facts about each host, until that host leads to its primary
//! again:
//!
//! - If the node has left the host, which still has the same timeline and the node's lease there,
//!   but lacks its last renewal, the host is a former primary. A proxy or a shared disk would have
//!   the last renewal, and a rebuilt standby a new timeline or no such lease.
//! - If the host was in recovery, and now accepts writes, it was promoted later, even if its
//!   timeline is lower.
//!
//! A node that starts after the failovers has only the timelines.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use noex_durable::backend::{Beat, LeaseId};

use super::lease_activity::Beats;
use super::lineage::{Lineage, Server};

#[derive(Debug)]
pub(super) struct HostHistory {
    primary: Server,
    last_renewal: Option<Beat>,
    /// The lineages of the servers that were the primary.
    used: Vec<Lineage>,
    /// The IDs of the servers that other nodes have used while this node has used its primary.
    rivals: BTreeSet<i64>,
    hosts: Vec<Host>,
}

/// What the node has seen at a host since the host has last led to its primary.
#[derive(Debug, Clone, Copy, Default)]
struct Host {
    departure: Option<Departure>,
    /// Whether the host has been in recovery since the node's last failover. An older sighting
    /// would not show whether its promotion came before or after that of the node's primary.
    was_standby: bool,
    /// The ID of a server at this host that is known to be a former primary.
    former: Option<i64>,
}

/// What a host had when the node moved on to a server at another host.
#[derive(Debug, Clone, Copy)]
struct Departure {
    lineage: Lineage,
    lease: LeaseId,
}

impl HostHistory {
    pub(super) fn new(hosts: usize, primary: Server) -> Self {
        Self {
            primary,
            last_renewal: None,
            used: Vec::from_iter(primary.lineage),
            rivals: BTreeSet::new(),
            hosts: vec![Host::default(); hosts],
        }
    }

    /// Records that the node uses `server`. Call this before `handle_renewal`.
    pub(super) fn handle_primary(&mut self, mut server: Server) {
        let last = self.primary;
        if server.id == last.id {
            server.lineage = server.lineage.or(last.lineage);
        } else if !self.is_primary(&server) {
            self.handle_failover();
        }

        self.primary = server;
        self.hosts[server.host] = Host::default();
        self.rivals.remove(&server.id);
        if let Some(lineage) = server.lineage
            && !self.used.contains(&lineage)
        {
            self.used.push(lineage);
        }
    }

    pub(super) const fn handle_renewal(&mut self, renewal: Beat) {
        self.last_renewal = Some(renewal);
    }

    /// Records that `host` is another address of the primary, as a proxy is.
    pub(super) fn handle_alias(&mut self, host: usize) {
        self.hosts[host] = Host::default();
    }

    /// Records that the server at `host` is in recovery.
    pub(super) fn handle_standby(&mut self, host: usize) {
        if self.would_learn_from_standby(host) {
            self.hosts[host].was_standby = true;
        }
    }

    /// Records that other nodes use `server` beside the primary, as in a restore drill.
    pub(super) fn handle_rival(&mut self, server: &Server) {
        self.rivals.insert(server.id);
    }

    /// Takes the `leases` of a server that [`is_as_left`](Self::is_as_left).
    ///
    /// A former primary still has the lease that the node had there. If that lease is gone too, other
    /// nodes may just have removed this node's expired leases from the current data.
    pub(super) fn handle_leases(&mut self, server: &Server, leases: &Beats) {
        if self.is_as_left(server)
            && let Some(departure) = self.hosts[server.host].departure
            && let Some(last) = self.last_renewal
        {
            let beat = leases.get(&last.lease.cast_signed());
            let has_last_renewal = beat.is_some_and(|beat| *beat >= last.beat.cast_signed());
            if !has_last_renewal && leases.contains_key(&departure.lease.cast_signed()) {
                self.hosts[server.host].former = Some(server.id);
            }
        }
    }

    /// Decides whether the node may renew its lease on `server`, and remembers a refusal.
    ///
    /// An earlier timeline that the node never used can appear at its own host if a backup is
    /// restored there. The node follows that, as it follows any other restore.
    pub(super) fn admit(&mut self, server: &Server) -> bool {
        let is_former = if server.host == self.primary.host {
            let was_used = server.lineage.is_some_and(|own| self.used.contains(&own));
            self.is_former(server) || was_used && server.precedes(&self.primary)
        } else {
            self.promotion_of(server) == Some(Ordering::Less)
        };
        if is_former {
            self.hosts[server.host].former = Some(server.id);
        }
        !is_former
    }

    pub(super) const fn last_renewal(&self) -> Option<Beat> {
        self.last_renewal
    }

    /// Returns `true` if `server` is already known to be a former primary.
    pub(super) fn is_former(&self, server: &Server) -> bool {
        server.id != self.primary.id && self.hosts[server.host].former == Some(server.id)
    }

    pub(super) fn is_rival(&self, server: &Server) -> bool {
        self.rivals.contains(&server.id)
    }

    /// Returns `true` if `server` is the primary, which may have restarted.
    pub(super) fn is_primary(&self, server: &Server) -> bool {
        let primary = &self.primary;
        server.id == primary.id || server.host == primary.host && server.lineage == primary.lineage
    }

    /// Returns `true` if the node has left the host of `server`, which still has the same timeline.
    pub(super) fn is_as_left(&self, server: &Server) -> bool {
        let departure = self.hosts[server.host].departure;
        server.id != self.primary.id
            && departure.is_some_and(|departure| Some(departure.lineage) == server.lineage)
    }

    /// Returns `true` if it would be news that `host` is a standby. At the node's own host it means
    /// nothing, because one name can have the addresses of several servers.
    pub(super) fn would_learn_from_standby(&self, host: usize) -> bool {
        host != self.primary.host && !self.hosts[host].was_standby
    }

    /// Returns `true` if `server` seems to have replaced the primary, and is not that of a drill.
    pub(super) fn is_successor(&self, server: &Server) -> bool {
        self.promotion_of(server) == Some(Ordering::Greater) && !self.is_rival(server)
    }

    /// Like [`Server::precedes`], but corrected by what the node has seen.
    pub(super) fn precedes(&self, one: &Server, other: &Server) -> bool {
        match (self.promotion_of(one), self.promotion_of(other)) {
            (Some(ours), Some(theirs)) if ours != theirs => ours < theirs,
            (Some(_), Some(_)) => one.precedes(other),
            (None, _) | (_, None) => false,
        }
    }

    fn handle_failover(&mut self) {
        for host in &mut self.hosts {
            host.was_standby = false;
        }
        if let Some(lineage) = self.primary.lineage
            && let Some(Beat { lease, .. }) = self.last_renewal
        {
            self.hosts[self.primary.host].departure = Some(Departure { lineage, lease });
        }
    }

    /// Compares the time at which `server` became a primary with that of the node's primary.
    fn promotion_of(&self, server: &Server) -> Option<Ordering> {
        if self.is_primary(server) {
            return Some(Ordering::Equal);
        }
        if self.is_former(server) {
            return Some(Ordering::Less);
        }

        let is_as_left = self.is_as_left(server);
        let was_standby = self.hosts[server.host].was_standby;
        match server.compare_timelines(&self.primary)? {
            // A standby can also be restarted as a primary, which begins no timeline.
            Ordering::Less if is_as_left || !was_standby => Some(Ordering::Less),
            Ordering::Greater if !is_as_left => Some(Ordering::Greater),
            Ordering::Less | Ordering::Equal | Ordering::Greater if was_standby => {
                Some(Ordering::Greater)
            }
            Ordering::Less | Ordering::Equal | Ordering::Greater => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: usize = 0;
    const B: usize = 1;
    const C: usize = 2;

    /// Each `run` of a server has its own start time.
    const fn server(host: usize, timeline: i64, run: i64) -> Server {
        Server {
            host,
            id: run,
            lineage: Some(Lineage {
                system: 7,
                timeline,
            }),
        }
    }

    fn renew(history: &mut HostHistory, server: Server, lease: u64, beat: u64) {
        history.handle_primary(server);
        let lease = LeaseId::new(lease);
        history.handle_renewal(Beat { lease, beat });
    }

    /// The node has renewed the lease 1 for the tenth time.
    fn on(server: Server) -> HostHistory {
        let mut history = HostHistory::new(3, server);
        renew(&mut history, server, 1, 10);
        history
    }

    /// The node has gone from B to C, where it has the lease 2.
    fn after_leaving_b(timeline_of_b: i64) -> HostHistory {
        let mut history = on(server(B, timeline_of_b, 1));
        renew(&mut history, server(C, 2, 2), 2, 5);
        history
    }

    fn admits(history: &mut HostHistory, server: Server, leases: &[(i64, i64)]) -> bool {
        history.handle_leases(&server, &leases.iter().copied().collect());
        history.admit(&server)
    }

    #[test]
    fn a_restart_a_failover_and_another_system_are_followed() {
        let mut other_system = server(A, 1, 2);
        other_system.lineage.as_mut().unwrap().system = 8;
        for next in [
            server(B, 2, 2),
            server(A, 3, 2),
            server(C, 2, 2),
            other_system,
        ] {
            assert!(on(server(B, 2, 1)).admit(&next), "{next:?}");
        }
    }

    #[test]
    fn a_lower_timeline_at_another_host_is_only_followed_if_that_was_a_standby() {
        assert!(!on(server(B, 3, 1)).admit(&server(C, 2, 2)));

        let mut history = on(server(A, 1, 1));
        renew(&mut history, server(B, 2, 2), 1, 11);
        renew(&mut history, server(B, 3, 3), 1, 12);
        history.handle_standby(C);
        assert!(history.admit(&server(C, 2, 4)));
    }

    #[test]
    fn having_been_a_standby_before_the_node_used_it_does_not_help_a_host() {
        let mut history = on(server(A, 1, 1));
        history.handle_standby(B);
        renew(&mut history, server(B, 2, 2), 1, 11);
        renew(&mut history, server(B, 3, 3), 1, 12);
        renew(&mut history, server(C, 4, 4), 1, 13);
        assert!(!history.admit(&server(B, 2, 5)));
    }

    #[test]
    fn a_former_primary_that_was_a_standby_without_being_promoted_is_refused() {
        let mut history = after_leaving_b(1);
        history.handle_standby(B);
        assert!(!admits(&mut history, server(B, 1, 3), &[]));
    }

    #[test]
    fn a_standby_that_was_promoted_before_the_last_failover_is_refused() {
        let mut history = on(server(A, 1, 1));
        history.handle_standby(C);
        // C is promoted and dies, without the node having seen either.
        renew(&mut history, server(B, 3, 3), 1, 11);
        assert!(!history.is_successor(&server(C, 2, 4)));
        assert!(!history.admit(&server(C, 2, 4)));
    }

    #[test]
    fn a_lower_timeline_at_the_same_host_is_only_refused_if_the_node_has_used_it() {
        assert!(on(server(A, 2, 1)).admit(&server(A, 1, 2)));

        let mut history = on(server(A, 1, 1));
        renew(&mut history, server(A, 2, 2), 1, 11);
        history.handle_standby(A);
        assert!(!history.admit(&server(A, 1, 3)));
        assert!(history.is_former(&server(A, 1, 3)));
        assert!(history.admit(&server(A, 2, 4)));
    }

    #[test]
    fn a_host_that_is_as_the_node_left_it_is_refused_whatever_its_timeline() {
        for timeline in 1..=3 {
            let mut history = after_leaving_b(timeline);
            let b = server(B, timeline, 3);
            assert!(!admits(&mut history, b, &[(1, 10)]));
            // A node that has started there since has removed the expired lease.
            assert!(!admits(&mut history, b, &[(9, 1)]));
            assert!(history.precedes(&b, &server(C, 2, 4)));
            assert!(!history.is_successor(&b));
        }
    }

    #[test]
    fn a_host_that_lacks_the_last_renewal_of_the_same_lease_is_refused() {
        let mut history = on(server(B, 2, 1));
        renew(&mut history, server(C, 2, 2), 1, 20);
        assert!(!admits(&mut history, server(B, 2, 3), &[(1, 11)]));
    }

    #[test]
    fn a_shared_disk_is_followed_back_even_if_the_lease_has_expired() {
        let current: [&[(i64, i64)]; 4] = [&[(1, 10), (2, 5)], &[(2, 6)], &[(9, 1)], &[]];
        for leases in current {
            assert!(admits(&mut after_leaving_b(2), server(B, 2, 3), leases));
        }
    }

    #[test]
    fn a_proxy_is_followed_even_to_a_server_that_lacks_the_last_renewal() {
        let mut same_run = on(server(B, 2, 1));
        renew(&mut same_run, server(C, 2, 1), 1, 20);
        let mut restarted = after_leaving_b(2);
        restarted.handle_alias(B);
        for mut history in [same_run, restarted] {
            assert!(admits(&mut history, server(B, 2, 3), &[(1, 10)]));
        }
    }

    #[test]
    fn a_late_reading_of_the_primary_through_a_proxy_is_ignored() {
        assert!(admits(&mut after_leaving_b(2), server(B, 2, 2), &[(1, 10)]));
    }

    #[test]
    fn a_standby_that_was_rebuilt_between_two_checks_is_followed_although_it_lags() {
        assert!(admits(&mut after_leaving_b(2), server(B, 3, 3), &[(1, 10)]));
        // The rebuild has removed the history file, so the promotion reuses the timeline.
        assert!(admits(&mut after_leaving_b(3), server(B, 3, 3), &[(2, 4)]));
    }

    #[test]
    fn a_promoted_standby_is_a_successor_whatever_its_timeline_until_a_drill_uses_it() {
        for timeline in 2..=4 {
            let own = server(B, 3, 1);
            let promoted = server(C, timeline, 2);
            let mut history = on(own);
            history.handle_standby(C);
            assert!(history.is_successor(&promoted));
            assert!(history.precedes(&own, &promoted) && !history.precedes(&promoted, &own));

            history.handle_rival(&promoted);
            assert!(!history.is_successor(&promoted));
        }
    }

    #[test]
    fn a_host_that_the_node_has_left_is_only_a_successor_on_a_new_timeline() {
        let history = after_leaving_b(3);
        assert!(!history.is_successor(&server(B, 3, 3)));
        assert!(history.is_successor(&server(B, 4, 3)));
    }

    #[test]
    fn a_server_without_a_lineage_is_followed() {
        let unknown = Server {
            lineage: None,
            ..server(A, 1, 2)
        };
        assert!(on(server(B, 2, 1)).admit(&unknown));
        assert!(on(unknown).admit(&server(B, 1, 3)));
    }

    #[test]
    fn a_failed_reading_does_not_erase_the_lineage_of_a_server() {
        let mut history = on(server(B, 2, 1));
        history.handle_primary(Server {
            lineage: None,
            ..server(B, 2, 1)
        });
        assert!(!history.admit(&server(A, 1, 2)));
    }
}
