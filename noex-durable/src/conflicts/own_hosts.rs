//! `OwnHosts`: the hosts with durable servers that run on this node. While a host runs, it is a
//! subject of comparisons, and has a row in the roster.

use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use noex_core::sorted::SortedMap;
use noex_core::{LocalNode, Pid, task};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use super::subjects::{States, Subject};
use super::{Conflicts, roster};
use crate::backend::StoreError;
use crate::blame::Eviction;

/// How long the start of a host waits for the check of the roster. The check continues after that.
const START_DELAY_MAX: Duration = Duration::from_secs(3);

const RETRY_DELAY: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(crate) struct OwnHosts(Mutex<SortedMap<Arc<str>, Host>>);

#[derive(Debug)]
struct Host {
    pid: Pid,
    states: Arc<[States]>,
    /// The error, if another cluster runs the same servers.
    rival: Option<StoreError>,
}

impl OwnHosts {
    pub(crate) fn names(&self) -> Vec<Arc<str>> {
        self.0.lock().keys().cloned().collect()
    }

    pub(crate) fn states(&self, name: &str) -> Option<Arc<[States]>> {
        self.0.lock().get(name).map(|host| Arc::clone(&host.states))
    }
}

impl Conflicts {
    /// Records that the process `pid` is the host `name`, with durable servers that have these
    /// `states`, and looks for another cluster that runs them. The future waits a limited time for
    /// the outcome, which [`check_host`](Self::check_host) returns.
    pub fn add_host(
        &self,
        node: &LocalNode,
        pid: Pid,
        name: Arc<str>,
        states: Arc<[States]>,
    ) -> impl Future<Output = ()> + use<> {
        let subject = Subject::Host(Arc::clone(&name));
        self.comparisons.subjects.write().add(&subject, &states);
        let host = Host {
            pid,
            states: Arc::clone(&states),
            rival: None,
        };
        self.hosts.0.lock().insert(Arc::clone(&name), host);

        let conflicts = self.clone();
        let ended = node.ended(pid);
        let (checking, checked) = oneshot::channel::<Infallible>();
        drop(task::spawn_vital(node, "store conflicts", async move {
            let check = async {
                let rival = conflicts.join_roster(&name, &states).await;
                if let Some(host) = conflicts.hosts.0.lock().get_mut(&name)
                    && host.pid == pid
                {
                    host.rival = rival;
                }
                drop(checking);
                pending::<Infallible>().await
            };
            tokio::select! {
                biased;
                _reason = ended => {}
                never = check => match never {},
            }

            conflicts
                .comparisons
                .subjects
                .write()
                .remove(&subject, &states);
            conflicts.hosts.0.lock().retain(|_, host| host.pid != pid);
            conflicts.leave_roster(&name).await;
        }));

        async { drop(timeout(START_DELAY_MAX, checked).await) }
    }

    /// Checks that the host `name` may go on.
    ///
    /// # Errors
    /// It has to end, so that a host with another store gets its items, or because another cluster
    /// runs them.
    pub fn check_host(&self, name: &str) -> Result<(), StoreError> {
        let hosts = self.hosts.0.lock();
        let Some(host) = hosts.get(name) else {
            return Ok(());
        };
        if self.comparisons.subjects.read().has_lost(&host.states) {
            return Err(StoreError::Invalid(Eviction::WrongStore.to_string()));
        }
        match &host.rival {
            Some(error) => Err(error.clone()),
            None => Ok(()),
        }
    }

    /// Returns an error if another cluster runs the same servers. Waits while the store is away.
    async fn join_roster(&self, name: &str, states: &[States]) -> Option<StoreError> {
        while !self.leases.is_closed() {
            if let Some(lease) = self.leases.lease()
                && let Ok(rival) = roster::add_host(&lease, name, states).await
            {
                return rival.map(|rival| rival.refusal(name));
            }
            sleep(RETRY_DELAY).await;
        }
        None
    }

    /// Removes the row of a host, unless the host has been started again.
    async fn leave_roster(&self, name: &str) {
        while !self.leases.is_closed() && self.hosts.states(name).is_none() {
            if let Some(lease) = self.leases.lease()
                && roster::remove_host(&lease, name).await.is_ok()
            {
                return;
            }
            sleep(RETRY_DELAY).await;
        }
    }
}
