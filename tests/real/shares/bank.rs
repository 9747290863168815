//! `Bank`: three ordinary nodes and a canary, which host wallets and matches on PostgreSQL.

use noex::prelude::*;
use noex_core::id::EncodedKey;
use noex_placement::slot_holder;
use noex_testkit::{PostgresServer, TIMEOUT, free_port};
use test_stores::wait::eventually;
use tokio::sync::{Mutex, MutexGuard};

use super::operator::Operator;
use crate::deploy::http_load::request;
use crate::stores::host::{Host, start_caller};

pub(super) const TOKEN: &str = "7c41e09b5fa3d286";

/// One key for each of the slots 0 to 10, 101, 102, 500 and 1,023, by the hash in
/// `docs/protocol.md`. So 1 % covers the first 10 of them, and 10 % the first 12.
pub(super) const KEYS: [u32; 15] = [
    2015, 499, 300, 1225, 578, 3217, 856, 2124, 414, 272, 1278, 2553, 1657, 445, 554,
];

/// One bank runs at a time, because several would starve the other tests of a small machine.
pub(super) static TURN: Mutex<()> = Mutex::const_new(());

pub(super) struct Bank {
    /// Asks the node `a`.
    pub(super) operator: Operator,
    /// The nodes `a`, `b` and `c` with version 1.4.0, and `canary` with 1.5.0.
    pub(super) hosts: Vec<Host>,
    canary_port: u16,
    caller: Node,
    _database: PostgresServer,
    _turn: MutexGuard<'static, ()>,
}

impl Bank {
    /// The canary starts with 0 %, and with this value of `TEST_WALLET`.
    pub(super) async fn start(release: &str) -> Self {
        let turn = TURN.lock().await;
        let caller = start_caller().await;
        let database = PostgresServer::new().await;
        let ports = [(); 4].map(|()| free_port());
        let mut hosts = Vec::new();
        for (name, port) in ["a", "b", "c", "canary"].into_iter().zip(ports) {
            let (wallet, version, share) = match name {
                "canary" => (release, "1.5.0", "0%"),
                _ => ("1", "1.4.0", ""),
            };
            let variables = [
                ("TEST_WALLET", wallet.into()),
                ("TEST_MATCHES", "1".into()),
                ("NOEX_PROGRAM_VERSION", version.into()),
                ("NOEX_SHARE", share.into()),
                ("NOEX_HTTP", port.to_string()),
                ("NOEX_HTTP_TOKEN", TOKEN.into()),
            ];
            hosts.push(Host::start(name, &caller, &database.url(), &variables));
        }

        let operator = Operator {
            port: ports[0],
            token: TOKEN,
        };
        eventually("the status has the canary", async || {
            operator.run("status").1.contains("1.5.0")
        })
        .await;
        Self {
            operator,
            hosts,
            canary_port: ports[3],
            caller,
            _database: database,
            _turn: turn,
        }
    }

    /// Sets the share of the canary, and waits until its slots have moved.
    #[track_caller]
    pub(super) fn set_share(&self, share: &str) {
        let line = format!("share {share} --version 1.5.0 --wait");
        self.operator.check(&line, 0, "done");
    }

    /// Waits until all [`KEYS`] of a type have a holder, and the canary has exactly these.
    pub(super) async fn until_canary_has(&self, protocol: &str, keys: &[u32]) {
        let node = self.caller.local();
        let canary = node
            .peers()
            .into_iter()
            .find(|peer| peer.id.name() == "canary")
            .unwrap();
        let is_placed = |key: &u32| {
            let encoded = EncodedKey(rmp_serde::to_vec(key).unwrap().into());
            let holder = slot_holder(node, protocol, &encoded);
            holder.is_some_and(|holder| (holder == canary.creation) == keys.contains(key))
        };
        let what = format!("the canary has {keys:?} of {protocol}");
        eventually(&what, async || KEYS.iter().all(is_placed)).await;
    }

    /// Returns a metric of the canary, or of the node `a`.
    pub(super) fn metric(&self, name: &str, version: &str) -> Option<f64> {
        let port = if version == "1.5.0" {
            self.canary_port
        } else {
            self.operator.port
        };
        let metrics = request(([127, 0, 0, 1], port).into(), "GET /metrics", TIMEOUT).unwrap();
        let line = metrics
            .lines()
            .find(|line| line.starts_with(&format!("{name}{{")))?;
        assert!(
            line.contains(&format!("program_version=\"{version}\"")),
            "{line}"
        );
        Some(line.rsplit_once(' ').unwrap().1.parse().unwrap())
    }
}
