//! The rules for jobs in `docs/guide/changing-messages.md`.

use std::time::Duration;

use noex::job::{Failure, Job, StepId};
use noex::prelude::*;
use noex::testing::quiet;

use crate::first::{self, Wallet, WalletClient};
use crate::release::Release;

const TIMEOUT: Duration = Duration::from_secs(30);

/// Declares the entity `Order` with these methods, and `host`.
macro_rules! order {
    ($($methods:tt)*) => {
        #[derive(Serialize, Deserialize)]
        struct Order {}

        #[noex::server(entity, durable, protocol = "order")]
        impl Order {
            fn init(_number: u64) -> Self {
                Self {}
            }

            $($methods)*
        }

        pub(super) async fn host((): ()) {
            first::host(()).await;
            Order::host(()).await.unwrap();
        }
    };
}

#[derive(Serialize, Deserialize)]
struct Quote {
    euros: u32,
}

/// A request to a service that returns `value`.
async fn answer<T>(value: T) -> Result<T, Failure> {
    tokio::time::sleep(Duration::from_millis(100)).await;
    Ok(value)
}

async fn pay(id: StepId, euros: u32) -> Result<(), Failure> {
    Ok(Wallet::of(1).deposit(euros).id(&id).await?)
}

mod old {
    use super::*;

    order! {
        #[call]
        fn cancel(&self, euros: u32, cx: &mut Context<Self>) {
            cx.job().refund(euros);
        }

        #[job(timeout = TIMEOUT)]
        async fn refund(euros: u32, job: Job<Self>) -> Result<(), Failure> {
            let quote = job.step("quote", |_id| answer(Quote { euros })).await?;
            job.step("pay", |id| pay(id, quote.euros)).await?;
            job.step("mail", |_id| answer(())).await
        }
    }

    pub(super) async fn refund((): ()) {
        Order::of(1).cancel(20).once().await.unwrap();
        quiet().await;
        assert_eq!(Wallet::of(1).balance().await, Ok(20));
    }

    /// The next version may have stopped giving refunds. `quiet` waits for one that has begun.
    pub(super) async fn any_refund((): ()) {
        Order::of(1).cancel(20).once().await.unwrap();
        quiet().await;
        assert!(matches!(Wallet::of(1).balance().await, Ok(0 | 20)));
    }
}

#[test]
#[ignore = "takes long: jobs in a dozen clusters, with each of the seeds"]
fn contract_c91_a_job_gets_a_parameter() {
    Release::new(old::host, required_fee::host, old::refund).assert_fails("A job's parameters");
    Release::new(old::host, optional_fee::host, old::refund).assert_passes();
}

mod required_fee {
    use super::*;

    order! {
        #[call]
        fn cancel(&self, euros: u32, cx: &mut Context<Self>) {
            cx.job().refund(euros, 0);
        }

        #[job(timeout = TIMEOUT)]
        async fn refund(euros: u32, fee: u32, job: Job<Self>) -> Result<(), Failure> {
            let quote = job.step("quote", |_id| answer(Quote { euros })).await?;
            job.step("pay", |id| pay(id, quote.euros - fee)).await?;
            job.step("mail", |_id| answer(())).await
        }
    }
}

mod optional_fee {
    use super::*;

    order! {
        #[call]
        fn cancel(&self, euros: u32, cx: &mut Context<Self>) {
            cx.job().refund(euros, 0);
        }

        #[job(timeout = TIMEOUT)]
        async fn refund(
            euros: u32,
            #[serde(default)] fee: u32,
            job: Job<Self>,
        ) -> Result<(), Failure> {
            let quote = job.step("quote", |_id| answer(Quote { euros })).await?;
            job.step("pay", |id| pay(id, quote.euros - fee)).await?;
            job.step("mail", |_id| answer(())).await
        }
    }
}

#[test]
#[ignore = "takes long: jobs in a dozen clusters, with each of the seeds"]
fn contract_c91_the_value_of_a_step_gets_a_field() {
    Release::new(old::host, required_in_quote::host, old::refund).assert_fails("A step's value");
    Release::new(old::host, optional_in_quote::host, old::refund).assert_passes();
}

mod required_in_quote {
    use super::*;

    #[derive(Serialize, Deserialize)]
    struct Quote {
        euros: u32,
        fee: u32,
    }

    order! {
        #[call]
        fn cancel(&self, euros: u32, cx: &mut Context<Self>) {
            cx.job().refund(euros);
        }

        #[job(timeout = TIMEOUT)]
        async fn refund(euros: u32, job: Job<Self>) -> Result<(), Failure> {
            let quote = job.step("quote", |_id| answer(Quote { euros, fee: 0 })).await?;
            job.step("pay", |id| pay(id, quote.euros - quote.fee)).await?;
            job.step("mail", |_id| answer(())).await
        }
    }
}

mod optional_in_quote {
    use super::*;

    #[derive(Serialize, Deserialize)]
    struct Quote {
        euros: u32,
        #[serde(default)]
        fee: u32,
    }

    order! {
        #[call]
        fn cancel(&self, euros: u32, cx: &mut Context<Self>) {
            cx.job().refund(euros);
        }

        #[job(timeout = TIMEOUT)]
        async fn refund(euros: u32, job: Job<Self>) -> Result<(), Failure> {
            let quote = job.step("quote", |_id| answer(Quote { euros, fee: 0 })).await?;
            job.step("pay", |id| pay(id, quote.euros - quote.fee)).await?;
            job.step("mail", |_id| answer(())).await
        }
    }
}

#[test]
#[ignore = "takes long: jobs in a dozen clusters, with each of the seeds"]
fn contract_c91_a_step_is_renamed() {
    Release::new(old::host, renamed_step::host, old::refund).assert_fails("stored under its name");
    Release::new(old::host, added_step::host, old::refund).assert_passes();
}

mod renamed_step {
    use super::*;

    order! {
        #[call]
        fn cancel(&self, euros: u32, cx: &mut Context<Self>) {
            cx.job().refund(euros);
        }

        #[job(timeout = TIMEOUT)]
        async fn refund(euros: u32, job: Job<Self>) -> Result<(), Failure> {
            let quote = job.step("quote", |_id| answer(Quote { euros })).await?;
            job.step("transfer", |id| pay(id, quote.euros)).await?;
            job.step("mail", |_id| answer(())).await
        }
    }
}

mod added_step {
    use super::*;

    order! {
        #[call]
        fn cancel(&self, euros: u32, cx: &mut Context<Self>) {
            cx.job().refund(euros);
        }

        #[job(timeout = TIMEOUT)]
        async fn refund(euros: u32, job: Job<Self>) -> Result<(), Failure> {
            let quote = job.step("quote", |_id| answer(Quote { euros })).await?;
            job.step("pay", |id| pay(id, quote.euros)).await?;
            job.step("report", |_id| answer(())).await?;
            job.step("mail", |_id| answer(())).await
        }
    }
}

#[test]
#[ignore = "takes long: jobs in a dozen clusters, with each of the seeds"]
fn contract_c91_a_job_function_is_renamed() {
    Release::new(old::host, repay::host, old::refund).assert_is_missed();
    Release::new(old::host, repay_in_rust::host, old::refund).assert_passes();
}

mod repay {
    use super::*;

    order! {
        #[call]
        fn cancel(&self, euros: u32, cx: &mut Context<Self>) {
            cx.job().repay(euros);
        }

        #[job(timeout = TIMEOUT)]
        async fn repay(euros: u32, job: Job<Self>) -> Result<(), Failure> {
            let quote = job.step("quote", |_id| answer(Quote { euros })).await?;
            job.step("pay", |id| pay(id, quote.euros)).await?;
            job.step("mail", |_id| answer(())).await
        }
    }
}

mod repay_in_rust {
    use super::*;

    order! {
        #[call]
        fn cancel(&self, euros: u32, cx: &mut Context<Self>) {
            cx.job().repay(euros);
        }

        #[job(timeout = TIMEOUT)]
        #[serde(rename = "refund")]
        async fn repay(euros: u32, job: Job<Self>) -> Result<(), Failure> {
            let quote = job.step("quote", |_id| answer(Quote { euros })).await?;
            job.step("pay", |id| pay(id, quote.euros)).await?;
            job.step("mail", |_id| answer(())).await
        }
    }
}

#[test]
#[ignore = "takes long: jobs in a dozen clusters, with each of the seeds"]
fn contract_c91_a_job_function_is_removed() {
    Release::new(old::host, without_function::host, old::any_refund).assert_is_missed();
    Release::new(old::host, unused_function::host, old::any_refund).assert_passes();
}

mod without_function {
    use super::*;

    order! {
        #[call]
        fn cancel(&self, _euros: u32) {}
    }
}

mod unused_function {
    use super::*;

    order! {
        #[call]
        fn cancel(&self, _euros: u32) {}

        #[job(timeout = TIMEOUT)]
        async fn refund(euros: u32, job: Job<Self>) -> Result<(), Failure> {
            let quote = job.step("quote", |_id| answer(Quote { euros })).await?;
            job.step("pay", |id| pay(id, quote.euros)).await?;
            job.step("mail", |_id| answer(())).await
        }
    }
}
