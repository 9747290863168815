//! `explore`, and `Explore`, which has the options of a search, and performs it.

use std::collections::BTreeSet;
use std::fmt;
use std::future::{Ready, ready};
use std::io::{Write, stderr};
use std::pin::Pin;
use std::thread;
use std::time::Duration;

use noex_core::setting::{clean, variable};

use super::activity::Endless;
use super::blind::BlindSpot;
use super::fault::{Fault, Scope};
use super::panics::install_hook;
use super::plan::{Plan, TIME_MAX};
use super::report::{End, Explored, REPEAT, Run};
use super::run::{Program, Stage};
use super::search::Search;
use super::watch::TICKS_MAX;

/// The variable that sets the number of runs.
const RUNS: &str = "NOEX_EXPLORE_RUNS";

const RUNS_DEFAULT: usize = 200;
const DELAY_MAX_DEFAULT: Duration = Duration::from_hours(12);

/// Searches for faults under which `scenario` fails, and tells the story of the simplest such run.
///
/// Each run has a new cluster, an empty store, and a new mock from `new_mock`. `host` starts your
/// servers on a node, and runs again whenever this node has crashed. `scenario` runs on another node,
/// which never fails. It makes calls, awaits [`quiet`](super::quiet), and checks what must hold on a
/// bad day too. A fault can fail any call before `quiet`: add `.once()` for a durable server, and
/// try again for a plain one.
///
/// The first run has no fault, and each later one has up to three. Choose their kinds with
/// [`faults`](Explore::faults). Without that, a scenario with a durable server or a mock's request
/// only gets these:
///
/// | what | can |
/// |---|---|
/// | the node | crash before or after a commit, or during or after a handler |
/// | a commit | be slow |
/// | a durable message, a timer, a job's result, an attempt or a step | be late, also beyond later timers and sleeps |
/// | a step | fail before or after its work: once, three times, or until its job gives up |
/// | a mock's [`request`](super::request) or [`Transaction`](super::Transaction) | fail like a step, be slow, or take effect after it has failed |
/// | a call of the scenario with an id or `if_exists` | be overtaken by its other calls |
///
/// The runs are the same each time, unless the program is random itself. They use a paused clock in
/// a thread of their own, and block the test's thread. The chapter
/// [Testing](crate::guide::testing) has an example with a job and a mock.
///
/// | variable | effect |
/// |---|---|
/// | `NOEX_EXPLORE_RUNS=5000` | replaces the number of [runs](Explore::runs) |
/// | `NOEX_EXPLORE=…` | repeats the run that a failure has printed, and prints its panics |
///
/// # Panics
/// Panics with a story if a run fails. That is if any code panics, such as an assertion in a
/// handler or a mock; if a message or a job is parked; or if the work or the scenario does not end.
/// Also panics if the scenario has nothing to disturb, if the search was
/// [blind](Explore::allow_blind_spots), or if a variable is invalid.
///
/// # Examples
/// ```
/// use noex::prelude::*;
/// use noex::testing::{self, Fault};
///
/// #[derive(Serialize, Deserialize)]
/// struct Account(i64);
///
/// #[noex::server(entity, durable, protocol = "account")]
/// impl Account {
///     fn init(_owner: String) -> Self {
///         Self(0)
///     }
///
///     #[call]
///     fn send(&mut self, to: String, cents: i64, cx: &mut Context<Self>) {
///         self.0 -= cents;
///         // The search finds the mistake in `Self::of(to).receive(cents)`.
///         cx.deliver(Self::of(to)).receive(cents);
///     }
///
///     #[cast]
///     fn receive(&mut self, cents: i64) {
///         self.0 += cents;
///     }
///
///     #[call]
///     fn balance(&self) -> i64 {
///         self.0
///     }
/// }
///
/// // In a test, this is `#[tokio::test]`.
/// #[tokio::main]
/// async fn main() {
///     let host = async |()| {
///         Account::host(()).await.unwrap();
///     };
///     let scenario = async |()| {
///         Account::of("ann").send("bob".into(), 5).once().await.unwrap();
///         testing::quiet().await;
///         assert_eq!(Account::of("bob").balance().await, Ok(5));
///     };
///     testing::explore(|| (), host, scenario).faults(Fault::COMMON).runs(20).await;
/// }
/// ```
pub fn explore<'a, M: Clone + 'static>(
    new_mock: impl Fn() -> M + Sync + 'a,
    host: impl AsyncFn(M) + Sync + 'a,
    scenario: impl AsyncFn(M) + Sync + 'a,
) -> Explore<'a> {
    Explore {
        closures: Box::new((new_mock, host, scenario)),
        runs: RUNS_DEFAULT,
        seed: 1,
        hosts: 1,
        faults: None,
        expected_panics: Vec::new(),
        allows_blind_spots: false,
        delay_max: DELAY_MAX_DEFAULT,
    }
}

/// A search for mistakes. Created by [`explore`].
#[must_use = "a search does nothing unless it is awaited"]
pub struct Explore<'a> {
    closures: Box<dyn Closures + 'a>,
    runs: usize,
    seed: u64,
    hosts: usize,
    faults: Option<Vec<Fault>>,
    expected_panics: Vec<String>,
    allows_blind_spots: bool,
    delay_max: Duration,
}

trait Closures: Sync {
    fn new_program(&self) -> Box<dyn Program + '_>;
}

impl Explore<'_> {
    /// Searches all servers, plain and durable, with these kinds of faults. [`Fault::COMMON`] suits
    /// most tests, and `[Fault::Deploy]` checks that a deployment loses nothing. A deadlock fails a run.
    ///
    /// Without this method, a scenario that only has plain servers gets those of `COMMON` that its
    /// [hosts](Self::hosts) allow.
    pub fn faults(mut self, faults: impl IntoIterator<Item = Fault>) -> Self {
        self.faults = Some(faults.into_iter().collect());
        self
    }

    /// Lets a panic whose message contains `part` end only its server or task, as in production. It
    /// need not happen. Call this once for each such panic.
    pub fn expect_panic(mut self, part: &str) -> Self {
        self.expected_panics.push(part.into());
        self
    }

    /// Only prints a warning if a part of the program was out of the reach of the faults, such as work
    /// after the last `quiet`, or a task from `tokio::spawn`. Otherwise that fails a search of
    /// [all servers](Self::faults).
    pub const fn allow_blind_spots(mut self) -> Self {
        self.allows_blind_spots = true;
        self
    }

    /// Sets the number of runs. Default: 200. A pass prints how many single faults these have
    /// tried.
    ///
    /// # Panics
    /// Panics if `count` is 0.
    pub fn runs(mut self, count: usize) -> Self {
        assert!(count > 0, "a search needs at least one run");
        self.runs = count;
        self
    }

    /// Chooses other runs. Default: 1.
    pub const fn seed(mut self, seed: u64) -> Self {
        self.seed = seed;
        self
    }

    /// Runs `host` on this many nodes. Default: 1, or 2 if one of the [faults](Self::faults) needs
    /// that. With more than one, the default faults include deployments, freezes and splits.
    ///
    /// # Panics
    /// Panics if `count` is 0.
    pub fn hosts(mut self, count: usize) -> Self {
        assert!(count > 0, "a search needs at least one host");
        self.hosts = count;
        self
    }

    /// Limits the sum of the delays in a run. Default: 12 hours. Raise it to let a message overtake
    /// a later timer, or lower it if the scenario assumes that work is done in time.
    ///
    /// A step is delayed by at most six hours. A job can still fail for all of its `give_up_after`.
    pub fn delays_up_to(mut self, total: Duration) -> Self {
        self.delay_max = total.min(TIME_MAX);
        self
    }

    fn search(&self, stage: &mut Stage<'_>) -> Explored {
        let runs = setting(RUNS, "a number above 0", |text| text.parse().ok());
        let runs = runs.map_or(self.runs, std::num::NonZeroUsize::get);
        let mut search = Search::new(self.seed, runs, stage.scope.clone());
        let mut explored = Explored::default();

        let usual = stage.rehearse(&search.next());
        let fail = |mut run: Run, number: usize| -> ! {
            let repeats = shrink(stage, &mut run);
            let report = run.report(&format!("run {number}"), &usual.story, repeats);
            let spots = blind_spots(stage, &usual, usual.sight.spots.clone());
            panic!("{report}{}", list_of(&spots));
        };
        if usual.cause().is_some() {
            fail(usual.clone(), 1);
        }
        assert!(
            !usual.sites.is_empty(),
            "the scenario has nothing to disturb: before its last `quiet`, it must use a server \
             that the closure `host` has started"
        );
        explored.add(&usual);
        search.handle_passed(&usual.plan, &usual.sites, &usual.moments);

        let mut seen = usual.sight.spots.clone();
        for number in 2..=runs {
            let run = stage.perform(&search.next());
            explored.add(&run);
            let spots = run.sight.spots.iter().cloned();
            seen.extend(spots.filter(|spot| matches!(spot, BlindSpot::ForeignTask(_))));
            match run.end {
                End::Passed => search.handle_passed(&run.plan, &run.sites, &run.moments),
                End::TooLong(time) => search.handle_too_long(time),
                End::Failed(_) => fail(run, number),
            }
        }

        let mut spots = blind_spots(stage, &usual, seen);
        if search.single_faults().1 == 0 {
            spots.insert(BlindSpot::NoFaultFits);
        } else if search.misses_its_sites() {
            spots.insert(BlindSpot::FaultsMiss);
        }
        if !spots.is_empty() {
            let text = format!("no run has failed{}", list_of(&spots));
            assert!(
                self.allows_blind_spots || !stage.scope.has_all_servers,
                "{text}\n\nIf that is harmless, add `.allow_blind_spots()`."
            );
            // Unlike `eprintln!`, this is not captured by `cargo test`.
            let test = thread::current();
            let _no_other_place = writeln!(
                stderr(),
                "\nwarning: in {}, {text}",
                test.name().unwrap_or("a test")
            );
        }
        explored.single_faults = search.single_faults();
        explored.too_long = search.too_long();
        explored
    }

    fn repeat(&self, stage: &mut Stage<'_>, plan: &Plan) -> Explored {
        // The limits and the end of the faults depend on this run. Its log lines would mislead.
        let without_faults = Search::new(self.seed, 1, stage.scope.clone()).next();
        let no_log = tracing::subscriber::NoSubscriber::new();
        let first = tracing::subscriber::with_default(no_log, || stage.rehearse(&without_faults));

        stage.is_loud = true;
        let run = stage.perform(plan);
        if run.cause().is_some() {
            panic!("{}", run.report("this run", &first.story, true));
        }
        assert!(
            run.plan.faults.len() == plan.faults.len(),
            "{REPEAT} names a moment that this scenario does not have: it is for another test, or \
             the program has changed"
        );
        let mut explored = Explored::default();
        explored.add(&run);
        explored
    }
}

impl IntoFuture for Explore<'_> {
    type Output = Explored;
    type IntoFuture = Ready<Explored>;

    fn into_future(self) -> Self::IntoFuture {
        install_hook();
        let mut stage = Stage {
            new_program: &|| self.closures.new_program(),
            scope: Scope::new(self.faults.as_deref(), self.hosts, self.delay_max),
            expected_panics: &self.expected_panics,
            endless: Endless::default(),
            ticks_max: TICKS_MAX.into(),
            usual: None,
            is_loud: false,
        };
        let explored = match setting(REPEAT, "what a failure has printed", Plan::parse) {
            Some(plan) => self.repeat(&mut stage, &plan),
            None => self.search(&mut stage),
        };
        println!("{explored}");
        ready(explored)
    }
}

impl fmt::Debug for Explore<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Explore")
            .field("runs", &self.runs)
            .finish_non_exhaustive()
    }
}

/// Replaces a `run` that has failed with the simplest one that fails in the same way. Returns
/// `false` if it does not repeat.
fn shrink(stage: &Stage<'_>, run: &mut Run) -> bool {
    // The texts of two runs can differ, for example in a random id.
    let kind = run.cause().map(|cause| cause.kind.clone());
    let again = stage.perform(&run.plan);
    if again.cause().map(|cause| &cause.kind) != kind.as_ref() || again.plan != run.plan {
        return false;
    }
    loop {
        let mut runs = run
            .plan
            .simpler()
            .into_iter()
            .map(|plan| stage.perform(&plan));
        match runs.find(|simpler| simpler.cause().map(|cause| &cause.kind) == kind.as_ref()) {
            Some(simpler) => *run = simpler,
            None => return true,
        }
    }
}

/// Returns what the faults could not reach. `spots` are those that the runs have seen.
fn blind_spots(
    stage: &Stage<'_>,
    usual: &Run,
    mut spots: BTreeSet<BlindSpot>,
) -> BTreeSet<BlindSpot> {
    let ends_nodes = stage
        .scope
        .faults
        .iter()
        .any(|fault| matches!(fault, Fault::Crash | Fault::Deploy));
    spots.retain(|spot| ends_nodes || !matches!(spot, BlindSpot::ForeignTask(_)));
    if usual.sight.has_far_timer()
        && usual
            .sight
            .follows_real_clock(&stage.perform(&usual.plan).sight)
    {
        spots.insert(BlindSpot::RealClock);
    }
    spots
}

fn list_of(spots: &BTreeSet<BlindSpot>) -> String {
    if spots.is_empty() {
        return String::new();
    }
    let lines = Vec::from_iter(spots.iter().map(ToString::to_string));
    format!("\n\nThe search was blind:\n- {}", lines.join("\n- "))
}

fn setting<T>(name: &str, wanted: &str, parse: impl Fn(&str) -> Option<T>) -> Option<T> {
    let text = variable(name).unwrap_or_else(|_| panic!("{name} is not valid UTF-8"))?;
    let value = parse(clean(&text));
    assert!(value.is_some(), "{name} is {text:?}, but must be {wanted}");
    value
}

impl<M, N, H, S> Closures for (N, H, S)
where
    M: Clone + 'static,
    N: Fn() -> M + Sync,
    H: AsyncFn(M) + Sync,
    S: AsyncFn(M) + Sync,
{
    fn new_program(&self) -> Box<dyn Program + '_> {
        let (new_mock, host, scenario) = self;
        Box::new((new_mock(), host, scenario))
    }
}

impl<M: Clone, H: AsyncFn(M), S: AsyncFn(M)> Program for (M, &H, &S) {
    fn host(&self) -> Pin<Box<dyn Future<Output = ()> + '_>> {
        let (mock, host, _) = self;
        Box::pin(host(mock.clone()))
    }

    fn scenario(&self) -> Pin<Box<dyn Future<Output = ()> + '_>> {
        let (mock, _, scenario) = self;
        Box::pin(scenario(mock.clone()))
    }
}
