//! With default settings, a server may take as long as it makes progress, up to one deadline.

use std::time::Duration;

use noex::prelude::*;
use noex_core::stop_budget::StopBudget;
use tokio::time::{Instant, sleep};

use super::member::{Event, FOREVER, Journal, MILLISECOND, Member, MemberClient, Plan, SECOND};

/// Where a server runs.
#[derive(Debug, Clone, Copy)]
enum Place {
    Alone,
    Supervised,
    Temporary,
    Dynamic,
    Application,
    Owned,
    Linked,
}

const SEQUENTIAL: [Place; 5] = [
    Place::Alone,
    Place::Supervised,
    Place::Temporary,
    Place::Application,
    Place::Owned,
];

fn all_places() -> impl Iterator<Item = Place> {
    SEQUENTIAL
        .into_iter()
        .chain([Place::Dynamic, Place::Linked])
}

fn spec(plan: &Plan, journal: &Journal) -> ChildSpec {
    let plan = plan.clone();
    let journal = journal.clone();
    ChildSpec::new(plan.name.clone(), move || plan.start(&journal))
}

/// Starts a node with these servers, the oldest first.
async fn start(place: Place, plans: &[Plan]) -> (Node, Journal) {
    let node = Node::start_local().await;
    let journal = Journal::default();
    let specs = plans.iter().map(|plan| spec(plan, &journal));
    match place {
        Place::Alone => {
            for plan in plans {
                plan.start(&journal).await.unwrap();
            }
        }
        Place::Supervised => drop(Supervisor::builder().children(specs).start().await.unwrap()),
        Place::Temporary => {
            let specs = specs.map(|spec| spec.restart(Restart::Temporary));
            Supervisor::builder().children(specs).start().await.unwrap();
        }
        Place::Dynamic => {
            let supervisor = DynamicSupervisor::builder().start().await.unwrap();
            for spec in specs {
                supervisor.start_child(spec).await.unwrap();
            }
        }
        Place::Application => {
            let root = Supervisor::builder().children(specs);
            let start = noex::supervisor::ApplicationServer::start(root);
            start.await.unwrap();
        }
        Place::Owned => {
            let parent = Plan::new("parent").with(plans.to_vec());
            parent.start(&journal).await.unwrap();
        }
        Place::Linked => {
            let linked = |plan: &Plan| Plan::linked(&plan.name).stops_in(plan.stops_in);
            let parent = Plan::new("parent").with(plans.iter().map(linked));
            parent.start(&journal).await.unwrap();
        }
    }
    (node, journal)
}

fn fill(name: &str, count: usize, time: Duration) {
    for _ in 0..count {
        Member::at(name).work(time).unwrap();
    }
}

/// Returns the whole seconds that the stop takes.
async fn stop(node: &Node, budget: StopBudget) -> u64 {
    let began = Instant::now();
    node.local().plan_stop(budget);
    node.stop().await;
    began.elapsed().as_secs()
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_server_handles_8_s_of_queued_work_and_runs_terminate() {
    for place in all_places() {
        let (node, journal) = start(place, &[Plan::new("worker")]).await;
        fill("worker", 80, MILLISECOND * 100);

        assert_eq!(stop(&node, StopBudget::DIRECT).await, 8, "{place:?}");
        assert_eq!(journal.count("worker", Event::Worked), 80, "{place:?}");
        assert_eq!(journal.count("worker", Event::Terminated), 1, "{place:?}");
        assert_eq!(node.local().overdue_kills(), 0, "{place:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_lifted_deadline_leaves_time_for_minutes_of_work() {
    for place in all_places() {
        let (node, journal) = start(place, &[Plan::new("older"), Plan::new("worker")]).await;
        fill("worker", 45, SECOND * 4);

        stop(&node, StopBudget::DIRECT.lifted()).await;
        assert_eq!(journal.count("worker", Event::Worked), 45, "{place:?}");
        assert_eq!(journal.count("older", Event::Terminated), 1, "{place:?}");
        assert_eq!(node.local().overdue_kills(), 0, "{place:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_lifted_deadline_keeps_the_order_of_servers_of_one_type() {
    let (node, journal) = start(Place::Alone, &[Plan::new("older"), Plan::new("worker")]).await;
    fill("worker", 30, SECOND);

    stop(&node, StopBudget::DIRECT.lifted()).await;
    assert_eq!(journal.names(Event::Terminated), ["worker", "older"]);
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_signal_gives_a_lifted_stop_a_deadline() {
    let (node, _journal) = start(Place::Supervised, &[Plan::new("worker")]).await;
    fill("worker", 200, SECOND);
    let signal = async {
        sleep(SECOND * 60).await;
        node.local().fix_stop_deadline();
    };

    let (taken, ()) = tokio::join!(stop(&node, StopBudget::DIRECT.lifted()), signal);
    assert!((76..84).contains(&taken), "{taken}");
    assert_eq!(node.local().overdue_kills(), 1);
}

#[tokio::test(start_paused = true)]
async fn contract_c101_the_extra_time_is_for_a_long_handler_too() {
    for place in all_places() {
        let (node, journal) = start(place, &[Plan::new("worker")]).await;
        fill("worker", 1, SECOND * 100);

        let budget = StopBudget::DIRECT.with_extra_time(SECOND * 120);
        assert_eq!(stop(&node, budget).await, 100, "{place:?}");
        assert_eq!(journal.count("worker", Event::Terminated), 1, "{place:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_servers_that_hang_share_their_time() {
    let names = ["older", "1", "2", "3", "4", "5", "6"];
    for budget in [StopBudget::DIRECT, StopBudget::DIRECT.lifted()] {
        for place in all_places() {
            let (node, journal) = start(place, &names.map(Plan::new)).await;
            for name in &names[1..] {
                fill(name, 1, FOREVER);
            }

            let taken = stop(&node, budget).await;
            assert!((5..=6).contains(&taken), "{place:?}: {taken}");
            assert_eq!(journal.count("older", Event::Terminated), 1, "{place:?}");
            assert_eq!(node.local().overdue_kills(), 6, "{place:?}");
        }
    }
}

/// A server of another type than `Member`, with a `terminate` of 1.5 s.
struct Writer(Journal);

#[noex::server]
impl Writer {
    const fn init(journal: Journal) -> Self {
        Self(journal)
    }

    #[terminate]
    async fn flush(&self) {
        sleep(MILLISECOND * 1_500).await;
        self.0.write("writer", Event::Terminated);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_servers_that_hang_in_terminate_leave_time_for_older_siblings() {
    for budget in [StopBudget::DIRECT, StopBudget::DIRECT.lifted()] {
        let node = Node::start_local().await;
        let journal = Journal::default();
        let own = journal.clone();
        let mut specs = vec![
            ChildSpec::new("writer", move || Writer::start(own.clone())),
            spec(&Plan::new("older"), &journal),
        ];
        for name in ["1", "2", "3", "4", "5", "6"] {
            specs.push(spec(&Plan::new(name).stops_in(FOREVER), &journal));
        }
        Supervisor::builder().children(specs).start().await.unwrap();

        assert_eq!(stop(&node, budget).await, 11);
        assert_eq!(journal.names(Event::Terminated), ["older", "writer"]);
        assert_eq!(node.local().overdue_kills(), 6);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_slow_terminate_finishes_after_other_slow_ones_or_a_hung_one() {
    let slow = |name| Plan::new(name).stops_in(SECOND * 4);
    for place in SEQUENTIAL {
        for (newest, finished) in [(SECOND * 4, 3), (FOREVER, 2)] {
            let plans = [slow("1"), slow("2"), Plan::new("3").stops_in(newest)];
            let (node, journal) = start(place, &plans).await;
            stop(&node, StopBudget::DIRECT.lifted()).await;
            let names = journal.names(Event::Terminated);
            let count = names.iter().filter(|name| *name != "parent").count();
            assert_eq!(count, finished, "{place:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_the_children_of_a_supervisor_share_their_time_without_a_shutdown() {
    let _node = Node::start_local().await;
    let journal = Journal::default();
    let names = ["1", "2", "3", "4"];
    let specs = names.map(|name| spec(&Plan::new(name), &journal));
    let supervisor = Supervisor::builder().children(specs).start().await.unwrap();
    for name in names {
        fill(name, 1, FOREVER);
    }

    let began = Instant::now();
    supervisor.stop().timeout(FOREVER).await.unwrap();
    assert_eq!(began.elapsed().as_secs(), 6);
}

#[tokio::test(start_paused = true)]
async fn contract_c101_endless_backlogs_leave_time_for_older_servers() {
    let names = ["1", "2", "3", "4"];
    for place in SEQUENTIAL {
        let mut plans = vec![Plan::new("older").stops_in(SECOND)];
        plans.extend(names.map(Plan::new));
        let (node, journal) = start(place, &plans).await;
        for name in names {
            fill(name, 400, MILLISECOND * 100);
        }

        let taken = stop(&node, StopBudget::DIRECT).await;
        assert!((11..20).contains(&taken), "{place:?}: {taken}");
        for name in ["older", "1", "2", "3", "4"] {
            let count = journal.count(name, Event::Terminated);
            assert_eq!(count, 1, "{place:?}: {name}");
        }
        assert_eq!(node.local().overdue_kills(), 4, "{place:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_an_explicit_shutdown_is_a_hard_limit() {
    let lifted = StopBudget::DIRECT.lifted().with_extra_time(SECOND * 60);
    for (shutdown, handled) in [
        (Shutdown::Kill, 0),
        (Shutdown::After(MILLISECOND * 2_500), 2),
        (Shutdown::After(MILLISECOND * 100_500), 100),
    ] {
        let node = Node::start_local().await;
        let journal = Journal::default();
        let child = spec(&Plan::new("worker"), &journal).shutdown(shutdown);
        Supervisor::builder().child(child).start().await.unwrap();
        fill("worker", 200, SECOND);

        stop(&node, lifted).await;
        assert_eq!(journal.count("worker", Event::Worked), handled);
        assert_eq!(node.local().overdue_kills(), u64::from(handled > 0));
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_child_without_a_limit_that_hangs_leaves_time_for_older_servers() {
    for budget in [StopBudget::DIRECT, StopBudget::DIRECT.lifted()] {
        let older = Plan::new("older").stops_in(SECOND * 4);
        let (node, journal) = start(Place::Alone, &[older]).await;
        let child = spec(&Plan::new("worker"), &journal).shutdown(Shutdown::Unlimited);
        Supervisor::builder().child(child).start().await.unwrap();
        fill("worker", 1, FOREVER);

        assert!(stop(&node, budget).await < 25);
        assert_eq!(journal.count("older", Event::Terminated), 1);
        assert_eq!(node.local().overdue_kills(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_children_that_call_each_other_in_terminate_do_not_delay_the_stop() {
    let plans = [Plan::new("a").needs("b"), Plan::new("b").needs("a")];
    for place in [Place::Supervised, Place::Dynamic] {
        let (node, _journal) = start(place, &plans).await;
        assert_eq!(stop(&node, StopBudget::DIRECT.lifted()).await, 0);
    }
}

/// Has no `terminate`.
struct Restless;

#[noex::server]
impl Restless {
    const fn init() -> Self {
        Self
    }

    #[cast]
    async fn tick(&self, time: Duration) {
        let _refused_by_a_stop = Self::at("restless").tick(time);
        sleep(time).await;
    }

    #[cast]
    async fn fail(&self) -> Flow {
        let _refused_by_a_stop = Self::at("restless").fail();
        sleep(MILLISECOND * 10).await;
        Flow::Stop(ExitReason::error("no disk"))
    }

    #[cast]
    async fn hang(&self) {
        sleep(FOREVER).await;
    }
}

async fn start_restless() -> Node {
    let node = Node::start_local().await;
    let child = ChildSpec::new("restless", || Restless::start(()).name("restless"));
    Supervisor::builder().child(child).start().await.unwrap();
    node
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_server_that_casts_to_itself_does_not_prolong_the_stop() {
    for fails in [false, true] {
        let node = start_restless().await;
        if fails {
            Restless::at("restless").fail().unwrap();
        } else {
            Restless::at("restless").tick(MILLISECOND * 100).unwrap();
        }
        sleep(MILLISECOND * 5).await;

        assert_eq!(stop(&node, StopBudget::DIRECT.lifted()).await, 0);
        assert_eq!(node.local().overdue_kills(), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_only_a_kill_that_loses_work_counts_for_the_exit_code() {
    for queued in [0, 1] {
        let node = start_restless().await;
        for _ in 0..=queued {
            Restless::at("restless").hang().unwrap();
        }

        assert_eq!(stop(&node, StopBudget::DIRECT).await, 5);
        assert_eq!(node.local().overdue_kills(), queued);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_failure_during_the_stop_costs_only_its_own_message() {
    let (node, journal) = start(Place::Supervised, &[Plan::new("worker")]).await;
    for _ in 0..4 {
        fill("worker", 20, MILLISECOND * 100);
        Member::at("worker").fail().unwrap();
    }
    fill("worker", 1, MILLISECOND * 100);

    stop(&node, StopBudget::DIRECT).await;
    assert_eq!(journal.count("worker", Event::Worked), 81);
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_supervised_task_is_cancelled_at_once() {
    let node = Node::start_local().await;
    let tasks = TaskSupervisor::new("tasks");
    tasks.start().await.unwrap();
    let _task = tasks.spawn(sleep(FOREVER)).await.unwrap();

    assert_eq!(stop(&node, StopBudget::DIRECT.lifted()).await, 0);
    assert_eq!(node.local().overdue_kills(), 0);
}
