//! Mistakes in a handler: work or state that no commit has.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use noex::job::{Every, Failure, Job};
use noex::prelude::*;
use noex::testing::quiet;

use crate::explore::world::World;

/// Declares a program in which the message `work` must add 1 to the count of the entity 2, once.
/// The body is that of `work` in the wrong version.
macro_rules! counting {
    ($module:ident, |$this:ident, $cx:ident| $body:block) => {
        pub(crate) mod $module {
            use super::*;

            #[derive(Serialize, Deserialize)]
            struct Counter(u64);

            #[noex::server(entity, durable, protocol = "counter")]
            impl Counter {
                fn init(_number: u64, _world: World) -> Self {
                    Self(0)
                }

                #[call]
                fn begin(&self, cx: &mut Context<Self>) {
                    cx.deliver(Self::of(1)).work();
                }

                #[cast]
                async fn work(&mut self, cx: &mut Context<Self>) {
                    let world = Self::shared(cx);
                    if world.is_wrong {
                        return work(self, cx).await;
                    }
                    cx.schedule("rest", world.gap).finish();
                }

                #[cast]
                fn finish(&self, cx: &mut Context<Self>) {
                    cx.deliver(Self::of(2)).add();
                }

                #[continue_]
                fn resume(&self, times: u64, cx: &mut Context<Self>) {
                    for _ in 0..times {
                        self.finish(cx);
                    }
                }

                #[cast]
                fn add(&mut self) {
                    self.0 += 1;
                }

                #[call]
                fn increase(&mut self, by: u64) -> u64 {
                    self.0 += by;
                    self.0
                }
            }

            async fn work($this: &mut Counter, $cx: &mut Context<Counter>) {
                $body
            }

            pub(crate) async fn host(world: World) {
                Counter::host(world).await.unwrap();
            }

            pub(crate) async fn scenario(world: World) {
                Counter::of(0).begin().once().await.unwrap();
                // A crash can put off the timer of the right version.
                quiet().await;
                world.wait(2).await;
                quiet().await;
                assert_eq!(Counter::of(2).increase(0).await, Ok(1));
            }
        }
    };
}

counting!(plain_cast, |_this, _cx| {
    Counter::of(2).add().unwrap();
});

counting!(commit_halfway, |this, cx| {
    this.0 += 1;
    cx.commit(this).await;
    this.finish(cx);
});

counting!(task_for_work_that_must_happen, |_this, cx| {
    let world = Counter::shared(cx);
    cx.set_idle_timeout(None);
    cx.spawn(async move {
        world.wait(1).await;
        Counter::of(2).increase(1).once().await
    });
});

counting!(plain_timer, |_this, cx| {
    cx.set_idle_timeout(None);
    cx.cast_after(Counter::shared(cx).gap, CounterCast::Finish);
});

counting!(work_left_to_continue, |_this, cx| {
    cx.continue_with(CounterContinue::Resume { times: 1 });
});

counting!(call_in_a_handler, |_this, _cx| {
    Counter::of(2).increase(1).once().await.unwrap();
});

pub(crate) mod request_in_a_handler {
    use super::*;

    #[derive(Serialize, Deserialize)]
    struct Order;

    #[noex::server(entity, durable, protocol = "order")]
    impl Order {
        fn init(_number: u64, _world: World) -> Self {
            Self
        }

        #[call]
        fn place(&mut self, cx: &mut Context<Self>) {
            let world = Self::shared(cx);
            if world.is_wrong {
                cx.schedule("close", world.gap).close();
                world.provider().done.push("mail".into());
            } else {
                cx.job().mail();
            }
        }

        #[cast]
        fn close(&self) {}

        #[job(timeout = Duration::from_secs(30))]
        async fn mail(job: Job<Self>) -> Result<(), Failure> {
            Ok(job.shared().post("mail", job.id()).await?)
        }
    }

    pub(crate) async fn host(world: World) {
        Order::host(world).await.unwrap();
    }

    pub(crate) async fn scenario(world: World) {
        Order::of(1).place().once().await.unwrap();
        quiet().await;
        assert_eq!(world.count("mail"), 1);
    }
}

/// Declares a program. Its wrong version counts visits with the call `$wrong`, and stores nothing.
macro_rules! forgetting {
    ($module:ident, $wrong:ident) => {
        pub(crate) mod $module {
            use super::*;

            pub(crate) async fn host(_world: World) {
                Page::host(()).await.unwrap();
            }

            pub(crate) async fn scenario(world: World) {
                let page = Page::of(1);
                for count in 1..=2 {
                    let reply = match world.is_wrong {
                        true => page.$wrong().once().await,
                        false => page.visit().once().await,
                    };
                    assert_eq!(reply, Ok(count));
                    world.wait(1).await;
                }
            }
        }
    };
}

#[derive(Default, Serialize, Deserialize)]
struct Page {
    visits: AtomicU64,
    #[serde(skip)]
    skipped: u64,
}

#[noex::server(entity, durable, protocol = "page", idle_timeout = Duration::from_hours(9))]
impl Page {
    fn init(_number: u64) -> Self {
        Self::default()
    }

    #[call]
    fn visit(&mut self) -> u64 {
        self.visit_shared()
    }

    #[call]
    fn visit_shared(&self) -> u64 {
        self.visits.fetch_add(1, Ordering::Relaxed) + 1
    }

    #[call]
    fn visit_skipped(&mut self) -> u64 {
        self.skipped += 1;
        self.skipped
    }
}

forgetting!(change_through_a_shared_reference, visit_shared);
forgetting!(state_in_a_skipped_field, visit_skipped);

/// The next start sets a series again that a handler has ended.
pub(crate) mod series_comes_back {
    use super::*;

    #[derive(Serialize, Deserialize)]
    struct Plan {
        is_cancelled: bool,
    }

    #[noex::server(entity, durable, protocol = "plan")]
    impl Plan {
        fn init(_number: u64, _world: World) -> Self {
            Self {
                is_cancelled: false,
            }
        }

        #[continue_]
        fn set_schedule(&self, cx: &mut Context<Self>) {
            let world = Self::shared(cx);
            if world.is_wrong || !self.is_cancelled {
                cx.repeat("bill", Every::period(world.gap).unwrap()).bill();
            }
        }

        #[call]
        fn cancel(&mut self, cx: &mut Context<Self>) {
            self.is_cancelled = true;
            cx.unschedule("bill");
        }

        #[cast]
        fn bill(&self) {
            assert!(!self.is_cancelled, "a bill after the cancellation");
        }
    }

    pub(crate) async fn host(world: World) {
        Plan::host(world).await.unwrap();
    }

    pub(crate) async fn scenario(world: World) {
        Plan::of(1).cancel().once().await.unwrap();
        world.wait(3).await;
    }
}
