//! The recipe for many items, some at a time.

use std::collections::BTreeMap;
use std::time::Duration;

use noex::job::{Failure, Job, JobError, JobId};
use noex::prelude::*;

#[derive(Default, Serialize, Deserialize)]
struct Upload {
    waiting: std::ops::Range<u64>,
    running: BTreeMap<JobId, u64>,
}

#[noex::server(entity, durable, protocol = "upload", log = (u64, JobError))]
impl Upload {
    fn init(_number: u64) -> Self {
        Self::default()
    }

    #[call]
    fn begin(&mut self, rows: u64, cx: &mut Context<Self>) {
        self.waiting = 0..rows;
        self.refill(cx);
    }

    fn refill(&mut self, cx: &Context<Self>) {
        for row in self.waiting.by_ref().take(50 - self.running.len()) {
            self.running.insert(cx.job().copy(row), row);
        }
    }

    #[job(then = tally, timeout = Duration::from_secs(30), give_up_after = Duration::from_hours(1))]
    async fn copy(row: u64, _job: Job<Self>) -> Result<(), Failure> {
        Ok(copy_row(row).await?)
    }

    #[cast]
    fn tally(&mut self, id: JobId, result: Result<(), JobError>, cx: &mut Context<Self>) {
        let row = self.running.remove(&id).expect("each job has one result");
        if let Err(error) = result {
            cx.append((row, error));
        }
        self.refill(cx);
    }

    #[call]
    fn left(&self) -> usize {
        self.waiting.clone().count() + self.running.len()
    }
}

#[expect(clippy::unused_async, reason = "stands for a request")]
async fn copy_row(row: u64) -> std::io::Result<()> {
    if row == 7 {
        return Err(std::io::Error::other("the row is locked"));
    }
    COPIED.lock().unwrap().push(row);
    Ok(())
}

static COPIED: std::sync::Mutex<Vec<u64>> = std::sync::Mutex::new(Vec::new());

#[tokio::test(start_paused = true)]
async fn each_row_is_copied_or_named_in_the_log() {
    const ROWS: u64 = 200;
    let net = noex::testing::cluster(1).await;
    net.open_store("a").await.unwrap();
    let scenario = async {
        Upload::host(()).await.unwrap();
        let upload = Upload::of(1);
        upload.begin(ROWS).await.unwrap();
        let end = upload.left().until(|left| *left == 0);
        end.timeout(Duration::from_hours(2)).await.unwrap();
        let log = noex::store::Store::current().unwrap().log::<Upload>(1);
        log.after(0, 9).await.unwrap()
    };
    let failed = net.run_on("a", scenario).await;
    assert!(matches!(failed[..], [(1, (7, _))]));
    let mut copied = COPIED.lock().unwrap();
    copied.sort_unstable();
    assert!(copied.iter().copied().eq((0..7).chain(8..ROWS)));
}
