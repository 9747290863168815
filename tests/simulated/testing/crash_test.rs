//! `crash_at_each_commit` finds the usual mistakes, and passes a correct program.

use std::cell::Cell;
use std::future::pending;
use std::panic::{AssertUnwindSafe, resume_unwind};
use std::process::Command;

use futures_util::FutureExt;
use noex::prelude::*;
use noex::testing::{crash_at_each_commit, delivered};
use test_servers::lists::secs;
use tokio::time::sleep;

#[derive(Serialize, Deserialize)]
struct Purse {
    cents: u64,
}

#[noex::server(entity, durable, protocol = "purse")]
impl Purse {
    const fn init(_key: u64) -> Self {
        Self { cents: 100 }
    }

    #[call]
    const fn set(&mut self, cents: u64) {
        self.cents = cents;
    }

    #[call]
    const fn add(&mut self, cents: u64) {
        self.cents += cents;
    }

    #[cast]
    const fn receive(&mut self, cents: u64) {
        self.cents += cents;
    }

    #[call]
    fn pay_by_cast(&mut self, to: u64, cents: u64) {
        self.cents -= cents;
        Self::of(to).receive(cents).unwrap();
    }

    #[call]
    async fn pay_by_call(&mut self, to: u64, cents: u64) {
        self.cents -= cents;
        Self::of(to).add(cents).await.unwrap();
    }

    #[call]
    fn pay(&mut self, to: u64, cents: u64, cx: &mut Context<Self>) {
        self.cents -= cents;
        cx.deliver(Self::of(to)).receive(cents);
    }

    #[call]
    fn break_other(&self, to: u64, cx: &mut Context<Self>) {
        cx.deliver(Self::of(to)).fail();
    }

    #[cast]
    fn fail(&self) {
        resume_unwind(Box::new("broken purse"));
    }

    #[call]
    const fn cents(&self) -> u64 {
        self.cents
    }
}

async fn host_all() {
    Purse::host(()).await.unwrap();
}

async fn cents(key: u64) -> u64 {
    loop {
        if let Ok(cents) = Purse::of(key).cents().await {
            return cents;
        }
    }
}

/// Returns the message with which the crash test fails.
async fn failure_of(scenario: impl AsyncFn()) -> String {
    let test = AssertUnwindSafe(crash_at_each_commit(host_all, scenario));
    let payload = test.catch_unwind().await.unwrap_err();
    let literal = payload.downcast_ref::<&str>().map(|it| (*it).to_owned());
    literal.unwrap_or_else(|| *payload.downcast().unwrap())
}

/// Starts both purses, lets `pay` move money between them, and checks that none is lost or made.
async fn transfer(pay: impl Future<Output = Result<(), CallError>>) {
    assert_eq!((cents(1).await, cents(2).await), (100, 100));
    let _may_fail = pay.await;
    sleep(secs(1)).await;
    let sum = cents(1).await + cents(2).await;
    assert!(sum == 200, "the sum is {sum}");
}

async fn add_with_retry() {
    assert_eq!(cents(1).await, 100);
    while Purse::of(1).add(5).await.is_err() {}
    let cents = cents(1).await;
    assert!(cents == 105, "it has {cents} cents");
}

#[tokio::test(start_paused = true)]
async fn it_finds_that_a_transfer_by_cast_loses_money() {
    let pay = async || Purse::of(1).pay_by_cast(2, 30).await;
    assert_eq!(
        failure_of(async || transfer(pay()).await).await,
        "the scenario fails if the host crashes after commit 3: the sum is 170

  commit 1: purse 1
  commit 2: purse 2
  commit 3: purse 1  <- stored, but its replies and casts were not sent

To repeat only this run, set NOEX_CRASH_AT=3-after"
    );
}

#[tokio::test(start_paused = true)]
async fn it_finds_that_a_transfer_by_call_makes_money() {
    let pay = async || Purse::of(1).pay_by_call(2, 30).await;
    let failure = failure_of(async || transfer(pay()).await).await;
    assert!(
        failure.contains("after commit 3: the sum is 230"),
        "{failure}"
    );
    assert!(failure.contains("commit 3: purse 2  <-"), "{failure}");
}

#[tokio::test(start_paused = true)]
async fn it_finds_that_a_retry_without_an_id_pays_twice() {
    let failure = failure_of(add_with_retry).await;
    assert!(failure.contains("after commit 2: it has 110"), "{failure}");
}

#[tokio::test(start_paused = true)]
async fn a_correct_program_runs_with_both_crashes_at_each_commit() {
    let runs = Cell::new(0);
    let interrupted = Cell::new(0);
    crash_at_each_commit(host_all, async || {
        runs.update(|it| it + 1);
        assert_eq!(cents(1).await, 100);
        while Purse::of(1).set(5).await.is_err() {
            interrupted.update(|it| it + 1);
        }
        delivered().await;
        assert_eq!(cents(1).await, 5);
    })
    .await;
    // The first and the last run have no crash.
    assert_eq!((runs.get(), interrupted.get()), (1 + 2 * 2 + 1, 2));
}

#[tokio::test(start_paused = true)]
async fn it_finds_that_a_new_id_for_each_attempt_pays_twice() {
    let failure = failure_of(async || {
        for attempt in 0.. {
            let purse = Purse::of(1);
            let paid = purse.pay(2, 30).id(&attempt).timeout(secs(1));
            if paid.await.is_ok() {
                break;
            }
        }
        delivered().await;
        let cents = cents(2).await;
        assert!(cents == 130, "it has {cents} cents");
    });
    let failure = failure.await;
    assert!(failure.contains("it has 160 cents"), "{failure}");
}

#[tokio::test(start_paused = true)]
async fn delivered_names_a_message_that_keeps_failing() {
    let failure = failure_of(async || {
        Purse::of(1).break_other(2).await.unwrap();
        delivered().await;
    });
    let failure = failure.await;
    assert!(failure.contains("1 for `purse`"), "{failure}");
    assert!(failure.contains("to 2, failed 9 times"), "{failure}");
    assert!(failure.contains("broken purse"), "{failure}");
    assert!(failure.contains("let it recover"), "{failure}");
}

#[tokio::test(start_paused = true)]
async fn a_scenario_that_hangs_after_a_crash_fails() {
    let failure = failure_of(async || {
        if Purse::of(1).cents().await.is_err() {
            pending::<()>().await;
        }
    });
    let failure = failure.await;
    assert!(
        failure.contains("before commit 1: it has not ended"),
        "{failure}"
    );
    assert!(failure.contains("purse 1  <- not stored"), "{failure}");
}

#[tokio::test(start_paused = true)]
async fn a_scenario_that_tests_no_crash_fails() {
    let failure = failure_of(async || panic!("wrong")).await;
    assert_eq!(failure, "the scenario fails without a crash: wrong");
    let failure = failure_of(async || {}).await;
    assert!(failure.contains("has no commit to crash at"), "{failure}");
}

#[test]
fn the_variable_selects_one_run() {
    let output_with = |point: &str| {
        let mut test = Command::new(std::env::current_exe().unwrap());
        test.args([
            "it_finds_that_a_retry_without_an_id_pays_twice",
            "--nocapture",
        ]);
        let output = test.env("NOEX_CRASH_AT", point).output().unwrap();
        String::from_utf8(output.stderr).unwrap()
    };
    assert!(output_with("2-after").contains("after commit 2: it has 110"));
    assert!(!output_with("2-before").contains("it has 110"));
    assert!(output_with("9-after").contains("has only 2 commits"));
    assert!(output_with("0-after").contains("must be like `7-before` or `7-after`"));
}
