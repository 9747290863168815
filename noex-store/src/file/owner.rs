//! `Owner`: passes requests to the thread that owns the database file.

use std::path::PathBuf;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use noex_core::Panic;
use noex_core::process::{catch, shielded};
use noex_core::runtime::{timeout, timeout_at};
use noex_durable::backend::{Answer, BackendError, LeaseId, Row, StoreError};
use redb::Error;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{SetOnce, mpsc, oneshot};
use tokio::time::Instant;

/// How many messages are indexed in one transaction while the file is closed.
const CLOSING_STEP: usize = 16_384;

use super::auxiliary::Gate;
use super::compactor::Compactor;
use super::locked_file::LockedFile;
use super::tables::{Edited, Tables};
use crate::OpenError;

const QUEUE_CAPACITY: usize = 64;

/// The time-out of a request. It ensures that a hanging disk is reported as an error.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The thread ends when this is closed, or when all its clones are dropped.
#[derive(Clone)]
pub(crate) struct Owner {
    requests: mpsc::Sender<Request>,
    /// The panic that has ended the thread.
    panic: Arc<SetOnce<Panic>>,
}

type Work = Box<dyn FnOnce(&mut LockedFile, &mut Compactor) + Send>;

enum Request {
    Run(Work),
    Close,
}

impl Owner {
    /// Opens the file on a new thread, which lends it through `gate`. Also returns the id of the store.
    pub(super) async fn start(
        path: PathBuf,
        copy_mark: Option<Row>,
        gate: Gate,
    ) -> Result<(Self, u64), OpenError> {
        let (requests, mut rx) = mpsc::channel(QUEUE_CAPACITY);
        let (opened, id) = oneshot::channel();
        let panic = Arc::new(SetOnce::new());
        let died = Arc::clone(&panic);

        // `close` waits until `rx` is dropped. `file` is dropped before `rx`, so the file is
        // unlocked when `close` returns.
        let run = move || {
            let timers = Builder::new_current_thread()
                .enable_time()
                .build()
                .map_err(|error| OpenError::Other(StoreError::Unavailable(error.to_string())));
            match timers
                .and_then(|timers| Ok((timers, LockedFile::open(&path, copy_mark.as_ref())?)))
            {
                Ok((timers, (file, id))) => {
                    let _caller_has_ended = opened.send(Ok(id));
                    if let Err(panic) = catch(|| serve(file, &mut rx, &timers, &gate)) {
                        let _is_first = died.set(panic);
                    }
                }
                Err(error) => drop(opened.send(Err(error))),
            }
        };

        // A panic fails the node, through `died`.
        thread::Builder::new()
            .name("noex-store".into())
            .spawn(run)
            .map_err(|error| StoreError::Unavailable(error.to_string()))?;
        let id = id.await.expect("the thread answers")?;
        Ok((Self { requests, panic }, id))
    }

    /// Completes if a panic has ended the thread.
    pub(super) async fn died(&self) -> Panic {
        self.panic.wait().await.clone()
    }

    pub(super) async fn close(&self) {
        let _already_closed = self.requests.send(Request::Close).await;
        self.requests.closed().await;
    }

    pub(super) fn request<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Tables) -> Result<T, Error> + Send + 'static,
    ) -> Answer<'_, T> {
        self.request_with(|file, _| file.with_tables(work))
    }

    pub(super) fn begin_lease(&self) -> Answer<'_, LeaseId> {
        self.request_with(|file, _| file.write(Tables::begin_lease))
    }

    /// Runs `work`, which writes rows, unless it needs a `lease` that is not the current one.
    pub(super) fn change<T: Send + 'static>(
        &self,
        lease: Option<LeaseId>,
        work: impl FnOnce(&Tables) -> Result<Edited<T>, Error> + Send + 'static,
    ) -> Answer<'_, T> {
        let answer = self.request_with(move |file, compactor| {
            let edited = file.write(|tables| match lease {
                Some(lease) if lease != tables.lease() => Ok(Err(BackendError::LeaseLost)),
                Some(_) | None => work(tables),
            });
            // The disk may be full, and the calls need its space more.
            let edited = edited.inspect_err(|error| compactor.give_way(file, error))?;
            Ok(edited.map(|(answer, traces)| {
                compactor.handle_write(file, traces);
                answer
            }))
        });
        Box::pin(async { answer.await? })
    }

    fn request_with<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut LockedFile, &mut Compactor) -> Result<T, Error> + Send + 'static,
    ) -> Answer<'_, T> {
        let (tx, rx) = oneshot::channel();
        let request = Request::Run(Box::new(|file, compactor| {
            if !tx.is_closed() {
                let _caller_has_ended = tx.send(work(file, compactor));
            }
        }));
        let answer = async {
            self.requests.send(request).await.ok()?;
            rx.await.ok()
        };
        Box::pin(async {
            let reason = match shielded(in_time(answer)).await? {
                Some(Ok(answer)) => return Ok(answer),
                Some(Err(error)) => error.to_string(),
                None => "the file is closed".into(),
            };
            Err(BackendError::Unavailable(reason))
        })
    }
}

pub(super) async fn in_time<T>(answer: impl Future<Output = T>) -> Result<T, BackendError> {
    timeout(REQUEST_TIMEOUT, answer).await.map_err(|_elapsed| {
        BackendError::Unavailable(format!(
            "no answer from the disk within {REQUEST_TIMEOUT:?}"
        ))
    })
}

/// Runs the requests until the store is closed, and the steps of compactions between them.
fn serve(
    mut file: LockedFile,
    requests: &mut mpsc::Receiver<Request>,
    timers: &Runtime,
    gate: &Gate,
) {
    let mut compactor = Compactor::new(&mut file);
    loop {
        if compactor.due().is_some_and(|due| due <= Instant::now()) {
            compactor.step(&mut file);
        }

        file.lend(gate);
        let request = match compactor.due() {
            Some(due) => timers.block_on(async { timeout_at(due, requests.recv()).await }),
            None => Ok(requests.blocking_recv()),
        };
        match request {
            Ok(Some(Request::Run(work))) => work(&mut file, &mut compactor),
            Ok(Some(Request::Close) | None) => break,
            Err(_step_is_due) => {}
        }
    }

    compactor.cancel(&file);
    finish_lanes(&mut file);
}

/// Indexes all messages, so that earlier releases can open the file. After an error, the next start
/// goes on with it.
fn finish_lanes(file: &mut LockedFile) {
    let step = |tables: &Tables| tables.edit_auxiliary(|editor| editor.reindex_some(CLOSING_STEP));
    while let Ok(Ok((true, _))) = file.write(step) {}
}

#[cfg(test)]
mod tests {
    use super::super::file_store::FileStore;
    use super::*;

    #[tokio::test]
    async fn a_panic_of_the_thread_is_reported() {
        let folder = tempfile::tempdir().unwrap();
        let store = FileStore::open(folder.path().join("data.redb"))
            .await
            .unwrap();
        let answer: Answer<'_, ()> = store.owner.request_with(|_, _| panic!("bug"));
        assert!(answer.await.is_err());
        let died = noex_durable::backend::Backend::died(&store);
        assert_eq!(&*in_time(died).await.unwrap().message, "bug");
    }
}
