//! Mistakes that show when a process ends.

use noex::prelude::*;
use noex::testing::quiet;
use tokio::time::sleep;

use super::{MOMENT, insist, supervise};
use crate::explore::world::World;

struct Prices(Option<u32>);

#[noex::server]
impl Prices {
    fn init(cents: Option<u32>) -> Self {
        Self(cents)
    }

    #[call]
    fn set(&mut self, cents: u32) {
        self.0 = Some(cents);
    }

    #[call]
    fn cents(&self) -> Option<u32> {
        self.0
    }
}

async fn ask_for_the_price() {
    let _may_fail = Global("prices").cents().await;
    quiet().await;
    assert_eq!(Global("prices").cents().await, Ok(Some(5)));
}

pub(crate) mod no_supervisor {
    use super::*;

    pub(crate) async fn host(world: World) {
        let start = || Prices::start(Some(5)).name(Global("prices"));
        if world.is_wrong {
            start().await.unwrap();
        } else {
            supervise(start).await;
        }
    }

    pub(crate) async fn scenario(_world: World) {
        ask_for_the_price().await;
    }
}

/// A child sets up an earlier one, but is not restarted with it.
pub(crate) mod wrong_strategy {
    use super::*;

    struct Loader;

    #[noex::server]
    impl Loader {
        async fn init() -> Result<Self, CallError> {
            Global("prices").set(5).await?;
            Ok(Self)
        }
    }

    pub(crate) async fn host(world: World) {
        let strategy = if world.is_wrong {
            Strategy::OneForOne
        } else {
            Strategy::RestForOne
        };
        let root = Supervisor::builder()
            .strategy(strategy)
            .child(ChildSpec::new("prices", || {
                Prices::start(None).name(Global("prices"))
            }))
            .child(ChildSpec::new("loader", || Loader::start(())));
        root.start().await.unwrap();
    }

    pub(crate) async fn scenario(_world: World) {
        ask_for_the_price().await;
    }
}

pub(crate) mod kept_pid {
    use super::*;

    struct Shop {
        keeps_pid: bool,
        prices: Option<Pid>,
    }

    #[noex::server]
    impl Shop {
        fn init(keeps_pid: bool) -> Self {
            Self {
                keeps_pid,
                prices: None,
            }
        }

        #[call]
        async fn quote(&mut self) -> Option<u32> {
            if self.prices.is_none() || !self.keeps_pid {
                self.prices = Global("prices").wait_for_holder().await.ok();
            }
            Prices::at(self.prices?).cents().await.ok()?
        }
    }

    pub(crate) async fn host(world: World) {
        supervise(|| Prices::start(Some(5)).name(Global("prices"))).await;
        supervise(move || Shop::start(world.is_wrong).name(Global("shop"))).await;
    }

    pub(crate) async fn scenario(_world: World) {
        insist(async || Global("shop").quote().await).await;
        quiet().await;
        assert_eq!(Global("shop").quote().await, Ok(Some(5)));
    }
}

struct Lobby {
    monitors: bool,
    players: std::collections::BTreeSet<Pid>,
}

#[noex::server]
impl Lobby {
    fn init(monitors: bool) -> Self {
        Self {
            monitors,
            players: [].into(),
        }
    }

    #[cast]
    fn admit(&mut self, player: Pid, cx: &mut Context<Self>) {
        if self.players.insert(player) && self.monitors {
            cx.monitor(player);
        }
    }

    #[info]
    fn gone(&mut self, down: Down) {
        self.players.remove(&down.pid);
    }

    #[call]
    fn players(&self) -> usize {
        self.players.len()
    }
}

struct Player {
    comes_back: bool,
}

#[noex::server]
impl Player {
    fn init(comes_back: bool) -> Self {
        Self { comes_back }
    }

    #[continue_]
    async fn come(&self, cx: &mut Context<Self>) {
        if let Ok(lobby) = Global("lobby").wait_for_holder().await {
            cx.monitor(lobby);
            let _down_follows = Lobby::at(lobby).admit(cx.pid());
        }
    }

    #[info]
    async fn lobby_gone(&self, _down: Down, cx: &mut Context<Self>) {
        if self.comes_back {
            sleep(MOMENT).await;
            self.come(cx).await;
        }
    }
}

async fn host_game(monitors: bool, comes_back: bool) {
    supervise(move || Lobby::start(monitors).name(Global("lobby"))).await;
    supervise(move || Player::start(comes_back)).await;
}

async fn count_players() {
    let _may_fail = Global("lobby").players().await;
    quiet().await;
    assert_eq!(Global("lobby").players().await, Ok(2));
}

pub(crate) mod member_without_a_monitor {
    use super::*;

    pub(crate) async fn host(world: World) {
        host_game(!world.is_wrong, true).await;
    }

    pub(crate) async fn scenario(_world: World) {
        count_players().await;
    }
}

/// A restarted server has forgotten who has signed up with it.
pub(crate) mod no_second_sign_up {
    use super::*;

    pub(crate) async fn host(world: World) {
        host_game(true, !world.is_wrong).await;
    }

    pub(crate) async fn scenario(_world: World) {
        count_players().await;
    }
}

/// A helper that may fail takes its owner with it.
pub(crate) mod linked_helper {
    use super::*;

    struct Preview(World);

    #[noex::server]
    impl Preview {
        fn init(world: World) -> Self {
            Self(world)
        }

        #[continue_]
        async fn render(&self) {
            self.0.post("render", 1).await.expect("let it crash");
        }
    }

    struct Album {
        world: World,
        photos: u32,
    }

    #[noex::server]
    impl Album {
        fn init(world: World, cx: &mut Context<Self>) -> Self {
            cx.trap_exit(!world.is_wrong);
            Self { world, photos: 0 }
        }

        #[call]
        async fn upload(&mut self) {
            self.photos += 1;
            Preview::start_link(self.world.clone()).await.unwrap();
        }

        #[info]
        fn no_preview(&self, _exit: Exit) {}

        #[call]
        fn photos(&self) -> u32 {
            self.photos
        }
    }

    pub(crate) async fn host(world: World) {
        supervise(move || Album::start(world.clone()).name(Global("album"))).await;
    }

    pub(crate) async fn scenario(_world: World) {
        Global("album").upload().await.unwrap();
        quiet().await;
        assert_eq!(Global("album").photos().await, Ok(1));
    }
}

/// A dynamic supervisor is empty after its restart.
pub(crate) mod dynamic_child_is_not_added_again {
    use super::*;

    pub(crate) async fn host(world: World) {
        let prices = || ChildSpec::new("prices", || Prices::start(Some(5)).name(Global("prices")));
        let child = if world.is_wrong {
            ChildSpec::supervisor("inner", || {
                DynamicSupervisor::builder().start().name("inner")
            })
        } else {
            ChildSpec::supervisor("inner", move || {
                Supervisor::builder().child(prices()).start()
            })
        };
        Supervisor::builder().child(child).start().await.unwrap();
        if world.is_wrong {
            DynamicSupervisor::at("inner")
                .start_child(prices())
                .await
                .unwrap();
        }
    }

    pub(crate) async fn scenario(_world: World) {
        ask_for_the_price().await;
    }
}

/// A consumer takes an item from its queue before it has written it.
pub(crate) mod confirmed_before_the_work {
    use super::*;

    struct Consumer(World);

    #[noex::server]
    impl Consumer {
        fn init(world: World, cx: &mut Context<Self>) -> Self {
            cx.cast_interval(10 * MOMENT, || ConsumerCast::Poll);
            Self(world)
        }

        #[cast]
        async fn poll(&self) {
            let Self(world) = self;
            if world.provider().number == 0 {
                return;
            }
            if world.is_wrong {
                world.provider().number = 0;
            }
            world.post("write", 1).await.unwrap();
            world.provider().number = 0;
        }
    }

    pub(crate) async fn host(world: World) {
        supervise(move || Consumer::start(world.clone())).await;
    }

    pub(crate) async fn scenario(world: World) {
        world.provider().number = 1;
        sleep(10 * MOMENT).await;
        quiet().await;
        assert_eq!(world.count("write"), 1);
    }
}
