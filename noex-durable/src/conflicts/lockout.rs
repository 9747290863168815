//! Pure: the proofs that a node which can't renew its lease uses this store, and not a copy.
//!
//! That node can't take part in a [`Proof`](super::proof::Proof), so it reports the [`Location`] of
//! its last renewal instead.
//!
//! The database and the schema must have the same names for both nodes, and one of these must hold:
//!
//! - Their servers have the same start time, to the microsecond. A snapshot or a promoted standby
//!   has its own.
//! - Both addresses list the same hosts, the host that the new node uses refuses the old node's
//!   logins, and the store has the old node's last renewal. An address such as `localhost` can lead
//!   to a copy on another machine, and a snapshot of a crashed server has the last renewal, so all
//!   three are needed.
//!
//! A new host only takes items on these proofs if every running host is accepted. One host without
//! a lease could otherwise vouch for a former primary, while the others have moved on. A new node
//! waits if the server has restarted, and the last renewals were removed by a node that has never
//! dealt with the old ones.

use crate::backend::{Beat, Location};

/// Returns `true` if a node that renews its lease at `own` has the store that a node without a lease
/// has used `last`. `has_last_renewal` says whether the store at `own` had that node's last renewal.
pub(super) fn is_same_store(own: &Location, last: &Location, has_last_renewal: bool) -> bool {
    let is_same_run = has_same_names(own, last) && own.server_start == last.server_start;
    is_same_run || is_locked_out(last, own) && has_last_renewal
}

/// Returns `true` if a node without a lease, which has used `last`, has the address of `own` and can
/// log in there, but has never used the server that is there now. It may take that server for a
/// former primary.
pub(super) fn may_refuse_server(own: &Location, last: &Location) -> bool {
    has_same_names(own, last)
        && own.hosts == last.hosts
        && own.server_start != last.server_start
        && !is_locked_out(last, own)
}

/// What a node that is locked out has learned about its database from other nodes.
///
/// The first new node removes the expired leases, and with them the last renewals. Later nodes can
/// then only recognize the server by its start time, so this node has to know of each restart.
#[derive(Debug, Default)]
pub(super) struct Lockout {
    restart: Option<Restart>,
}

#[derive(Debug)]
struct Restart {
    /// The last renewal of this node. The next one shows the server's start time again.
    after: Beat,
    server_start: i64,
}

impl Lockout {
    /// Takes the location of an `other` node that renews its lease, and is proven to have this store.
    pub(super) fn handle_proven(&mut self, own: &Location, other: &Location) {
        if is_locked_out(own, other) {
            self.restart = Some(Restart {
                after: own.renewal,
                server_start: other.server_start,
            });
        }
    }

    /// Returns the location of this node, with the latest start of its server.
    pub(super) fn updated(&self, mut own: Location) -> Location {
        if let Some(restart) = &self.restart
            && restart.after == own.renewal
        {
            own.server_start = restart.server_start;
        }
        own
    }
}

/// Returns `true` if both nodes have the same address, apart from the login, and `node` is refused by
/// the host that `other` uses.
fn is_locked_out(node: &Location, other: &Location) -> bool {
    has_same_names(node, other)
        && node.hosts == other.hosts
        && node.refusing_hosts.contains(&other.host)
}

fn has_same_names(one: &Location, other: &Location) -> bool {
    one.database == other.database && one.schema == other.schema
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backend::LeaseId;

    const HOST: &str = "db:5432/shop";
    const STANDBY: &str = "standby:5432/shop";

    fn at_start(server_start: i64) -> Location {
        Location {
            renewal: Beat {
                lease: LeaseId::new(1),
                beat: 7,
            },
            server_start,
            database: "shop".into(),
            schema: "public".into(),
            hosts: [HOST.into(), STANDBY.into()].into(),
            host: HOST.into(),
            refusing_hosts: [].into(),
        }
    }

    fn refused_by(host: &str) -> Location {
        Location {
            refusing_hosts: [host.into()].into(),
            ..at_start(1)
        }
    }

    #[test]
    fn the_same_run_of_a_server_is_a_proof_under_any_address() {
        let own = Location {
            hosts: ["pooler:6432/alias".into()].into(),
            host: "pooler:6432/alias".into(),
            ..at_start(1)
        };
        assert!(is_same_store(&own, &at_start(1), false));
    }

    #[test]
    fn after_a_restart_this_host_must_refuse_the_node_and_have_its_last_renewal() {
        let own = at_start(2);
        assert!(is_same_store(&own, &refused_by(HOST), true));
        assert!(!is_same_store(&own, &refused_by(HOST), false));
        assert!(!is_same_store(&own, &refused_by(STANDBY), true));
        assert!(!is_same_store(&own, &at_start(1), true));
    }

    #[test]
    fn a_promoted_standby_is_only_the_same_store_for_a_node_that_lists_all_hosts() {
        let mut own = at_start(2);
        own.host = STANDBY.into();
        assert!(is_same_store(&own, &refused_by(STANDBY), true));
        own.hosts.remove(HOST);
        assert!(!is_same_store(&own, &refused_by(STANDBY), true));
    }

    #[test]
    fn another_database_or_schema_is_never_the_same_store() {
        let mut other_database = at_start(1);
        other_database.database = "drill".into();
        let mut other_schema = at_start(1);
        other_schema.schema = "drill".into();
        for own in [other_database, other_schema] {
            assert!(!is_same_store(&own, &refused_by(HOST), true));
        }
    }

    #[test]
    fn only_a_node_with_this_address_that_can_log_in_may_be_refusing_a_new_server() {
        assert!(may_refuse_server(&at_start(2), &at_start(1)));
        assert!(!may_refuse_server(&at_start(1), &at_start(1)));
        assert!(!may_refuse_server(&at_start(2), &refused_by(HOST)));
        let mut drill = at_start(2);
        drill.hosts = ["drill:5432/shop".into()].into();
        assert!(!may_refuse_server(&drill, &at_start(1)));
    }

    #[test]
    fn a_node_learns_of_a_restart_only_from_a_user_of_a_host_that_refuses_it() {
        for (own, expected) in [(refused_by(HOST), 2), (at_start(1), 1)] {
            let mut lockout = Lockout::default();
            lockout.handle_proven(&own, &at_start(2));
            assert_eq!(lockout.updated(own).server_start, expected);
        }
    }

    #[test]
    fn the_next_renewal_replaces_what_a_node_has_learned() {
        let mut lockout = Lockout::default();
        lockout.handle_proven(&refused_by(HOST), &at_start(2));
        let mut renewed = at_start(3);
        renewed.renewal.beat += 1;
        assert_eq!(lockout.updated(renewed).server_start, 3);
    }
}
