//! `explore`, and `Explore`, which has the options of a search, and performs it.

use std::any::{Any, TypeId, type_name};
use std::fmt;
use std::future::{Ready, ready};
use std::io::{Write, stderr};
use std::marker::PhantomData;
use std::pin::Pin;
use std::thread;
use std::time::Duration;

use noex_core::setting::{clean, variable};
use noex_core::sorted::SortedSet;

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
/// <span class="stab portability">Requires the `testing` feature</span>
///
/// Each run gets a new cluster, an empty store, and a new mock created by `new_mock`. `host` starts
/// your servers on a node, and runs again each time that node restarts after a crash. `scenario`
/// runs on another node, which never fails. The scenario makes calls, awaits
/// [`quiet`](super::quiet), and checks the invariants that must hold despite faults.
///
/// Any call made before `quiet` can fail because of a fault. Add `.once()` to calls to durable
/// servers, and retry calls to plain (non-durable) servers. To test the code of an HTTP handler,
/// run it with [`on_host`](super::on_host).
///
/// The first run has no faults, and each later run has up to three. Use [`faults`](Explore::faults)
/// to choose which kinds of faults are injected. By default, if a scenario uses a durable server or
/// makes a mock request, only the following faults are injected:
///
/// - The node running your servers crashes before or after a commit, or during or after a handler.
/// - A commit is slow.
/// - A durable message, a timer, or a job's result, attempt or step is delayed, possibly until
///   after later timers and sleeps have finished.
/// - A job step fails before or after doing its work. It can fail once, three times, or until the
///   job gives up.
/// - A mock's [`request`](super::request) or [`Transaction`](super::Transaction) fails in the same
///   ways as a job step, is slow, or takes effect after reporting a failure.
/// - A call that the scenario makes with an ID or `if_exists` is overtaken by the scenario's other
///   calls.
///
/// The runs are deterministic, unless the program itself uses randomness. They execute on a
/// separate thread with a paused clock, and block the test's thread until they finish. The
/// [Testing](crate::guide::testing) chapter has an example with a job and a mock.
///
/// | variable | effect |
/// |---|---|
/// | `NOEX_EXPLORE_RUNS=5000` | overrides the number of [runs](Explore::runs) |
/// | `NOEX_EXPLORE=…` | replays the run named in a failure message, and prints that run's panics |
///
/// # Panics
/// Panics with a timeline if a run fails. A run fails if any code panics (for example, on an
/// assertion in a handler or a mock), if a message or a job is parked, or if the scenario or the
/// work that it started does not finish.
///
/// Also panics if the scenario has no point at which to inject a fault, if the test has a [blind
/// spot](Explore::allow_blind_spots), if a warning occurs while [warnings are
/// denied](Explore::deny_warnings), or if one of the environment variables above is invalid.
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

/// A fault-injection test, created by [`explore`]. The test's output refers to it as a *search*.
///
/// <span class="stab portability">Requires the `testing` feature</span>
///
/// # Default faults
/// If you don't call [`faults`](Self::faults), the faults depend on what the scenario uses. The
/// test prints any kinds of fault that the defaults leave out.
///
/// - With a durable server or a mock's `request`, the faults are `Crash`, `Delay` and `Failure`,
///   but without slow handlers or connections. Plain servers are only killed along with their node,
///   and don't appear in the timeline. A blind spot only prints a warning.
/// - With only plain servers or listeners, or with `on_host` and any server, they are `Crash`,
///   `Kill`, `Delay` and `Failure`.
/// - With several hosts, they also include `Deploy`, `Split` and `Freeze`.
///
/// In a program without servers, only the requests of mocks get faults by default. If such a
/// program listens for published values, add [`also_with_one_host`](Self::also_with_one_host),
/// which turns on the faults of the listening nodes, whatever the number of hosts.
///
/// # How the runs are chosen
/// The test starts with one run without faults, or two with [`previous`](Self::previous). With
/// several hosts, `also_with_one_host` adds one more. After that, up to three quarters of the runs
/// inject a single fault, and the rest combine two or three. The order of simultaneous events also
/// varies between runs, so the test can find a race that needs no fault.
///
/// If a timer fires every few seconds, simulating hours takes too long. The test then skips long
/// faults, such as a message that is delayed for hours, and says so in its output. `Fault::Timeout`
/// is not injected into calls with a timeout of more than three minutes.
///
/// # Work that never ends
/// - With an interval of more than 60 ms, `quiet` returns between two ticks.
/// - With a shorter interval, or a plain server's handler that never returns, the first run waits
///   for up to ten simulated minutes, and `quiet` ignores the handler after that. Use `sleep` to
///   wait for a handler that needs longer.
/// - If a plain server's handler runs more than 100 times, only a few of the later invocations get
///   a fault or appear in the timeline.
/// - A run fails if a durable server's handler takes more than ten minutes, if the scenario waits
///   forever or makes calls that fail forever, or if a loop of calls or casts never lets time
///   advance.
/// - A loop that neither awaits nor sends anything makes the test hang.
///
/// # Reading a timeline
/// - `pay(cents: 5), id "a7"`: a handler starts, for a call with this ID. A random or long ID is
///   shown as a number, such as `#2`.
/// - `pay(cents: 5), once #2`: the number stands for the ID that `once` generated, and is shown if
///   the server handles this message several times. An automatic retry has the same number, and a
///   separate call has a different one.
/// - `starts refund(euros: 20)`: a handler enqueues a job. The arguments are shown as they are
///   stored, in alphabetical order.
/// - `replies Ok(95)`: a handler replies. `Some` and struct names are omitted. Replies of `()` and
///   replies from `local` servers are not shown.
/// - `runs no handler for a call`: the server has already seen the call ID.
/// - `publishes to`, `gets from`: a value is published, or a listener receives a value or `Missed`.
/// - `enters`, `leaves`, `sees in`: presence changes, or a watcher sees the change.
/// - `host1 old`: the host runs the previous version.
///
/// # Waiting in a scenario
/// - **Prefer `quiet` to `until`.** If you do use `until`, give it a `timeout` of two days,
///   because faults can delay work by many hours.
/// - **Simulate webhooks in the scenario.** Wait until the mock has received the charge, for
///   example through a `watch` channel. Then make the call that the webhook would make.
///
/// # Bugs that it finds
/// `explore` finds the following kinds of bugs, provided that your scenario has assertions on
/// the affected state:
///
/// - **Supervision.** A server has no supervisor, or is not restarted together with a server
///   that it has set up. Code keeps a pid after a restart, or a linked helper takes down its
///   owner.
/// - **Races.** Two servers call each other, or another message arrives between a read and a
///   write. A cast is overtaken by a message through a third server. Code checks that a name is
///   free and then registers it, or uses a name as a lock.
/// - **Lost data.** A field or an in-memory timer is lost in a move, or a listener ignores
///   `Missed`. A durable state is changed through `&self`, or depends on a `#[serde(skip)]`
///   field.
/// - **Effects outside the commit.** A durable handler has external side effects, or relies on
///   a task, an in-memory timer, a plain cast or a continuation. A call is retried with a new
///   ID.
/// - **Assumptions about time.** Code expects a timer to fire on time, or a durable message to
///   arrive before another message. A late message recreates a deleted entity, or a start sets
///   a recurring timer that a handler had cancelled.
/// - **Jobs.** A step sends a request without an ID, reuses an ID, or returns a final rejection
///   as an `Err`. A job branches on a value that it reads outside a step, or a request of an
///   interrupted attempt arrives late. The entity assumes that `GaveUp` means no effect, or
///   that `cancel_job` stops a job that has started.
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
    /// deployment or a rollback. `host` is the function that starts the previous version's servers.
    /// You can import it from an earlier git tag of your library, or from a module whose servers
    /// use the same `protocol` names as the new ones.
    ///
    /// The nodes that run your servers alternate between the two versions. Half of the runs start
    /// with the versions swapped. The default [faults](Self::faults) are [`Fault::COMMON`]. Even if
    /// you choose other faults, [`Fault::Deploy`] is always included.
    ///
    /// A run fails immediately if a node can't decode a state, a cast, a timer or a job. A state
    /// with a higher `format` than the node supports therefore also fails the run, unless the state
    /// is downgraded. If a call fails, it is up to the scenario to handle the error.
    ///
    /// A scenario can only use the types of one version, so write a separate scenario for each
    /// version. If no data passes between the versions, the test has a [blind
    /// spot](Self::allow_blind_spots). Only the scenario that uses the new version's types can call
    /// [`on_host`](super::on_host).
    ///
    /// The test prints a warning if one version drops a field or an argument when decoding. This
    /// happens when you rename a field or an argument that has a default value. Add
    /// [`deny_warnings`](Self::deny_warnings) to turn the warning into a test failure.
    ///
    /// If you copy the old servers into a module, import their client traits anonymously, as in
    /// `use old::WalletClient as _;`, so that the names don't clash. One mock has to serve both
    /// versions of your program, but each version declares the mocked trait separately. So define
    /// the mock in the test, and implement both traits.
    ///
    /// # What the test can't find
    /// | bug | why no run fails | what finds the bug |
    /// |---|---|---|
    /// | A job function is removed or renamed while it still has jobs. | The old host always comes back and runs the jobs. | a warning from `explore`, and checking the store |
    /// | A server's only cast handler is removed while timers for it are pending. | The old host comes back and fires the timers. | checking the store |
    /// | One of several server types changes its `protocol`, or has no `protocol` and is renamed. | The server appears to exist in only one version. | a warning from `explore` |
    /// | Data from an earlier release fails to load. | Each run starts with an empty store. | checking the store |
    /// | A dropped field is `None` during the test. | `explore` only warns when a value is lost. | a scenario that sets every `Option` to `Some` |
    /// | A field is dropped, and the test has few runs. | No fault happens to move the state to the other version. | more runs |
    /// | A field with a default is renamed inside an argument, a reply or a step's value. | The other version silently reads the default, and `explore` never warns about these fields. | only an assertion in your scenario |
    ///
    /// # Panics
    /// Panics if the parameter type of `host` is not the type of the test's mock.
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
    /// Injects the given kinds of faults into all servers, whether they are durable or not.
    /// [`Fault::COMMON`] suits most tests. Pass `[Fault::Deploy]` to check that nothing is lost
    /// during a deployment. A run also fails if it deadlocks.
    ///
    /// If you don't call this method and the scenario has no durable servers, the test injects the
    /// faults in `COMMON` that are possible with the configured number of [hosts](Self::hosts).
    pub fn faults(mut self, faults: impl IntoIterator<Item = Fault>) -> Self {
        self.faults = Some(faults.into_iter().collect());
        self
    }

    /// Adds 50% more runs in which all of your servers run on a single node (host). This only
    /// applies if the test otherwise uses several hosts. Some races only occur on a single host,
    /// for example when two requests both look up a name and then both start the server. Like
    /// [`faults`](Self::faults), this method enables fault injection for all servers.
    pub const fn also_with_one_host(mut self) -> Self {
        self.has_one_host_too = true;
        self
    }

    /// Allows panics whose message contains `part`. A matching panic only terminates the server or
    /// task that panicked, as it would in production. The test still passes if no such panic
    /// occurs. Call this method once for each expected panic.
    pub fn expect_panic(mut self, part: &str) -> Self {
        self.expected_panics.push(part.into());
        self
    }

    /// Prints a warning instead of failing the test if the test has a blind spot. A blind spot is a
    /// part of the program that injected faults can't reach, such as work done after the last call
    /// to `quiet`, or a task spawned with `tokio::spawn`. By default, a blind spot fails any test
    /// that injects faults into [all servers](Self::faults).
    ///
    /// | cause of the blind spot | what to do |
    /// |---|---|
    /// | The scenario changes something after the last `quiet`. | Await `quiet` after the change. A final check may repeat a call made before `quiet`, unless the call stores a message, a timer or a job. |
    /// | The scenario calls `host`, or starts all servers itself. | Start the servers in the `host` closure. |
    /// | A timer is set from `SystemTime::now()`, but the simulated clock starts in 2023. | Use `cx.now()`. |
    /// | A handler or a job calls `tokio::spawn`, and the task would survive a simulated crash. | Use `cx.spawn` or `noex::spawn`. |
    /// | A `blocking` server runs on its own thread, so its timing is not reproducible. | Replace the server with a mock. |
    /// | None of the chosen faults applies, such as `Failure` in a program without steps or requests. | Choose other faults. |
    /// | Entity keys differ between runs, so the faults miss their targets. | Use fixed keys or UUIDs. |
    /// | With `.previous`, no server or job function was used by both versions. | Give each server the same `protocol` in both versions, and use one copy of noex. |
    ///
    /// No faults are injected after the last `quiet`, so a later call to a `&mut self` handler is a
    /// blind spot. In a hand-written `GenServer`, `explore` can't tell which calls change the
    /// state, so such a call only counts if its handler sends a message.
    pub const fn allow_blind_spots(mut self) -> Self {
        self.allows_blind_spots = true;
        self
    }

    /// Turns warnings into test failures. A test that uses [`previous`](Self::previous) prints a
    /// warning if one of the two program versions drops a field or an argument, or skips a
    /// published value. It also warns if a server or a job function only ever ran on one of the
    /// versions.
    ///
    /// With this option, blind spots also fail the test, unless you
    /// [allow](Self::allow_blind_spots) them.
    ///
    /// # Warnings and their fixes
    /// - Each version drops a field of the same server, and the warning asks "Was a field
    ///   renamed?". Keep the stored name with `#[serde(rename = "old")]`. If the field's type,
    ///   meaning or location has also changed, write a migration in both directions.
    /// - `old drops card.bonus`: the old version drops a field of a movable state, or one that it
    ///   can't keep in a durable state. Use two releases. The first raises `format`, adds
    ///   `#[migrate(from)]` and `#[migrate(to)]`, and leaves the new field at its default. The
    ///   second stores values in the field.
    /// - `new drops card.nick`: the new version drops a field. Keep the field, or its old name.
    /// - Both versions store a field, but don't load the value that was stored. Look for
    ///   `skip_deserializing`, or a `Deserialize` implementation that changes the value.
    /// - `old drops Earn(extra)`: a version drops an argument of a handler or a job. If you renamed
    ///   the parameter, keep the old name. If the parameter is new, add a handler instead.
    /// - `prices skips a value`: a listener skips a published value. Change the value's type by the
    ///   same rules as a parameter's.
    /// - `only new runs card`: only one version has run a server or a job function. Use the same
    ///   `protocol` or function name in both versions.
    pub const fn deny_warnings(mut self) -> Self {
        self.denies_warnings = true;
        self
    }

    /// Suppresses the warning about an intentional difference between two versions of your program.
    /// Each warning ends with a name, such as `"old drops card.bonus"`, which you pass as `name`.
    /// The test still passes if the warning never occurs. Call this method once for each
    /// intentional difference.
    pub fn allow_warning(mut self, name: &str) -> Self {
        self.allowed_warnings.push(name.into());
        self
    }

    /// Sets the number of runs. Default: 200. When the test passes, it prints how many individual
    /// faults were tried.
    ///
    /// # Panics
    /// Panics if `count` is 0.
    pub fn runs(mut self, count: usize) -> Self {
        assert!(count > 0, "a search needs at least one run");
        self.runs = count;
        self
    }

    /// Sets the random seed that determines which runs are tried. Default: 1.
    pub const fn seed(mut self, seed: u64) -> Self {
        self.seed = seed;
        self
    }

    /// Sets the number of hosts, which are the nodes that run your `host` function. The default is
    /// 1, or 2 if one of the selected [faults](Self::faults) needs a second host. If there is more
    /// than one host, the default faults include deployments, freezes and network partitions.
    ///
    /// # Panics
    /// Panics if `count` is 0.
    pub fn hosts(mut self, count: usize) -> Self {
        assert!(count > 0, "a search needs at least one host");
        self.hosts = count;
        self
    }

    /// Limits the total delay injected in a run. Default: 12 hours. Raise the limit to test a race
    /// between a message and a timer that is due much later. Lower it if the scenario assumes that
    /// work finishes on time.
    ///
    /// A job step is never delayed by more than six hours. Regardless of these limits, a job can
    /// keep failing for its entire `give_up_after` period.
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
        let mut spots = SortedSet::from_iter(all.iter().flat_map(Series::blind_spots));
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
