//! `Store::refresh`: rewrites the stored states of a type, without starting their servers.
//!
//! A row keeps its version, so a server that runs with this state does not notice, on any node.

use noex_core::report;
use noex_gen_server::GenServer;
use tokio::task::coop::consume_budget;

use super::state_type::StateType;
use crate::backend::auxiliary::View;
use crate::backend::pages::{PAGE_BYTES, Pages, Rows};
use crate::backend::{Key, Replaced, Replacement, Row, StoreError, replace_all};
use crate::store::Store;

/// How often a row is tried that another program keeps writing.
const ATTEMPTS: usize = 5;

/// The result of [`Store::refresh`]. Each state is counted once.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RefreshReport {
    /// The number of states that were rewritten, or received a new view.
    pub rewritten: u64,
    /// The number of states that were already in the form that this program writes.
    pub unchanged: u64,
    /// The number of states that this program can't load or write. [`Store::check`] lists the
    /// states that can't be loaded.
    pub failed: u64,
    /// The number of states that could not be rewritten, because another version of the program
    /// changed them concurrently on every attempt.
    pub busy: u64,
    /// The number of states that produce a [bad view](noex_gen_server::HasView). For these states,
    /// `null` is stored in place of the view. These states are also counted as rewritten or
    /// unchanged.
    pub bad_views: u64,
}

impl Store {
    /// Rewrites each stored state of `S` in the format that this program writes. Call this method
    /// after the program is deployed to all nodes. Once [`check`](Self::check) reports no states in
    /// an old format, you can delete the migration code for that format. This method also stores
    /// each [view](noex_gen_server::HasView) that is missing or outdated.
    ///
    /// This method works on any node, even while the servers are running. It doesn't start any
    /// servers or cause any calls to fail, and it preserves alarms. States are written in
    /// sequential batches of up to 256. Stored fields that are unknown to this program are kept
    /// until you call [`drop_fields`](Self::drop_fields) or the state changes.
    ///
    /// # Errors
    /// Returns [`StoreError::Unavailable`] if the store does not answer. Some states may already
    /// have been rewritten. Returns [`StoreError::Invalid`] if `S` has a view but the store has no
    /// table for the view.
    ///
    /// # Cancel safety
    /// If the future is dropped, each state is either rewritten or left unchanged. Call this method
    /// again to finish.
    pub async fn refresh<S: GenServer>(&self) -> Result<RefreshReport, StoreError> {
        self.drop_fields::<S>(&[]).await
    }

    /// Like [`refresh`](Self::refresh), but also removes stored values that are unknown to this
    /// program. List the values to remove in `paths`, using the path syntax that
    /// [`check`](Self::check) reports. If a state contains an unknown value that is not in `paths`,
    /// the state keeps all its unknown values.
    ///
    /// A server that was already running still has the removed values in memory. If that server
    /// sets or handles an alarm before its state changes, it writes the values back to the store.
    /// You should therefore run `check` again afterwards.
    ///
    /// A path consists of the stored names of fields and variants. Lists, maps and options add
    /// nothing to it, so `cards.pin` is the `pin` of each element of `cards`.
    ///
    /// # Errors
    /// Fails with the same errors as [`refresh`](Self::refresh).
    pub async fn drop_fields<S: GenServer>(
        &self,
        paths: &[&str],
    ) -> Result<RefreshReport, StoreError> {
        let refresh = Refresh {
            store: self,
            state_type: StateType::of::<S>(),
            paths,
            report: RefreshReport::default(),
        };
        refresh.run().await
    }
}

struct Refresh<'a> {
    store: &'a Store,
    state_type: StateType,
    /// The stored values that may be dropped.
    paths: &'a [&'a str],
    report: RefreshReport,
}

impl Refresh<'_> {
    async fn run(mut self) -> Result<RefreshReport, StoreError> {
        if self.state_type.has_view {
            self.store.leases.check_tables().await?;
        }
        let rows = self.store.rows();
        let mut pages = Pages::new(self.state_type.kind());
        while let Some(page) = pages.next(&rows).await? {
            let mut changed = self.rewrite(page).await?;
            for _ in 1..ATTEMPTS {
                if changed.is_empty() {
                    break;
                }
                let page = rows.read_existing(&changed).await?;
                changed = self.rewrite(page).await?;
            }
            self.report.busy += changed.len() as u64;
        }
        Ok(self.report)
    }

    /// Returns the keys of the rows that have changed since they were read.
    async fn rewrite(&mut self, page: Vec<Row>) -> Result<Vec<Key>, StoreError> {
        let digests = self.view_digests(&page).await?;
        let mut page = page.into_iter().zip(digests);
        let mut changed = Vec::new();
        while page.len() > 0 {
            // A migration can make the states of a page much larger.
            let mut batch = Vec::new();
            let mut bytes = 0;
            while bytes < PAGE_BYTES
                && let Some((row, digest)) = page.next()
            {
                if let Some(replacement) = self.replacement(row, digest) {
                    if let Some(auxiliary) = &replacement.auxiliary {
                        bytes += auxiliary.load().bytes;
                    }
                    bytes += replacement.new.info().size;
                    batch.push(replacement);
                }
                consume_budget().await;
            }

            if !batch.is_empty() {
                changed.extend(self.replace(batch).await?);
            }
        }
        Ok(changed)
    }

    /// Counts the rows that are replaced, and returns the keys of the others.
    async fn replace(&mut self, batch: Vec<Replacement>) -> Result<Vec<Key>, StoreError> {
        let backend = self.store.backend();
        let lease = self.store.leases.lease_number()?;
        let outcomes = replace_all(backend, lease, &batch).await?;

        let mut changed = Vec::new();
        for (Replacement { old, auxiliary, .. }, outcome) in batch.into_iter().zip(outcomes) {
            let is_bad = match outcome {
                Replaced::Done => auxiliary.is_some_and(|rows| rows.view == Some(View::null())),
                Replaced::WithoutView(cause) => {
                    let Key { kind, key } = old.key;
                    report!(
                        warn, EventKind::ViewFailed,
                        #[unfolded] %kind, ?key, cause, "view refused by the store: storing `null`"
                    );
                    true
                }
                Replaced::Refused(cause) => {
                    let Key { kind, key } = old.key;
                    report!(
                        warn, EventKind::ViewFailed,
                        #[unfolded] %kind, ?key, cause, "state not refreshed: the store refuses it"
                    );
                    self.report.failed += 1;
                    continue;
                }
                Replaced::Changed => {
                    changed.push(old.key);
                    continue;
                }
            };
            self.report.rewritten += 1;
            self.report.bad_views += u64::from(is_bad);
        }
        Ok(changed)
    }

    /// Counts a row that stays as it is, and returns the replacement of any other one. `digest` is
    /// that of its stored view.
    fn replacement(&mut self, old: Row, digest: Option<u64>) -> Option<Replacement> {
        let keeps = |dropped: &[String]| !dropped.iter().all(|path| self.paths.contains(&&**path));
        let Ok(examined) = self.state_type.examine(&old, &keeps) else {
            self.report.failed += 1;
            return None;
        };

        let is_same = examined.is_same_as(&old);
        let is_bad = matches!(examined.view, Some(Err(_)));
        let view = match examined.view {
            Some(Ok(view)) => Some(view),
            Some(Err(_)) => Some(View::null()),
            None => None,
        };
        if is_same && view.as_ref().map(|view| view.digest) == digest {
            self.report.unchanged += 1;
            self.report.bad_views += u64::from(is_bad);
            return None;
        }

        let new = Row {
            format: examined.written.format,
            data: Some(examined.written.data),
            ..old.clone()
        };
        Some(Replacement::with_view(old, new, view))
    }

    async fn view_digests(&self, page: &[Row]) -> Result<Vec<Option<u64>>, StoreError> {
        if !self.state_type.has_view || page.is_empty() {
            return Ok(vec![None; page.len()]);
        }
        let keys = Vec::from_iter(page.iter().map(|row| row.key.clone()));
        Ok(self.store.backend().auxiliary().view_digests(&keys).await?)
    }
}
