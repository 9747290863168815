//! Mistakes about the order of messages and timers.

use std::time::SystemTime;

use noex::prelude::*;
use noex::testing::quiet;

use crate::explore::world::World;

pub(crate) mod timer_overtakes_payment {
    use super::*;

    #[derive(Serialize, Deserialize)]
    struct Wallet(u64);

    #[noex::server(entity, durable, protocol = "wallet")]
    impl Wallet {
        fn init(_owner: String) -> Self {
            Self(10)
        }

        #[call]
        fn pay(&mut self, cx: &mut Context<Self>) {
            self.0 -= 3;
            cx.deliver(Seat::of(7)).paid();
        }

        #[cast]
        fn refund(&mut self) {
            self.0 += 3;
        }

        #[call]
        fn cents(&self) -> u64 {
            self.0
        }
    }

    #[derive(Default, Serialize, Deserialize)]
    struct Seat {
        is_reserved: bool,
        is_sold: bool,
    }

    #[noex::server(entity, durable, protocol = "seat")]
    impl Seat {
        fn init(_number: u64, _world: World) -> Self {
            Self::default()
        }

        #[call]
        fn reserve(&mut self, cx: &mut Context<Self>) {
            self.is_reserved = true;
            cx.schedule("expiry", Self::shared(cx).gap).expire();
        }

        #[cast]
        fn expire(&mut self) {
            self.is_reserved = false;
        }

        #[cast]
        fn paid(&mut self, cx: &mut Context<Self>) {
            cx.unschedule("expiry");
            self.is_sold = self.is_reserved;
            if !self.is_sold && !Self::shared(cx).is_wrong {
                cx.deliver(Wallet::of("ann")).refund();
            }
        }

        #[call]
        fn is_sold(&self) -> bool {
            self.is_sold
        }
    }

    pub(crate) async fn host(world: World) {
        Wallet::host(()).await.unwrap();
        Seat::host(world).await.unwrap();
    }

    pub(crate) async fn scenario(_world: World) {
        Seat::of(7).reserve().once().await.unwrap();
        Wallet::of("ann").pay().once().await.unwrap();
        quiet().await;
        let is_sold = Seat::of(7).is_sold().await.unwrap();
        let cents = Wallet::of("ann").cents().await.unwrap();
        assert_eq!(cents, if is_sold { 7 } else { 10 });
    }
}

pub(crate) mod late_message_creates_again {
    use super::*;

    #[derive(Serialize, Deserialize)]
    struct Order;

    #[noex::server(entity, durable, protocol = "order")]
    impl Order {
        fn init(_number: u64, _world: World) -> Self {
            Self
        }

        #[call]
        fn place(&self, cx: &mut Context<Self>) {
            let person = cx.deliver(Person::of(1));
            if Self::shared(cx).is_wrong {
                person.add_points(5);
            } else {
                person.if_exists().add_points(5);
            }
        }
    }

    #[derive(Serialize, Deserialize)]
    struct Person(u64);

    #[noex::server(entity, durable, protocol = "person")]
    impl Person {
        fn init(_number: u64) -> Self {
            Self(0)
        }

        #[cast]
        fn add_points(&mut self, points: u64) {
            self.0 += points;
        }

        #[call]
        fn points(&self) -> u64 {
            self.0
        }

        #[call]
        fn erase(&self, cx: &mut Context<Self>) {
            cx.delete_state();
        }
    }

    pub(crate) async fn host(world: World) {
        Order::host(world).await.unwrap();
        Person::host(()).await.unwrap();
    }

    pub(crate) async fn scenario(world: World) {
        Person::of(1).points().once().await.unwrap();
        Order::of(1).place().once().await.unwrap();
        world.wait(1).await;
        Person::of(1).erase().once().await.unwrap();
        quiet().await;
        assert_eq!(Person::of(1).points().if_exists().await, Ok(None));
    }
}

/// A strict deadline is left to a timer, which can ring late.
pub(crate) mod timer_rings_late {
    use super::*;

    #[derive(Serialize, Deserialize)]
    struct Auction(Option<SystemTime>);

    #[noex::server(entity, durable, protocol = "auction")]
    impl Auction {
        fn init(_number: u64, _world: World) -> Self {
            Self(None)
        }

        #[call]
        fn open(&mut self, cx: &mut Context<Self>) {
            let end = cx.now() + Self::shared(cx).gap;
            self.0 = Some(end);
            cx.schedule("end", end).close();
        }

        #[cast]
        fn close(&mut self) {
            self.0 = None;
        }

        #[call]
        fn bid(&self, cx: &mut Context<Self>) -> bool {
            self.0
                .is_some_and(|end| Self::shared(cx).is_wrong || cx.now() < end)
        }
    }

    pub(crate) async fn host(world: World) {
        Auction::host(world).await.unwrap();
    }

    pub(crate) async fn scenario(world: World) {
        Auction::of(1).open().once().await.unwrap();
        world.wait(2).await;
        assert_eq!(Auction::of(1).bid().once().await, Ok(false));
    }
}

/// Only the messages of one sender keep their order.
pub(crate) mod two_senders {
    use super::*;

    #[derive(Serialize, Deserialize)]
    struct Shop;

    #[noex::server(entity, durable, protocol = "shop")]
    impl Shop {
        fn init(_number: u64) -> Self {
            Self
        }

        #[call]
        fn report(&self, version: u64, cx: &mut Context<Self>) {
            cx.deliver(Board::of(1)).show(version);
        }
    }

    #[derive(Serialize, Deserialize)]
    struct Board(u64);

    #[noex::server(entity, durable, protocol = "board")]
    impl Board {
        fn init(_number: u64, _world: World) -> Self {
            Self(0)
        }

        #[cast]
        fn show(&mut self, version: u64, cx: &mut Context<Self>) {
            if Self::shared(cx).is_wrong || version > self.0 {
                self.0 = version;
            }
        }

        #[call]
        fn shown(&self) -> u64 {
            self.0
        }
    }

    pub(crate) async fn host(world: World) {
        Shop::host(()).await.unwrap();
        Board::host(world).await.unwrap();
    }

    pub(crate) async fn scenario(world: World) {
        Shop::of(1).report(1).once().await.unwrap();
        world.wait(1).await;
        Shop::of(2).report(2).once().await.unwrap();
        quiet().await;
        assert_eq!(Board::of(1).shown().await, Ok(2));
    }
}

/// The messages of one sender keep their order, whatever is delayed. It has no wrong version.
pub(crate) mod one_sender {
    use super::*;

    #[derive(Serialize, Deserialize)]
    struct Counter(u64);

    #[noex::server(entity, durable, protocol = "counter")]
    impl Counter {
        fn init(_number: u64) -> Self {
            Self(0)
        }

        #[call]
        fn send(&self, number: u64, cx: &mut Context<Self>) {
            cx.deliver(Self::of(2)).receive(number);
        }

        #[cast]
        fn receive(&mut self, number: u64) {
            self.0 += 1;
            assert_eq!(self.0, number);
        }
    }

    pub(crate) async fn host(_world: World) {
        Counter::host(()).await.unwrap();
    }

    pub(crate) async fn scenario(world: World) {
        for number in 1..=3 {
            Counter::of(1).send(number).once().await.unwrap();
            world.wait(1).await;
        }
    }
}
