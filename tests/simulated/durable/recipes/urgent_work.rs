//! The recipe for urgent work beside bulk work.

use std::time::Duration;

use noex::job::{Failure, Job};
use noex::prelude::*;

#[derive(Serialize, Deserialize)]
enum Class {
    Urgent,
    Bulk,
}

#[derive(Serialize, Deserialize)]
struct Mailer;

#[noex::server(entity, durable, protocol = "mailer")]
impl Mailer {
    fn init(_shop: String) -> Self {
        Self
    }

    #[call]
    fn post(&self, class: Class, address: String, cx: &mut Context<Self>) {
        cx.job().mail(class, address);
    }

    #[job(timeout = Duration::from_secs(30), limit = 10, per(_class, limit = 8))]
    async fn mail(_class: Class, address: String, job: Job<Self>) -> Result<(), Failure> {
        job.step("send", |_id| send(address)).await
    }
}

async fn send(address: String) -> std::io::Result<()> {
    BEGUN.lock().unwrap().push(address);
    tokio::time::sleep(Duration::from_secs(20)).await;
    Ok(())
}

static BEGUN: std::sync::Mutex<Vec<String>> = std::sync::Mutex::new(Vec::new());

#[tokio::test(start_paused = true)]
async fn an_urgent_mail_begins_at_once_beside_a_newsletter() {
    let net = noex::testing::cluster(1).await;
    net.open_store("a").await.unwrap();
    net.run_on("a", Mailer::host(())).await.unwrap();
    let post = async |class, address: &str| Mailer::of("shop").post(class, address.into()).await;
    for _mail in 0..50 {
        net.run_on("a", post(Class::Bulk, "reader")).await.unwrap();
    }
    tokio::time::sleep(Duration::from_secs(2)).await;

    net.run_on("a", post(Class::Urgent, "buyer")).await.unwrap();
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert_eq!(
        *BEGUN.lock().unwrap(),
        [&["reader"; 8][..], &["buyer"]].concat()
    );
}
