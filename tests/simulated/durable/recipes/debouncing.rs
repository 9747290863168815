//! The recipe for one job at a time, after a burst of changes.

use std::time::Duration;

use noex::job::{Failure, Job};
use noex::prelude::*;

#[derive(Serialize, Deserialize)]
struct Page {
    text: String,
}

#[noex::server(entity, durable, protocol = "page")]
impl Page {
    const fn init(_number: u64) -> Self {
        Self {
            text: String::new(),
        }
    }

    #[call]
    fn edit(&mut self, text: String, cx: &mut Context<Self>) {
        self.text = text;
        cx.schedule("quiet", Duration::from_secs(5)).settle();
    }

    #[cast]
    fn settle(&self, cx: &mut Context<Self>) {
        cx.job().index();
    }

    #[call]
    fn text(&self) -> String {
        self.text.clone()
    }

    #[job(timeout = Duration::from_secs(60), per(job.key(), limit = 1))]
    async fn index(job: Job<Self>) -> Result<(), Failure> {
        let text = job.owner().text().await?;
        Ok(upload(*job.key(), text).await?)
    }
}

async fn upload(page: u64, text: String) -> std::io::Result<()> {
    UPLOADS
        .lock()
        .unwrap()
        .push(format!("{page} begins {text}"));
    tokio::time::sleep(Duration::from_secs(20)).await;
    UPLOADS.lock().unwrap().push(format!("{page} ends"));
    Ok(())
}

static UPLOADS: std::sync::Mutex<Vec<String>> = std::sync::Mutex::new(Vec::new());

#[tokio::test(start_paused = true)]
async fn a_burst_of_edits_is_one_upload_and_those_of_a_page_do_not_overlap() {
    let net = noex::testing::cluster(1).await;
    net.open_store("a").await.unwrap();
    net.run_on("a", Page::host(())).await.unwrap();
    for (page, text, pause) in [(1, "a", 1), (1, "b", 7), (1, "c", 1), (2, "d", 6)] {
        let edit = async { Page::of(page).edit(text.into()).await };
        net.run_on("a", edit).await.unwrap();
        tokio::time::sleep(Duration::from_secs(pause)).await;
    }
    net.run_on("a", noex::testing::delivered()).await;
    let uploads = UPLOADS.lock().unwrap().join(", ");
    assert_eq!(
        uploads,
        "1 begins b, 2 begins d, 1 ends, 1 begins c, 2 ends, 1 ends"
    );
}
