//! Durable servers on one node.

use std::collections::HashSet;
use std::num::NonZeroUsize;
use std::time::{Duration, SystemTime};

use noex::CastError;
use noex::prelude::*;
use noex::store::Store;
use noex::testing::{TestCluster, cluster};
use test_servers::lists::{for_keys, millis, running, secs};
use tokio::time::{Instant, sleep};

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Purse {
    pub(crate) coins: u64,
    /// The order of its encoding changes with each load.
    notes: HashSet<String>,
    nested: serde_json::Value,
    #[serde(skip)]
    heir: Option<ServerRef<Witness>>,
}

impl Drop for Purse {
    fn drop(&mut self) {
        if let Some(heir) = &self.heir {
            heir.tell(self.coins.to_string()).unwrap();
        }
    }
}

#[noex::server(entity, durable, protocol = "purse")]
impl Purse {
    fn init(_key: u64) -> Self {
        Self::default()
    }

    #[call]
    fn add(&mut self, coins: u64) -> u64 {
        self.coins += coins;
        self.coins
    }

    #[call]
    fn coins(&self) -> u64 {
        self.coins
    }

    #[call]
    fn place(&self, cx: &mut Context<Self>) -> (String, u64) {
        (cx.node().id().name().into(), cx.epoch())
    }

    #[call]
    fn note(&mut self, size: usize) {
        self.notes.insert("x".repeat(size));
    }

    #[call]
    fn nest(&mut self) {
        self.nested = vec![self.nested.take()].into();
    }

    #[cast]
    async fn bequeath(&mut self, heir: ServerRef<Witness>) {
        (self.coins, self.heir) = (self.coins + 1, Some(heir));
        sleep(secs(1)).await;
    }

    #[cast]
    async fn pay(&mut self, to: Option<String>) {
        self.coins += 1;
        if let Some(to) = to {
            sleep(secs(1)).await;
            Self::at(Global(to)).pay(None).unwrap();
        }
    }

    /// Changes the state, and then has each kind of effect.
    #[cast]
    async fn announce(&mut self, to: ServerRef<Witness>, panics: bool, cx: &mut Context<Self>) {
        self.coins += 1;
        to.tell("cast".into()).unwrap();
        to.cast_wait(WitnessCast::Tell {
            what: "cast_wait".into(),
        })
        .await
        .unwrap();
        ListenerRef::from(&to).tell("protocol".into()).unwrap();
        cx.exit(to.pid(), ExitReason::Shutdown);
        cx.send_after_to(to.pid(), Duration::ZERO, "timer");
        assert!(!panics, "this server was asked to crash");
    }

    #[call]
    async fn ask(
        &mut self,
        to: ServerRef<Witness>,
        commits: bool,
        cx: &mut Context<Self>,
    ) -> usize {
        self.coins += 1;
        to.tell("own".into()).unwrap();
        if commits {
            cx.commit(self).await;
        }
        to.seen().await.unwrap().len()
    }

    /// Returns whether a cast fails for lack of a connection, through each kind of reference.
    #[call]
    fn reach(&self, to: ServerRef<Witness>) -> [bool; 2] {
        [
            matches!(to.tell(String::new()), Err(CastError::NoConnection(_))),
            matches!(
                ListenerRef::from(&to).tell(String::new()),
                Err(CastError::NoConnection(_))
            ),
        ]
    }

    /// Returns how many of the casts were refused.
    #[call]
    fn flood(&mut self, to: ServerRef<Witness>, count: usize) -> usize {
        self.coins += 1;
        let results = (0..count).map(|number| to.tell(number.to_string()));
        results
            .filter(|it| matches!(it, Err(CastError::Full(_))))
            .count()
    }

    #[call]
    async fn start_and_stop(&self) {
        let witness = Witness::start(()).name(Global("w")).await.unwrap();
        Witness::start(()).name(Global("w")).await.unwrap_err();
        witness.stop().await.unwrap();
        assert_eq!(witness.stop().await, Err(CallError::NoProcess));
    }

    #[call]
    fn wake(&self, after: Option<Duration>, cx: &mut Context<Self>) {
        after.map_or_else(|| cx.cancel_alarm(), |after| cx.alarm_after(after));
    }

    #[call]
    fn wake_at(&self, time: SystemTime, cx: &mut Context<Self>) -> Option<SystemTime> {
        cx.alarm_at(time);
        cx.alarm()
    }

    #[info]
    async fn ring(&mut self, _alarm: Alarm, cx: &mut Context<Self>) {
        cx.commit(self).await;
        sleep(secs(1)).await;
        self.coins += 100;
    }

    #[call]
    fn delete(&self, cx: &mut Context<Self>) {
        cx.delete_state();
    }
}

#[noex::protocol(name = "listener")]
trait Listener {
    #[cast]
    fn tell(&mut self, what: String);
}

pub(crate) struct Witness(Vec<String>);

#[noex::server(implements(Listener))]
impl Witness {
    fn init(cx: &mut Context<Self>) -> Self {
        cx.trap_exit(true);
        Self(Vec::new())
    }

    #[cast]
    fn tell(&mut self, what: String) {
        self.0.push(what);
    }

    #[info]
    fn info(&mut self, info: Info) {
        let is_exit = matches!(info, Info::Exit(_));
        self.0.push(if is_exit { "exit" } else { "timer" }.into());
    }

    #[call]
    fn seen(&self) -> Vec<String> {
        self.0.clone()
    }
}

pub(crate) async fn host(net: &TestCluster, node: &str) -> Store {
    let store = net.open_store(node).await.unwrap();
    net.run_on(node, Purse::host(())).await.unwrap();
    store
}

/// Runs `test` on the node "a", where the purse 1 is running.
async fn on_one_node(test: impl AsyncFnOnce(&TestCluster, Store, EntityRef<Purse>)) {
    let net = cluster(1).await;
    let store = host(&net, "a").await;
    net.run_on("a", Purse::of(1).coins()).await.unwrap();
    net.run_on("a", test(&net, store, Purse::of(1))).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c65_effects_and_reads_wait_until_the_change_is_stored() {
    on_one_node(async |net, _store, purse| {
        let witness = Witness::start(()).await.unwrap();
        net.cut_store("a");
        assert_eq!(purse.coins().await, Ok(0));
        purse.announce(witness.clone(), false).unwrap();
        assert_eq!(purse.coins().await, Err(CallError::Timeout));
        assert!(witness.seen().await.unwrap().is_empty());
        net.heal();
        assert_eq!(purse.add(1).await, Ok(2));
        assert_eq!(
            witness.seen().await.unwrap(),
            ["cast", "cast_wait", "protocol", "exit", "timer"]
        );
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_held_cast_to_a_node_that_is_down_fails_through_each_kind_of_reference() {
    let net = cluster(2).await;
    host(&net, "a").await;
    let witness = net.run_on("b", Witness::start(())).await.unwrap().pid();
    let reach = async || Purse::of(1).reach(ServerRef::from_pid(witness)).await;
    assert_eq!(net.run_on("a", reach()).await, Ok([false; 2]));
    net.settle().await;
    let seen = net.run_on("b", Witness::at(witness).seen()).await;
    assert_eq!(seen.unwrap().len(), 2);
    net.kill("b");
    net.settle().await;
    assert_eq!(net.run_on("a", reach()).await, Ok([true; 2]));
}

#[tokio::test(start_paused = true)]
async fn a_panic_undoes_its_handler_and_earlier_calls_get_their_answers() {
    on_one_node(async |net, _store, purse| {
        let witness = Witness::start(()).await.unwrap();
        net.cut_store("a");
        let restarted = async {
            purse.announce(witness.clone(), true).unwrap();
            sleep(millis(100)).await;
            net.heal();
            purse.coins().await
        };
        assert_eq!(
            tokio::join!(biased; purse.add(5), restarted),
            (Ok(5), Ok(5))
        );
        assert!(witness.seen().await.unwrap().is_empty());
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_call_overtakes_only_the_casts_of_its_own_handler_and_not_after_a_commit() {
    on_one_node(async |_net, _store, purse| {
        let witness = Witness::start(()).await.unwrap();
        let ask = |commits| purse.ask(witness.clone(), commits);
        let seen = tokio::join!(biased; ask(false), ask(false), ask(true));
        assert_eq!(seen, (Ok(0), Ok(1), Ok(3)));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_held_cast_is_either_refused_or_delivered() {
    on_one_node(async |net, _store, purse| {
        let witness = Witness::start(())
            .mailbox_capacity(NonZeroUsize::MIN)
            .await
            .unwrap();
        assert!(net.node("a").local().suspend(witness.pid()));
        assert_eq!(purse.flood(witness.clone(), 3).await, Ok(0));
        assert_eq!(purse.flood(witness.clone(), 3).await, Ok(3));
        assert!(net.node("a").local().resume(witness.pid()));
        assert_eq!(witness.seen().await.unwrap(), ["0", "1", "2"]);
        assert_eq!(purse.flood(witness, 65_537).await, Ok(1));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_handler_can_start_and_stop_other_servers() {
    on_one_node(async |_net, _store, purse| purse.start_and_stop().await.unwrap()).await;
}

#[tokio::test(start_paused = true)]
async fn a_handler_that_changes_nothing_writes_nothing() {
    on_one_node(async |_net, store, purse| {
        for size in 0..20 {
            purse.note(size).await.unwrap();
        }
        let before = store.states("purse", None).await;
        purse.stop().await.unwrap();
        purse.add(0).await.unwrap();
        assert_eq!(store.states("purse", None).await, before);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn many_servers_share_a_transaction_and_their_states_are_listed_in_pages() {
    on_one_node(async |net, store, _purse| {
        let add = || for_keys(net, "a", 1_100, async |key| Purse::of(key).add(key).await);
        add().await;
        let before = store.stats().commits;
        add().await;
        assert!(store.stats().commits - before < 10);
        let mut states = store.states("purse", None).await.unwrap();
        states.extend(store.states("purse", states.last().cloned()).await.unwrap());
        assert!(
            states
                .iter()
                .map(|it| it.key::<u64>().unwrap())
                .eq(0..1_100)
        );
        assert_eq!(store.read::<Purse>(7).await.unwrap().unwrap().coins, 14);
        assert_eq!(store.kinds().await.unwrap(), ["purse"]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_state_above_the_limit_fails_with_its_key_and_size() {
    on_one_node(async |_net, _store, purse| {
        purse.add(3).await.unwrap();
        let error = purse.note(2_000_000).await.unwrap_err().to_string();
        assert!(
            error.contains("purse 1 was not stored: it has at least 20000"),
            "{error}"
        );
        assert_eq!(purse.coins().await, Ok(3));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_deleted_state_is_gone_with_its_alarm() {
    on_one_node(async |_net, store, purse| {
        purse.add(3).await.unwrap();
        purse.wake(Some(secs(1))).await.unwrap();
        purse.delete().await.unwrap();
        sleep(secs(5)).await;
        assert_eq!(store.states("purse", None).await, Ok(Vec::new()));
        assert_eq!(purse.add(1).await, Ok(1));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn an_idle_entity_stops_after_ten_minutes_and_its_alarm_starts_it_on_time() {
    on_one_node(async |net, store, purse| {
        let coins = async |key: u64| store.read::<Purse>(key).await.unwrap().unwrap().coins;
        let began = Instant::now();
        purse.wake(Some(secs(700))).await.unwrap();
        Purse::of(2).wake(Some(secs(1))).await.unwrap();
        Purse::of(2).wake(None).await.unwrap();
        assert_eq!(store.alarms("purse", None).await.unwrap().len(), 1);
        for (at, servers, sum) in [
            (599_000, 2, 0),
            (601_000, 0, 0),
            (700_990, 1, 0),
            (701_020, 1, 100),
        ] {
            tokio::time::sleep_until(began + millis(at)).await;
            assert_eq!(
                (running(net, "a"), coins(1).await + coins(2).await),
                (servers, sum)
            );
        }
        assert_eq!(store.alarms("purse", None).await, Ok(Vec::new()));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn an_alarm_runs_again_if_its_node_crashes_after_a_commit_in_its_handler() {
    let net = cluster(2).await;
    host(&net, "a").await;
    net.run_on("a", Purse::of(1).wake(Some(secs(0))))
        .await
        .unwrap();
    sleep(millis(500)).await;
    net.kill("a");
    let store = host(&net, "b").await;
    sleep(secs(20)).await;
    assert_eq!(store.read::<Purse>(1).await.unwrap().unwrap().coins, 100);
}

#[tokio::test(start_paused = true)]
async fn an_alarm_rings_at_its_time_after_all_nodes_were_replaced() {
    let net = cluster(2).await;
    host(&net, "a").await;
    let now = net.node("a").local().wall_clock();
    let time = SystemTime::UNIX_EPOCH + secs(now.as_secs() + 60);
    let set = net.run_on("a", Purse::of(1).wake_at(time)).await;
    assert_eq!(set, Ok(Some(time)));
    net.kill("a");
    let store = host(&net, "b").await;
    for (wait, coins) in [(55, 0), (10, 100)] {
        sleep(secs(wait)).await;
        assert_eq!(store.read::<Purse>(1).await.unwrap().unwrap().coins, coins);
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_finds_its_state_by_its_name() {
    on_one_node(async |_net, _store, _purse| {
        for (name, coins) in [("one", 1), ("one", 2), ("other", 1)] {
            let purse = Purse::start(0).name(name).await.unwrap();
            assert_eq!(purse.add(1).await, Ok(coins));
            purse.stop().await.unwrap();
        }
        let error = Purse::start(0).await.unwrap_err();
        assert!(error.to_string().contains("needs a name"), "{error}");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn without_a_store_the_error_says_what_to_set() {
    let _node = Node::start_local().await;
    let child = ChildSpec::new("purse", || Purse::start(0));
    for error in [
        Purse::host(()).await.unwrap_err(),
        Purse::start(0).name("purse").await.unwrap_err(),
        DistributedSupervisor::builder("s")
            .child(child)
            .start()
            .await
            .unwrap_err(),
    ] {
        assert!(error.to_string().contains("NOEX_STORE="), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_state_that_is_too_deep_to_be_loaded_is_not_stored() {
    on_one_node(async |_net, _store, purse| {
        for _ in 1..128 {
            purse.nest().await.unwrap();
        }
        let error = purse.nest().await.unwrap_err().to_string();
        assert!(error.contains("at `nested[0]"), "{error}");
        assert!(error.contains("the limit of 128 levels"), "{error}");
        purse.stop().await.unwrap();
        assert_eq!(purse.coins().await, Ok(0));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn the_destructor_of_a_state_only_tells_what_is_stored() {
    on_one_node(async |net, _store, purse| {
        let heir = Witness::start(()).await.unwrap();
        purse.bequeath(heir.clone()).unwrap();
        purse.stop().await.unwrap();
        let pid = purse.locate().await.unwrap().pid();
        purse.bequeath(heir.clone()).unwrap();
        sleep(millis(500)).await;
        net.node("a")
            .local()
            .exit(heir.pid(), pid, ExitReason::Killed)
            .unwrap();
        sleep(secs(1)).await;
        assert_eq!(heir.seen().await.unwrap(), ["1"]);
    })
    .await;
}
