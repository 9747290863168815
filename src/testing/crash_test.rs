//! `crash_at_each_commit`: runs a scenario with a crash before and after each of its commits.
//!
//! It doesn't reuse the run loop of `explore`: its closures need not be `Sync`, it continues after
//! a handler panics, and `NOEX_CRASH_AT` counts batches of commits, which are not sites.

use std::any::Any;
use std::convert::Infallible;
use std::future::{pending, poll_fn};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use noex_core::setting::{clean, variable};
use noex_durable::backend::{Commit, Key, is_state};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::crash_point::{CrashPoint, Side};
use super::{Fate, Interceptor, cluster};

/// The variable that selects one run.
const CRASH_AT: &str = "NOEX_CRASH_AT";

/// The node that runs the scenario, and the one that hosts the servers.
const CLIENT: &str = "client";
const HOST: &str = "host";

/// A run with a crash may take twice as long as the one without, plus this time.
const EXTRA_TIME: Duration = Duration::from_mins(10);

/// How many commits a failure lists at most, and how many keys of each.
const LISTED_MAX: usize = 12;

/// Runs `scenario` many times, crashing the node that hosts the durable servers at a different
/// point in each run. Each commit is tested twice: with a crash before the commit is stored, and
/// with a crash after it is stored but before any of its replies and casts are sent.
///
/// <span class="stab portability">Requires the `testing` feature</span>
///
/// Each job step ends with a commit, so the node also crashes between a step's side effect and its
/// commit. This reveals steps that send a request to a receiver that is not idempotent.
///
/// Each run gets a new two-node [cluster](super::cluster) and an empty store. `host_all` runs on
/// the first node and hosts the servers. It runs again when that node restarts after the crash.
/// `scenario` runs on the second node, which uses the same store and never crashes. The scenario
/// makes calls and asserts on the results. The first run has no crash.
///
/// Run the test with tokio's clock paused, because each crash takes a few seconds. A crash can
/// interrupt any call, even a read-only one, because the first call to an entity stores the
/// entity's initial state. Give each call an ID, or retry failed calls as your program would.
///
/// To run only one of the cases, for example to read its log, set `NOEX_CRASH_AT` to a value such
/// as `7-after` or `7-before`.
///
/// # Panics
/// Panics as soon as a run times out, or `scenario` or `host_all` panics. The time limit for a run
/// is twice the duration of the first run, plus ten minutes. The panic message identifies the
/// commit, says whether the crash came before or after it, and lists the servers whose states the
/// commits wrote. This function also panics if the scenario commits nothing.
///
/// # Examples
/// ```
/// use noex::prelude::*;
/// use noex::testing::crash_at_each_commit;
///
/// #[derive(Serialize, Deserialize)]
/// struct Lamp {
///     is_on: bool,
/// }
///
/// #[noex::server(entity, durable, protocol = "lamp")]
/// impl Lamp {
///     fn init(_room: u64) -> Self {
///         Self { is_on: false }
///     }
///
///     #[call]
///     fn toggle(&mut self) -> bool {
///         self.is_on = !self.is_on;
///         self.is_on
///     }
/// }
///
/// // In a test, this is `#[tokio::test(start_paused = true)]`.
/// #[tokio::main(flavor = "current_thread", start_paused = true)]
/// async fn main() {
///     let host_all = async || {
///         Lamp::host(()).await.unwrap();
///     };
///     crash_at_each_commit(host_all, async || {
///         // Without `once`, a crash fails the call, and a manual retry can toggle twice.
///         assert_eq!(Lamp::of(1).toggle().once().await, Ok(true));
///     })
///     .await;
/// }
/// ```
pub async fn crash_at_each_commit(host_all: impl AsyncFn(), scenario: impl AsyncFn()) {
    let run = async |point, limit| {
        let run = Box::pin(Run::perform(&host_all, &scenario, point, limit)).await;
        if let Some(cause) = &run.failure {
            panic!("{}", run.report(cause));
        }
        run
    };

    if let Some(point) = selected_point() {
        let run = run(Some(point), Duration::MAX).await;
        let count = run.seen.commits.len();
        assert!(
            run.seen.crash.is_some(),
            "{CRASH_AT} is {point}, but the scenario has only {count} commits"
        );
        return;
    }

    let first = run(None, Duration::MAX).await;
    assert!(
        !first.seen.commits.is_empty(),
        "the scenario has no commit to crash at: it must use a durable server that `host_all` hosts"
    );

    let mut point = CrashPoint::FIRST;
    let limit = 2 * first.time + EXTRA_TIME;
    while run(Some(point), limit).await.seen.crash.is_some() {
        point = point.next();
    }
}

fn selected_point() -> Option<CrashPoint> {
    let text = variable(CRASH_AT).unwrap_or_else(|_| panic!("{CRASH_AT} is not valid UTF-8"))?;
    let point = CrashPoint::parse(clean(&text));
    assert!(
        point.is_some(),
        "{CRASH_AT} is `{text}`, but must be like `7-before` or `7-after`"
    );
    point
}

/// The outcome of one run of the scenario.
struct Run {
    seen: Seen,
    time: Duration,
    failure: Option<String>,
}

/// What the store has seen of the host.
#[derive(Clone, Default)]
struct Seen {
    /// The keys of the states in each batch, up to the crash.
    commits: Vec<Vec<Key>>,
    /// The crash, once it has happened.
    crash: Option<CrashPoint>,
}

impl Run {
    async fn perform(
        host_all: &impl AsyncFn(),
        scenario: &impl AsyncFn(),
        point: Option<CrashPoint>,
        limit: Duration,
    ) -> Self {
        let net = cluster(0).await;
        net.start_with_store(CLIENT).await;
        net.start_with_store(HOST).await;
        net.run_on(HOST, host_all()).await;
        net.settle().await;

        let seen = Arc::new(watch::Sender::new(Seen::default()));
        net.intercept_commits(Trap {
            point,
            seen: Arc::clone(&seen),
        });

        let crash = async {
            let mut seen = seen.subscribe();
            drop(seen.wait_for(|seen| seen.crash.is_some()).await);
            net.kill(HOST);
            net.start_with_store(HOST).await;
            net.run_on(HOST, host_all()).await;
            pending::<Infallible>().await
        };
        let both = async {
            tokio::select! {
                biased;
                never = crash => match never {},
                () = net.run_on(CLIENT, scenario()) => {}
            }
        };

        let began = Instant::now();
        let ended = timeout(limit, catching(both))
            .await
            .unwrap_or_else(|_| Err(format!("it has not ended after {limit:?}")));

        // Otherwise the nodes would go on running during all later runs.
        net.kill_all();
        Self {
            seen: seen.borrow().clone(),
            time: began.elapsed(),
            failure: ended.err(),
        }
    }

    fn report(&self, cause: &str) -> String {
        let Seen { commits, crash } = &self.seen;
        let Some(point @ CrashPoint { commit, side }) = crash else {
            return format!("the scenario fails without a crash: {cause}");
        };
        let mark = match side {
            Side::Before => "  <- not stored",
            Side::After => "  <- stored, but its replies and casts were not sent",
        };
        let numbered = (1..).zip(commits);
        let listed = numbered.skip(commits.len().saturating_sub(LISTED_MAX));
        let lines = listed.map(|(number, keys)| format!("\n  commit {number}: {}", names(keys)));
        format!(
            "the scenario fails if the host crashes {} commit {commit}: {cause}\n{}{mark}\n\n\
             To repeat only this run, set {CRASH_AT}={point}",
            side.name(),
            lines.collect::<String>(),
        )
    }
}

/// Counts the commits of the host, and disturbs the one at which it crashes.
struct Trap {
    point: Option<CrashPoint>,
    seen: Arc<watch::Sender<Seen>>,
}

impl Interceptor for Trap {
    fn sent(&mut self, node: &str, batch: &[Commit]) -> Fate {
        let keys: Vec<Key> = batch
            .iter()
            .map(|commit| &commit.row.key)
            .filter(|key| is_state(&key.kind))
            .cloned()
            .collect();
        if node != HOST || keys.is_empty() || self.seen.borrow().crash.is_some() {
            return Fate::Usual;
        }
        self.seen.send_modify(|seen| {
            seen.commits.push(keys);
            seen.crash = match self.point {
                Some(point) if point.commit.get() == seen.commits.len() => Some(point),
                Some(_) | None => None,
            };
        });
        match self.seen.borrow().crash.map(|point| point.side) {
            None => Fate::Usual,
            Some(Side::Before) => Fate::Lost,
            Some(Side::After) => Fate::Unanswered,
        }
    }
}

/// Returns the message of the panic, if `future` panics.
async fn catching(future: impl Future<Output = ()>) -> Result<(), String> {
    let mut future = pin!(future);
    poll_fn(
        |cx| match catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(cx))) {
            Ok(poll) => poll.map(Ok),
            Err(payload) => Poll::Ready(Err(message_of(&*payload).into())),
        },
    )
    .await
}

fn message_of(payload: &(dyn Any + Send)) -> &str {
    let owned = payload.downcast_ref::<String>().map(String::as_str);
    let message = owned.or_else(|| payload.downcast_ref::<&str>().copied());
    message.unwrap_or("it has panicked")
}

fn names(keys: &[Key]) -> String {
    let listed = keys.iter().take(LISTED_MAX);
    let mut names = Vec::from_iter(listed.map(|key| format!("{} {:?}", key.kind, key.key)));
    if keys.len() > LISTED_MAX {
        names.push(format!("and {} more", keys.len() - LISTED_MAX));
    }
    names.join(", ")
}
