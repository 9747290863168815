//! Which timers of `cast_after` move with a state.

use std::time::{Duration, SystemTime};

use noex::prelude::*;
use noex::process::TimerRef;
use noex::testing::{TestCluster, cluster};
use test_servers::lists::secs;
use test_servers::log::Log;
use tokio::time::sleep;

const DELAY: Duration = Duration::from_secs(30);
const LOST: &str = "without some of its plain timers";

macro_rules! bell {
    ($name:ident, $cast:ident, $($arguments:tt)*) => {
        #[derive(Default, Serialize, Deserialize)]
        struct $name {
            rings: Vec<u32>,
            #[serde(skip)]
            timer: Option<TimerRef>,
            #[serde(skip)]
            is_ticking: bool,
        }

        #[noex::server($($arguments)*)]
        impl $name {
            fn init(_key: u64) -> Self {
                Self::default()
            }

            #[call]
            fn set(&self, tone: u32, cx: &mut Context<Self>) {
                cx.cast_after(DELAY, $cast::Ring { tone });
            }

            #[call]
            fn reset(&mut self, tone: u32, cx: &mut Context<Self>) {
                if let Some(timer) = self.timer.take() {
                    cx.cancel_timer(timer);
                }
                self.timer = Some(cx.cast_after(DELAY, $cast::Ring { tone }));
            }

            #[call]
            fn ensure_ticking(&mut self, cx: &mut Context<Self>) {
                if !self.is_ticking {
                    self.is_ticking = true;
                    cx.cast_after(DELAY, $cast::Tick);
                }
            }

            #[cast]
            fn ring(&mut self, tone: u32) {
                self.rings.push(tone);
            }

            #[cast]
            fn tick(&mut self, cx: &mut Context<Self>) {
                self.rings.push(0);
                cx.cast_after(DELAY, $cast::Tick);
            }

            #[call]
            fn take(&mut self) -> Vec<u32> {
                std::mem::take(&mut self.rings)
            }
        }
    };
}

bell!(
    Movable,
    MovableCast,
    entity,
    movable,
    protocol = "movable bell"
);
bell!(
    Stored,
    StoredCast,
    entity,
    durable,
    protocol = "stored bell"
);
bell!(Child, ChildCast, movable, protocol = "child bell");

/// Keeps its deadline in the state, and sets its timer again at each start.
#[derive(Default, Serialize, Deserialize)]
struct Restoring {
    deadline: Option<SystemTime>,
    rings: u32,
}

#[noex::server(entity, movable, protocol = "restoring bell")]
impl Restoring {
    fn init(_key: u64) -> Self {
        Self::default()
    }

    #[continue_]
    fn restore(&self, cx: &mut Context<Self>) {
        if let Some(deadline) = self.deadline {
            let left = deadline.duration_since(cx.now()).unwrap_or_default();
            cx.cast_after(left, RestoringCast::Ring);
        }
    }

    #[call]
    fn set(&mut self, is_restored: bool, cx: &mut Context<Self>) {
        if is_restored {
            self.deadline = Some(cx.now() + DELAY);
        }
        cx.cast_after(DELAY, RestoringCast::Ring);
    }

    #[cast]
    const fn ring(&mut self) {
        self.deadline = None;
        self.rings += 1;
    }

    #[call]
    const fn rings(&self) -> u32 {
        self.rings
    }
}

/// The ways in which a `Guarded` begins to tick.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
enum Way {
    /// Each round passes through a task, and a cast of that task.
    TaskAndCast,
    TaskAndCall,
    /// Each round passes through a cast to the entity's key.
    CastByKey,
    /// A single timer, with a field that is different each time.
    Once,
    /// A single timer, which a cast to the entity's key sets.
    OnceByCast,
}

/// Begins the next round of a loop, out of sight of the server's macro.
async fn arm(way: Way) {
    match way {
        Way::TaskAndCast => Guarded::of(1).arm_for_task().unwrap(),
        Way::TaskAndCall => Guarded::of(1).arm_by_call().await.unwrap(),
        Way::CastByKey | Way::Once | Way::OnceByCast => arm_by_key(),
    }
}

fn arm_by_key() {
    Guarded::of(1).arm_for_key().unwrap();
}

/// Begins to tick unless a skipped field says that it does.
#[derive(Default, Serialize, Deserialize)]
struct Guarded {
    ticks: u32,
    starts: u32,
    last_start: u32,
    #[serde(skip)]
    is_ticking: bool,
}

#[noex::server(entity, movable, protocol = "guarded bell")]
impl Guarded {
    fn init(_key: u64) -> Self {
        Self::default()
    }

    #[call]
    fn ensure(&mut self, way: Way, cx: &mut Context<Self>) {
        if std::mem::replace(&mut self.is_ticking, true) {
            return;
        }
        self.starts += 1;
        match way {
            Way::TaskAndCast | Way::TaskAndCall | Way::CastByKey => _ = cx.spawn(arm(way)),
            Way::OnceByCast => Self::of(1).arm_once().unwrap(),
            Way::Once => {
                cx.cast_after(DELAY, GuardedCast::Tick { start: self.starts });
            }
        }
    }

    #[call]
    fn set_once(&mut self, cx: &mut Context<Self>) {
        self.is_ticking = true;
        cx.cast_after(DELAY, GuardedCast::Tick { start: 0 });
    }

    #[cast]
    fn arm_for_task(&self, cx: &mut Context<Self>) {
        cx.cast_after(DELAY, GuardedCast::TickAndCast);
    }

    #[call]
    fn arm_by_call(&self, cx: &mut Context<Self>) {
        cx.cast_after(DELAY, GuardedCast::TickAndCall);
    }

    #[cast]
    fn arm_for_key(&self, cx: &mut Context<Self>) {
        cx.cast_after(DELAY, GuardedCast::TickByKey);
    }

    #[cast]
    fn arm_once(&self, cx: &mut Context<Self>) {
        cx.cast_after(DELAY, GuardedCast::Tick { start: self.starts });
    }

    #[cast]
    const fn tick(&mut self, start: u32) {
        self.last_start = start;
        self.ticks += 1;
    }

    #[cast]
    fn tick_and_cast(&mut self, cx: &mut Context<Self>) {
        self.ticks += 1;
        cx.spawn(arm(Way::TaskAndCast));
    }

    #[cast]
    fn tick_and_call(&mut self, cx: &mut Context<Self>) {
        self.ticks += 1;
        cx.spawn(arm(Way::TaskAndCall));
    }

    #[cast]
    fn tick_by_key(&mut self) {
        self.ticks += 1;
        arm_by_key();
    }

    #[call]
    const fn ticks(&self) -> u32 {
        self.ticks
    }
}

/// Sets timers in the ways of an ordinary program, which never sets them again.
#[derive(Default, Serialize, Deserialize)]
struct Shop {
    reserved: Vec<u32>,
    expired: Vec<u32>,
    is_locked: bool,
    is_dirty: bool,
    #[serde(skip)]
    timer: Option<TimerRef>,
}

#[noex::server(entity, movable, protocol = "shop")]
impl Shop {
    fn init(_key: u64) -> Self {
        Self::default()
    }

    fn check(&self, id: u32) -> Result<(), u32> {
        if self.reserved.contains(&id) {
            return Err(id);
        }
        Ok(())
    }

    fn expire_later(&mut self, id: u32, cx: &Context<Self>) {
        self.reserved.push(id);
        cx.cast_after(DELAY, ShopCast::Expire { id });
    }

    #[call]
    fn reserve(&mut self, id: u32, cx: &mut Context<Self>) -> Result<(), u32> {
        self.check(id)?;
        self.is_dirty = true;
        cx.cast_after(DELAY, ShopCast::Expire { id });
        Ok(())
    }

    #[cast]
    fn reserve_all(&self, ids: Vec<u32>, cx: &mut Context<Self>) {
        for id in ids {
            if self.check(id).is_ok() {
                cx.cast_after(DELAY, ShopCast::Expire { id });
            }
        }
    }

    #[call]
    fn reserve_by_helper(&mut self, id: u32, cx: &mut Context<Self>) {
        self.expire_later(id, cx);
    }

    #[call]
    fn reserve_with_warning(&self, id: u32, delay: Duration, cx: &mut Context<Self>) {
        cx.cast_after(delay, ShopCast::Warn { id });
    }

    #[call]
    fn reserve_with_reference(&mut self, id: u32, cx: &mut Context<Self>) {
        self.timer = Some(cx.cast_after(DELAY, ShopCast::Expire { id }));
    }

    #[call]
    fn lock(&mut self, cx: &mut Context<Self>) -> bool {
        if self.is_locked {
            return false;
        }
        self.is_locked = true;
        cx.cast_after(DELAY, ShopCast::Unlock);
        true
    }

    #[cast]
    const fn unlock(&mut self) {
        self.is_locked = false;
    }

    #[cast]
    fn warn(&self, id: u32, cx: &mut Context<Self>) {
        cx.cast_after(DELAY, ShopCast::Expire { id });
    }

    #[cast]
    fn expire(&mut self, id: u32, cx: &mut Context<Self>) {
        if let Some(timer) = self.timer {
            assert!(cx.read_timer(timer).unwrap_or_default() <= DELAY);
        }
        self.reserved.retain(|other| *other != id);
        self.expired.push(id);
        self.expired.sort_unstable();
    }

    #[call]
    fn expired(&self) -> Vec<u32> {
        self.expired.clone()
    }
}

#[derive(Clone, Copy)]
enum Kind {
    Movable,
    Stored,
    Child,
    Restoring,
    Guarded,
    Shop,
}

/// A cluster with servers of one kind. The node "d" makes the calls.
struct Bells {
    net: TestCluster,
    kind: Kind,
}

impl Bells {
    /// Makes "a" the only host.
    async fn start(kind: Kind) -> Self {
        let net = cluster(4).await;
        let bells = Self { net, kind };
        bells.host("a").await;
        sleep(secs(5)).await;
        bells
    }

    async fn host(&self, node: &str) {
        let net = &self.net;
        match self.kind {
            Kind::Movable => _ = net.run_on(node, Movable::host(())).await.unwrap(),
            Kind::Restoring => _ = net.run_on(node, Restoring::host(())).await.unwrap(),
            Kind::Guarded => _ = net.run_on(node, Guarded::host(())).await.unwrap(),
            Kind::Shop => _ = net.run_on(node, Shop::host(())).await.unwrap(),
            Kind::Stored => {
                net.open_store(node).await.unwrap();
                net.run_on(node, Stored::host(())).await.unwrap();
            }
            Kind::Child => {
                let child = ChildSpec::new("bell", || Child::start(0));
                let children = DistributedSupervisor::builder("children").child(child);
                net.run_on(node, children.start()).await.unwrap();
            }
        }
    }

    async fn deploy(&self, old: &str, new: &str) {
        self.host(new).await;
        self.net.stop(old).await;
        sleep(secs(2)).await;
    }

    async fn set(&self, tone: u32) {
        let call = async {
            match self.kind {
                Kind::Movable | Kind::Restoring | Kind::Guarded | Kind::Shop => {
                    Movable::of(1).set(tone).await
                }
                Kind::Stored => Stored::of(1).set(tone).await,
                Kind::Child => Child::at(Global("children/bell")).set(tone).await,
            }
        };
        self.net.run_on("d", call).await.unwrap();
    }

    async fn take(&self) -> Vec<u32> {
        let call = async {
            match self.kind {
                Kind::Movable | Kind::Restoring | Kind::Guarded | Kind::Shop => {
                    Movable::of(1).take().await
                }
                Kind::Stored => Stored::of(1).take().await,
                Kind::Child => Child::at(Global("children/bell")).take().await,
            }
        };
        self.net.run_on("d", call).await.unwrap()
    }
}

async fn check_timers_move_and_fire_once(kind: Kind) {
    let (log, _guard) = Log::start();
    let bells = Bells::start(kind).await;
    bells.set(1).await;
    bells.set(2).await;
    let due = tokio::time::Instant::now() + DELAY;
    bells.deploy("a", "b").await;
    bells.set(1).await;
    bells.deploy("b", "c").await;

    tokio::time::sleep_until(due - secs(1)).await;
    assert_eq!(bells.take().await, [0; 0]);
    sleep(secs(2)).await;
    assert_eq!(bells.take().await, [1, 2]);
    sleep(DELAY * 2).await;
    assert_eq!(bells.take().await, [1]);
    assert_eq!(log.lines("casts_unhandled"), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_timer_moves_with_a_movable_entity() {
    check_timers_move_and_fire_once(Kind::Movable).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_timer_moves_with_a_durable_entity() {
    check_timers_move_and_fire_once(Kind::Stored).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_timer_moves_with_a_distributed_child() {
    check_timers_move_and_fire_once(Kind::Child).await;
}

#[tokio::test(start_paused = true)]
async fn a_timer_waits_with_its_state_while_there_is_no_host() {
    for kind in [Kind::Movable, Kind::Stored, Kind::Child] {
        let bells = Bells::start(kind).await;
        bells.set(1).await;
        bells.net.stop("a").await;
        sleep(secs(5)).await;
        bells.host("b").await;
        sleep(DELAY + secs(5)).await;
        assert_eq!(bells.take().await, [1]);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_timer_that_the_program_sets_again_fires_once() {
    let (log, _guard) = Log::start();
    let bells = Bells::start(Kind::Restoring).await;
    let net = &bells.net;
    net.run_on("d", Restoring::of(1).set(true)).await.unwrap();
    bells.deploy("a", "b").await;
    bells.deploy("b", "c").await;
    sleep(DELAY).await;
    assert_eq!(net.run_on("d", Restoring::of(1).rings()).await, Ok(1));
    assert_eq!(log.lines(LOST), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_timer_that_the_start_could_have_set_again_is_logged() {
    let (log, _guard) = Log::start();
    let bells = Bells::start(Kind::Restoring).await;
    let net = &bells.net;
    net.run_on("d", Restoring::of(1).set(false)).await.unwrap();
    bells.deploy("a", "b").await;
    assert_eq!(log.lines(LOST).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_timer_that_the_program_could_cancel_stays_behind_and_is_logged() {
    let (log, _guard) = Log::start();
    let bells = Bells::start(Kind::Movable).await;
    let net = &bells.net;
    net.run_on("d", Movable::of(1).reset(1)).await.unwrap();
    bells.deploy("a", "b").await;
    net.run_on("d", Movable::of(1).reset(2)).await.unwrap();
    sleep(DELAY * 2).await;
    assert_eq!(net.run_on("d", Movable::of(1).take()).await, Ok(vec![2]));
    assert_eq!(log.lines(LOST).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_loop_that_a_skipped_field_guards_does_not_tick_twice() {
    for wait in [secs(0), DELAY * 2] {
        let bells = Bells::start(Kind::Movable).await;
        let net = &bells.net;
        let bell = Movable::of(1);
        net.run_on("d", bell.ensure_ticking()).await.unwrap();
        bells.deploy("a", "b").await;
        sleep(wait).await;
        net.run_on("d", bell.ensure_ticking()).await.unwrap();
        net.run_on("d", bell.take()).await.unwrap();
        sleep(DELAY * 3 + secs(1)).await;
        assert_eq!(net.run_on("d", bell.take()).await, Ok(vec![0; 3]));
    }
}

/// Moves a `Guarded` that has begun to tick, asks it to tick again, and returns the ticks of three
/// periods.
async fn ticks_after_move(bells: &Bells, way: Way) -> u32 {
    let net = &bells.net;
    sleep(secs(1)).await;
    bells.deploy("a", "b").await;
    net.run_on("d", Guarded::of(1).ensure(way)).await.unwrap();
    sleep(DELAY * 3 + secs(1)).await;
    net.run_on("d", Guarded::of(1).ticks()).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_loop_through_plain_messages_does_not_tick_twice_after_a_move() {
    for way in [Way::TaskAndCast, Way::TaskAndCall, Way::CastByKey] {
        let (log, _guard) = Log::start();
        let bells = Bells::start(Kind::Guarded).await;
        let begin = async { Guarded::of(1).ensure(way).await };
        bells.net.run_on("d", begin).await.unwrap();
        assert_eq!(ticks_after_move(&bells, way).await, 3, "{way:?}");
        assert_eq!(log.lines(LOST).len(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_guarded_timer_with_a_varying_field_fires_once_after_a_move() {
    for way in [Way::Once, Way::OnceByCast] {
        let bells = Bells::start(Kind::Guarded).await;
        let begin = async { Guarded::of(1).ensure(way).await };
        bells.net.run_on("d", begin).await.unwrap();
        assert_eq!(ticks_after_move(&bells, way).await, 1, "{way:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_guarded_timer_replaces_a_moved_one_for_the_same_handler() {
    let (log, _guard) = Log::start();
    let bells = Bells::start(Kind::Guarded).await;
    let begin = async { Guarded::of(1).set_once().await };
    bells.net.run_on("d", begin).await.unwrap();
    assert_eq!(ticks_after_move(&bells, Way::Once).await, 1);
    assert_eq!(log.lines("cancelling the moved timers").len(), 1);
}

#[tokio::test(start_paused = true)]
async fn contract_c101_the_timers_of_branches_helpers_and_other_timers_move() {
    let (log, _guard) = Log::start();
    let bells = Bells::start(Kind::Shop).await;
    let net = &bells.net;
    let reserve = async {
        let shop = Shop::of(1);
        assert_eq!(shop.reserve(1).await, Ok(Ok(())));
        shop.reserve_all(vec![2, 3]).unwrap();
        shop.reserve_by_helper(4).await.unwrap();
        shop.reserve_with_warning(5, secs(0)).await.unwrap();
        shop.reserve_with_warning(6, DELAY).await.unwrap();
        assert_eq!(shop.lock().await, Ok(true));
    };
    net.run_on("d", reserve).await;
    sleep(secs(1)).await;
    bells.deploy("a", "b").await;
    bells.deploy("b", "c").await;

    let shop = Shop::of(1);
    assert_eq!(net.run_on("d", shop.lock()).await, Ok(false));
    sleep(DELAY * 3).await;
    let expired = net.run_on("d", shop.expired()).await;
    assert_eq!(expired, Ok(vec![1, 2, 3, 4, 5, 6]));
    assert_eq!(net.run_on("d", shop.lock()).await, Ok(true));
    assert_eq!(log.lines("casts_unhandled"), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_new_timer_without_a_flag_cancels_no_moved_one() {
    let bells = Bells::start(Kind::Shop).await;
    let net = &bells.net;
    let shop = Shop::of(1);
    assert_eq!(net.run_on("d", shop.reserve(1)).await, Ok(Ok(())));
    bells.deploy("a", "b").await;
    assert_eq!(net.run_on("d", shop.reserve(2)).await, Ok(Ok(())));
    net.run_on("d", shop.reserve_with_reference(3))
        .await
        .unwrap();
    sleep(DELAY * 2).await;
    assert_eq!(net.run_on("d", shop.expired()).await, Ok(vec![1, 2, 3]));
}
