//! Mistakes that show when something is slow.

use noex::prelude::*;
use noex::testing::quiet;
use tokio::time::sleep;

use super::{MOMENT, insist, supervise};
use crate::explore::world::World;

pub(crate) mod servers_call_each_other {
    use super::*;

    struct Player {
        waits: bool,
    }

    #[noex::server(entity, protocol = "player")]
    impl Player {
        fn init(_name: String, waits: bool) -> Self {
            Self { waits }
        }

        #[cast]
        async fn invite(&self, friend: String, cx: &mut Context<Self>) {
            let ask = async move { _ = Self::of(friend).is_free().await };
            if self.waits {
                ask.await;
            } else {
                cx.spawn(ask);
            }
        }

        #[call]
        fn is_free(&self) -> bool {
            true
        }
    }

    pub(crate) async fn host(world: World) {
        Player::host(world.is_wrong).await.unwrap();
    }

    pub(crate) async fn scenario(_world: World) {
        let _may_fail = Player::of("ann").invite("bob".into());
        sleep(MOMENT).await;
        let _may_fail = Player::of("bob").invite("ann".into());
        quiet().await;
        assert_eq!(Player::of("ann").is_free().await, Ok(true));
    }
}

#[derive(Default)]
struct Counter {
    count: u32,
    ids: std::collections::BTreeSet<u32>,
}

#[noex::server]
impl Counter {
    fn init() -> Self {
        Self::default()
    }

    #[call]
    fn add(&mut self, id: u32) {
        self.count += u32::from(self.ids.insert(id));
    }

    #[cast]
    fn set(&mut self, count: u32) {
        self.count = count;
    }

    #[call]
    fn get(&self) -> u32 {
        self.count
    }

    #[call]
    async fn get_from(&self, other: Pid) -> u32 {
        Self::at(other).get().await.unwrap()
    }
}

async fn host_counter() {
    supervise(|| Counter::start(()).name(Global("counter"))).await;
}

pub(crate) mod read_and_then_write {
    use super::*;

    pub(crate) async fn host(_world: World) {
        host_counter().await;
    }

    pub(crate) async fn scenario(world: World) {
        let counter = Global("counter");
        let client = async |number| {
            sleep(number * MOMENT).await;
            if world.is_wrong {
                counter.set(counter.get().await.unwrap() + 1).unwrap();
            } else {
                counter.add(number).await.unwrap();
            }
        };
        tokio::join!(client(0), client(1));
        quiet().await;
        assert_eq!(counter.get().await, Ok(2));
    }
}

/// A call that has timed out has still been handled.
pub(crate) mod retry_with_a_new_id {
    use super::*;

    pub(crate) async fn host(_world: World) {
        host_counter().await;
    }

    pub(crate) async fn scenario(world: World) {
        let id = std::cell::Cell::new(0);
        insist(async || {
            id.set(id.get() + u32::from(world.is_wrong));
            Global("counter").add(id.get()).timeout(100 * MOMENT).await
        })
        .await;
        quiet().await;
        assert_eq!(Global("counter").get().await, Ok(1));
    }
}

/// Only the messages from one process to one other keep their order.
pub(crate) mod cast_is_overtaken {
    use super::*;

    pub(crate) async fn host(_world: World) {
        supervise(|| Counter::start(()).name(Group("counters"))).await;
    }

    pub(crate) async fn scenario(world: World) {
        let all = Group("counters").members();
        Counter::at(all[0]).set(7).unwrap();
        if world.is_wrong {
            sleep(MOMENT).await;
        } else {
            Counter::at(all[0]).get().await.unwrap();
        }
        assert_eq!(Counter::at(all[1]).get_from(all[0]).await, Ok(7));
    }
}

/// The server handles other messages while its task runs.
pub(crate) mod check_before_a_task {
    use super::*;

    struct Voucher {
        world: World,
        is_used: bool,
    }

    #[noex::server]
    impl Voucher {
        fn init(world: World) -> Self {
            Self {
                world,
                is_used: false,
            }
        }

        #[call]
        fn redeem(&mut self, order: u32, cx: &mut Context<Self>) {
            if self.is_used {
                return;
            }
            self.is_used = !self.world.is_wrong;
            let world = self.world.clone();
            let this = cx.this();
            cx.spawn(async move {
                world.post("pay", order).await.unwrap();
                this.paid().unwrap();
            });
        }

        #[cast]
        fn paid(&mut self) {
            self.is_used = true;
        }
    }

    pub(crate) async fn host(world: World) {
        supervise(move || Voucher::start(world.clone()).name(Global("voucher"))).await;
    }

    pub(crate) async fn scenario(world: World) {
        for order in 0..2 {
            Global("voucher").redeem(order).await.unwrap();
            sleep(MOMENT).await;
        }
        quiet().await;
        assert_eq!(world.count("pay"), 1);
    }
}
