//! Mistakes of an owner about the result of its job.

use std::time::Duration;

use noex::job::{Failure, Job, JobError, JobId};
use noex::prelude::*;
use noex::testing::quiet;

use crate::explore::world::World;

const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
enum Status {
    #[default]
    Placed,
    Pending,
    Paid,
    NotPaid,
    Unknown,
}

pub(crate) mod webhook_before_the_result {
    use super::*;

    #[derive(Serialize, Deserialize)]
    struct Order(Status);

    #[noex::server(entity, durable, protocol = "order")]
    impl Order {
        fn init(_number: u64, _world: World) -> Self {
            Self(Status::Placed)
        }

        #[call]
        fn place(&self, cx: &mut Context<Self>) {
            cx.job().checkout();
        }

        #[job(then = accepted, timeout = TIMEOUT)]
        async fn checkout(job: Job<Self>) -> Result<(), Failure> {
            let world = job.shared();
            job.step("charge", |id| world.post("charge", id)).await
        }

        #[cast]
        fn accepted(&mut self, _id: JobId, _end: Result<(), JobError>, cx: &mut Context<Self>) {
            if Self::shared(cx).is_wrong || self.0 == Status::Placed {
                self.0 = Status::Pending;
            }
        }

        #[call]
        fn webhook(&mut self) {
            self.0 = Status::Paid;
        }

        #[call]
        fn status(&self) -> Status {
            self.0
        }
    }

    pub(crate) async fn host(world: World) {
        Order::host(world).await.unwrap();
    }

    pub(crate) async fn scenario(world: World) {
        Order::of(1).place().once().await.unwrap();
        world.wait(1).await;
        while world.count("charge") == 0 {
            world.wait(1).await;
        }
        Order::of(1).webhook().once().await.unwrap();
        quiet().await;
        assert_eq!(Order::of(1).status().await, Ok(Status::Paid));
    }
}

/// Declares a program with a job. `$option` makes the job give up.
macro_rules! giving_up {
    ($module:ident, $option:ident = $value:expr) => {
        pub(crate) mod $module {
            use super::*;

            #[derive(Serialize, Deserialize)]
            struct Order(Status);

            #[noex::server(entity, durable, protocol = "order")]
            impl Order {
                fn init(_number: u64, _world: World) -> Self {
                    Self(Status::Placed)
                }

                #[call]
                fn place(&self, cx: &mut Context<Self>) {
                    cx.job().checkout();
                }

                #[job(then = charged, timeout = TIMEOUT, $option = $value)]
                async fn checkout(job: Job<Self>) -> Result<(), Failure> {
                    let world = job.shared();
                    job.step("charge", |id| world.post("charge", id)).await
                }

                #[cast]
                fn charged(
                    &mut self,
                    _id: JobId,
                    end: Result<(), JobError>,
                    cx: &mut Context<Self>,
                ) {
                    self.0 = match end {
                        Ok(()) => Status::Paid,
                        Err(_) if Self::shared(cx).is_wrong => Status::NotPaid,
                        Err(_) => Status::Unknown,
                    };
                }

                #[call]
                fn status(&self) -> Status {
                    self.0
                }
            }

            pub(crate) async fn host(world: World) {
                Order::host(world).await.unwrap();
            }

            pub(crate) async fn scenario(world: World) {
                Order::of(1).place().once().await.unwrap();
                world.wait(1).await;
                quiet().await;
                let status = Order::of(1).status().await.unwrap();
                match (status, world.count("charge")) {
                    (Status::Paid, 1) | (Status::NotPaid, 0) | (Status::Unknown, 0 | 1) => {}
                    (_, charges) => panic!("{status:?} after {charges} charges"),
                }
            }
        }
    };
}

giving_up!(gave_up_in_time, give_up_after = Duration::from_hours(6));
giving_up!(gave_up_after_attempts, attempts = 5);

/// A job that has begun goes on after `cancel_job`.
pub(crate) mod cancel_taken_for_done {
    use super::*;

    #[derive(Default, Serialize, Deserialize)]
    struct Order {
        job: Option<JobId>,
        is_cancelled: bool,
    }

    #[noex::server(entity, durable, protocol = "order")]
    impl Order {
        fn init(_number: u64, _world: World) -> Self {
            Self::default()
        }

        #[call]
        fn place(&mut self, cx: &mut Context<Self>) {
            self.job = Some(cx.job().send("charge".into()));
        }

        #[call]
        fn cancel(&mut self, cx: &mut Context<Self>) {
            self.is_cancelled = true;
            match self.job {
                Some(job) => cx.cancel_job(job),
                None => _ = cx.job().send("refund".into()),
            }
        }

        #[job(then = sent, timeout = TIMEOUT)]
        async fn send(what: String, job: Job<Self>) -> Result<(), Failure> {
            let world = job.shared();
            job.step("post", |id| world.post(&what, id)).await
        }

        #[cast]
        fn sent(&mut self, id: JobId, end: Result<(), JobError>, cx: &mut Context<Self>) {
            let is_charged = self.job.take_if(|job| *job == id).is_some() && end.is_ok();
            if is_charged && self.is_cancelled && !Self::shared(cx).is_wrong {
                cx.job().send("refund".into());
            }
        }
    }

    pub(crate) async fn host(world: World) {
        Order::host(world).await.unwrap();
    }

    pub(crate) async fn scenario(world: World) {
        Order::of(1).place().once().await.unwrap();
        world.wait(1).await;
        Order::of(1).cancel().once().await.unwrap();
        quiet().await;
        assert_eq!(world.count("charge"), world.count("refund"));
    }
}
