//! Steps that run beside one that fails.

use std::future::pending;
use std::panic::resume_unwind;
use std::time::Duration;

use noex::job::{Failure, Job, JobError, JobId};
use noex::prelude::*;
use noex::testing::{cluster, delivered};
use tokio::time::{Instant, sleep};
use tokio::try_join;

use crate::lab::{TIMEOUT, millis, secs};

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
enum Shape {
    Fails,
    Panics,
    /// A third branch asks for its next step after the failure.
    HasLateStep,
    /// Each of two steps has a step in it that fails.
    IsNested,
    HasDroppedStep,
    HasHangingStep,
}

#[derive(Default, Serialize, Deserialize)]
struct Order {
    mails: u32,
    error: Option<JobError>,
}

#[noex::server(entity, durable, protocol = "siblings")]
impl Order {
    fn init(_key: u64) -> Self {
        Self::default()
    }

    #[call]
    fn place(&self, shape: Shape, cx: &mut Context<Self>) {
        cx.job().checkout(shape);
    }

    #[call]
    const fn mail(&mut self) {
        self.mails += 1;
    }

    #[call]
    fn outcome(&self) -> (u32, Option<JobError>) {
        (self.mails, self.error.clone())
    }

    #[job(then = finished, timeout = TIMEOUT, attempts = 3)]
    async fn checkout(shape: Shape, job: Job<Self>) -> Result<(), Failure> {
        let mail = job.step("mail", async |_id| {
            job.owner().mail().await?;
            wait(secs(1)).await
        });
        let charge = |name| {
            job.step(name, async |_id| {
                wait(millis(10)).await?;
                match shape {
                    Shape::Panics => resume_unwind(Box::new("declined")),
                    _ => Err::<(), Failure>("declined".into()),
                }
            })
        };
        let hang = || job.step("hang", |_id| pending::<Result<(), Failure>>());

        match shape {
            Shape::Fails | Shape::Panics => try_join!(mail, charge("charge")).map(drop),
            Shape::HasLateStep => {
                let late = async {
                    wait(millis(20)).await?;
                    job.step("late", |_id| wait(Duration::ZERO)).await
                };
                try_join!(mail, charge("charge"), late).map(drop)
            }
            Shape::IsNested => {
                let left = job.step("left", |_id| charge("inner left"));
                let right = job.step("right", |_id| charge("inner right"));
                try_join!(mail, left, right).map(drop)
            }
            Shape::HasDroppedStep => {
                tokio::time::timeout(millis(5), hang()).await.unwrap_err();
                try_join!(mail, charge("charge")).map(drop)
            }
            Shape::HasHangingStep => try_join!(mail, hang(), charge("charge")).map(drop),
        }
    }

    #[cast]
    fn finished(&mut self, _id: JobId, result: Result<(), JobError>) {
        self.error = result.err();
    }
}

async fn wait(time: Duration) -> Result<(), Failure> {
    sleep(time).await;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn contract_c82_a_step_beside_one_that_fails_runs_once() {
    let net = cluster(1).await;
    net.open_store("a").await.unwrap();
    net.run_on("a", Order::host(())).await.unwrap();
    let shapes = [
        Shape::Fails,
        Shape::Panics,
        Shape::HasLateStep,
        Shape::IsNested,
        Shape::HasDroppedStep,
        Shape::HasHangingStep,
    ];

    for (key, shape) in (0..).zip(shapes) {
        let began = Instant::now();
        let order = Order::of(key);
        net.run_on("a", order.place(shape)).await.unwrap();
        net.run_on("a", delivered()).await;

        let (mails, error) = net.run_on("a", order.outcome()).await.unwrap();
        assert_eq!(mails, 1, "{shape:?}");
        assert!(error.unwrap().to_string().contains("declined"), "{shape:?}");
        let has_timed_out = began.elapsed() > TIMEOUT;
        assert_eq!(
            has_timed_out,
            matches!(shape, Shape::HasHangingStep),
            "{shape:?}"
        );
    }
}
