//! The recipe for a budget of tokens.

use std::time::Duration;

use noex::job::{Every, Failure, Job, JobError, JobId};
use noex::prelude::*;

const TOKENS_A_DAY: u64 = 10_000;

/// The most that one answer can use.
const TOKENS_MAX: u64 = 4_000;

#[derive(Serialize, Deserialize)]
struct Tenant {
    used: u64,
    reserved: u64,
}

#[noex::server(entity, durable, protocol = "tenant")]
impl Tenant {
    fn init(_name: String) -> Self {
        Self {
            used: 0,
            reserved: 0,
        }
    }

    /// Returns `false` if the budget is used up.
    #[call]
    fn ask(&mut self, prompt: String, cx: &mut Context<Self>) -> bool {
        if self.used + self.reserved + TOKENS_MAX > TOKENS_A_DAY {
            return false;
        }
        self.reserved += TOKENS_MAX;
        cx.job().answer(prompt);
        let daily = Every::period(Duration::from_hours(24)).expect("a day is a valid period");
        cx.repeat("day", daily).refill();
        true
    }

    /// Returns the tokens that the answer has used.
    #[job(
        then = answered,
        timeout = Duration::from_secs(120),
        give_up_after = Duration::from_hours(1),
        per(job.key(), limit = 2)
    )]
    async fn answer(prompt: String, job: Job<Self>) -> Result<u64, Failure> {
        job.step("model", |_id| ask_model(prompt, TOKENS_MAX)).await
    }

    #[cast]
    fn answered(&mut self, _id: JobId, tokens: Result<u64, JobError>) {
        self.reserved -= TOKENS_MAX;
        self.used += tokens.unwrap_or(TOKENS_MAX);
    }

    #[cast]
    const fn refill(&mut self) {
        self.used = 0;
    }
}

async fn ask_model(_prompt: String, tokens_max: u64) -> std::io::Result<u64> {
    tokio::time::sleep(Duration::from_secs(10)).await;
    Ok(tokens_max - 500)
}

#[tokio::test(start_paused = true)]
async fn a_tenant_can_not_exceed_its_budget_and_gets_a_new_one_each_day() {
    let net = noex::testing::cluster(1).await;
    net.open_store("a").await.unwrap();
    net.run_on("a", Tenant::host(())).await.unwrap();
    let may_ask = async |name: &'static str| {
        let ask = async { Tenant::of(name).ask("why?".into()).await };
        net.run_on("a", ask).await.unwrap()
    };
    assert!(may_ask("acme").await && may_ask("acme").await);
    assert!(!may_ask("acme").await && may_ask("other").await);

    net.run_on("a", noex::testing::delivered()).await;
    assert!(!may_ask("acme").await && may_ask("other").await);
    tokio::time::sleep(Duration::from_hours(24)).await;
    assert!(may_ask("acme").await);
}
