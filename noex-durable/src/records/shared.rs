//! `Records`: what the records of a node have in common.

use std::any::Any;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use noex_core::effects::Effects;
use noex_core::sorted::SortedMap;
use noex_core::{ExitReason, LocalNode, Pid};
use noex_gen_server::durable::{
    BoxFuture, Durability, Opened, Registration, StartingServer, StateLocation,
};
use noex_gen_server::{Name, durable};
use parking_lot::Mutex;

use super::opening::open;
use super::{DueWork, Record, WorkStatus, names};
use crate::backend::{Key, Origin};
use crate::conflicts::Conflicts;
use crate::jobs::{Activities, JobFunction, JobKey};
use crate::leases::Leases;
use crate::log::{Followers, StoredLog};
use crate::messages::{Quarantine, RewriteLimit};
use crate::scans::Scanner;
use crate::shapes::ShapeRecords;

#[derive(Debug)]
pub(crate) struct Records {
    pub(super) leases: Leases,
    pub(super) origin: Origin,
    pub(crate) conflicts: Conflicts,
    pub(crate) shapes: Arc<ShapeRecords>,
    pub(crate) scanner: Arc<Scanner>,
    pub(crate) followers: Arc<Followers>,
    pub(crate) quarantine: Arc<Quarantine>,
    pub(super) rewrite_limit: RewriteLimit,
    pub(crate) activities: Activities,
    /// How many jobs the servers of this node have started.
    pub(super) job_count: AtomicU64,
    /// The entity types of this node that have jobs.
    job_owners: Mutex<SortedMap<&'static str, &'static [JobFunction]>>,
    /// How often an entity of these types has started without a state.
    pub(super) births: AtomicU64,
}

/// Gives each durable server that starts its record.
struct Opener(Arc<Records>);

impl Records {
    pub(crate) fn new(
        leases: Leases,
        conflicts: Conflicts,
        shapes: ShapeRecords,
        origin: Origin,
    ) -> Self {
        Self {
            scanner: Arc::new(Scanner::new(leases.clone())),
            leases,
            origin,
            conflicts,
            shapes: Arc::new(shapes),
            followers: Arc::new(Followers::new()),
            quarantine: Arc::default(),
            rewrite_limit: RewriteLimit::new(),
            activities: Arc::default(),
            job_count: AtomicU64::new(0),
            job_owners: Mutex::default(),
            births: AtomicU64::new(0),
        }
    }

    /// Lets durable servers start on `node`.
    pub(crate) fn install(self: &Arc<Self>, node: &LocalNode) {
        durable::install(node, Opener(Arc::clone(self)));
    }

    pub(crate) fn add_job_owner(&self, kind: &'static str, functions: &'static [JobFunction]) {
        self.job_owners.lock().insert(kind, functions);
    }

    pub(super) fn has_jobs(&self, kind: &str) -> bool {
        self.job_owners.lock().contains_key(kind)
    }

    pub(super) fn job_key(&self, kind: &str, function: &str) -> Option<JobKey> {
        let functions = *self.job_owners.lock().get(kind)?;
        let own = functions.iter().find(|own| own.options.name == function)?;
        Some(own.key)
    }

    /// Returns the log of the server with this `key`, which need not run.
    pub(crate) fn log(&self, key: Key) -> StoredLog {
        StoredLog {
            leases: self.leases.clone(),
            followers: Arc::clone(&self.followers),
            key,
        }
    }

    /// Returns how far the server `pid` has come with this `work`.
    pub(crate) fn status_of(&self, key: &Key, pid: Pid, work: DueWork) -> WorkStatus {
        if let Some(lease) = self.leases.lease()
            && let Some(writer) = lease.writer_of(key, pid)
            && let Some(record) = (&*writer as &dyn Any).downcast_ref::<Record>()
        {
            record.status_of(work)
        } else {
            WorkStatus::Loading
        }
    }
}

impl Durability for Opener {
    fn register(
        &self,
        server: &dyn StartingServer,
        location: &StateLocation,
        names: Vec<Box<dyn Name>>,
    ) -> BoxFuture<'static, Registration> {
        names::register(&self.0, server, location, names)
    }

    fn open<'a>(
        &'a self,
        server: &'a dyn StartingServer,
        location: StateLocation,
        effects: &'a Arc<Effects>,
    ) -> BoxFuture<'a, Result<Opened, ExitReason>> {
        Box::pin(open(&self.0, server, location, effects))
    }

    fn now(&self, node: &LocalNode) -> Duration {
        self.0.leases.connection.now(node)
    }
}
