//! `Owner`: an entity whose jobs do nothing.

use std::future::pending;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use noex::job::{Failure, Job, JobError, JobId};
use noex::prelude::*;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::sleep;

pub(super) const TIMEOUT: Duration = Duration::from_hours(1);
pub(super) const LIMIT: usize = 100;

/// The jobs of the first tenant never end. Those of the second one are timed.
const HANGING: u64 = u64::MAX;
const NEW: u64 = u64::MAX - 1;

/// Counts the jobs that have a tenant.
static JOBS: AtomicU64 = AtomicU64::new(0);

/// A gated job ends when it gets a permit.
pub(super) static GATES: [Semaphore; 2] = [const { Semaphore::const_new(0) }; _];

/// Has a permit for each result that an owner has got.
pub(super) static RESULTS: Semaphore = Semaphore::const_new(0);

/// When the last timed job has begun.
pub(super) static LAST_BEGIN: Mutex<Option<Instant>> = Mutex::new(None);

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) enum Function {
    Empty,
    /// Its owner gets a result.
    Answered,
    Timed,
    /// With an index into [`GATES`].
    Gated(usize),
    /// These three share a function with `per`. The tenants get its jobs in turn.
    Keyed {
        tenants: u64,
    },
    Hanging,
    NewKey,
    /// It has `per`, and takes 10 ms.
    Slow {
        tenants: u64,
    },
}

/// Counts its calls and its results, so that each of them changes its state.
#[derive(Serialize, Deserialize)]
pub(super) struct Owner(u64);

#[noex::server(entity, durable, protocol = "owner", vis = pub(super))]
impl Owner {
    const fn init(_key: u64) -> Self {
        Self(0)
    }

    #[call]
    fn submit(&mut self, function: Function, count: u64, cx: &mut Context<Self>) {
        self.0 += 1;
        for number in 0..count {
            let tenant = |tenants| JOBS.fetch_add(1, Ordering::Relaxed) % tenants;
            match function {
                Function::Empty => cx.job().empty(number),
                Function::Answered => cx.job().answered(number),
                Function::Timed => cx.job().timed(),
                Function::Gated(gate) => cx.job().gated(gate),
                Function::Keyed { tenants } => cx.job().keyed(tenant(tenants)),
                Function::Hanging => cx.job().keyed(HANGING),
                Function::NewKey => cx.job().keyed(NEW),
                Function::Slow { tenants } => cx.job().slow(tenant(tenants)),
            };
        }
    }

    #[job(timeout = TIMEOUT)]
    async fn empty(_number: u64, _job: Job<Self>) -> Result<(), Failure> {
        Ok(())
    }

    #[job(then = finished, timeout = TIMEOUT)]
    async fn answered(_number: u64, _job: Job<Self>) -> Result<(), Failure> {
        Ok(())
    }

    #[job(timeout = TIMEOUT)]
    async fn timed(_job: Job<Self>) -> Result<(), Failure> {
        *LAST_BEGIN.lock() = Some(Instant::now());
        Ok(())
    }

    #[job(timeout = TIMEOUT, limit = LIMIT)]
    async fn gated(gate: usize, _job: Job<Self>) -> Result<(), Failure> {
        GATES[gate].acquire().await?.forget();
        Ok(())
    }

    #[job(timeout = TIMEOUT, per(tenant, limit = 3))]
    async fn keyed(tenant: u64, _job: Job<Self>) -> Result<(), Failure> {
        match tenant {
            HANGING => pending().await,
            NEW => *LAST_BEGIN.lock() = Some(Instant::now()),
            _ => {}
        }
        Ok(())
    }

    #[job(timeout = TIMEOUT, limit = 30, per(_tenant, limit = 3))]
    async fn slow(_tenant: u64, _job: Job<Self>) -> Result<(), Failure> {
        sleep(Duration::from_millis(10)).await;
        Ok(())
    }

    #[cast]
    fn finished(&mut self, _id: JobId, result: Result<(), JobError>) {
        assert_eq!(result, Ok(()));
        self.0 += 1;
        RESULTS.add_permits(1);
    }
}
