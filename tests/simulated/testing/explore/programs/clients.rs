//! Mistakes of the code that calls.

use noex::prelude::*;
use noex::store::Store;
use noex::testing::{Transaction, quiet};

use crate::explore::world::World;

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Wallet {
    cents: u64,
    is_open: bool,
    is_closed: bool,
}

#[noex::server(entity, durable, protocol = "wallet")]
impl Wallet {
    fn init(_user: u64, _world: World) -> Self {
        Self::default()
    }

    #[call]
    fn open(&mut self, cx: &mut Context<Self>) {
        self.is_open = Self::shared(cx).is_wrong || !self.is_closed;
    }

    #[call]
    fn close(&mut self) {
        self.is_closed = true;
        self.is_open = false;
    }

    #[call]
    fn is_open(&self) -> bool {
        self.is_open
    }

    #[cast]
    fn deposit(&mut self, cents: u64) {
        self.cents += cents;
    }

    #[call]
    fn cents(&self) -> u64 {
        self.cents
    }
}

pub(crate) async fn host(world: World) {
    Wallet::host(world).await.unwrap();
}

/// A request can be overtaken by a later one of another client.
pub(crate) mod order_of_two_clients {
    pub(crate) use super::host;
    use super::*;

    pub(crate) async fn scenario(_world: World) {
        let wallet = Wallet::of(1);
        let second = async {
            Wallet::of(2).cents().once().await.unwrap();
            wallet.close().once().await
        };
        let (opened, closed) = tokio::join!(wallet.open().once(), second);
        assert_eq!((opened, closed), (Ok(()), Ok(())));
        quiet().await;
        assert_eq!(wallet.is_open().await, Ok(false));
    }
}

/// The bonus of a sign-up is not a part of its transaction.
pub(crate) mod message_after_the_transaction {
    pub(crate) use super::host;
    use super::*;

    pub(crate) async fn scenario(world: World) {
        let store = Store::current().unwrap();
        let users = world.clone();
        let add_user = move || users.provider().number += 1;
        let mut tx = Transaction::begin();
        if !world.is_wrong {
            tx.execute(&store.prepare(Wallet::of(1), |to| to.deposit(5)).unwrap());
        }
        if tx.commit(add_user).await.is_ok() && world.is_wrong {
            let stored = store.deliver(Wallet::of(1), |to| to.deposit(5));
            stored.await.unwrap();
        }

        quiet().await;
        let users = world.provider().number;
        assert_eq!(Wallet::of(1).cents().await, Ok(5 * users));
    }
}

/// A call without an id is repeated by hand.
pub(crate) mod repeat_without_an_id {
    use super::*;

    #[derive(Serialize, Deserialize)]
    struct Lamp(bool);

    #[noex::server(entity, durable, protocol = "lamp")]
    impl Lamp {
        fn init(_room: u64) -> Self {
            Self(false)
        }

        #[call]
        fn toggle(&mut self) -> bool {
            self.0 = !self.0;
            self.0
        }
    }

    pub(crate) async fn host(_world: World) {
        Lamp::host(()).await.unwrap();
    }

    pub(crate) async fn scenario(world: World) {
        let lamp = Lamp::of(1);
        loop {
            let reply = match world.is_wrong {
                true => lamp.toggle().await,
                false => lamp.toggle().id("click").await,
            };
            match reply {
                Ok(is_on) => return assert!(is_on),
                Err(_) => world.wait(1).await,
            }
        }
    }
}
