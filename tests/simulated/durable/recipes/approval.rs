//! The recipe for a deadline.

use std::time::Duration;

use noex::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
enum Verdict {
    Approved,
    Expired,
}

#[derive(Serialize, Deserialize)]
struct Expense {
    verdict: Option<Verdict>,
}

#[noex::server(entity, durable, protocol = "expense")]
impl Expense {
    const fn init(_number: u64) -> Self {
        Self { verdict: None }
    }

    /// A job can ask the approver in the same commit.
    #[call]
    fn submit(&self, cx: &mut Context<Self>) {
        cx.schedule("deadline", Duration::from_hours(1)).expire();
    }

    #[call]
    fn approve(&mut self, cx: &mut Context<Self>) -> Verdict {
        cx.unschedule("deadline");
        *self.verdict.get_or_insert(Verdict::Approved)
    }

    #[cast]
    fn expire(&mut self) {
        self.verdict.get_or_insert(Verdict::Expired);
    }
}

#[tokio::test(start_paused = true)]
async fn the_first_of_an_approval_and_its_deadline_decides() {
    let net = noex::testing::cluster(1).await;
    net.open_store("a").await.unwrap();
    net.run_on("a", Expense::host(())).await.unwrap();
    for number in [1, 2] {
        net.run_on("a", Expense::of(number).submit().once())
            .await
            .unwrap();
    }

    let webhook = async |number: u64| Expense::of(number).approve().if_exists().await;
    assert_eq!(
        net.run_on("a", webhook(1)).await.unwrap(),
        Some(Verdict::Approved)
    );
    tokio::time::sleep(Duration::from_mins(61)).await;
    assert_eq!(
        net.run_on("a", webhook(1)).await.unwrap(),
        Some(Verdict::Approved)
    );
    assert_eq!(
        net.run_on("a", webhook(2)).await.unwrap(),
        Some(Verdict::Expired)
    );
    assert_eq!(net.run_on("a", webhook(3)).await.unwrap(), None);
}
