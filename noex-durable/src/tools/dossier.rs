//! `Dossier`: all that the store has for one key. This is not part of the public API.

use tokio::time::Instant;

use super::details::Details;
use super::job_summary::summaries_of;
use super::message_filter::MessageFilter;
use super::selection::Selection;
use crate::backend::auxiliary::{Message, Receipt, is_large};
use crate::backend::auxiliary_tables::{AuxiliaryTables, PAGE_BYTES, PAGE_ROWS};
use crate::backend::pages::Rows;
use crate::backend::{Key, Row, StoreError, StoredTime};
use crate::jobs::{Summary, job_function_of};

/// The jobs, and the sent messages, end when the [large](is_large) ones among them reach this size.
const LARGE_BYTES_MAX: usize = 8 << 20;

/// The state of one server, and the rows that are for it or from it.
#[derive(Debug)]
#[non_exhaustive]
pub struct Dossier {
    /// The server.
    pub key: Key,
    /// Its state, if it has one.
    pub state: Option<Row>,
    /// Its view, its log, and the timers and messages that wait for it.
    pub details: Details,
    /// Its jobs that have not ended, each with its queue.
    pub jobs: Vec<(Key, Message)>,
    /// Its messages that wait for other servers.
    pub sent: Vec<(Key, Message)>,
    /// The summaries of its jobs and their expiries, the latest end first.
    pub summaries: Vec<(Summary, StoredTime)>,
    /// The number of replies to its calls with an id.
    pub replies: usize,
    /// The names of the parts of which the store may have more.
    pub cut: Vec<&'static str>,
}

/// How much of a [`Dossier`] is read.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::exhaustive_structs, reason = "only the tools of noex use it")]
pub struct Extent<'a> {
    /// The kinds that can have its jobs and its messages. All their rows are passed.
    pub kinds: &'a [String],
    /// The most rows of each part, up to those of a page.
    pub limit: usize,
    /// The number before which the entries end.
    pub before: Option<u64>,
    /// When the search through the `kinds` is given up.
    pub deadline: Option<Instant>,
}

impl Dossier {
    /// Reads the dossier of `key`.
    ///
    /// # Errors
    /// Those of `rows`.
    pub async fn read(rows: &dyn Rows, key: Key, extent: Extent<'_>) -> Result<Self, StoreError> {
        let tables = rows.auxiliary();
        let state = rows.read_existing(std::slice::from_ref(&key)).await?.pop();
        let mut details = Details::read_with(tables, &key, extent.before, extent.limit).await?;
        let (functions, receivers): (Vec<_>, Vec<_>) = extent
            .kinds
            .iter()
            .partition(|kind| job_function_of(kind).is_some());
        let functions = functions
            .into_iter()
            .filter(|kind| is_function_of(kind, &key));
        let (jobs, has_more_jobs) = sent_by(tables, &key, functions.collect(), extent).await?;
        let (sent, has_more_sent) = sent_by(tables, &key, receivers, extent).await?;

        let mut summaries = summaries_of(tables, &key, None).await?;
        let receipts = tables.receipts_from(&key, [0; 16]).await?;
        let is_reply = |row: &&Receipt| row.part != Receipt::SUMMARY;
        let replies = Vec::from_iter(receipts.iter().filter(is_reply));
        let oldest_entry = details.log.entries.last().map(|(number, _)| *number);
        let parts = [
            (
                "entries",
                oldest_entry.is_some_and(|number| number > details.log.first),
            ),
            (
                "messages",
                details.has_more_waiting || details.waiting.len() > extent.limit,
            ),
            ("jobs", has_more_jobs),
            ("sent", has_more_sent),
            (
                "summaries",
                summaries.len() > extent.limit || is_full(summaries.iter().map(|(row, _)| row)),
            ),
            ("replies", is_full(replies.iter().copied())),
        ];
        details.waiting.truncate(extent.limit);
        summaries.truncate(extent.limit);

        Ok(Self {
            key,
            state,
            details,
            jobs,
            sent,
            summaries: Vec::from_iter(
                summaries
                    .into_iter()
                    .map(|(row, summary)| (summary, row.expires)),
            ),
            replies: replies.len(),
            cut: Vec::from_iter(
                parts
                    .into_iter()
                    .filter(|(_, is_cut)| *is_cut)
                    .map(|(name, _)| name),
            ),
        })
    }

    /// Returns `true` if the store has nothing for the key.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.removable().is_empty() && self.sent.is_empty() && self.replies == 0
    }

    /// Says what a deletion would remove, such as `3 jobs`.
    #[must_use]
    pub fn removable(&self) -> Vec<String> {
        let Details {
            view, log, waiting, ..
        } = &self.details;
        let timers = waiting.iter().filter(|row| row.id.is_timer()).count();
        let entries = usize::try_from(log.next - log.first).unwrap_or(usize::MAX);
        let parts = [
            self.state.as_ref().map(|_| "the state".into()),
            view.as_ref().map(|_| "the view".into()),
            self.amount("", entries, ["entry of the log", "entries of the log"]),
            self.amount("messages", timers, ["timer", "timers"]),
            self.amount(
                "messages",
                waiting.len() - timers,
                ["message for it", "messages for it"],
            ),
            self.amount("jobs", self.jobs.len(), ["job", "jobs"]),
            self.amount(
                "summaries",
                self.summaries.len(),
                ["summary of a job", "summaries of jobs"],
            ),
        ];
        parts.into_iter().flatten().collect()
    }

    /// Says what a deletion leaves, and for how long.
    #[must_use]
    pub fn lasting(&self) -> Vec<String> {
        let replies = self.amount("replies", self.replies, ["stored reply", "stored replies"]);
        let sent = self.amount(
            "sent",
            self.sent.len(),
            ["message from it", "messages from it"],
        );
        let parts = [
            replies.map(|replies| {
                format!("{replies}, for up to a day, so that no repeated call takes effect again")
            }),
            sent.map(|sent| format!("{sent}, until they are handled or discarded")),
            Some("the key, for a day, and in the log line about this deletion".into()),
            self.details
                .has_log()
                .then(|| "a hash of the key, for ever, because it had a log".into()),
            Some("old bytes on the disk and in backups, until they are overwritten".into()),
        ];
        parts.into_iter().flatten().collect()
    }

    fn amount(&self, part: &str, count: usize, [one, many]: [&str; 2]) -> Option<String> {
        let more = if self.cut.contains(&part) {
            " or more"
        } else {
            ""
        };
        match count {
            0 if more.is_empty() => None,
            1 if more.is_empty() => Some(format!("1 {one}")),
            _ => Some(format!("{count}{more} {many}")),
        }
    }
}

/// Returns `true` if `kind` is that of a function of the type of `owner`.
pub(super) fn is_function_of(kind: &str, owner: &Key) -> bool {
    let names = job_function_of(kind).and_then(|function| function.rsplit_once('.'));
    names.is_some_and(|(name, _)| name == &*owner.kind)
}

/// Returns the rows from `sender` to other servers of these `kinds`, and `true` if there may be
/// more.
async fn sent_by(
    tables: &dyn AuxiliaryTables,
    sender: &Key,
    kinds: Vec<&String>,
    extent: Extent<'_>,
) -> Result<(Vec<(Key, Message)>, bool), StoreError> {
    let mut found = Vec::new();
    let mut large_bytes = 0;
    for kind in kinds {
        let selection = Selection::new(tables, &MessageFilter::new(kind).sent_by(sender)).await?;
        let mut pages = selection.pages(None);
        while let Some(page) = pages.next().await? {
            for (to, row) in page.into_iter().filter(|(to, _)| to != sender) {
                if found.len() == extent.limit || large_bytes >= LARGE_BYTES_MAX {
                    return Ok((found, true));
                }
                if is_large(row.data.len()) {
                    large_bytes += row.data.len();
                }
                found.push((to, row));
            }
            if extent.deadline.is_some_and(|end| Instant::now() > end) {
                return Ok((found, true));
            }
        }
    }
    Ok((found, false))
}

fn is_full<'a>(page: impl ExactSizeIterator<Item = &'a Receipt>) -> bool {
    page.len() >= PAGE_ROWS || page.map(Receipt::size).sum::<usize>() >= PAGE_BYTES
}
