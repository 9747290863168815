//! `Readers`: threads that read auxiliary rows while the thread that owns the file waits for the disk.
//!
//! redb shows a commit to readers only after it is durable, and before its writer is answered.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, OnceLock, Weak};
use std::thread;

use parking_lot::RwLock;
use redb::{Database, Error, ReadableDatabase};
use tokio::sync::{mpsc, oneshot};

use super::queries::AuxiliaryView;

const QUEUE_CAPACITY: usize = 64;

/// Lends the open database to the readers. It is closed while the file is reopened or replaced.
#[derive(Debug, Clone, Default)]
pub(crate) struct Gate(Arc<RwLock<Weak<Database>>>);

impl Gate {
    pub(crate) fn open(&self, database: &Arc<Database>) {
        *self.0.write() = Arc::downgrade(database);
    }

    /// Waits until no reader has the database.
    pub(crate) fn close(&self) {
        *self.0.write() = Weak::new();
    }

    fn read<T>(&self, work: impl FnOnce(&AuxiliaryView) -> Result<T, Error>) -> Option<T> {
        let lent = self.0.read();
        let database = lent.upgrade()?;
        // redb can panic on a damaged page.
        let read = AssertUnwindSafe(|| work(&AuxiliaryView::open(&database.begin_read()?)?));
        catch_unwind(read).ok()?.ok()
    }
}

/// Each purpose has its own thread, so that calls and messages don't wait for long lists.
#[derive(Clone, Copy)]
pub(super) enum Purpose {
    Lookup,
    List,
}

type Job = Box<dyn FnOnce(&Gate) + Send>;

/// A thread starts with its first read, and ends when this is dropped.
#[derive(Debug)]
pub(crate) struct Readers {
    gate: Gate,
    threads: [OnceLock<mpsc::Sender<Job>>; 2],
}

impl Readers {
    pub(crate) fn new(gate: Gate) -> Self {
        let threads = Default::default();
        Self { gate, threads }
    }

    /// Returns `None` after any failure. The owner of the file then repeats the read, because only
    /// it can reopen the file.
    pub(super) async fn read<T: Send + 'static>(
        &self,
        purpose: Purpose,
        work: impl FnOnce(&AuxiliaryView) -> Result<T, Error> + Send + 'static,
    ) -> Option<T> {
        let (tx, rx) = oneshot::channel();
        let job: Job = Box::new(|gate| {
            if !tx.is_closed() {
                let _caller_has_ended = tx.send(gate.read(work));
            }
        });
        let jobs = self.threads[purpose as usize].get_or_init(|| self.start());
        jobs.send(job).await.ok()?;
        rx.await.ok()?
    }

    fn start(&self) -> mpsc::Sender<Job> {
        let (tx, mut rx) = mpsc::channel::<Job>(QUEUE_CAPACITY);
        let gate = self.gate.clone();
        let run = move || {
            while let Some(job) = rx.blocking_recv() {
                job(&gate);
            }
        };
        // A read that panics is left to the owner too.
        let _the_owner_reads_instead = thread::Builder::new().name("noex-reader".into()).spawn(run);
        tx
    }
}
