//! The filed jobs, controls, series of steps, summaries and timers with seeds that a release writes
//! into its fixtures, and the checks that they can be used.

use std::collections::BTreeMap;
use std::error::Error;
use std::future::pending;
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use noex::job::{Every, Failure, Job, JobId};
use noex::prelude::*;
use noex::store::{JobOutcome, JobScope, JobSpan, JobSummary, MessageFilter, MessageStatus, Store};

use super::auxiliary::wait_until;
use super::stored::TIMEOUT;

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

const TENANT: &str = "release-tenant";

/// Each tenant is named after the stage in which its first job is left.
const ENDED: &str = "ended";
const DELAYED: &str = "delayed";
const EVICTED: &str = "evicted";
const LONG: &str = "long";
const PAUSED: &str = "paused";

/// The tenant whose timers start jobs.
const TIMERS: &str = "timers";

/// The row of a job has 16 steps at most, so those of the long job are in a series.
const LONG_STEPS: u32 = 20;

const DELAY: Duration = Duration::from_hours(20);
const CENTURY: Duration = Duration::from_hours(100 * 365 * 24);

/// Whether jobs get stuck.
static IS_WRITING: AtomicBool = AtomicBool::new(false);

/// What the jobs have done in this run of the program.
static EVENTS: Mutex<Vec<String>> = Mutex::new(Vec::new());

#[derive(Default, Serialize, Deserialize)]
struct Tenant {
    /// The first job that each timer has started.
    started_by: BTreeMap<String, JobId>,
}

#[noex::server(entity, durable, protocol = "release-tenant", log = u32)]
impl Tenant {
    fn init(_name: String) -> Self {
        Self::default()
    }

    #[call]
    fn begin(&self, tenant: String, number: u32, cx: &mut Context<Self>) {
        cx.append(number);
        cx.job().import(tenant, number);
    }

    #[job(timeout = Duration::from_secs(600), keep = CENTURY, limit = 8, per(tenant, limit = 3))]
    async fn import(tenant: String, number: u32, job: Job<Self>) -> Result<(), Failure> {
        let steps = if tenant == LONG && number == 1 {
            LONG_STEPS
        } else {
            1
        };
        for item in 0..steps {
            let run = |_id| async {
                record(format!("{tenant} {number}: item {item}"));
                Ok::<_, Failure>(1_000 + item)
            };
            assert_eq!(job.step(format!("item {item}"), run).await?, 1_000 + item);
        }

        if !IS_WRITING.load(Ordering::Relaxed) {
            record(format!("{tenant} {number}: done"));
            return Ok(());
        }
        match tenant.as_str() {
            ENDED if job.attempt() < 3 => Err(soon_again(format!("error {}", job.attempt()))),
            ENDED => Ok(()),
            DELAYED => Err(Failure::after(DELAY, "slow down")),
            _ => {
                record(format!("{tenant} {number}: hangs"));
                pending().await
            }
        }
    }

    #[call]
    fn begin_report(&self, cx: &mut Context<Self>) {
        cx.job().report();
    }

    /// It has no `keep`, so it leaves a summary only because it fails once.
    #[job(timeout = Duration::from_secs(600))]
    async fn report(job: Job<Self>) -> Result<(), Failure> {
        record("report".into());
        if job.attempt() == 1 {
            return Err(soon_again("not yet".into()));
        }
        Ok(())
    }

    #[call]
    fn set_recurring_timer(&self, cx: &mut Context<Self>) {
        let every = Every::period(Duration::from_secs(1)).expect("it is not zero");
        cx.repeat("recurring", every).ring("recurring".into());
    }

    #[call]
    fn set_single_timer(&self, cx: &mut Context<Self>) {
        let soon = SystemTime::now() + Duration::from_secs(6);
        cx.schedule("single", soon).ring("single".into());
    }

    #[cast]
    fn ring(&mut self, timer: String, cx: &mut Context<Self>) {
        if !IS_WRITING.load(Ordering::Relaxed) && !self.started_by.contains_key(&timer) {
            self.started_by.insert(timer, cx.job().report());
        }
    }
}

fn soon_again(cause: String) -> Failure {
    Failure::after(Duration::from_millis(10), cause)
}

fn record(event: String) {
    EVENTS.lock().expect("no job panics").push(event);
}

/// Returns the events that begin with `prefix`, in their order.
fn events(prefix: &str) -> Vec<String> {
    let mut events = EVENTS.lock().expect("no job panics").clone();
    events.retain(|event| event.starts_with(prefix));
    events
}

/// Runs a task. Those for timers must follow another one in the same run.
pub(crate) async fn run(task: &str) -> Outcome {
    let store = Store::current()?;
    match task {
        "tenants-write-summary" => write_summary(&store).await,
        "tenants-write" => write(&store).await,
        "tenants-write-timers" => write_timers(&store).await,
        "tenants-write-delay" => {
            host_for_writing().await?;
            write_delay(&store).await
        }
        "tenants-use" => {
            check_controls(&store).await?;
            check_summaries(&store).await?;
            finish_jobs(&store).await
        }
        "tenants-use-timers" => print_derived_ids(&store).await,
        "tenants-use-delay" => check_delay(&store).await,
        other => Err(format!("there is no task `{other}`").into()),
    }
}

async fn host_for_writing() -> Outcome {
    IS_WRITING.store(true, Ordering::Relaxed);
    Tenant::host(()).await?;
    Ok(())
}

/// This summary is kept for a day, so the clock must be a century ahead for a fixture.
async fn write_summary(store: &Store) -> Outcome {
    host_for_writing().await?;
    Tenant::of("report").begin_report().timeout(TIMEOUT).await?;
    wait_until(async || Ok(!summaries_of(store, "report").await?.is_empty())).await
}

/// Leaves the jobs in their stages. The node must then be killed, because a stop ends the running
/// attempts.
async fn write(store: &Store) -> Outcome {
    host_for_writing().await?;
    begin(ENDED, 1).await?;
    wait_until(async || Ok(!summaries_of(store, ENDED).await?.is_empty())).await?;
    write_delay(store).await?;
    write_eviction().await?;

    let import = store.job_control(TENANT, "import");
    import.set_rate("500/s").await?;
    import.each_key().set_limit(1).await?;
    import.key("large").set_limit(20).await?;
    import.key(PAUSED).pause().await?;
    store.job_control(TENANT, "report").pause().await?;
    Tenant::of(PAUSED).begin_report().timeout(TIMEOUT).await?;

    // These are filed before the long job begins, because a queue reads its jobs in their order.
    for number in 1..=3 {
        begin(PAUSED, number).await?;
    }
    begin(LONG, 1).await?;
    wait_until(async || Ok(!events("long 1: hangs").is_empty())).await
}

async fn write_delay(store: &Store) -> Outcome {
    begin(DELAYED, 1).await?;
    wait_until(async || Ok(retry_time(store).await?.is_some())).await
}

/// Leaves a running job. In a database, a lost lease has interrupted its first attempt.
async fn write_eviction() -> Outcome {
    begin(EVICTED, 1).await?;
    wait_until(async || Ok(events("evicted 1: hangs").len() == 1)).await?;

    let url = std::env::var("NOEX_STORE")?;
    if url.starts_with("file:") {
        return Ok(());
    }
    let arguments = ["--quiet", &url, "--command=DELETE FROM noex_lease"];
    assert!(Command::new("psql").args(arguments).status()?.success());
    wait_until(async || Ok(events("evicted 1: hangs").len() == 2)).await
}

/// The node must end within five seconds, before the single timer is due.
async fn write_timers(store: &Store) -> Outcome {
    let tenant = Tenant::of(TIMERS);
    tenant.set_recurring_timer().timeout(TIMEOUT).await?;
    let recurring = MessageFilter::new(TENANT).timer("recurring");
    wait_until(async || {
        let timers = store.messages(&recurring, None).await?;
        Ok(timers.iter().any(|timer| timer.last_run.is_some()))
    })
    .await?;
    Ok(tenant.set_single_timer().timeout(TIMEOUT).await?)
}

async fn check_controls(store: &Store) -> Outcome {
    let mut found = Vec::new();
    for setting in store.job_settings().await? {
        let values = (setting.is_paused, setting.limit, setting.rate);
        found.push((setting.kind, setting.scope, values));
    }

    let import = || format!("noex.job:{TENANT}.import");
    let report = format!("noex.job:{TENANT}.report");
    let key = |name| JobScope::Key(format!("\"{name}\""));
    let rate = Some("500/s".into());
    let expected = [
        (import(), JobScope::Function, (false, None, rate)),
        (import(), JobScope::EachKey, (false, Some(1), None)),
        (import(), key("large"), (false, Some(20), None)),
        (import(), key(PAUSED), (true, None, None)),
        (report, JobScope::Function, (true, None, None)),
    ];
    assert_eq!(found, expected);
    Ok(())
}

async fn check_summaries(store: &Store) -> Outcome {
    let kept = only_summary_of(store, ENDED).await?;
    assert_eq!(kept.function, "import");
    assert_eq!((kept.outcome, kept.failures), (JobOutcome::Done, 2));
    assert_eq!(names(&kept.attempts), ["failed", "failed", "done"]);
    assert_eq!(names(&kept.steps), ["item 0"]);
    assert_eq!(kept.first_error.as_deref(), Some("error 1"));
    assert_eq!(kept.last_error.as_deref(), Some("error 2"));

    let brief = only_summary_of(store, "report").await?;
    assert_eq!(brief.function, "report");
    assert_eq!((brief.outcome, brief.failures), (JobOutcome::Done, 1));
    assert_eq!(names(&brief.attempts), ["failed", "done"]);
    assert_eq!((brief.first_error, brief.last_error), (None, None));
    Ok(())
}

/// Lets the jobs end that have begun, and then those that are paused.
async fn finish_jobs(store: &Store) -> Outcome {
    Tenant::host(()).await?;
    for tenant in [DELAYED, EVICTED, LONG] {
        // A job that has stood still for a day is parked, as those of a fixture are.
        wait_until(async || {
            store.retry_messages_now(&imports_of(tenant)).await?;
            Ok(!summaries_of(store, tenant).await?.is_empty())
        })
        .await?;
        assert_eq!(events(tenant), [format!("{tenant} 1: done")]);
    }

    // Their summaries continue the trails that were stored with them.
    let delayed = only_summary_of(store, DELAYED).await?;
    assert_eq!(names(&delayed.attempts), ["failed", "done"]);
    assert_eq!(delayed.first_error.as_deref(), Some("slow down"));
    let long = only_summary_of(store, LONG).await?;
    assert_eq!(names(&long.attempts), ["crashed", "done"]);
    // The row of the job was last written with the step that began its series.
    let steps: Vec<_> = (0..17).map(|item| format!("item {item}")).collect();
    assert_eq!(names(&long.steps)[..steps.len()], steps);

    assert_eq!((events(PAUSED), events("report")), (vec![], vec![]));
    store.job_control(TENANT, "report").resume().await?;
    let import = store.job_control(TENANT, "import");
    import.key(PAUSED).resume().await?;
    wait_until(async || Ok(summaries_of(store, PAUSED).await?.len() == 4)).await?;

    // The stored limit lets the key run one job at a time, and its tickets give the order.
    let mut expected = Vec::new();
    for number in 1..=3 {
        expected.push(format!("paused {number}: item 0"));
        expected.push(format!("paused {number}: done"));
    }
    assert_eq!(events(PAUSED), expected);
    Ok(())
}

/// The ids follow from the stored seed of the single timer, and from the origin of the store.
async fn print_derived_ids(store: &Store) -> Outcome {
    let started_by = async || -> Outcome<_> {
        let tenant = store.read::<Tenant>(TIMERS).await?;
        Ok(tenant.ok_or("the tenant has no state")?.started_by)
    };
    wait_until(async || Ok(started_by().await?.len() == 2)).await?;
    for (timer, id) in started_by().await? {
        eprintln!("derived from {timer}: {id}");
    }
    Ok(())
}

/// A clock that was a century ahead has set the retry. It must now come after the stored delay.
async fn check_delay(store: &Store) -> Outcome {
    let latest = SystemTime::now() + 2 * DELAY;
    wait_until(async || Ok(retry_time(store).await?.is_some_and(|time| time < latest))).await?;

    let time = retry_time(store).await?.ok_or("the job has no retry")?;
    let left = time.duration_since(SystemTime::now())?;
    // The stored delay has a random part.
    let expected = DELAY - TIMEOUT..DELAY + Duration::from_mins(6);
    assert!(expected.contains(&left), "{left:?}");
    Ok(())
}

async fn begin(tenant: &str, number: u32) -> Outcome {
    let owner = Tenant::of(tenant);
    Ok(owner.begin(tenant.into(), number).timeout(TIMEOUT).await?)
}

fn imports_of(tenant: &str) -> MessageFilter {
    MessageFilter::jobs(TENANT, "import").sender(TENANT, tenant)
}

async fn retry_time(store: &Store) -> Outcome<Option<SystemTime>> {
    let jobs = store.messages(&imports_of(DELAYED), None).await?;
    match jobs.first().map(|job| job.status) {
        Some(MessageStatus::RetryAt(time)) => Ok(Some(time)),
        _ => Ok(None),
    }
}

async fn summaries_of(store: &Store, tenant: &str) -> Outcome<Vec<JobSummary>> {
    Ok(store.job_summaries::<Tenant>(tenant, None).await?)
}

async fn only_summary_of(store: &Store, tenant: &str) -> Outcome<JobSummary> {
    let mut summaries = summaries_of(store, tenant).await?;
    assert_eq!(summaries.len(), 1, "{summaries:?}");
    Ok(summaries.remove(0))
}

fn names(spans: &[JobSpan]) -> Vec<&str> {
    spans.iter().map(|span| span.name.as_str()).collect()
}
