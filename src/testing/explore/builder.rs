//! `explore`, and `Explore`, which has the options of a search, and performs it.

use std::any::{Any, TypeId, type_name};
use std::collections::BTreeSet;
use std::fmt;
use std::future::{Ready, ready};
use std::io::{Write, stderr};
use std::marker::PhantomData;
use std::pin::Pin;
use std::thread;
use std::time::Duration;

use noex_core::setting::{clean, variable};

use super::activity::Endless;
use super::blind::{BlindSpot, Used};
use super::fault::{Fault, Layout, Scope};
use super::panics::install_hook;
use super::plan::{Plan, TIME_MAX};
use super::report::{Explored, REPEAT};
use super::rules::Version;
use super::run::{Closures, Previous, Program, Stage};
use super::search::Search;
use super::series::{Series, list_of};
use super::versions::Versions;
use super::watch::TICKS_MAX;

/// The variable that sets the number of runs.
const RUNS: &str = "NOEX_EXPLORE_RUNS";

const RUNS_DEFAULT: usize = 200;
const DELAY_MAX_DEFAULT: Duration = Duration::from_hours(12);

/// Runs `scenario` with injected faults, and prints a timeline of the simplest run that fails.
///
/// Each run has a new cluster, an empty store, and a new mock from `new_mock`. `host` starts your
/// servers on a node, and runs again whenever this node has crashed. `scenario` runs on another
/// node, which never fails. It makes calls, awaits [`quiet`](super::quiet), and checks the
/// invariants that must hold despite faults. A fault can fail any call before `quiet`: add
/// `.once()` for a durable server, and retry for a plain server. Run the code of an HTTP handler
/// with [`on_host`](super::on_host).
///
/// The first run has no faults, and each later run has up to three. Use [`faults`](Explore::faults)
/// to choose the kinds of faults. By default, a scenario that uses a durable server or makes a mock
/// request only gets the following:
///
/// | what | can |
/// |---|---|
/// | the node | crash before or after a commit, or during or after a handler |
/// | a commit | be slow |
/// | a durable message, a timer, a job's result, an attempt or a step | be late, also beyond later timers and sleeps |
/// | a step | fail before or after its work: once, three times, or until its job gives up |
/// | a mock's [`request`](super::request) or [`Transaction`](super::Transaction) | fail like a step, be slow, or take effect after it has failed |
/// | a call of the scenario with an ID or `if_exists` | be overtaken by its other calls |
///
/// The runs are deterministic, unless the program itself uses randomness. They use a paused clock
/// on a separate thread, and block the test's thread. The chapter [Testing](crate::guide::testing)
/// has an example with a job and a mock.
///
/// | variable | effect |
/// |---|---|
/// | `NOEX_EXPLORE_RUNS=5000` | replaces the number of [runs](Explore::runs) |
/// | `NOEX_EXPLORE=…` | repeats the run that a failure has printed, and prints its panics |
///
/// # Panics
/// Panics with a timeline if a run fails. A run fails if any code panics, such as an assertion in a
/// handler or a mock; if a message or a job is parked; or if the work or the scenario does not
/// finish. Also panics if the scenario has no point at which to inject a fault, if the search was
/// [blind](Explore::allow_blind_spots), if it has a [denied warning](Explore::deny_warnings), or if
/// a variable is invalid.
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
///         // `Self::of(to).receive(cents)` would be a bug, which the default 200 runs would find.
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
///     testing::explore(|| (), host, scenario).faults(Fault::COMMON).runs(5).await;
/// }
/// ```
pub fn explore<'a, M: Clone + 'static>(
    new_mock: impl Fn() -> M + Sync + 'a,
    host: impl AsyncFn(M) + Sync + 'a,
    scenario: impl AsyncFn(M) + Sync + 'a,
) -> Explore<'a> {
    Explore {
        closures: Box::new((new_mock, host, scenario)),
        mock: (TypeId::of::<M>(), type_name::<M>()),
        previous: None,
        has_one_host_too: false,
        runs: RUNS_DEFAULT,
        seed: 1,
        hosts: 1,
        faults: None,
        expected_panics: Vec::new(),
        allows_blind_spots: false,
        denies_warnings: false,
        allowed_warnings: Vec::new(),
        delay_max: DELAY_MAX_DEFAULT,
    }
}

/// A fault-injection test, also called a search. Created by [`explore`].
#[must_use = "a search does nothing unless it is awaited"]
pub struct Explore<'a> {
    closures: Box<dyn Closures + 'a>,
    /// The type of the mock, and its name.
    mock: (TypeId, &'static str),
    previous: Option<Box<dyn Previous + 'a>>,
    has_one_host_too: bool,
    runs: usize,
    seed: u64,
    hosts: usize,
    faults: Option<Vec<Fault>>,
    expected_panics: Vec<String>,
    allows_blind_spots: bool,
    denies_warnings: bool,
    allowed_warnings: Vec<String>,
    delay_max: Duration,
}

impl<'a> Explore<'a> {
    /// Runs the previous version of the program alongside the new version, as happens during a
    /// deployment or a rollback. `host` starts the previous version's servers. Take that function
    /// from your library at a git tag, or from a module whose servers have the same `protocol`.
    ///
    /// Each version runs on one host, and half of the runs swap the two versions. The
    /// [faults](Self::faults) always include [`Fault::Deploy`], and are [`Fault::COMMON`] by
    /// default. A run fails immediately if a host can't decode a state, a cast, a timer or a job. A
    /// state with a higher `format` therefore fails the run too, unless it is downgraded. If a call
    /// fails, it is up to the scenario to handle the error.
    ///
    /// A scenario uses the types of one version, so write a scenario for each version. The search
    /// has a [blind spot](Self::allow_blind_spots) if no data passes between the versions. Only the
    /// scenario with the new types can use [`on_host`](super::on_host).
    ///
    /// The search prints a warning if a version drops a field or an argument, which happens when
    /// you rename one that has a default. Add [`deny_warnings`](Self::deny_warnings) to make the
    /// warning fail the test.
    ///
    /// # Panics
    /// Panics if `host` takes a different type than the search's mock.
    pub fn previous<M: Clone + 'static>(mut self, host: impl AsyncFn(M) + Sync + 'a) -> Self {
        let (id, name) = self.mock;
        assert!(
            id == TypeId::of::<M>(),
            "the previous `host` takes a `{}`, which is not the `{name}` of this search. Each version \
             of a crate has its own types: convert the mock in a closure",
            type_name::<M>()
        );
        self.previous = Some(Box::new((host, PhantomData::<fn(M)>)));
        self
    }
}

impl Explore<'_> {
    /// Injects these kinds of faults into all servers, both plain and durable. [`Fault::COMMON`]
    /// suits most tests, and `[Fault::Deploy]` checks that a deployment loses nothing. A deadlock
    /// fails a run.
    ///
    /// By default, a scenario that only has plain servers gets the faults in `COMMON` that are
    /// possible with its number of [hosts](Self::hosts).
    pub fn faults(mut self, faults: impl IntoIterator<Item = Fault>) -> Self {
        self.faults = Some(faults.into_iter().collect());
        self
    }

    /// If the search uses several hosts, adds 50% more runs that use a single host. Some races only
    /// occur on a single host, such as two requests that both look up a name and then start the
    /// server. Like [`faults`](Self::faults), this method enables fault injection for all servers.
    pub const fn also_with_one_host(mut self) -> Self {
        self.has_one_host_too = true;
        self
    }

    /// Allows panics whose message contains `part`. A matching panic only terminates its server or
    /// task, as in production. The panic does not have to occur. Call this method once for each
    /// expected panic.
    pub fn expect_panic(mut self, part: &str) -> Self {
        self.expected_panics.push(part.into());
        self
    }

    /// Prints a warning instead of failing if the search has a blind spot. A blind spot is a part
    /// of the program that faults can't reach, such as work after the last `quiet`, or a task from
    /// `tokio::spawn`. By default, a blind spot fails a search of [all servers](Self::faults).
    pub const fn allow_blind_spots(mut self) -> Self {
        self.allows_blind_spots = true;
        self
    }

    /// Turns warnings into test failures. With [`previous`](Self::previous), the search warns if a
    /// version drops a field or an argument, skips a published value, or is the only version that
    /// ran a server or a job function.
    ///
    /// Blind spots then fail the test too, unless you [allow](Self::allow_blind_spots) them.
    pub const fn deny_warnings(mut self) -> Self {
        self.denies_warnings = true;
        self
    }

    /// Suppresses the warning about an intended difference between two versions. Each warning ends
    /// with its `name`, such as `"old drops card.bonus"`. The warning does not have to occur. Call
    /// this once for each intended difference.
    pub fn allow_warning(mut self, name: &str) -> Self {
        self.allowed_warnings.push(name.into());
        self
    }

    /// Sets the number of runs. Default: 200. A passing test prints how many individual faults the
    /// runs have tried.
    ///
    /// # Panics
    /// Panics if `count` is 0.
    pub fn runs(mut self, count: usize) -> Self {
        assert!(count > 0, "a search needs at least one run");
        self.runs = count;
        self
    }

    /// Sets the seed from which the runs are chosen. Default: 1.
    pub const fn seed(mut self, seed: u64) -> Self {
        self.seed = seed;
        self
    }

    /// Runs `host` on `count` nodes. Default: 1, or 2 if one of the [faults](Self::faults) needs a
    /// second host. With more than one host, the default faults include deployments, freezes and
    /// network partitions.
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
    /// A step is delayed by at most six hours. A job can still keep failing for its entire
    /// `give_up_after` period.
    pub fn delays_up_to(mut self, total: Duration) -> Self {
        self.delay_max = total.min(TIME_MAX);
        self
    }

    /// Returns a stage for each layout of the hosts.
    fn stages(&self) -> Vec<Stage<'_>> {
        let hosts = self.hosts.max(1 + usize::from(self.previous.is_some()));
        let scope = Scope::new(self.faults.as_deref(), hosts, self.delay_max);
        let with = |layout| scope.clone().with(layout);
        let mut scopes = match self.previous {
            Some(_) => vec![
                with(Layout::Mixed(Version::Old)),
                with(Layout::Mixed(Version::New)),
            ],
            None if self.has_one_host_too => vec![with(Layout::Usual)],
            None => vec![scope.clone()],
        };
        if self.has_one_host_too && scope.hosts > 1 {
            scopes.push(with(Layout::OneHost));
        }
        let stage = |scope| Stage {
            closures: &*self.closures,
            previous: self.previous.as_deref(),
            scope,
            expected_panics: &self.expected_panics,
            endless: Endless::default(),
            ticks_max: TICKS_MAX.into(),
            usual: None,
            is_loud: false,
        };
        scopes.into_iter().map(stage).collect()
    }

    fn search(&self) -> Explored {
        let runs = setting(RUNS, "a number above 0", |text| text.parse().ok());
        let runs = runs.map_or(self.runs, std::num::NonZeroUsize::get);
        let mut all = Vec::new();
        for stage in self.stages() {
            let share = match stage.scope.layout {
                Layout::Usual => runs,
                Layout::OneHost | Layout::Mixed(_) => runs.div_ceil(2),
            };
            all.push(Series::new(stage, self.seed, share));
        }

        let mut explored = Explored::default();
        let mut versions = Versions::default();
        let mut has_used_on_host = false;
        for _ in 0..runs {
            for series in &mut all {
                if let Some(run) = series.perform_next(explored.runs + 1) {
                    explored.add(&run);
                    versions.merge(&run.versions);
                    has_used_on_host |= run.sight.has(Used::OnHost);
                }
            }
        }
        for Series { search, .. } in &all {
            explored.add_search(search);
        }
        self.check_sight(&all, &explored, &versions);

        explored.notes = versions.warnings(&self.allowed_warnings);
        assert!(
            !self.denies_warnings || explored.notes.is_empty(),
            "no run has failed, but the search has warnings:\n- {}",
            explored.notes.join("\n- ")
        );
        for warning in &explored.notes {
            print_uncaptured("warning", warning);
        }
        explored.notes.extend(self.note_untried(&all));
        if !has_used_on_host && self.previous.is_none() {
            let note =
                "The scenario's own code had no faults. Run that of a handler with `on_host`.";
            explored.notes.push(note.into());
        }
        explored
    }

    /// Fails or warns if the search was blind.
    fn check_sight(&self, all: &[Series<'_>], explored: &Explored, versions: &Versions) {
        let mut spots = BTreeSet::from_iter(all.iter().flat_map(Series::blind_spots));
        if explored.single_faults.1 == 0 {
            spots.insert(BlindSpot::NoFaultFits);
        }
        if self.previous.is_some() && !versions.have_met() {
            spots.insert(BlindSpot::NothingCrosses);
        }
        if !spots.is_empty() {
            let text = format!("no run has failed{}", list_of(&spots));
            let is_strict = self.denies_warnings || all[0].stage.scope.reach.has_all_servers();
            assert!(
                self.allows_blind_spots || !is_strict,
                "{text}\n\nIf that is harmless, add `.allow_blind_spots()`."
            );
            print_uncaptured("warning", &text);
        }
    }

    /// Returns a note of the faults that no run has had. Also prints it if the test has not chosen that.
    fn note_untried(&self, all: &[Series<'_>]) -> Option<String> {
        let mut untried = Fault::COMMON.to_vec();
        untried.retain(|fault| !all.iter().any(|series| series.search.has_tried(*fault)));
        if untried.is_empty() {
            return None;
        }
        let mut note = format!("These faults were not tried: {untried:?}.");
        let scope = &all[0].stage.scope;
        if self.faults.is_none() && (scope.hosts == 1 || !scope.reach.has_all_servers()) {
            note += " For all that fit the scenario, add `.faults(Fault::COMMON)`.";
            print_uncaptured("note", &note);
        }
        Some(note)
    }

    /// Reads the value of `NOEX_EXPLORE`.
    fn parse(&self, text: &str) -> Option<(Stage<'_>, Plan)> {
        self.stages().into_iter().find_map(|stage| {
            let plan = Plan::parse(text.strip_prefix(stage.scope.layout.prefix())?)?;
            Some((stage, plan))
        })
    }

    fn repeat(&self, stage: &mut Stage<'_>, plan: &Plan) -> Explored {
        // The limits and the end of the faults depend on this run. Its log lines would mislead.
        let without_faults = Search::new(self.seed, 1, stage.scope.clone()).next();
        let no_log = tracing::subscriber::NoSubscriber::new();
        let first = tracing::subscriber::with_default(no_log, || stage.rehearse(&without_faults));

        stage.is_loud = true;
        let run = stage.perform(plan);
        if run.cause().is_some() {
            panic!("{}", run.report("this run", &first, true));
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
        let explored = match setting(REPEAT, "what a failure has printed in this test", |text| {
            self.parse(text)
        }) {
            Some((mut stage, plan)) => self.repeat(&mut stage, &plan),
            None => self.search(),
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

/// Unlike `eprintln!`, this is not captured by `cargo test`.
fn print_uncaptured(level: &str, text: &str) {
    let thread = thread::current();
    let test = thread.name().unwrap_or("a test");
    let _no_other_place = writeln!(stderr(), "\n{level}: in {test}: {text}");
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

impl<M: Clone + 'static, H: AsyncFn(M) + Sync> Previous for (H, PhantomData<fn(M)>) {
    fn host(&self, mock: &dyn Any) -> Pin<Box<dyn Future<Output = ()> + '_>> {
        let mock: &M = mock
            .downcast_ref()
            .expect("`previous` has checked the type");
        Box::pin(self.0(mock.clone()))
    }
}

impl<M: Clone + 'static, H: AsyncFn(M), S: AsyncFn(M)> Program for (M, &H, &S) {
    fn mock(&self) -> &dyn Any {
        &self.0
    }

    fn host(&self) -> Pin<Box<dyn Future<Output = ()> + '_>> {
        let (mock, host, _) = self;
        Box::pin(host(mock.clone()))
    }

    fn scenario(&self) -> Pin<Box<dyn Future<Output = ()> + '_>> {
        let (mock, _, scenario) = self;
        Box::pin(scenario(mock.clone()))
    }
}
