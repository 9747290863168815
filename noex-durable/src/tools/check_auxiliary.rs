//! The part of [`Store::check`](crate::Store::check) that decodes auxiliary rows.

use noex_gen_server::moving::cause_of;
use tokio::task::coop::consume_budget;

use super::check::CheckReport;
use super::state_type::StateType;
use crate::backend::auxiliary_tables::{LogPosition, LogRead, MessageList, PAGE_ROWS};
use crate::backend::pages::Rows;
use crate::backend::{NO_LEASE, Row, StoreError};
use crate::messages::MessageSource;
use crate::store::contained;

/// The maximum number of pages of logs in one request.
const PAGES_MAX: usize = 16;

impl StateType {
    /// Decodes the messages and timers that wait for servers of this type, with or without a state.
    pub(super) async fn check_messages(
        self,
        rows: &dyn Rows,
        report: &mut CheckReport,
    ) -> Result<(), StoreError> {
        let mut list = MessageList::all(self.kind().into(), None);
        loop {
            let page = rows.auxiliary().list_messages(&list).await?;
            let Some((to, last)) = page.last() else {
                return Ok(());
            };
            list.after = Some((to.key.key.clone(), last.id.clone()));

            for (to, message) in page {
                report.messages += 1;
                if let Err(cause) = (self.check_cast)(&message.data) {
                    let source = MessageSource::of(&message.id);
                    report.add_unusable(&to.key, &format!("message ({source}): {cause}"));
                }
                consume_budget().await;
            }
        }
    }

    /// Decodes the logs of `states`, each up to the end that it has at its first page.
    pub(super) async fn check_logs(
        self,
        rows: &dyn Rows,
        states: &[Row],
        report: &mut CheckReport,
    ) -> Result<(), StoreError> {
        let Some(check_entry) = self.check_entry else {
            return Ok(());
        };

        // Backwards, so that the check of a log that keeps growing has an end.
        let before = |key, number| LogRead {
            key,
            from: LogPosition::Before(number),
            limit: PAGE_ROWS,
        };
        let newest = |row: &Row| before(row.key.clone(), i64::MAX.unsigned_abs());
        let mut left = Vec::from_iter(states.iter().map(newest));

        while !left.is_empty() {
            let mut reads = left.split_off(left.len().saturating_sub(PAGES_MAX));
            let pages = rows.auxiliary().entries(NO_LEASE, &reads).await?;
            left.extend(reads.split_off(pages.len()));
            for (read, page) in reads.into_iter().zip(pages) {
                for (number, data) in &page.entries {
                    report.entries += 1;
                    let checked = contained(|| check_entry(data).map_err(|error| cause_of(&error)));
                    if let Err(cause) = checked {
                        report.add_unusable(&read.key, &format!("entry {number}: {cause}"));
                    }
                    consume_budget().await;
                }
                if let Some(&(oldest, _)) = page.entries.last()
                    && oldest > page.first
                {
                    left.push(before(read.key, oldest));
                }
            }
        }
        Ok(())
    }
}
