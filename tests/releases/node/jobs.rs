//! The jobs that a release writes into its fixtures, one in each stage, and the checks that they
//! continue where they were.

use std::error::Error;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use noex::job::{Failure, Job, JobError, JobId, StepId};
use noex::prelude::*;
use noex::store::{MessageFilter, MessageStatus, Store, WaitingMessage};

use super::auxiliary::wait_until;
use super::stored::TIMEOUT;
use super::value::Value;

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

const ORDER: &str = "release-order";

/// Each order is named after the stage in which its job is left. They are placed in this order, so the
/// limit keeps the last job from beginning. Of the ended job, the result is left.
const STAGES: [&str; 5] = ["ended", "parked", "retried", "running", "waiting"];

/// The order whose job has this many more steps.
const LONG: &str = "long";
const ITEMS: u32 = 40;

/// Whether jobs and their results get stuck.
static IS_BROKEN: AtomicBool = AtomicBool::new(false);

#[derive(Default, Serialize, Deserialize)]
struct Order {
    job: Option<JobId>,
    reservations: u32,
    /// The id that each run of the second step has got.
    charges: Vec<String>,
    results: Vec<(JobId, Option<Value>)>,
}

#[noex::server(entity, durable, protocol = "release-order")]
impl Order {
    fn init(_stage: String) -> Self {
        Self::default()
    }

    #[call]
    fn place(&mut self, stage: String, cx: &mut Context<Self>) {
        self.job = Some(cx.job().checkout(stage, Value::new("argument")));
    }

    #[job(then = finished, timeout = Duration::from_secs(600), limit = 1)]
    async fn checkout(stage: String, value: Value, job: Job<Self>) -> Result<Value, Failure> {
        assert_eq!(value, Value::new("argument"));
        let order = Self::of(stage.clone());
        let reserved = job
            .step("reserve", |_id| order.reserve().timeout(TIMEOUT))
            .await?;
        for item in (0..ITEMS).filter(|_| stage == LONG) {
            job.step(format!("item {item}"), |_id| {
                order.reserve().timeout(TIMEOUT)
            })
            .await?;
        }
        job.step("charge", |id| charge(&stage, id)).await?;
        Ok(reserved)
    }

    #[call]
    fn reserve(&mut self) -> Value {
        self.reservations += 1;
        Value::new("reserved")
    }

    #[call]
    fn charged(&mut self, step: String) {
        self.charges.push(step);
    }

    #[cast]
    fn finished(&mut self, id: JobId, result: Result<Value, JobError>) {
        assert!(!IS_BROKEN.load(Ordering::Relaxed), "the order is broken");
        self.results.push((id, result.ok()));
    }
}

async fn charge(stage: &str, id: StepId) -> Result<String, Failure> {
    Order::of(stage)
        .charged(id.to_string())
        .timeout(TIMEOUT)
        .await?;
    if !IS_BROKEN.load(Ordering::Relaxed) {
        return Ok(String::new());
    }
    match stage {
        // A step that is too large parks its job at once.
        "parked" => Ok("x".repeat(3_000_000)),
        "retried" => Err("the provider is down".into()),
        "running" | LONG => std::future::pending().await,
        _ => Ok(String::new()),
    }
}

/// Leaves a job in each stage. The node must then be killed, because a stop ends the running attempt.
pub(crate) async fn write() -> Outcome {
    IS_BROKEN.store(true, Ordering::Relaxed);
    Order::host(()).await?;
    let store = Store::current()?;
    for stage in STAGES {
        Order::of(stage)
            .place(stage.into())
            .timeout(TIMEOUT)
            .await?;
        if stage != "waiting" {
            wait_until(async || Ok(!order_of(&store, stage).await?.charges.is_empty())).await?;
        }
    }
    check_stages(&store).await
}

/// Finds each job in its stage, and lets it finish.
pub(crate) async fn check() -> Outcome {
    let store = Store::current()?;
    check_stages(&store).await?;

    // A job that has stood still for a day is parked instead of continuing, as those of a fixture are.
    let mut needing_retry = vec!["parked"];
    for stage in ["retried", "running"] {
        let job = job_of(&store, stage).await?.job.ok_or("it is no job")?;
        if job.safe_until.ok_or("it has not begun")? < SystemTime::now() {
            needing_retry.push(stage);
        }
    }

    Order::host(()).await?;
    for stage in needing_retry {
        wait_until(async || Ok(job_of(&store, stage).await?.status == MessageStatus::Parked))
            .await?;
        assert_eq!(store.retry_messages(&jobs().sender(ORDER, stage)).await?, 1);
    }

    wait_until(async || Ok(store.count_messages(&jobs()).await? == 0)).await?;
    wait_until(async || Ok(store.count_messages(&MessageFilter::new(ORDER)).await? == 0)).await?;
    for stage in STAGES {
        let order = order_of(&store, stage).await?;
        let id = order.job.ok_or("the order has no job")?;
        assert_eq!(
            order.results,
            [(id, Some(Value::new("reserved")))],
            "{stage}"
        );
        assert_eq!(order.reservations, 1, "{stage}");

        let charges = order.charges;
        let is_repeated = !matches!(stage, "ended" | "waiting");
        assert_eq!(charges.len() > 1, is_repeated, "{stage}: {charges:?}");
        assert!(
            charges.iter().all(|step| *step == charges[0]),
            "{stage}: {charges:?}"
        );
    }
    Ok(())
}

/// Lets the long job run up to its last step, which hangs.
pub(crate) async fn begin_long() -> Outcome {
    IS_BROKEN.store(true, Ordering::Relaxed);
    Order::host(()).await?;
    let store = Store::current()?;
    Order::of(LONG).place(LONG.into()).timeout(TIMEOUT).await?;
    wait_until(async || Ok(!order_of(&store, LONG).await?.charges.is_empty())).await
}

pub(crate) async fn finish_long() -> Outcome {
    let store = Store::current()?;
    store.retry_messages(&jobs()).await?;
    Order::host(()).await?;
    wait_until(async || Ok(!order_of(&store, LONG).await?.results.is_empty())).await?;

    let order = order_of(&store, LONG).await?;
    assert_eq!((order.reservations, order.charges.len()), (1 + ITEMS, 2));
    assert_eq!(store.count_messages(&jobs()).await?, 0);
    Ok(())
}

/// Runs the job that a release with `per` has left.
pub(crate) async fn finish_filed() -> Outcome {
    Order::host(()).await?;
    let store = Store::current()?;
    wait_until(async || Ok(order_of(&store, "filed").await?.results.len() == 1)).await
}

async fn check_stages(store: &Store) -> Outcome {
    assert_eq!(store.count_messages(&jobs()).await?, 4);
    assert_eq!(store.count_messages(&MessageFilter::new(ORDER)).await?, 1);
    for stage in STAGES.into_iter().skip(1) {
        let row = job_of(store, stage).await?;
        let is_in_stage = match stage {
            "parked" => row.status == MessageStatus::Parked,
            "retried" => matches!(row.status, MessageStatus::RetryAt(_)),
            "running" => row.status == MessageStatus::Running,
            _ => row.status == MessageStatus::Waiting,
        };
        assert!(is_in_stage, "{stage}: {row:?}");

        let job = row.job.ok_or("it is no job")?;
        assert_eq!(Some(job.id), order_of(store, stage).await?.job);
        assert_eq!(job.steps.len(), usize::from(stage != "waiting"), "{stage}");
    }
    Ok(())
}

fn jobs() -> MessageFilter {
    MessageFilter::jobs(ORDER, "checkout")
}

async fn job_of(store: &Store, stage: &str) -> Outcome<WaitingMessage> {
    let mut rows = store.messages(&jobs().sender(ORDER, stage), None).await?;
    Ok(rows.pop().ok_or("the order has no stored job")?)
}

async fn order_of(store: &Store, stage: &str) -> Outcome<Order> {
    Ok(store
        .read::<Order>(stage)
        .await?
        .ok_or("the order has no state")?)
}
