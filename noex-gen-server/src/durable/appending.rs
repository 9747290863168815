//! The methods with which a handler writes and reads its log, and the message to its followers.

use std::sync::Arc;

use noex_core::codec::{check_state, encode_state};

use super::collected::Collected;
use super::history_start::has_log;
use super::record::Record;
use crate::Context;
use crate::moving::cause_of;
use crate::store::{HasLog, Log, News, Store};

/// Methods of durable servers with a [log](HasLog).
impl<S: HasLog> Context<S> {
    /// Adds an entry to the log, and returns its number. It is stored in the same commit as the
    /// state, so not at all if the handler panics. This also works in a handler that takes `&self`.
    ///
    /// The commit fails, and the server ends, if the entry has more than 256 KiB, or can't be decoded
    /// again, or if one commit has more than 8,192 entries and messages, or 4 MiB of them.
    ///
    /// # Examples
    /// ```
    /// # use noex::prelude::*;
    /// # #[derive(Serialize, Deserialize)]
    /// # struct Chat;
    /// #[noex::server(entity, durable, protocol = "chat", log = String)]
    /// impl Chat {
    /// #   fn init(_room: u64) -> Self { Self }
    ///     /// Keeps the last 1,000 lines.
    ///     #[call]
    ///     fn say(&self, text: String, cx: &mut Context<Self>) {
    ///         let number = cx.append(text);
    ///         cx.trim_log(number.saturating_sub(999));
    ///     }
    /// }
    /// ```
    #[expect(
        clippy::needless_pass_by_value,
        reason = "handlers build an entry for this call"
    )]
    pub fn append(&self, entry: S::Entry) -> u64 {
        let data = encode_state(&entry);
        let data = data.and_then(|data| check_state::<S::Entry>(&data).map(|()| data));
        let data = data.map_err(|it| format!("an entry can't be stored: {}", cause_of(&it)));
        self.record_with_log().auxiliary(|it| it.append(data))
    }

    /// Removes the entries with a number below `first`, with the next commit. The numbers go on,
    /// also if no entry is left. See [`append`](Self::append) for an example.
    pub fn trim_log(&self, first: u64) {
        self.record_with_log().auxiliary(|it| it.trim(first));
    }

    /// Returns the log of this server. A page has the entries of all earlier handlers. It has those
    /// of the running handler only after a [`commit`](Self::commit).
    ///
    /// # Examples
    /// ```
    /// # use noex::prelude::*;
    /// # #[derive(Serialize, Deserialize)]
    /// # struct Chat;
    /// #[noex::server(entity, durable, protocol = "chat", log = String)]
    /// impl Chat {
    /// #   fn init(_room: u64) -> Self { Self }
    ///     #[call]
    ///     async fn last_line(&self, cx: &mut Context<Self>) -> Option<(u64, String)> {
    ///         cx.log().before(u64::MAX, 1).await.ok()?.pop()
    ///     }
    /// }
    /// ```
    #[must_use]
    pub fn log(&self) -> Log<S> {
        let key = self.record_with_log().key().clone();
        Log::new(Store::of(self.node()).map(|store| (store, key)))
    }

    fn record_with_log(&self) -> &Arc<Record> {
        const {
            assert!(
                has_log::<S>(),
                "the STATE_CODEC of this server needs `.with_log()`"
            );
        }
        self.record()
    }
}

impl Record {
    /// Sends the entries that were stored with `version` to the followers of the log.
    pub(super) fn publish_entries(&self, collected: &Collected, version: u64) {
        let entries = collected.queued_until(version).flat_map(|it| &it.entries);
        let log = (self.key(), &*collected.history.group);
        News::publish(self.lease(), log, entries);
    }
}
