//! The methods with which a handler writes and reads its log.

use noex_core::codec::{Unchecked, encode_to_store};

use super::{HasLog, Log};
use crate::Context;
use crate::durable::VALUE_BYTES_MAX;
use crate::durable::server_type::has_log;
use crate::durable::{Change, Keeper};
use crate::hosting::moving::cause_of;

/// Methods for durable servers with a [log](HasLog).
impl<S: HasLog> Context<S> {
    /// Appends an entry to the log, and returns the entry's number.
    ///
    /// The entry is stored in the same commit as the state, so it is discarded if the handler
    /// panics. You can also append in a handler that takes `&self`.
    ///
    /// The commit fails, and the server exits, if the entry is larger than 2 MiB or can't be
    /// decoded again. The same happens if one commit has more than 8,192 entries and messages, or
    /// more than 8 MiB of them.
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
        let encoded = encode_to_store(&entry, VALUE_BYTES_MAX, None)
            .and_then(Unchecked::check)
            .map_err(|error| format!("a log entry can't be stored: {}", cause_of(&error)));
        self.keeper_of_log().append(encoded)
    }

    /// Removes the entries numbered below `first` as part of the next commit. Entry numbers are not
    /// reset, even if the log becomes empty. See [`append`](Self::append) for an example.
    pub fn trim_log(&self, first: u64) {
        self.keeper_of_log().change(Change::TrimLog(first));
    }

    /// Returns this server's log. Reads include all entries that earlier handlers appended. Entries
    /// appended by the current handler only become visible after a [`commit`](Self::commit).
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
        Log::new(self.keeper_of_log().log())
    }

    fn keeper_of_log(&self) -> &dyn Keeper {
        const {
            assert!(
                has_log::<S>(),
                "the STATE_CODEC of this server needs `.with_log()`"
            );
        }
        &**self.keeper()
    }
}
