//! An abnormal exit that no supervisor, host or `Exit` handler takes is logged.

use noex::prelude::*;
use test_servers::log::{Log, field};
use tokio::time::sleep;

use super::member::{FOREVER, Journal, MILLISECOND, Member, MemberClient, Plan, SECOND, Tie, kill};

fn only_warning(log: &Log) -> String {
    let lines = log.lines("WARN");
    assert_eq!(lines.len(), 1, "{lines:#?}");
    lines[0].clone()
}

#[track_caller]
fn assert_has(line: &str, parts: &[&str]) {
    for part in parts {
        assert!(line.contains(part), "no `{part}` in: {line}");
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c98_a_tree_that_a_failure_ends_logs_the_failure_and_its_topmost_server_once() {
    type Fault = fn(&Node);
    let faults: [(Fault, &str); 3] = [
        (|_| Member::at("leaf").refuse().unwrap(), "no port"),
        (|_| Member::at("leaf").fail().unwrap(), "no disk"),
        (|node| kill(node, "leaf"), "reason=killed"),
    ];
    for tie in [Tie::Owned, Tie::Linked] {
        for (fault, reason) in faults {
            let (log, _guard) = Log::start();
            let node = Node::start_local().await;
            let child = |name| Plan {
                tie,
                ..Plan::new(name)
            };
            let branch = child("branch").with([Plan::linked("sibling"), child("leaf")]);
            let root = Plan::new("root").with([child("old"), branch]);
            let root = root.start(&Journal::default()).await.unwrap();

            fault(&node);
            root.ended().await;
            node.stop().await;
            let names = [" name=root ", "from_name=leaf "];
            assert_has(&only_warning(&log), &names);
            assert_has(&only_warning(&log), &[reason, "event=exit_unhandled"]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_failure_that_a_supervisor_takes_gets_no_line_of_its_own() {
    let (log, _guard) = Log::start();
    let _node = Node::start_local().await;
    let plan = Plan::new("parent").with([Plan::linked("sibling"), Plan::new("child")]);
    let child = ChildSpec::new("parent", move || plan.start(&Journal::default()));
    Supervisor::builder().child(child).start().await.unwrap();

    Member::at("child").refuse().unwrap();
    sleep(SECOND).await;
    assert_ne!(log.lines("no port"), [""; 0]);
    assert_eq!(log.lines("event=exit_unhandled"), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn the_failure_of_a_server_without_a_parent_is_logged_once() {
    let (log, _guard) = Log::start();
    let node = Node::start_local().await;
    let journal = Journal::default();
    let server = Plan::new("one").start(&journal).await.unwrap();
    server.refuse().unwrap();
    let server = Plan::new("two").start(&journal).await.unwrap();
    server.fail().unwrap();
    node.stop().await;

    assert_eq!(log.counts("no port"), [1]);
    assert_eq!(log.counts("no disk"), [1]);
}

#[tokio::test(start_paused = true)]
async fn a_server_that_a_link_to_its_peer_ends_is_logged() {
    let (log, _guard) = Log::start();
    let node = Node::start_local().await;
    let journal = Journal::default();
    let peer = Plan::new("peer").start(&journal).await.unwrap();
    let server = Plan::new("server").start(&journal).await.unwrap();
    node.local().link(server.pid(), peer.pid());

    kill(&node, "peer");
    server.ended().await;
    let from = format!("from={}", peer.pid());
    assert_has(&only_warning(&log), &[" name=server ", &from]);
}

struct Room;

#[noex::server(entity)]
impl Room {
    async fn init(_number: u32, cx: &mut Context<Self>) -> Result<Self, StartError> {
        let child = Plan::new("child").start(&Journal::default());
        child.owned_by(cx.pid()).await?;
        Ok(Self)
    }

    #[call]
    fn enter(&self) {}
}

#[tokio::test(start_paused = true)]
async fn an_entity_that_its_child_ends_is_logged_with_its_key() {
    let (log, _guard) = Log::start();
    let _node = Node::start_local().await;
    Room::host(()).await.unwrap();
    Room::of(17_u32).enter().await.unwrap();

    Member::at("child").refuse().unwrap();
    sleep(SECOND).await;
    assert_has(&only_warning(&log), &["Room", "key=17 ", "no port"]);
}

#[tokio::test(start_paused = true)]
async fn contract_c98_a_child_that_fails_while_its_parent_stops_is_logged() {
    for plan in [Plan::new("child"), Plan::linked("child")] {
        for panics in [false, true] {
            let (log, _guard) = Log::start();
            let node = Node::start_local().await;
            let mut child = plan.clone();
            if panics {
                child = child.needs("nobody");
            }
            let parent = Plan::new("parent").with([child]);
            let parent = parent.start(&Journal::default()).await.unwrap();
            Member::at("child").work(SECOND).unwrap();
            if !panics {
                Member::at("child").refuse().unwrap();
            }

            parent.stop().await.unwrap();
            node.stop().await;
            let reason = if panics { "panicked" } else { "no port" };
            assert_has(&only_warning(&log), &["name=child ", reason]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_worker_that_fails_while_its_supervisor_stops_is_logged() {
    let (log, _guard) = Log::start();
    let _node = Node::start_local().await;
    let plan = Plan::linked("worker").needs("nobody");
    let worker = ChildSpec::new("worker", move || plan.start(&Journal::default()));
    let supervisor = Supervisor::builder().child(worker).start().await.unwrap();

    supervisor.stop().await.unwrap();
    assert_has(&only_warning(&log), &["panicked", "event=exit_unhandled"]);
}

#[tokio::test(start_paused = true)]
async fn a_tree_across_nodes_logs_one_line_on_the_node_of_its_top() {
    let (log, _guard) = Log::start();
    let net = noex::testing::cluster(2).await;
    let journal = Journal::default();
    let start = Plan::new("parent").start(&journal);
    let parent = net.run_on("a", start).await.unwrap().pid();
    let start = Plan::new("child").start(&journal).link_with(parent);
    let child = net.run_on("b", start).await.unwrap();
    sleep(SECOND).await;

    net.run_on("b", async move { child.refuse().unwrap() })
        .await;
    sleep(SECOND).await;
    assert_has(&only_warning(&log), &[" name=parent ", "no port"]);
}

#[tokio::test(start_paused = true)]
async fn an_exit_that_waits_behind_a_request_to_stop_is_logged() {
    let (log, _guard) = Log::start();
    let _node = Node::start_local().await;
    let parent = Plan::linked("parent").with([Plan::new("child")]);
    let parent = parent.start(&Journal::default()).await.unwrap();
    parent.work(SECOND).unwrap();
    Member::at("child").refuse().unwrap();

    parent.stop().await.unwrap();
    assert_has(&only_warning(&log), &["name=parent ", "no port"]);
}

#[tokio::test(start_paused = true)]
async fn a_failure_is_logged_although_a_signal_interrupts_terminate() {
    let (log, _guard) = Log::start();
    let node = Node::start_local().await;
    let plan = Plan::new("server").stops_in(FOREVER);
    let server = plan.start(&Journal::default()).await.unwrap();
    server.fail().unwrap();
    sleep(SECOND).await;

    let local = node.local();
    let signal = local.exit(local.pid(), server.pid(), ExitReason::Shutdown);
    signal.unwrap();
    assert_eq!(server.ended().await, ExitReason::Shutdown);
    assert_has(&only_warning(&log), &["no disk"]);
}

#[tokio::test(start_paused = true)]
async fn the_failures_of_many_children_share_their_lines() {
    let (log, _guard) = Log::start();
    let node = Node::start_local().await;
    let journal = Journal::default();
    let parent = Plan::new("parent").start(&journal).await.unwrap();
    for _ in 0..100 {
        let child = Member::start((Plan::new("child"), journal.clone()));
        let child = child.owned_by(parent.pid()).await.unwrap();
        child.work(SECOND).unwrap();
        child.refuse().unwrap();
    }

    parent.stop().await.unwrap();
    node.stop().await;
    assert_eq!(log.counts("event=exit_unhandled"), [1, 99]);
}

#[test]
fn a_runtime_that_shuts_down_logs_no_failures() {
    let (log, _guard) = Log::start();
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.enable_all().build().unwrap();
    let _node = runtime.block_on(async {
        let node = Node::start_local().await;
        let leaves = |name: &str| Vec::from_iter((0..9).map(|n| Plan::new(&format!("{name}{n}"))));
        let branches = [
            Plan::linked("a").with(leaves("a")),
            Plan::new("b").with(leaves("b")),
        ];
        let root = Plan::new("root").with(branches);
        root.start(&Journal::default()).await.unwrap();
        node
    });
    drop(runtime);
    assert_eq!(log.lines("WARN"), [""; 0]);
}

/// Reports each item to its parent.
struct Reporter(ServerRef<Member>);

#[noex::server]
impl Reporter {
    fn init(parent: ServerRef<Member>) -> Self {
        Self(parent)
    }

    #[cast]
    async fn item(&self) -> Result<(), ExitReason> {
        sleep(MILLISECOND * 20).await;
        self.0.work(MILLISECOND).map_err(ExitReason::error)
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c98_the_warning_about_dropped_casts_names_the_error_that_ended_the_server() {
    let (log, _guard) = Log::start();
    let _node = Node::start_local().await;
    let parent = Plan::new("parent").start(&Journal::default());
    let parent = parent.await.unwrap();
    let child = Reporter::start(parent.clone()).owned_by(parent.pid());
    let child = child.await.unwrap();
    for _ in 0..100 {
        child.item().unwrap();
    }

    parent.stop().await.unwrap();
    let [line] = &log.lines("event=casts_unhandled")[..] else {
        panic!("{:?}", log.lines(""));
    };
    assert_eq!(field(line, "dropped"), Some(99));
    assert_has(line, &["no such process"]);
}
