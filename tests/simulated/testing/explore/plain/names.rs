//! Mistakes with the names and groups of a cluster.

use noex::prelude::*;
use noex::testing::quiet;
use tokio::time::sleep;

use super::{MOMENT, insist, supervise};
use crate::explore::world::World;

struct Tickets(u32);

#[noex::server]
impl Tickets {
    fn init() -> Self {
        Self(0)
    }

    #[call]
    fn draw(&mut self) -> u32 {
        self.0 += 1;
        self.0
    }
}

#[derive(Serialize, Deserialize)]
struct StoredTickets(u32);

#[noex::server(entity, durable, protocol = "tickets")]
impl StoredTickets {
    fn init(_number: u64) -> Self {
        Self(0)
    }

    #[call]
    fn take(&mut self) -> u32 {
        self.0 += 1;
        self.0
    }
}

pub(crate) mod look_up_and_then_start {
    use super::*;

    struct Gate(World);

    #[noex::server]
    impl Gate {
        fn init(world: World) -> Self {
            Self(world)
        }

        #[call]
        async fn open(&self) -> bool {
            if Node::current()
                .unwrap()
                .registry()
                .whereis("tickets")
                .is_some()
            {
                return true;
            }
            self.0.post("load", 1).await.unwrap();
            match Tickets::start(()).name(Global("tickets")).await {
                Err(StartError::AlreadyStarted { .. }) => !self.0.is_wrong,
                started => started.is_ok(),
            }
        }
    }

    pub(crate) async fn host(world: World) {
        supervise(move || Gate::start(world.clone()).name(Group("gates"))).await;
    }

    pub(crate) async fn scenario(_world: World) {
        let gates = Group("gates").members();
        let open = async |number: u32| {
            sleep(number * MOMENT).await;
            assert_eq!(Gate::at(gates[number as usize]).open().await, Ok(true));
        };
        tokio::join!(open(0), open(1));
    }
}

/// During a split, each side has a server with the name.
pub(crate) mod name_taken_for_a_lock {
    use super::*;

    pub(crate) async fn host(world: World) {
        if world.is_wrong {
            supervise(|| Tickets::start(()).name(Global("tickets"))).await;
        } else {
            StoredTickets::host(()).await.unwrap();
        }
    }

    pub(crate) async fn scenario(world: World) {
        let draw = async || {
            if world.is_wrong {
                Global("tickets").draw().await
            } else {
                StoredTickets::of(1).take().await
            }
        };
        let first = insist(draw).await;
        let second = insist(draw).await;
        quiet().await;
        assert_ne!(first, second);
    }
}

pub(crate) mod missed_is_ignored {
    use noex::registry::Missed;

    use super::*;

    struct Editor(World);

    #[noex::server]
    impl Editor {
        fn init(world: World) -> Self {
            Self(world)
        }

        #[call]
        fn change(&self, price: u64) {
            self.0.provider().number = price;
            Group("prices").publish(&price);
        }
    }

    struct Board {
        world: World,
        price: u64,
    }

    #[noex::server]
    impl Board {
        async fn init(world: World, cx: &mut Context<Self>) -> Self {
            cx.attach(Group("prices").listen::<u64>().await.unwrap());
            let price = world.provider().number;
            Self { world, price }
        }

        #[info]
        fn changed(&mut self, item: Result<u64, Missed>) {
            match item {
                Ok(price) => self.price = price,
                Err(Missed) if self.world.is_wrong => {}
                Err(Missed) => self.price = self.world.provider().number,
            }
        }

        #[call]
        fn price(&self) -> u64 {
            self.price
        }
    }

    pub(crate) async fn host(world: World) {
        let for_board = world.clone();
        supervise(move || Editor::start(world.clone()).name(Global("editor"))).await;
        supervise(move || Board::start(for_board.clone()).name(Group("boards"))).await;
    }

    pub(crate) async fn scenario(world: World) {
        // An editor that is cut off can store the price after the last `Missed`, and then crash.
        insist(async || Global("editor").change(120).await).await;
        quiet().await;
        let price = world.provider().number;
        let boards = Group("boards").members();
        assert_eq!(boards.len(), 2);
        for board in boards {
            assert_eq!(Board::at(board).price().await, Ok(price));
        }
    }
}
