//! Mistakes that lose something in a deployment.

use noex::prelude::*;
use noex::testing::quiet;
use tokio::time::sleep;

use super::{MOMENT, supervise};
use crate::explore::world::World;

pub(crate) mod field_that_does_not_move {
    use super::*;

    #[derive(Default, Serialize, Deserialize)]
    struct Cart {
        items: u32,
        #[serde(skip)]
        cached_items: u32,
    }

    #[noex::server(entity, movable, protocol = "cart")]
    impl Cart {
        fn init(_owner: u64) -> Self {
            Self::default()
        }

        #[call]
        fn add(&mut self) {
            self.items += 1;
            self.cached_items += 1;
        }

        #[call]
        fn items(&self, is_cached: bool) -> u32 {
            if is_cached {
                self.cached_items
            } else {
                self.items
            }
        }
    }

    pub(crate) async fn host(_world: World) {
        Cart::host(()).await.unwrap();
    }

    pub(crate) async fn scenario(world: World) {
        Cart::of(1).add().await.unwrap();
        Cart::of(1).add().await.unwrap();
        quiet().await;
        assert_eq!(Cart::of(1).items(world.is_wrong).await, Ok(2));
    }
}

pub(crate) mod timer_that_does_not_move {
    use super::*;

    #[derive(Serialize, Deserialize)]
    struct Round {
        is_over: bool,
        sets_timer_again: bool,
    }

    #[noex::server(entity, movable, protocol = "round")]
    impl Round {
        fn init(_number: u64, sets_timer_again: bool, cx: &mut Context<Self>) -> Self {
            cx.cast_after(20 * MOMENT, RoundCast::End);
            Self {
                is_over: false,
                sets_timer_again,
            }
        }

        #[continue_]
        fn set_up(&self, cx: &mut Context<Self>) {
            if self.sets_timer_again && !self.is_over {
                cx.cast_after(20 * MOMENT, RoundCast::End);
            }
        }

        #[cast]
        fn end(&mut self) {
            self.is_over = true;
        }

        #[call]
        fn is_over(&self) -> bool {
            self.is_over
        }
    }

    pub(crate) async fn host(world: World) {
        Round::host(!world.is_wrong).await.unwrap();
    }

    pub(crate) async fn scenario(_world: World) {
        assert_eq!(Round::of(1).is_over().await, Ok(false));
        sleep(30 * MOMENT).await;
        quiet().await;
        assert_eq!(Round::of(1).is_over().await, Ok(true));
    }
}

pub(crate) mod buffer_is_not_flushed {
    use super::*;

    struct Journal {
        world: World,
        buffered: u64,
    }

    #[noex::server]
    impl Journal {
        fn init(world: World, cx: &mut Context<Self>) -> Self {
            cx.cast_interval(20 * MOMENT, || JournalCast::Flush);
            Self { world, buffered: 0 }
        }

        #[call]
        fn append(&mut self) {
            self.buffered += 1;
        }

        #[cast]
        fn flush(&mut self) {
            self.world.provider().number += std::mem::take(&mut self.buffered);
        }

        #[terminate]
        fn close(&mut self, _reason: &ExitReason) {
            if !self.world.is_wrong {
                self.flush();
            }
        }
    }

    pub(crate) async fn host(world: World) {
        supervise(move || Journal::start(world.clone()).name(Global("journal"))).await;
    }

    pub(crate) async fn scenario(world: World) {
        let is_accepted = Global("journal").append().await.is_ok();
        sleep(30 * MOMENT).await;
        quiet().await;
        assert_eq!(world.provider().number, u64::from(is_accepted));
    }
}
