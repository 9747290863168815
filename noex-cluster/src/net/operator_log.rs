//! Log messages about the state of the cluster.

use std::net::TcpListener;

use noex_core::{EventKind, LocalNode, NodeDownReason, NodeId, Peer, report};

use super::rate_limiter::RateLimiter;
use crate::config::ValidConfig;
use crate::proto::membership::{Notice, Status};
use crate::proto::paths::PathFault;

/// Logs the notices of the membership machine. Those that can repeat are rate-limited.
#[derive(Debug, Default)]
pub(super) struct OperatorLog {
    duplicates: RateLimiter<NodeId>,
    wrong_keys: RateLimiter<NodeId>,
    /// Rate-limits the warnings about broken paths, for each node and cause.
    broken_paths: RateLimiter<(NodeId, &'static str)>,
    /// Rate-limits the warning about the member limit. It has one key for all nodes, because many
    /// of them can be over the limit at once.
    over_limit: RateLimiter<()>,
}

impl OperatorLog {
    /// Logs a notice, unless the same one was logged less than a minute ago.
    pub(super) fn log(&self, own: &LocalNode, notice: &Notice) {
        if self.is_due(notice) {
            log_notice(own, notice);
        }
    }

    /// Warns of a broken path, unless that was done less than a minute ago.
    pub(super) fn log_broken_path(&self, own: &LocalNode, node: &NodeId, fault: &PathFault) {
        let cause = fault.name();
        if self.broken_paths.is_due((node.clone(), cause)) {
            report!(
                warn, own, EventKind::NodeUnreachable, %node, %cause,
                "node is up but can't be reached, so calls to it fail: {fault}"
            );
        }
    }

    fn is_due(&self, notice: &Notice) -> bool {
        match notice {
            Notice::DuplicatePeer { peer } => self.duplicates.is_due(peer.id.clone()),
            Notice::KeyMismatch { peer } => self.wrong_keys.is_due(peer.id.clone()),
            Notice::MemberLimitReached { .. } => self.over_limit.is_due(()),
            // These notices need no rate limit: each is reported only once for the same cause, or
            // is logged at debug level.
            Notice::SeedNameMismatch { .. }
            | Notice::IdentityInUse { .. }
            | Notice::Paused
            | Notice::Silent { .. }
            | Notice::HeardAgain { .. } => true,
        }
    }
}

/// Logs the most important settings of a node that starts, but none of its secrets.
pub(crate) fn log_start(node: &NodeId, listener: &TcpListener, config: &ValidConfig) {
    let listen = listener.local_addr().ok();
    noex_core::info!(
        %node, listen = listen.map(tracing::field::display), cluster = config.cluster_name,
        secrets = config.keys.secret_count(),
        heartbeat_interval = ?config.heartbeat_interval, miss_threshold = config.miss_threshold,
        memory_budget = config.memory_budget,
        "starting cluster node"
    );

    config.keys.log_concerns(node);
    if !config.keys.secure {
        if listen.is_some_and(|address| address.ip().to_canonical().is_loopback()) {
            noex_core::info!(%node, "no cluster secret set: any process on this machine can join");
        } else {
            report!(
                warn, EventKind::UnsafeSetting, %node,
                "no cluster secret set: any host that can reach this port can join"
            );
        }
    }

    if !(config.seeds.is_empty() && config.discoveries.is_empty()) {
        let seeds: Vec<String> = config.seeds.iter().map(ToString::to_string).collect();
        let discoveries = &config.discoveries;
        noex_core::info!(%node, ?seeds, ?discoveries, "joining the cluster");
    }
}

/// Logs that the node had to choose its address without knowing where its seeds are.
pub(crate) fn log_guessed_host(own: &LocalNode) {
    let node = own.id();
    report!(
        warn, own, EventKind::DiscoveryFailed, %node,
        "the seeds have no addresses yet, and this machine is in several networks: advertising the \
         address of its default route; if other nodes can't reach it there, set `advertise`"
    );
}

fn log_notice(own: &LocalNode, notice: &Notice) {
    match notice {
        Notice::SeedNameMismatch {
            address,
            expected,
            found,
        } => report!(
            warn, EventKind::BadSetting, %address, expected = expected.as_str(), %found,
            "seed address belongs to a node with another name: using it anyway; check the seed list"
        ),
        Notice::IdentityInUse { is_member } => log_name_taken(own, *is_member),
        Notice::KeyMismatch { peer } => report!(
            warn, EventKind::SuspiciousConnection, node = %peer.id, creation = %peer.creation,
            "peer refused: its public key changed without a restart; another program may be \
             impersonating it"
        ),
        Notice::DuplicatePeer { peer } => report!(
            warn, own, EventKind::DuplicateNode, node = %peer.id, creation = %peer.creation,
            "peer refused: another live node has the same name, host and port; rename one of the \
             two, or wait if the peer was just restarted"
        ),
        Notice::MemberLimitReached { node } => {
            report!(
                warn, EventKind::LimitReached, %node,
                "member limit reached: ignoring this node, and possibly others"
            );
        }
        Notice::Paused => {
            noex_core::debug!(
                node = %own.id(),
                "this process was paused: giving peers more time before they count as down"
            );
        }
        Notice::Silent {
            peer,
            silence,
            detection_time,
        } => {
            let node = &peer.id;
            let silent_for = format!("{silence:.1?}");
            report!(
                info, own, EventKind::NodeSuspected, %node, %silent_for, ?detection_time,
                "no heartbeats from this node: it is declared down if it stays silent for \
                 detection_time, unless other nodes still hear from it"
            );
        }
        Notice::HeardAgain { peer } => {
            noex_core::info!(node = %peer.id, "node sends heartbeats again: it stays up");
        }
    }
}

/// Logs that another live node has the same id as this node. `is_member` is `true` if this node has
/// a session with at least one other node.
fn log_name_taken(own: &LocalNode, is_member: bool) {
    let node = own.id();
    if is_member {
        report!(
            error, own, EventKind::DuplicateNode, %node,
            "some nodes refuse this one: another live node has the same name, host and port; \
             rename one of the two"
        );
    } else {
        report!(
            error, own, EventKind::DuplicateNode, %node,
            "cannot join: another live node has the same name, host and port; rename one of the \
             two, or wait if this node was just restarted"
        );
    }
}

pub(super) fn log_up(own: &LocalNode, peer: &Peer) {
    let node = &peer.id;
    let creation = peer.creation;
    report!(info, own, EventKind::NodeUp, %node, %creation, "node up");
}

/// Logs that the session with a node was lost and replaced while the node stayed up.
pub(super) fn log_reconnected(peer: &Peer) {
    noex_core::info!(
        node = %peer.id, creation = %peer.creation,
        "node reconnected: links and monitors to it broke when the old session was lost"
    );
}

pub(super) fn log_healed_path(node: &NodeId) {
    noex_core::info!(%node, "node can be reached again");
}

/// Logs that the session with a node was lost or could not be opened while the node is still up.
pub(super) fn log_lost(peer: &Peer) {
    noex_core::debug!(
        node = %peer.id, creation = %peer.creation,
        "no session: calls, links and monitors to this node fail; the next message reconnects"
    );
}

pub(super) fn log_down(own: &LocalNode, peer: &Peer, reason: NodeDownReason) {
    let node = &peer.id;
    let creation = peer.creation;
    if reason == NodeDownReason::GracefulShutdown {
        let next = "it can join again after a restart";
        report!(info, own, EventKind::NodeLeft, %node, %creation, %reason, next, "node down");
        return;
    }
    let kind = match reason {
        NodeDownReason::HeartbeatTimeout => EventKind::NodeTimedOut,
        _ => EventKind::NodeCrashed,
    };
    let next = "the cluster keeps trying to reconnect";
    report!(warn, own, kind, %node, %creation, %reason, next, "node down");
}

pub(crate) fn log_status(own: &NodeId, status: Status) {
    noex_core::info!(node = %own, %status, "cluster status changed");
}

/// Logs that `join_timeout` has expired, and that the node starts running without having finished
/// its join. `sessions` is the number of its open sessions.
pub(super) fn log_join_timeout(own: &NodeId, sessions: usize) {
    if sessions > 0 {
        report!(
            warn, EventKind::JoinTimedOut, node = %own, sessions,
            "the other nodes did not send their state within join_timeout: running without it; \
             names that are registered elsewhere can be missing for a moment"
        );
    } else {
        report!(
            warn, EventKind::JoinTimedOut, node = %own,
            "no seed has accepted this node: running alone, still trying to join; unless this \
             is the first node of its cluster, see the other log lines for the cause"
        );
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use noex_core::Creation;

    use super::*;

    fn peer(name: &str, creation: u64) -> Peer {
        let id = NodeId::new(name, "127.0.0.1", 1).unwrap();
        Peer::new(id, Creation::from_bits(creation))
    }

    #[tokio::test(start_paused = true)]
    async fn repeated_notices_are_logged_once_a_minute_for_each_node() {
        let notices = OperatorLog::default();
        let logged = |life: u64| {
            let duplicates = ["a", "b"].map(|name| Notice::DuplicatePeer {
                peer: peer(name, life),
            });
            let keys = ["a", "b"].map(|name| Notice::KeyMismatch {
                peer: peer(name, life),
            });
            let others = ["a", "b"].map(|name| Notice::MemberLimitReached {
                node: peer(name, life).id,
            });
            [duplicates, keys, others].map(|notices_of| {
                let due = notices_of.iter().filter(|notice| notices.is_due(notice));
                due.count()
            })
        };
        assert_eq!(logged(1), [2, 2, 1]);
        for life in 2..100 {
            assert_eq!(logged(life), [0; 3]);
        }
        tokio::time::advance(Duration::from_secs(61)).await;
        assert_eq!(logged(100), [2, 2, 1]);
    }
}
