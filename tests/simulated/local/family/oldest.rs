//! The oldest child gets its `terminate`, although its parent is slow or runs out of time.

use std::time::Duration;

use noex::prelude::*;
use noex_core::EventKind;
use test_servers::log::Log;
use tokio::time::{Instant, sleep};

use super::member::{
    Event, FOREVER, Journal, MILLISECOND, Member, MemberClient, Plan, SECOND, kill,
};

fn shop() -> Plan {
    Plan::new("shop").with([Plan::new("database").stops_in(MILLISECOND * 900)])
}

/// Gives the shop a pool whose worker is in a request that takes `time`.
async fn add_busy_pool(node: &Node, journal: &Journal, time: Duration) {
    let journal = journal.clone();
    let worker = move || Plan::linked("worker").start(&journal);
    let pool = Supervisor::builder().child(ChildSpec::new("worker", worker));
    let shop = node.local().whereis("shop").unwrap();
    pool.start().owned_by(shop).await.unwrap();
    Member::at("worker").work(time).unwrap();
}

fn supervised(plan: Plan, journal: &Journal) -> ChildSpec {
    let journal = journal.clone();
    ChildSpec::new("shop", move || plan.start(&journal))
}

#[tokio::test(start_paused = true)]
async fn contract_c98_older_children_get_a_second_after_the_limit_of_the_node() {
    for is_supervised in [false, true] {
        let node = Node::start_local().await;
        let journal = Journal::default();
        if is_supervised {
            let child = supervised(shop(), &journal).shutdown(Shutdown::After(SECOND * 60));
            Supervisor::builder().child(child).start().await.unwrap();
        } else {
            shop().start(&journal).await.unwrap();
        }
        let slow = Plan::new("slow").stops_in(FOREVER).start(&journal);
        let slow = slow.owned_by(node.local().whereis("shop").unwrap());
        slow.stop_timeout(FOREVER).await.unwrap();

        let began = Instant::now();
        node.stop().await;
        assert_eq!(journal.count("database", Event::Terminated), 1);
        assert!(began.elapsed() <= SECOND * 15, "{:?}", began.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c98_a_pool_with_a_long_request_does_not_cost_the_oldest_child_its_terminate() {
    for is_supervised in [false, true] {
        let node = Node::start_local().await;
        let journal = Journal::default();
        if is_supervised {
            let child = supervised(shop(), &journal);
            Supervisor::builder().child(child).start().await.unwrap();
        } else {
            shop().start(&journal).await.unwrap();
        }
        add_busy_pool(&node, &journal, FOREVER).await;

        node.stop().await;
        assert_eq!(journal.count("database", Event::Terminated), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_child_that_is_asked_just_before_the_limit_is_not_killed_for_it() {
    let node = Node::start_local().await;
    let journal = Journal::default();
    shop().start(&journal).await.unwrap();
    add_busy_pool(&node, &journal, MILLISECOND * 4_950).await;

    node.stop().await;
    assert_eq!(journal.count("database", Event::Terminated), 1);
}

#[tokio::test(start_paused = true)]
async fn the_second_is_not_taken_from_the_older_siblings_of_a_supervised_parent() {
    let node = Node::start_local().await;
    let journal = Journal::default();
    let older = Plan::linked("older").stops_in(MILLISECOND * 800);
    let older = {
        let journal = journal.clone();
        ChildSpec::new("older", move || older.start(&journal))
    };
    let children = [Plan::new("hangs").stops_in(FOREVER), Plan::new("quick")];
    let shop = Plan::linked("shop").stops_in(FOREVER).with(children);
    let shop = supervised(shop, &journal).shutdown(Shutdown::After(SECOND * 4));
    Supervisor::builder()
        .children([older, shop])
        .start()
        .await
        .unwrap();

    node.stop().await;
    assert_eq!(journal.names(Event::Terminated), ["quick", "older"]);
}

#[tokio::test(start_paused = true)]
async fn an_older_root_outlasts_the_second() {
    let node = Node::start_local().await;
    let journal = Journal::default();
    Plan::new("older").start(&journal).await.unwrap();
    shop().start(&journal).await.unwrap();
    add_busy_pool(&node, &journal, FOREVER).await;

    node.stop().await;
    let order = ["shop", "database", "older"];
    assert_eq!(journal.names(Event::Terminated), order);
}

#[tokio::test(start_paused = true)]
async fn a_child_keeps_all_of_the_time_of_its_parent() {
    let node = Node::start_local().await;
    let journal = Journal::default();
    shop().start(&journal).await.unwrap();
    add_busy_pool(&node, &journal, MILLISECOND * 4_000).await;

    node.stop().await;
    let order = ["shop", "worker", "database"];
    assert_eq!(journal.names(Event::Terminated), order);
    assert_eq!(node.local().overdue_kills(), 0);
}

#[tokio::test(start_paused = true)]
async fn the_children_of_a_parent_that_hangs_get_one_second_together() {
    let node = Node::start_local().await;
    let journal = Journal::default();
    let children = [Plan::new("hangs").stops_in(FOREVER), Plan::new("quick")];
    let shop = Plan::linked("shop").stops_in(FOREVER).with(children);
    let supervisor = Supervisor::builder().child(supervised(shop, &journal));
    let supervisor = supervisor.start().await.unwrap();

    let began = Instant::now();
    supervisor.stop().timeout(FOREVER).await.unwrap();
    assert_eq!(began.elapsed().as_secs(), 6);
    assert_eq!(journal.names(Event::Terminated), ["quick"]);
    assert_eq!(node.local().whereis("hangs"), None);
}

#[tokio::test(start_paused = true)]
async fn a_later_kill_by_noex_takes_the_second_away() {
    let node = Node::start_local().await;
    let children = [Plan::new("hangs").stops_in(FOREVER)];
    let shop = Plan::linked("shop").stops_in(FOREVER).with(children);
    let shop = supervised(shop, &Journal::default()).shutdown(Shutdown::After(SECOND * 5));
    let supervisor = Supervisor::builder().child(shop);
    let supervisor = supervisor.start().await.unwrap();
    let shop = node.local().whereis("shop").unwrap();
    let stopped = supervisor.stop().timeout(MILLISECOND * 5_100).await;
    assert_eq!(stopped, Err(CallError::Timeout));

    let began = Instant::now();
    node.local().end_process(shop, ExitReason::Killed);
    node.local().ended(shop).await;
    assert_eq!(began.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn the_second_ends_with_the_time_of_the_node() {
    let node = Node::start_local().await;
    let journal = Journal::default();
    let children = [Plan::new("hangs").stops_in(FOREVER)];
    let shop = Plan::new("shop").stops_in(FOREVER).with(children);
    shop.start(&journal).await.unwrap();

    let began = Instant::now();
    let total = MILLISECOND * 5_300;
    let local = node.local();
    local.stop_processes(SECOND * 5, total).await;
    assert!(began.elapsed() <= total + MILLISECOND * 10);
    assert_eq!(journal.count("hangs", Event::Terminating), 1);
    assert_eq!(local.whereis("hangs"), None);
}

#[tokio::test(start_paused = true)]
async fn contract_c98_the_log_names_the_children_that_are_killed_and_the_limit_to_raise() {
    for (is_supervised, limit) in [(false, "NOEX_STOP_TIMEOUT"), (true, "`shutdown`")] {
        let (log, _guard) = Log::start();
        let node = Node::start_local().await;
        let journal = Journal::default();
        let mut supervisor = None;
        if is_supervised {
            let shop = supervised(shop(), &journal).shutdown(Shutdown::After(SECOND * 5));
            let builder = Supervisor::builder().child(shop);
            supervisor = Some(builder.start().await.unwrap());
        } else {
            shop().start(&journal).await.unwrap();
        }
        let shop = node.local().whereis("shop").unwrap();
        for _ in 0..100 {
            let plan = Plan::new("worker").stops_in(MILLISECOND * 200);
            let worker = Member::start((plan, journal.clone()));
            worker.owned_by(shop).await.unwrap();
        }

        if let Some(supervisor) = supervisor {
            supervisor.stop().timeout(FOREVER).await.unwrap();
        }
        node.stop().await;

        let lines = log.lines("event=terminate_skipped");
        assert!(lines.len() <= 3, "{lines:#?}");
        assert!(lines.iter().all(|line| line.contains(limit)), "{lines:#?}");
        assert_eq!(log.counts("name=database "), [1]);
        let killed: u64 = log.counts("event=terminate_skipped").iter().sum();
        assert_eq!(
            killed as usize + journal.count("worker", Event::Terminated),
            101
        );
    }
}

#[tokio::test(start_paused = true)]
async fn the_children_of_a_parent_that_is_killed_on_purpose_are_logged_without_a_limit() {
    let (log, _guard) = Log::start();
    let node = Node::start_local().await;
    let shop = shop().start(&Journal::default()).await.unwrap();
    kill(&node, "shop");
    shop.ended().await;

    let [line] = &log.lines("WARN")[..] else {
        panic!("{:?}", log.lines(""));
    };
    assert!(line.contains("name=database "), "{line}");
    assert!(!line.contains("raise"), "{line}");
}

/// Calls its parent, and ends if that fails, unless it `goes_on`.
struct Asker {
    parent: ServerRef<Flusher>,
    goes_on: bool,
}

#[noex::server]
impl Asker {
    fn init(parent: ServerRef<Flusher>, goes_on: bool) -> Self {
        Self { parent, goes_on }
    }

    #[cast]
    async fn ask(&self) -> Result<(), CallError> {
        sleep(MILLISECOND).await;
        let answer = self.parent.answer().await;
        if self.goes_on { Ok(()) } else { answer }
    }

    #[call]
    fn flush(&self) {}
}

/// Calls each of its askers in `terminate`.
struct Flusher {
    askers: Vec<ServerRef<Asker>>,
    journal: Journal,
}

#[noex::server]
impl Flusher {
    async fn init(
        count: usize,
        goes_on: bool,
        journal: Journal,
        cx: &mut Context<Self>,
    ) -> Result<Self, StartError> {
        let database = Plan::new("database").start(&journal);
        database.owned_by(cx.pid()).await?;
        let mut askers = Vec::new();
        for _ in 0..count {
            let asker = Asker::start((cx.this(), goes_on));
            askers.push(asker.owned_by(cx.pid()).await?);
        }
        Ok(Self { askers, journal })
    }

    #[call]
    fn answer(&self) {}

    #[terminate]
    async fn finish(&self) {
        for asker in &self.askers {
            asker.ask().unwrap();
        }
        for asker in &self.askers {
            if asker.flush().await.is_ok() {
                self.journal.write("asker", Event::Worked);
            }
        }
        sleep(MILLISECOND * 100).await;
        self.journal.write("parent", Event::Terminated);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c98_the_call_of_a_child_fails_if_the_terminate_of_its_parent_waits_for_it() {
    for count in [1, 100] {
        for goes_on in [false, true] {
            let (log, _guard) = Log::start();
            let node = Node::start_local().await;
            let journal = Journal::default();
            let parent = Flusher::start((count, goes_on, journal.clone()));
            let parent = parent.await.unwrap();

            parent.stop().timeout(SECOND * 2).await.unwrap();
            node.stop().await;
            assert_eq!(journal.names(Event::Terminated), ["parent", "database"]);
            let flushed = journal.count("asker", Event::Worked);
            let failed: u64 = log.counts("event=exit_unhandled").iter().sum();
            assert_eq!(flushed, if goes_on { count } else { 0 });
            assert_eq!(failed as usize, count - flushed);
            assert_eq!(node.local().event_count(EventKind::Deadlock), 0);
        }
    }
}
