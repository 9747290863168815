//! Sends the queued reads of a lease in batches, and gives their readers the rows.

use std::convert::Infallible;
use std::time::Duration;

use noex_gen_server::durable::{Demand, WaitingCalls};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::lease::Lease;
use crate::backend::{Answered, BackendError, Key, Pace, StartRead, StartRows, StoredRow};

/// The maximum number of reads in one request. Each has at most one state.
const READS_MAX: usize = 64;

/// How many batches can pass before the first reply of an entity leaves: the open one, that with the
/// state from `init`, and that with the change of the call.
const FIRST_REPLY_BATCHES: u32 = 3;

/// What a starting server reads besides its state, and which calls wait for it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Load {
    pub(crate) start: Option<StartRead>,
    /// If this is set, the load is dropped when no message needs it any more.
    pub(crate) calls: Option<WaitingCalls>,
}

/// A load was dropped, because calls with a deadline up to this one can't be answered in time.
#[derive(Debug)]
pub(crate) struct TooLate(pub(crate) std::time::Instant);

type Rows = (Vec<Option<StoredRow>>, Option<StartRows>);

/// Keys to read, and the way to their reader.
pub(crate) struct Read {
    keys: Vec<Key>,
    load: Load,
    reader: oneshot::Sender<Result<Rows, TooLate>>,
}

impl Read {
    fn demand(&self) -> Demand {
        match &self.load.calls {
            _ if self.reader.is_closed() => Demand::Cancelled,
            Some(calls) => calls.demand(),
            None => Demand::Always,
        }
    }
}

impl Lease {
    pub(crate) async fn read(&self, key: Key) -> Result<Option<StoredRow>, BackendError> {
        Ok(self.read_all(vec![key]).await?.pop().flatten())
    }

    /// Reads rows in one request. If that fails, they are read in their order.
    pub(crate) async fn read_all(
        &self,
        keys: Vec<Key>,
    ) -> Result<Vec<Option<StoredRow>>, BackendError> {
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        let read = self.read_for_start(keys, Load::default()).await?;
        let (rows, _) = read.expect("only the load for calls is dropped");
        Ok(rows)
    }

    /// Like [`read_all`](Self::read_all). Also answers the `start` of `load`, if the store can do
    /// that for the same moment.
    pub(crate) async fn read_for_start(
        &self,
        keys: Vec<Key>,
        load: Load,
    ) -> Result<Result<Rows, TooLate>, BackendError> {
        let (reader, rx) = oneshot::channel();
        let read = Read { keys, load, reader };
        self.with(|state| state.reads.push(read));
        self.has_reads.notify_one();
        rx.await.map_err(|_dropped| BackendError::LeaseLost)
    }

    /// Records that an entity has needed this `time` from its load to the end of its first callback.
    pub(crate) fn handle_start(&self, mut time: Duration, has_commit: bool) {
        if has_commit {
            time += FIRST_REPLY_BATCHES * self.write_pace.lock().expected_time();
        }
        self.with(|state| state.reads.handle_start(time));
    }

    /// Returns when the lease is lost.
    pub(super) async fn read_forever(&self) -> Option<Infallible> {
        let pace = Mutex::new(Pace::new(READS_MAX));
        loop {
            let limit = pace.lock().limit();
            let now = Instant::now().into_std();
            let next = self.with(|state| state.reads.take(limit, now, Read::demand))?;
            for (read, deadline) in next.dropped {
                let _reader_has_ended = read.reader.send(Err(TooLate(deadline)));
            }
            let mut reads = next.sent;
            if reads.is_empty() {
                self.has_reads.notified().await;
                continue;
            }

            let batch = || self.read_batch(&pace, &reads);
            let answer = self.retry(|state| &mut state.read_stall, batch).await;
            let (count, rows, started) = answer.ok()?;
            let unread = reads.split_off(count);
            let time = Instant::now().into_std() - now;
            self.with(|state| {
                state.reads.put_back(unread);
                state.reads.handle_answer(time);
            });

            let mut rows = rows.into_iter();
            let mut started = started.into_iter();
            for read in reads {
                let own = rows.by_ref().take(read.keys.len()).collect();
                let auxiliary = if read.load.start.is_some() {
                    started.next()
                } else {
                    None
                };
                let _reader_has_ended = read.reader.send(Ok((own, auxiliary)));
            }
        }
    }

    /// Sends as many of `reads` as `pace` allows. Returns their number and their rows.
    async fn read_batch(
        &self,
        pace: &Mutex<Pace>,
        reads: &[Read],
    ) -> Result<(usize, Vec<Option<StoredRow>>, Vec<StartRows>), BackendError> {
        let count = reads.len().min(pace.lock().limit());
        let reads = &reads[..count];
        let keys = Vec::from_iter(reads.iter().flat_map(|read| &read.keys).cloned());
        let starts = Vec::from_iter(reads.iter().filter_map(|read| read.load.start.clone()));

        let request = self.backend().read_for_starts(&keys, &starts);
        let answered = |_: &_, time| Answered::items(count, time);
        match self
            .connection
            .paced(&self.node, pace, request, answered)
            .await
        {
            Ok((rows, started)) => Ok((count, rows, started)),
            Err(error) if keys.len() == 1 || pace.lock().limit() < count => Err(error),
            Err(_) => {
                let rows = in_parts(&keys, |part| self.backend().read(part)).await?;
                Ok((count, rows, Vec::new()))
            }
        }
    }
}

/// Repeats a request that has failed for all `items` together, because one of them may be the cause.
///
/// The first item shows whether the store answers at all. The others are only sent one by one if they
/// fail together again, because that takes long with a distant store. Like a request, this may answer
/// only the first items.
pub(super) async fn in_parts<'a, Q, A, F>(
    items: &'a [Q],
    request: impl Fn(&'a [Q]) -> F,
) -> Result<Vec<A>, BackendError>
where
    F: Future<Output = Result<Vec<A>, BackendError>>,
{
    let (first, others) = items.split_at(1);
    let mut answers = request(first).await?;
    if others.len() > 1
        && let Ok(all) = request(others).await
    {
        answers.extend(all);
        return Ok(answers);
    }
    for one in others.chunks(1) {
        answers.extend(request(one).await?);
    }
    Ok(answers)
}
