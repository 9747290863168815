//! What stays of a job that has ended.

use std::time::Duration;

use noex::job::{Failure, Job, JobId};
use noex::prelude::*;
use noex::store::{JobOutcome, JobSpan, JobSummary, MessageFilter};
use noex::testing::TestCluster;
use tokio::time::sleep;

use crate::lab::Function::{Abortable, Plain, Thrice};
use crate::lab::{Act, Lab, LabClient, add_host, attempts, final_results, laboratory, secs};
use crate::lab::{slow_step, step, store_of, submit, submit_all};

const KEPT: Duration = Duration::from_hours(72);

#[derive(Serialize, Deserialize)]
struct Import;

#[noex::server(entity, durable, protocol = "import")]
impl Import {
    const fn init(_key: u64) -> Self {
        Self
    }

    #[call]
    fn begin(&self, pages: usize, cx: &mut Context<Self>) -> JobId {
        cx.job().load(pages)
    }

    /// Each page takes two seconds. The first two attempts fail after the last one.
    #[job(timeout = secs(30), keep = KEPT)]
    async fn load(pages: usize, job: Job<Self>) -> Result<(), Failure> {
        for page in 0..pages {
            let load = async |_| {
                sleep(secs(2)).await;
                Ok::<_, Failure>("a secret".to_owned())
            };
            job.step(format!("page {page}"), load).await?;
        }
        match job.attempt() {
            attempt @ ..=2 if pages > 0 => Err(format!("failure\0{attempt}").into()),
            _ => Ok(()),
        }
    }
}

async fn summaries<S: GenServer>(net: &TestCluster) -> Vec<JobSummary> {
    let mut all = Vec::new();
    loop {
        let page = store_of(net)
            .job_summaries::<S>(0, all.last())
            .await
            .unwrap();
        if page.is_empty() {
            return all;
        }
        all.extend(page);
    }
}

fn names(spans: &[JobSpan]) -> Vec<&str> {
    spans.iter().map(|span| &*span.name).collect()
}

#[tokio::test(start_paused = true)]
async fn contract_c84_only_a_job_that_has_failed_leaves_a_summary_without_texts_for_a_day() {
    let net = laboratory(0, &["b"]).await;
    submit(&net, Plain, vec![step("1")]).await;
    let flaky = submit(&net, Plain, vec![Act::FailUntil("1".into(), 8), step("2")]).await;
    let hopeless = submit(&net, Thrice, vec![Act::FailUntil("1".into(), 9)]).await;
    let cancelled = submit(&net, Abortable, vec![Act::FailAfter(secs(600))]).await;
    sleep(secs(60)).await;
    net.run_on("a", Lab::of(0).cancel(cancelled)).await.unwrap();
    assert_eq!(final_results(&net).await.len(), 4);

    let found = summaries::<Lab>(&net).await;
    let ends = Vec::from_iter(found.iter().map(|job| (job.id, job.outcome, job.failures)));
    let expected = [
        (flaky, JobOutcome::Done, 8),
        (cancelled, JobOutcome::Cancelled, 1),
        (hopeless, JobOutcome::GaveUp, 3),
    ];
    assert_eq!(ends, expected);
    assert!(
        found.iter().all(|job| job.steps.is_empty()
            && job.first_error.is_none()
            && job.last_error.is_none())
    );
    assert_eq!(names(&found[0].attempts)[7..], ["failed", "done"]);
    let real = attempts(flaky);
    let spans = &found[0].attempts;
    let waited = spans[8].began.duration_since(spans[0].began).unwrap();
    assert!(waited.abs_diff(real[8] - real[0]) < secs(1));

    sleep(Duration::from_hours(23)).await;
    assert_eq!(summaries::<Lab>(&net).await, found);
    sleep(Duration::from_hours(2)).await;
    assert_eq!(summaries::<Lab>(&net).await, []);
}

#[tokio::test(start_paused = true)]
async fn contract_c84_each_job_of_a_node_that_is_killed_leaves_one_summary() {
    let net = laboratory(0, &["b"]).await;
    let mut ids = submit_all(&net, Plain, vec![vec![slow_step("1", secs(10))]; 300]).await;
    sleep(secs(5)).await;
    net.kill("b");
    add_host(&net, "c").await;
    assert_eq!(final_results(&net).await.len(), 300);

    let found = summaries::<Lab>(&net).await;
    assert!(
        found
            .iter()
            .all(|job| names(&job.attempts) == ["crashed", "done"])
    );
    let mut summed_up = Vec::from_iter(found.iter().map(|job| job.id));
    summed_up.sort();
    ids.sort();
    assert_eq!(summed_up, ids);
}

#[tokio::test(start_paused = true)]
async fn contract_c84_with_keep_each_job_leaves_its_last_steps_and_its_errors_for_that_long() {
    let net = laboratory(0, &[]).await;
    net.run_on("a", Import::host(())).await.unwrap();
    let store = store_of(&net);
    for pages in [0, 150] {
        net.run_on("a", Import::of(0).begin(pages)).await.unwrap();
    }
    sleep(secs(400)).await;
    assert_eq!(
        store
            .count_messages(&MessageFilter::jobs("import", "load"))
            .await,
        Ok(0)
    );

    let found = summaries::<Import>(&net).await;
    let [long, short] = &found[..] else {
        panic!("{found:?}")
    };
    assert_eq!((names(&short.attempts), short.failures), (vec!["done"], 0));
    assert_eq!(
        names(&long.steps),
        Vec::from_iter((50..150).map(|page| format!("page {page}")))
    );
    assert!(
        long.steps
            .iter()
            .all(|step| step.ended.duration_since(step.began).unwrap().as_secs() == 2)
    );
    assert_eq!(long.first_error.as_deref(), Some("failure 1"));
    assert_eq!(long.last_error.as_deref(), Some("failure 2"));
    assert!(!format!("{found:?}").contains("secret"));

    sleep(KEPT - secs(3_600)).await;
    assert_eq!(summaries::<Import>(&net).await, found);
    sleep(secs(7_200)).await;
    assert_eq!(summaries::<Import>(&net).await, []);
}
