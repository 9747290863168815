//! `FileStore`: passes requests to the thread that owns the database file.

use std::path::PathBuf;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use noex_gen_server::StoreError;
use noex_gen_server::store::backend::{
    Answer, Backend, BackendError, Beat, Key, Row, Scan, StateInfo, StoredRow,
};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::locked_file::LockedFile;
use super::tables::Tables;

const QUEUE_CAPACITY: usize = 64;

/// The time-out of a request. It ensures that a hanging disk is reported as an error.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// A backend that runs its requests on a dedicated thread, which owns the file. The thread ends
/// when the `FileStore` is closed or dropped.
#[derive(Debug)]
pub(crate) struct FileStore {
    id: u64,
    requests: mpsc::Sender<Request>,
}

enum Request {
    Run(Box<dyn FnOnce(&mut LockedFile) + Send>),
    Close,
}

impl FileStore {
    pub(crate) async fn open(path: PathBuf) -> Result<Self, StoreError> {
        tracing::info!(?path, "opening the store");
        let (requests, mut rx) = mpsc::channel(QUEUE_CAPACITY);
        let (opened, id) = oneshot::channel();
        // `close` waits until `rx` is dropped. `file` is dropped before `rx`, so the file is
        // unlocked when `close` returns.
        let serve = move || match LockedFile::open(&path) {
            Ok((mut file, id)) => {
                let _caller_has_ended = opened.send(Ok(id));
                while let Some(Request::Run(work)) = rx.blocking_recv() {
                    work(&mut file);
                }
            }
            Err(error) => drop(opened.send(Err(error))),
        };
        let thread = thread::Builder::new()
            .name("noex-store".into())
            .spawn(serve);
        thread.map_err(|error| StoreError::Unavailable(error.to_string()))?;
        let id = id.await.expect("the thread answers")?;
        Ok(Self { id, requests })
    }

    fn request<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Tables) -> Result<T, redb::Error> + Send + 'static,
    ) -> Answer<'_, T> {
        let (tx, rx) = oneshot::channel();
        let request = Request::Run(Box::new(|file| {
            if !tx.is_closed() {
                let _caller_has_ended = tx.send(file.with_tables(work));
            }
        }));
        let answer = async {
            self.requests.send(request).await.ok()?;
            rx.await.ok()
        };
        Box::pin(async {
            let reason = match timeout(REQUEST_TIMEOUT, answer).await {
                Ok(Some(Ok(answer))) => return Ok(answer),
                Ok(Some(Err(error))) => error.to_string(),
                Ok(None) => "the file is closed".into(),
                Err(_elapsed) => format!("no answer from the disk within {REQUEST_TIMEOUT:?}"),
            };
            Err(BackendError::Unavailable(reason))
        })
    }
}

impl Backend for FileStore {
    fn id(&self) -> u64 {
        self.id
    }

    fn is_shared(&self) -> bool {
        false
    }

    fn begin_lease(&self) -> Answer<'_, u64> {
        self.request(Tables::begin_lease)
    }

    fn renew<'a>(&'a self, lease: u64, _expired: &'a [Beat]) -> Answer<'a, Vec<Beat>> {
        Box::pin(async move { Ok(vec![Beat { lease, beat: 0 }]) })
    }

    fn close(&self, _lease: u64) -> Answer<'_, ()> {
        Box::pin(async {
            let _already_closed = self.requests.send(Request::Close).await;
            self.requests.closed().await;
            Ok(())
        })
    }

    fn write(&self, lease: u64, rows: Arc<[Row]>) -> Answer<'_, Vec<Key>> {
        let refused = self.request(move |tables| tables.write(lease, &rows));
        Box::pin(async { refused.await?.ok_or(BackendError::LeaseLost) })
    }

    fn read<'a>(&'a self, keys: &'a [Key]) -> Answer<'a, Vec<Option<StoredRow>>> {
        let keys = keys.to_vec();
        self.request(|tables| tables.read(keys))
    }

    fn scan<'a>(&'a self, scan: &'a Scan) -> Answer<'a, Vec<StateInfo>> {
        let scan = scan.clone();
        self.request(move |tables| match scan.due_by {
            Some(due_by) => tables.alarms(&scan, due_by),
            None => tables.states(&scan),
        })
    }

    fn kinds(&self) -> Answer<'_, Vec<String>> {
        self.request(Tables::kinds)
    }
}
