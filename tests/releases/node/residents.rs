//! The fixture of a queue that has moved away from its running attempts, and the checks that their
//! jobs continue. It has the list of residents, and updates that the queue has not read yet.
//!
//! One node starts the jobs and is drained. A second node takes the queue, and is then suspended.
//! The long steps return once the file `go` exists in the working directory.

use std::error::Error;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use noex::Share;
use noex::job::{Failure, Job, JobError, JobId};
use noex::prelude::*;
use noex::store::{MessageFilter, MessageStatus, Store};
use tokio::time::sleep;

use super::auxiliary::wait_until;
use super::stored::TIMEOUT;

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

const STUDIO: &str = "release-studio";
const QUEUE: &str = "noex.job:release-studio/render/0";

/// Enough steps for a series, whose length is in the list of residents.
const FRAMES: u32 = 40;

/// Each studio is named after what its job does as a resident. The number is how many of its steps
/// are stored in the fixture.
const STAGES: [(&str, u32); 4] = [
    ("ends", FRAMES + 1),
    ("steps", FRAMES + 1),
    ("fails", FRAMES),
    ("hangs", FRAMES),
];

static IS_WRITING: AtomicBool = AtomicBool::new(false);
static LONG_STEPS: AtomicUsize = AtomicUsize::new(0);

#[derive(Default, Serialize, Deserialize)]
struct Studio {
    results: Vec<Option<u32>>,
}

#[noex::server(entity, durable, protocol = "release-studio")]
impl Studio {
    fn init(_stage: String) -> Self {
        Self::default()
    }

    #[call]
    fn begin(&self, stage: String, cx: &mut Context<Self>) {
        cx.job().render(stage);
    }

    /// Returns how many of its steps have run on the node that wrote the fixture.
    #[job(then = rendered, timeout = Duration::from_secs(600), limit = 4)]
    async fn render(stage: String, job: Job<Self>) -> Result<u32, Failure> {
        let short_step =
            async |_id| Ok::<_, Failure>(u32::from(IS_WRITING.load(Ordering::Relaxed)));
        let mut written = 0;
        for frame in 0..FRAMES {
            written += job.step(format!("frame {frame}"), short_step).await?;
        }
        written += job.step("long", |_id| long_step(&stage)).await?;
        if stage != "ends" {
            written += job.step("last", short_step).await?;
        }
        Ok(written)
    }

    #[cast]
    fn rendered(&mut self, _id: JobId, result: Result<u32, JobError>) {
        self.results.push(result.ok());
    }
}

async fn long_step(stage: &str) -> Result<u32, Failure> {
    if !IS_WRITING.load(Ordering::Relaxed) {
        return Ok(0);
    }
    LONG_STEPS.fetch_add(1, Ordering::Relaxed);
    while stage == "hangs" || !Path::new("go").exists() {
        sleep(Duration::from_millis(20)).await;
    }
    if stage == "fails" {
        return Err("the camera is broken".into());
    }
    Ok(1)
}

pub(crate) async fn run(task: &str) -> Outcome {
    let node = Node::current().ok_or("there is no node")?;
    Studio::host(()).await?;
    match task {
        "residents-leave" => leave(&node).await,
        "residents-adopt" => wait_until(async || Ok(has_queue(&node))).await,
        "residents-use" => check().await,
        other => Err(format!("there is no task `{other}`").into()),
    }
}

async fn leave(node: &Node) -> Outcome {
    IS_WRITING.store(true, Ordering::Relaxed);
    for (stage, _steps) in STAGES {
        Studio::of(stage)
            .begin(stage.into())
            .timeout(TIMEOUT)
            .await?;
    }
    wait_until(async || Ok(LONG_STEPS.load(Ordering::Relaxed) == STAGES.len())).await?;
    node.set_share(Share::percent(0.0));
    Ok(())
}

fn has_queue(node: &Node) -> bool {
    let queue = node.registry().whereis(QUEUE);
    queue.is_some_and(|pid| pid.creation() == node.local().creation())
}

async fn check() -> Outcome {
    let store = Store::current()?;
    let jobs = || MessageFilter::jobs(STUDIO, "render");

    // The unfinished jobs have made no progress for years, so they are parked instead of continuing.
    for stage in ["steps", "fails", "hangs"] {
        let job = jobs().sender(STUDIO, stage);
        wait_until(async || {
            let rows = store.messages(&job, None).await?;
            Ok(rows.iter().any(|row| row.status == MessageStatus::Parked))
        })
        .await?;
        assert_eq!(store.retry_messages(&job).await?, 1);
    }

    wait_until(async || Ok(store.count_messages(&jobs()).await? == 0)).await?;
    wait_until(async || Ok(store.count_messages(&MessageFilter::new(STUDIO)).await? == 0)).await?;
    for (stage, steps) in STAGES {
        let studio = store.read::<Studio>(stage).await?;
        let results = studio.ok_or("it has no state")?.results;
        assert_eq!(results, [Some(steps)], "{stage}");
    }
    Ok(())
}
