//! After a mistake in a block, the code that uses its server causes no further errors.

use noex::store::Store;

mod order {
    use std::time::Duration;

    use noex::job::{Failure, Job, JobError, JobId};
    use noex::prelude::*;

    #[derive(Serialize, Deserialize)]
    pub struct Order(pub u64);

    #[noex::server(entity, durable, protocol = "order", log = u64)]
    impl Order {
        fn init(number: u64, _url: String) -> Self {
            Self(number)
        }

        #[call]
        fn place(&mut self, cents: u64, cx: &mut Context<Self>) -> u64 {
            cx.deliver(Self::of(cx.key() + 1)).if_exists().note(cents);
            cx.schedule("later", Duration::ZERO).note(Self::shared(cx).len() as u64);
            cx.cast_after(Duration::ZERO, OrderCast::Note { cents });
            let id = cx.job().pay(cents);
            cx.cancel_job(id);
            cx.append(cents)
        }

        #[cast]
        fn note(&mut self, cents: u64) {
            self.0 = cents;
        }

        #[job(then = ended, timeout = Duration::from_secs(30))]
        async fn pay(cents: u64, job: Job<Self>) -> Result<u64, Failure> {
            let place = async |id| job.owner().place(cents + job.key()).id(&id).await;
            job.step("place", place).await
        }

        #[cast]
        fn ended(&mut self, _id: JobId, _result: Result<u64, JobError>) {}

        #[view]
        fn view(&self) -> u64 {
            self.0
        }
    }
}

use noex::prelude::*;
use order::{Order, OrderClient};

#[noex::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    Order::host("url".into()).await?;
    let number = Order::of(1).place(5).once().await?;
    Order::of(number).note(5)?;
    noex::cast_wait(&Order::of(number)).note(5).await?;
    let store = Store::current()?;
    store.deliver(Order::of(1), |to| to.note(5)).await?;
    store.log::<Order>(1).after(0, 9).await?;
    store.view::<Order>(1).await?;
    store.read::<Order>(1).await?;
    Ok(())
}
