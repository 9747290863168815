//! `Store::check`: loads all stored states of a type, and reports what it finds.

use std::collections::BTreeMap;
use std::fmt;

use noex_core::sorted::{inserted, sort_by_key};
use noex_gen_server::GenServer;
use tokio::task::coop::consume_budget;

use super::recorded_shapes::RecordedShapes;
use super::state_type::{Examined, StateType};
use crate::backend::pages::{Pages, Rows};
use crate::backend::{Key, Row, StateInfo, StoreError};
use crate::shapes::OwnType;
use crate::store::Store;

/// The limits of a report: its failures, its paths, and the characters of each error and path.
const FAILURES_MAX: usize = 1_000;
const PATHS_MAX: usize = 1_000;
const TEXT_LEN_MAX: usize = 500;

/// The number of failures, and of paths, that the text of a report shows.
pub(super) const LINES_MAX: usize = 20;

/// The result of [`Store::check`]. Its `Display` output is a multi-line summary.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CheckReport {
    /// The number of stored states.
    pub states: u64,
    /// The number of states for each format number, including states that fail to load.
    pub formats: BTreeMap<u32, u64>,
    /// The number of states that this program can't load.
    pub failed: u64,
    /// The first 1,000 states that failed to load.
    pub failures: Vec<FailedState>,
    /// The number of states that contain values unknown to this program. The program would drop
    /// these values the next time it changes the state.
    pub dropping: u64,
    /// The stored values that this program doesn't recognize. Maps each value's path, such as
    /// `items[].note`, to the number of states that contain it. Only the 1,000 shallowest paths are
    /// included.
    pub dropped: BTreeMap<String, u64>,
    /// For an entity type, the number of states that are stored under a name instead of a key.
    /// These states can be loaded. They exist either because the type also runs as a named server
    /// or as a supervisor's child, or because the type's keys used to be strings. States left over
    /// from string keys can't be reached by any call.
    pub named: u64,
    /// The total number of log entries across all states.
    pub entries: u64,
    /// The number of messages and timers that are waiting for servers of this type.
    pub messages: u64,
    /// The number of log entries, messages and timers that this program can't decode, plus the
    /// number of states that produce a bad view. The check does not detect views that a database
    /// index would reject.
    pub unusable: u64,
    /// The errors for the first 1,000 items counted in `unusable`. Each error includes the key.
    pub unusable_errors: Vec<String>,
    /// The error with which the type would fail to start, because its key or its fields conflict
    /// with the shapes that the store has recorded.
    pub refusal: Option<String>,
}

/// A stored state that this program can't load.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct FailedState {
    /// The key and the format of the state. You can pass this value to [`Store::repair`] in place
    /// of a key.
    pub state: StateInfo,
    /// Why the state can't be loaded.
    pub error: String,
}

impl Store {
    /// Checks that each stored state of `S` can be loaded, running the same decoding and migration
    /// as a starting server. This method doesn't start any servers or modify the store, so the
    /// servers can keep running in the meantime.
    ///
    /// A state fails the check if it can't be decoded, if it has a newer format, or if loading it
    /// panics. An entity's state also fails if its stored key is neither a valid value of the
    /// entity's key type nor a server [name](CheckReport::named).
    ///
    /// The check also computes every view, and decodes every log entry, pending message and timer;
    /// see [`CheckReport::unusable`]. It compares the type with the recorded shapes as a start
    /// does, but records nothing; see [`CheckReport::refusal`].
    ///
    /// If `NOEX_CHECK_STORE=1` is set, a program that uses `#[noex::main]` runs this check for all
    /// its durable types instead of starting normally. The report goes to standard output, and
    /// progress messages go to standard error.
    ///
    /// # What is not checked
    /// - Data that the old program writes afterwards.
    /// - The keys of a type that implements `GenServer` by hand.
    /// - The arguments of dynamic children. A child with undecodable arguments stays listed, and is
    ///   reported as down.
    /// - Job steps whose type can't be inferred at compile time. These are reported as not checked,
    ///   which doesn't affect the exit code. That applies to steps in a helper function, and to
    ///   steps whose name is neither a literal nor a `format!`. It also applies to all steps of a
    ///   function whose body contains `fn`, `impl`, `macro_rules`, `cfg` or an attribute macro
    ///   other than `instrument`, or uses `job` other than as `job.…` or `&job`.
    ///
    /// A state under a string key is reported as a named server's if the entity's key type is not a
    /// string. That is harmless if the type also runs as a named server or a distributed child. But
    /// if an earlier version used string keys, no call can reach the state until you move it to a
    /// new key. The check can't tell these cases apart.
    ///
    /// # Exit code, refusals and warnings
    /// The exit code of `NOEX_CHECK_STORE=1` is 3 if everything loads, but the program might drop
    /// or ignore data: stored fields, a type or a job function that it lacks, an undecodable step
    /// whose name is built with `format!`, or states under a string key although the key type is
    /// not a string.
    ///
    /// A type that conflicts with the recorded shapes fails to start with `StartError::Init`,
    /// unless it has no stored states. Running nodes are not affected. A dynamic child is compared
    /// when the first child of its type starts on a node. If it is refused, that child fails, and
    /// the program keeps running.
    ///
    /// A node logs `field_dropped` for at most 32 fields of a server type. Of the states that come
    /// from other nodes, it only checks a sample, without those that exceed 1 MiB or change their
    /// format.
    ///
    /// # Errors
    /// Returns [`StoreError::Unavailable`] if the store does not answer.
    ///
    /// # Examples
    /// ```
    /// use noex::store::{Store, StoreError};
    /// # #[derive(serde::Serialize, serde::Deserialize)]
    /// # struct Cart { items: Vec<String> }
    /// # #[noex::server(entity, durable, protocol = "cart", format = 1)]
    /// # impl Cart {
    /// #     fn init(_customer: String) -> Self { Self { items: Vec::new() } }
    /// # }
    ///
    /// async fn is_format_0_gone() -> Result<bool, StoreError> {
    ///     let report = Store::current()?.check::<Cart>().await?;
    ///     Ok(!report.formats.contains_key(&0))
    /// }
    /// ```
    pub async fn check<S: GenServer>(&self) -> Result<CheckReport, StoreError> {
        StateType::of::<S>().check(&self.rows(), &|_| {}).await
    }
}

impl StateType {
    /// Like [`Store::check`], for any store. Calls `progress` with the number of states so far.
    ///
    /// # Errors
    /// Those of `rows`.
    pub async fn check(
        self,
        rows: &dyn Rows,
        progress: &(dyn Fn(u64) + Sync),
    ) -> Result<CheckReport, StoreError> {
        let mut pages = Pages::new(self.kind());
        let mut report = CheckReport::default();
        while let Some(page) = pages.next(rows).await? {
            for row in &page {
                report.add(row, self.examine(row, &|_| true));
                progress(report.states);
                consume_budget().await;
            }
            self.check_logs(rows, &page, &mut report).await?;
        }
        self.check_messages(rows, &mut report).await?;
        report.limit_paths();
        if let Err(refusal) = (self.server_type)().check_protocol() {
            report.refusal = Some(refusal);
        } else if report.states > 0 {
            report.refusal = self.refusal(rows).await?;
        }
        Ok(report)
    }

    async fn refusal(self, rows: &dyn Rows) -> Result<Option<String>, StoreError> {
        let Some(recorded) = RecordedShapes::read(rows, Some(self.kind())).await?.pop() else {
            return Ok(None);
        };
        Ok(OwnType::probe(&(self.server_type)()).refusal(&recorded.record, &[]))
    }
}

impl CheckReport {
    pub(super) fn add_unusable(&mut self, key: &Key, error: &str) {
        self.unusable += 1;
        if self.unusable_errors.len() < FAILURES_MAX {
            let error = format!("{:?}: {}", key.key, shortened(error));
            self.unusable_errors.push(error);
        }
    }

    /// Adds a row, with the outcome of loading it.
    fn add(&mut self, row: &Row, outcome: Result<Examined, String>) {
        self.states += 1;
        *self.formats.entry(row.format).or_default() += 1;

        match outcome {
            Ok(examined) => {
                if let Some(Err(error)) = examined.view {
                    self.add_unusable(&row.key, &error);
                }
                self.named += u64::from(examined.is_named);
                self.dropping += u64::from(!examined.dropped.is_empty());
                for path in &examined.dropped {
                    *self.dropped.entry(shortened(path)).or_default() += 1;
                }
                if self.dropped.len() > 2 * PATHS_MAX {
                    self.limit_paths();
                }
            }
            Err(error) => {
                self.failed += 1;
                if self.failures.len() < FAILURES_MAX {
                    let state = row.info();
                    let error = shortened(&error);
                    self.failures.push(FailedState { state, error });
                }
            }
        }
    }

    fn fmt_auxiliary(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = [
            ("entries of logs", self.entries),
            ("waiting messages and timers", self.messages),
            ("bad views, entries and messages", self.unusable),
        ];
        for (what, count) in counts {
            if count > 0 {
                write!(f, "\n  {what}: {count}")?;
            }
        }
        for error in self.unusable_errors.iter().take(LINES_MAX) {
            write!(f, "\n    {}", printable(error))?;
        }
        Ok(())
    }

    fn limit_paths(&mut self) {
        let kept = self.paths_by_depth().take(PATHS_MAX);
        self.dropped = inserted(kept.map(|(path, count)| (path.clone(), *count)));
    }

    /// Returns the dropped paths, the least deeply nested first.
    ///
    /// The keys of a map are part of a path, so one field of its values could hide all other fields.
    fn paths_by_depth(&self) -> impl Iterator<Item = (&String, &u64)> {
        let mut paths = Vec::from_iter(&self.dropped);
        sort_by_key(&mut paths, |(path, _)| path.matches(['.', '[']).count());
        paths.into_iter()
    }
}

impl fmt::Display for CheckReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} states", self.states)?;
        for (format, count) in &self.formats {
            write!(f, "\n  format {format}: {count}")?;
        }

        if let Some(refusal) = &self.refusal {
            write!(f, "\n  would not start: {}", printable(refusal))?;
        }
        if self.failed > 0 {
            write!(f, "\n  can't be loaded: {}", self.failed)?;
        }
        for FailedState { state, error } in self.failures.iter().take(LINES_MAX) {
            let StateInfo { key, format, .. } = state;
            write!(f, "\n    {key:?} (format {format}): {}", printable(error))?;
        }
        if self.failures.len() > LINES_MAX {
            write!(
                f,
                "\n    and {} more",
                self.failed.saturating_sub(LINES_MAX as u64)
            )?;
        }
        self.fmt_auxiliary(f)?;

        if self.named > 0 {
            write!(f, "\n  have a name instead of a key: {}", self.named)?;
        }
        if self.dropping > 0 {
            write!(f, "\n  would drop stored fields: {}", self.dropping)?;
        }
        for (path, count) in self.paths_by_depth().take(LINES_MAX) {
            write!(f, "\n    `{}`: {count}", printable(path))?;
        }
        if self.dropped.len() > LINES_MAX {
            f.write_str("\n    and more fields")?;
        }
        Ok(())
    }
}

pub(super) fn shortened(text: &str) -> String {
    match text.char_indices().nth(TEXT_LEN_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.into(),
    }
}

/// Escapes what could control a terminal, because an error can quote stored text.
pub(super) fn printable(text: &str) -> String {
    let escaped = |character: char| match character {
        ' '..='~' => character.to_string(),
        _ => character.escape_debug().to_string(),
    };
    text.chars().map(escaped).collect()
}
