//! Pure: `Series`, the rows for the steps of a job that has too many for its own row.
//!
//! A *purge* is a row that tells the queue to remove a series. Neither is ever due, so a release
//! that does not know them leaves them alone.
//!
//! A job's first 16 steps are stored in the job's row. With the 17th step, or beyond 256 KiB, all
//! steps move to a *series*: separate rows of the queue that are never due. The job's row is then
//! written at most once a minute, because the arguments can be large. When an attempt ends without
//! a result, steps that fit in 256 KiB return to the job's row.
//!
//! A series of up to 256 rows is removed in the commit that ends it. For a longer one, that commit
//! stores a *purge*, and the queue removes a page in each later commit. A new queue lists the
//! purges together with the running rows.

use bytes::Bytes;
use noex_core::codec::encode_value;
use noex_gen_server::durable::JobId;

use super::row::{JobRow, Step, StoredSteps};
use super::write::Write;
use crate::backend::StoredTime;
use crate::backend::auxiliary::MessageId;

/// The rows with the steps of one job. Its number is that of the attempt that has begun it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Series {
    job: JobId,
    number: u32,
}

impl Series {
    pub(crate) const fn new(job: JobId, number: u32) -> Self {
        Self { job, number }
    }

    /// Returns an id that sorts just before its rows.
    pub(crate) fn start(self) -> MessageId {
        MessageId::of_steps(self.job, &[self.number])
    }

    pub(crate) fn row_id(self, index: u32) -> MessageId {
        MessageId::of_steps(self.job, &[self.number, index])
    }

    pub(crate) fn write(self, index: u32, steps: &[Step], now: StoredTime) -> Write {
        let data = encode_value(&steps).expect("plain data can be encoded");
        Write::new(self.row_id(index), data, now)
    }

    pub(crate) fn purge(self, now: StoredTime) -> Write {
        Write::new(self.start().purge(), Bytes::new(), now)
    }
}

impl JobRow {
    pub(crate) const fn series(&self) -> Option<Series> {
        match self.data.steps {
            StoredSteps::InSeries(number) => Some(Series::new(self.id, number)),
            StoredSteps::InRow(_) => None,
        }
    }
}

/// Returns the purge of each series that the job may have.
pub(crate) fn purge_all(job: JobId, now: StoredTime) -> Write {
    Write::new(start_of_job(job).purge(), Bytes::new(), now)
}

/// Returns an id that sorts just before all series of a job.
pub(crate) fn start_of_job(job: JobId) -> MessageId {
    MessageId::of_steps(job, &[])
}
