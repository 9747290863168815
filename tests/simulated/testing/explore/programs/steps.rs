//! Mistakes within a job.

use std::time::Duration;

use noex::job::{Failure, Job};
use noex::prelude::*;
use noex::testing::quiet;

use crate::explore::world::World;

const TIMEOUT: Duration = Duration::from_secs(30);

/// Declares the entity `Order`. Its call `place` starts the job `checkout`, which runs `$body`.
macro_rules! order {
    (|$job:ident, $world:ident| $body:block) => {
        #[derive(Serialize, Deserialize)]
        struct Order {
            price: u64,
        }

        #[noex::server(entity, durable, protocol = "order")]
        impl Order {
            fn init(_number: u64, _world: World) -> Self {
                Self { price: 5 }
            }

            #[call]
            fn place(&self, cx: &mut Context<Self>) {
                cx.job().checkout();
            }

            #[call]
            fn set_price(&mut self, price: u64) {
                self.price = price;
            }

            #[call]
            fn price(&self) -> u64 {
                self.price
            }

            #[job(timeout = TIMEOUT)]
            async fn checkout(job: Job<Self>) -> Result<(), Failure> {
                checkout(job.shared(), job).await
            }
        }

        async fn checkout($world: World, $job: Job<Order>) -> Result<(), Failure> {
            $body
        }

        pub(crate) async fn host(world: World) {
            Order::host(world).await.unwrap();
            Product::host(()).await.unwrap();
        }
    };
}

#[derive(Serialize, Deserialize)]
struct Product {
    stock: u32,
}

#[noex::server(entity, durable, protocol = "product")]
impl Product {
    fn init(_name: String) -> Self {
        Self { stock: 10 }
    }

    #[call]
    fn reserve(&mut self, count: u32) -> u32 {
        self.stock -= count;
        self.stock
    }
}

pub(crate) mod step_without_id {
    use super::*;

    order!(|job, world| {
        let tea = Product::of("tea");
        if world.is_wrong {
            job.step("reserve", |_id| tea.reserve(2)).await?;
        } else {
            job.step("reserve", |id| tea.reserve(2).id(&id)).await?;
        }
        Ok(())
    });

    pub(crate) async fn scenario(world: World) {
        Order::of(1).place().once().await.unwrap();
        world.wait(1).await;
        quiet().await;
        assert_eq!(Product::of("tea").reserve(0).await, Ok(8));
    }
}

pub(crate) mod new_key_in_each_attempt {
    use super::*;

    order!(|job, world| {
        let suffix = if world.is_wrong { job.attempt() } else { 0 };
        let charge = |id| world.post("charge", format!("{id}/{suffix}"));
        job.step("charge", charge).await
    });

    pub(crate) async fn scenario(world: World) {
        Order::of(1).place().once().await.unwrap();
        quiet().await;
        assert_eq!(world.count("charge"), 1);
    }
}

/// The provider takes the refund for a repeat of the charge.
pub(crate) mod two_requests_under_one_id {
    use super::*;

    order!(|job, world| {
        if !world.is_wrong {
            job.step("charge", |id| world.post("charge", id)).await?;
            return job.step("ship", |id| world.post("ship", id)).await;
        }
        let buy = async |id| {
            world.post("charge", id).await?;
            match world.post("ship", job.key()).await {
                Ok(()) => Ok(()),
                Err(_) => world.post("refund", id).await,
            }
        };
        job.step("buy", buy).await
    });

    pub(crate) async fn scenario(world: World) {
        Order::of(1).place().once().await.unwrap();
        quiet().await;
        let paid = world.count("charge") - world.count("refund");
        assert_eq!(paid, world.count("ship"));
    }
}

pub(crate) mod branch_outside_of_a_step {
    use super::*;

    order!(|job, world| {
        let prefers_card = || world.provider().number == 0;
        let by_card = if world.is_wrong {
            prefers_card()
        } else {
            let choose = async |_id| Ok::<_, Failure>(prefers_card());
            job.step("choose", choose).await?
        };
        let name = if by_card { "card" } else { "invoice" };
        job.step(name, |id| world.post("pay", id)).await
    });

    pub(crate) async fn scenario(world: World) {
        Order::of(1).place().once().await.unwrap();
        world.wait(1).await;
        world.provider().number = 1;
        quiet().await;
        assert_eq!(world.count("pay"), 1);
    }
}

pub(crate) mod owner_read_outside_of_a_step {
    use super::*;

    order!(|job, world| {
        let owner = job.owner();
        let price = if world.is_wrong {
            owner.price().await?
        } else {
            job.step("price", |_id| owner.price()).await?
        };
        for what in ["charge", "receipt"] {
            let request = format!("{what} {price}");
            job.step(what, |id| world.post(&request, id)).await?;
        }
        Ok(())
    });

    pub(crate) async fn scenario(world: World) {
        Order::of(1).place().once().await.unwrap();
        world.wait(1).await;
        Order::of(1).set_price(6).once().await.unwrap();
        quiet().await;
        assert_eq!(world.count("charge 5"), world.count("receipt 5"));
    }
}

/// The provider refuses a second account, and the job tries again until it is parked.
pub(crate) mod refusal_as_an_error {
    use super::*;

    order!(|job, world| {
        let open = async |_id| {
            let is_new = world.request("open", |provider| provider.keys.insert("ann".into()));
            if !is_new.await? && world.is_wrong {
                return Err(Failure::from("the account exists"));
            }
            Ok(())
        };
        job.step("open", open).await
    });

    pub(crate) async fn scenario(_world: World) {
        Order::of(1).place().once().await.unwrap();
        quiet().await;
    }
}

/// An upload that has failed overwrites a later one.
pub(crate) mod request_that_lands_late {
    use super::*;

    order!(|job, world| {
        let price = job.owner().price().await?;
        let is_wrong = world.is_wrong;
        let upload = world.request("upload", move |provider| {
            if is_wrong || price > provider.number {
                provider.number = price;
            }
        });
        Ok(upload.await?)
    });

    pub(crate) async fn scenario(world: World) {
        for price in [6, 7] {
            Order::of(1).set_price(price).once().await.unwrap();
            Order::of(1).place().once().await.unwrap();
            world.wait(2).await;
        }
        quiet().await;
        assert_eq!(world.provider().number, 7);
    }
}
