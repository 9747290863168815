//! The values of almost 2 MiB that a release writes into its fixtures, and the checks that they are
//! intact: a log entry, a durable message, and a job's argument, step and result.

use std::error::Error;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use noex::job::{Failure, Job, JobError, JobId};
use noex::prelude::*;
use noex::store::{MessageFilter, MessageStatus, Store};

use super::auxiliary::wait_until;
use super::stored::TIMEOUT;

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

const LIBRARY: &str = "release-library";

/// While this is set, messages and results fail, and the job with a large argument hangs.
static IS_WRITING: AtomicBool = AtomicBool::new(false);
static HAS_STORED_STEP: AtomicBool = AtomicBool::new(false);

#[derive(Default, Serialize, Deserialize)]
struct Library {
    /// For each message or result that has arrived, whether it was intact.
    arrivals: Vec<bool>,
}

#[noex::server(entity, durable, protocol = "release-library", log = String)]
impl Library {
    fn init(_name: String) -> Self {
        Self::default()
    }

    #[call]
    fn lend(&self, cx: &mut Context<Self>) {
        cx.append(large("entry"));
        cx.deliver(Self::of("receiver")).receive(large("message"));
    }

    #[cast]
    fn receive(&mut self, text: String) {
        assert!(!IS_WRITING.load(Ordering::Relaxed), "the library is closed");
        self.arrivals.push(text == large("message"));
    }

    #[call]
    fn order(&self, original: Option<String>, cx: &mut Context<Self>) {
        cx.job().print(original);
    }

    #[job(then = printed, timeout = Duration::from_secs(600), limit = 1)]
    async fn print(original: Option<String>, job: Job<Self>) -> Result<String, Failure> {
        if let Some(original) = original {
            assert!(original == large("argument"));
            let scanned = job.step("scan", |_id| async { scan() }).await?;
            assert!(scanned == large("step"));

            HAS_STORED_STEP.store(true, Ordering::Relaxed);
            if IS_WRITING.load(Ordering::Relaxed) {
                std::future::pending::<()>().await;
            }
        }
        Ok(large("result"))
    }

    #[cast]
    fn printed(&mut self, _id: JobId, result: Result<String, JobError>) {
        assert!(!IS_WRITING.load(Ordering::Relaxed), "the library is closed");
        self.arrivals.push(result == Ok(large("result")));
    }
}

fn scan() -> Result<String, Failure> {
    if IS_WRITING.load(Ordering::Relaxed) {
        Ok(large("step"))
    } else {
        Err("the stored step has run again".into())
    }
}

/// The string repeats one word, so that the compressed fixtures are small.
fn large(word: &str) -> String {
    word.repeat(2_000_000 / word.len())
}

pub(crate) async fn run(task: &str) -> Outcome {
    match task {
        "large-values-write" => write().await,
        "large-values-use" => check().await,
        other => Err(format!("there is no task `{other}`").into()),
    }
}

async fn write() -> Outcome {
    IS_WRITING.store(true, Ordering::Relaxed);
    Library::host(()).await?;
    Library::of("sender").lend().timeout(TIMEOUT).await?;

    // Because of the limit, the first result is stored before the second job starts.
    for (name, original) in [("ended", None), ("running", Some(large("argument")))] {
        Library::of(name).order(original).timeout(TIMEOUT).await?;
    }
    wait_until(async || Ok(HAS_STORED_STEP.load(Ordering::Relaxed))).await
}

async fn check() -> Outcome {
    let store = Store::current()?;
    let entries = store.log::<Library>("sender").after(0, 10).await?;
    assert!(entries == [(1, large("entry"))]);
    let messages = MessageFilter::new(LIBRARY);
    assert_eq!(store.count_messages(&messages).await?, 2);

    // The job has made no progress for years, so it is parked instead of continuing.
    Library::host(()).await?;
    let jobs = MessageFilter::jobs(LIBRARY, "print");
    wait_until(async || {
        let rows = store.messages(&jobs, None).await?;
        Ok(rows.iter().any(|row| row.status == MessageStatus::Parked))
    })
    .await?;
    assert_eq!(store.retry_messages(&jobs).await?, 1);
    wait_until(async || Ok(store.count_messages(&jobs).await? == 0)).await?;
    wait_until(async || Ok(store.count_messages(&messages).await? == 0)).await?;

    for name in ["receiver", "ended", "running"] {
        let library = store.read::<Library>(name).await?;
        assert_eq!(library.ok_or("it has no state")?.arrivals, [true], "{name}");
    }
    Ok(())
}
