//! What a program does instead of running if `NOEX_CHECK_STORE` is set. It has no node then, and
//! only reads its store.

use std::io::{Write, stderr, stdout};
use std::process::ExitCode;
use std::sync::Mutex;
use std::time::Duration;

use noex_core::setting::{clean, variable};
use noex_core::sorted::{SortedSet, sort_by_key};
use noex_durable::backend::DYNAMIC_CHILDREN;
use noex_durable::backend::auxiliary_tables::Backlog;
use noex_durable::backend::pages::Rows;
use noex_durable::{JobFunction, StateType, StoredChildren, job_function_of, job_kind};
use noex_gen_server::GenServer;
use noex_gen_server::versions::{Catalog, CatalogEntry};
use tokio::runtime::Builder;
use tokio::time::Instant;

use crate::store::{CheckReport, StoreError};

/// A line of progress is printed after this many states, and at least this often.
const PROGRESS_STATES: u64 = 10_000;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Registers a durable server that implements `GenServer` by hand, so that its stored states are
/// checked when the program runs with `NOEX_CHECK_STORE`. Servers declared with
/// `#[noex::server(durable)]` are registered automatically.
///
/// # Examples
/// ```
/// use noex::gen_server::StateCodec;
/// use noex::prelude::*;
///
/// #[derive(Serialize, Deserialize)]
/// struct Counter(u64);
///
/// impl GenServer for Counter {
///     const STATE_CODEC: Option<StateCodec<Self>> = Some(StateCodec::durable(0));
///
///     fn protocol() -> &'static str {
///         "counter"
///     }
///     // …
/// #   type Args = ();
/// #   type Call = ();
/// #   type Cast = ();
/// #   async fn init((): (), _: &mut Context<Self>) -> Result<Self, ExitReason> { Ok(Self(0)) }
/// #   async fn handle_call(&mut self, (): (), _: &mut Context<Self>) -> Flow { Flow::Continue }
/// }
///
/// noex::store::register_durable!(Counter);
/// # fn main() {}
/// ```
#[macro_export]
#[doc(hidden)]
macro_rules! __register_durable {
    ($server:ty) => {
        $crate::__private::inventory::submit! {
            $crate::__private::DurableType::of::<$server>()
        }
    };
}

/// A durable server of this program.
#[derive(Debug)]
pub struct DurableType {
    state_type: StateType,
    entry: fn() -> CatalogEntry,
}

inventory::collect!(DurableType);

/// The functions with `#[job]` of a type of this program.
#[derive(Debug)]
#[expect(clippy::exhaustive_structs, reason = "generated code creates it")]
pub struct JobsOfType(pub &'static [JobFunction]);

inventory::collect!(JobsOfType);

impl DurableType {
    /// Returns the entry for `S`.
    #[must_use]
    pub const fn of<S: GenServer>() -> Self {
        Self {
            state_type: StateType::of::<S>(),
            entry: CatalogEntry::of::<S>,
        }
    }

    /// Returns a catalog of all durable servers of this program.
    #[must_use]
    pub fn catalog() -> Catalog {
        inventory::iter::<Self>
            .into_iter()
            .map(|durable_type| (durable_type.entry)())
            .collect()
    }
}

/// The outcome of a check that has read all states. A worse one is greater.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum CheckVerdict {
    Passed,
    /// Fields would be dropped, or no server of this program may reach some states or jobs.
    Doubtful,
    /// A type conflicts with the recorded shapes.
    Refused,
    Failed,
}

impl CheckVerdict {
    const fn of(report: &CheckReport) -> Self {
        if report.refusal.is_some() && report.failed + report.unusable == 0 {
            return Self::Refused;
        }
        match (
            report.failed + report.unusable,
            report.dropping + report.named,
        ) {
            (0, 0) => Self::Passed,
            (0, _) => Self::Doubtful,
            _ => Self::Failed,
        }
    }

    /// Returns the exit code, and the last line of the output.
    const fn result(self) -> (u8, &'static str) {
        match self {
            Self::Passed => (0, "passed: this program loads all stored states"),
            Self::Refused => (
                1,
                "failed: this program would not start, because it would misread stored states",
            ),
            Self::Failed => (
                1,
                "failed: this program can't load some stored states, or rows that go with them",
            ),
            Self::Doubtful => (
                3,
                "needs a look: no state has failed, but fields would be dropped, or states or jobs \
                 were not checked, or states have no key",
            ),
        }
    }
}

/// Runs the check if it is requested, and returns the exit code of the program.
pub(crate) fn run_if_requested() -> Option<ExitCode> {
    let checked = match is_requested() {
        Ok(false) => return None,
        Ok(true) => run(),
        Err(error) => Err(error),
    };
    Some(ExitCode::from(match checked.map(CheckVerdict::result) {
        Ok((code, line)) => {
            print(&mut stdout(), line);
            code
        }
        Err(error) => {
            print(&mut stderr(), &format!("store not checked: {error}"));
            2
        }
    }))
}

fn is_requested() -> Result<bool, String> {
    let value = variable("NOEX_CHECK_STORE").map_err(|error| error.to_string())?;
    match value
        .map(|value| clean(&value).to_ascii_lowercase())
        .as_deref()
    {
        Some("true" | "yes" | "on" | "1") => Ok(true),
        Some("false" | "no" | "off" | "0") | None => Ok(false),
        Some(_) => Err("NOEX_CHECK_STORE: write `true` or `false`".into()),
    }
}

fn run() -> Result<CheckVerdict, String> {
    let url = variable("NOEX_STORE")
        .map_err(|error| error.to_string())?
        .ok_or("set NOEX_STORE to the store of the running program")?;
    let runtime = Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| format!("cannot start the runtime: {error}"))?;
    let checked = runtime.block_on(Box::pin(async { check_all(&*open(&url).await?).await }));
    // The URL is not printed, because it can contain a password.
    checked.map_err(|error| format!("NOEX_STORE: {error}"))
}

async fn check_all(rows: &dyn Rows) -> Result<CheckVerdict, StoreError> {
    let types = inventory::iter::<DurableType>.into_iter();
    let mut types = Vec::from_iter(types.map(|durable_type| durable_type.state_type));
    sort_by_key(&mut types, |state_type| {
        (state_type.kind(), state_type.name())
    });
    types.dedup_by_key(|state_type| (state_type.kind(), state_type.name()));

    let mut verdict = CheckVerdict::Passed;
    for state_type in &types {
        let kind = state_type.kind();
        let name = state_type.name();
        let report = state_type.check(rows, &progress(kind)).await?;
        print(&mut stdout(), &format!("{kind} ({name}): {report}"));
        verdict = verdict.max(CheckVerdict::of(&report));
    }

    for kind in rows.kinds_with_states().await? {
        // The state of a queue of jobs has no value of the program.
        let is_queue = job_function_of(&kind).is_some();
        if kind == DYNAMIC_CHILDREN {
            verdict = verdict.max(check_children(rows).await?);
        } else if !is_queue && types.iter().all(|state_type| state_type.kind() != kind) {
            let line = format!(
                "{}: not checked: no durable type of this program has this protocol name; a \
                 hand-written server needs `noex::store::register_durable!`",
                kind.escape_debug()
            );
            print(&mut stdout(), &line);
            verdict = verdict.max(CheckVerdict::Doubtful);
        }
    }

    Ok(verdict.max(check_jobs(rows).await?))
}

/// The type of the arguments is only known once `main` starts the supervisor.
async fn check_children(rows: &dyn Rows) -> Result<CheckVerdict, StoreError> {
    let mut verdict = CheckVerdict::Passed;
    let mut count = 0;
    for row in StoredChildren::read(rows, None).await? {
        match row.ids() {
            Ok(ids) => count += ids.len(),
            Err(error) => {
                print(&mut stdout(), &format!("{DYNAMIC_CHILDREN}: {error}"));
                verdict = CheckVerdict::Failed;
            }
        }
    }
    let line = format!("{DYNAMIC_CHILDREN}: {count} listed; their arguments are not checked");
    print(&mut stdout(), &line);
    Ok(verdict)
}

async fn check_jobs(rows: &dyn Rows) -> Result<CheckVerdict, StoreError> {
    let kind_of = |function: &JobFunction| job_kind((function.owner)(), function.options.name);
    let types = inventory::iter::<JobsOfType>.into_iter();
    let mut functions = Vec::from_iter(types.flat_map(|jobs| jobs.0));
    sort_by_key(&mut functions, |function| kind_of(function));

    let mut known = SortedSet::new();
    let mut verdict = CheckVerdict::Passed;
    for function in functions {
        let kind = kind_of(function);
        let report = function.check_jobs(rows).await?;
        if function.options.alias_of.is_none() || report.jobs > 0 {
            print(&mut stdout(), &format!("{kind}: {report}"));
        }
        if report.failed > 0 {
            verdict = CheckVerdict::Failed;
        } else if !report.doubts.is_empty() {
            verdict = verdict.max(CheckVerdict::Doubtful);
        }
        known.insert(kind);
    }

    for backlog in rows.auxiliary().backlog(Backlog::ANY_TIME).await? {
        if job_function_of(&backlog.kind).is_some() && !known.contains(&*backlog.kind) {
            let line = format!(
                "{}: not checked: this program has no such function, so its {} jobs would wait",
                backlog.kind.escape_debug(),
                backlog.waiting + backlog.parked
            );
            print(&mut stdout(), &line);
            verdict = verdict.max(CheckVerdict::Doubtful);
        }
    }
    Ok(verdict)
}

fn progress(kind: &str) -> impl Fn(u64) + Sync {
    let printed = Mutex::new(Instant::now());
    move |states| {
        let mut printed = printed.lock().expect("printing does not panic");
        if states.is_multiple_of(PROGRESS_STATES) || printed.elapsed() >= PROGRESS_INTERVAL {
            *printed = Instant::now();
            print(&mut stderr(), &format!("{kind}: {states} states so far"));
        }
    }
}

fn print(out: &mut dyn Write, line: &str) {
    let _the_exit_code_tells = writeln!(out, "{line}");
}

#[cfg(feature = "store")]
async fn open(url: &str) -> Result<Box<dyn Rows>, StoreError> {
    noex_store::show_progress();
    noex_store::open_to_read(url).await
}

#[cfg(not(feature = "store"))]
fn open(_url: &str) -> std::future::Ready<Result<Box<dyn Rows>, StoreError>> {
    let reason =
        "the program was built without the feature `store` (for a file) or `postgres` of noex";
    std::future::ready(Err(StoreError::Invalid(reason.into())))
}
