//! The tasks that a server starts: when they begin, and when they end.

use std::cell::Cell;
use std::future::pending;

use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use test_servers::lists::secs;
use tokio::time::{sleep, timeout};

thread_local! {
    /// How many tasks have begun. All nodes of a test run on one thread.
    static BEGUN: Cell<u32> = const { Cell::new(0) };
}

/// Waits like the reader of a stream that stays quiet.
async fn listen() {
    BEGUN.set(BEGUN.get() + 1);
    pending::<()>().await;
}

#[derive(Default, Serialize, Deserialize)]
struct Radio {
    changes: u32,
    failures: u32,
}

#[noex::server(entity, durable, protocol = "radio")]
impl Radio {
    fn init(_key: u64) -> Self {
        Self::default()
    }

    #[cast]
    fn tune(&mut self, panics: bool, cx: &mut Context<Self>) {
        self.changes += 1;
        cx.spawn(listen());
        assert!(!panics, "this server was asked to crash");
    }

    #[call]
    fn play(&self, cx: &mut Context<Self>) -> Pid {
        cx.spawn(listen())
    }

    #[call]
    fn play_linked(&self) -> Pid {
        Task::spawn(listen()).pid()
    }

    #[call]
    async fn compute(&mut self) -> Option<u32> {
        self.changes += 1;
        Task::spawn(async { 7 }).await.ok()
    }

    #[call]
    fn fail_twice(&self, cx: &mut Context<Self>) {
        cx.monitor(cx.spawn(async { assert_eq!(BEGUN.get(), 1, "on purpose") }));
        let cancelled = cx.spawn(pending::<()>());
        cx.monitor(cancelled);
        cx.exit(cancelled, ExitReason::Shutdown);
    }

    #[info]
    fn down(&mut self, down: Down) {
        self.failures += u32::from(down.reason != ExitReason::Normal);
    }

    #[call]
    fn failures(&self, cx: &mut Context<Self>) -> (Pid, u32) {
        (cx.pid(), self.failures)
    }
}

struct Plain;

#[noex::server]
impl Plain {
    const fn init() -> Self {
        Self
    }

    #[call]
    fn play(&self, cx: &mut Context<Self>) -> Pid {
        cx.spawn(async {});
        cx.spawn(listen())
    }

    #[call]
    fn import(&self, cx: &mut Context<Self>) -> Pid {
        cx.spawn(async {
            sleep(secs(1)).await;
            Err::<(), _>("no disk")
        })
    }
}

async fn host(net: &TestCluster, node: &str) {
    net.open_store(node).await.unwrap();
    net.run_on(node, Radio::host(())).await.unwrap();
}

/// Runs `test` on the node "a", where the radio is running.
async fn on_one_node(test: impl AsyncFnOnce(&TestCluster, EntityRef<Radio>)) {
    let net = cluster(1).await;
    host(&net, "a").await;
    net.run_on("a", Radio::of(1).failures()).await.unwrap();
    net.run_on("a", test(&net, Radio::of(1))).await;
}

#[tokio::test(start_paused = true)]
async fn a_task_begins_after_the_commit_of_its_handler() {
    on_one_node(async |net, radio| {
        net.cut_store("a");
        radio.tune(false).unwrap();
        sleep(secs(1)).await;
        assert_eq!(BEGUN.get(), 0);
        net.heal();
        radio.failures().await.unwrap();
        net.settle().await;
        assert_eq!(BEGUN.get(), 1);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn the_task_of_a_handler_that_panics_never_begins() {
    on_one_node(async |net, radio| {
        let processes = net.node("a").local().process_count();
        radio.tune(true).unwrap();
        radio.failures().await.unwrap();
        net.settle().await;
        assert_eq!(BEGUN.get(), 0);
        assert_eq!(net.node("a").local().process_count(), processes);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn all_tasks_end_with_a_server_that_stops_or_is_killed() {
    let node = Node::start_local().await;
    let node = node.local();
    for is_killed in [false, true] {
        let server = Plain::start(()).await.unwrap();
        let mut ends = Vec::new();
        for _ in 0..20 {
            ends.push(node.ended(server.play().await.unwrap()));
        }
        if is_killed {
            let kill = node.exit(node.pid(), server.pid(), ExitReason::Killed);
            kill.unwrap();
        } else {
            server.stop().await.unwrap();
        }
        for end in ends {
            assert_eq!(timeout(secs(1), end).await, Ok(ExitReason::Shutdown));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_task_ends_when_its_entity_moves_to_a_new_node() {
    let net = cluster(2).await;
    host(&net, "a").await;
    let mut tasks = Vec::new();
    for key in 0..8 {
        tasks.push(net.run_on("a", Radio::of(key).play()).await.unwrap());
    }
    host(&net, "b").await;
    sleep(secs(60)).await;
    let mut moved = 0;
    for (key, task) in (0..).zip(tasks) {
        let (pid, _) = net.run_on("a", Radio::of(key).failures()).await.unwrap();
        let has_stayed = pid.creation() == task.creation();
        assert_eq!(net.node("a").local().is_alive(task), has_stayed);
        moved += u32::from(!has_stayed);
    }
    assert!(moved > 0);
}

#[tokio::test(start_paused = true)]
async fn a_task_that_panics_or_is_cancelled_does_not_end_its_server() {
    on_one_node(async |net, radio| {
        let (pid, _) = radio.failures().await.unwrap();
        radio.fail_twice().await.unwrap();
        net.settle().await;
        assert_eq!(radio.failures().await, Ok((pid, 2)));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_linked_task_begins_before_the_commit_and_outlives_a_normal_stop() {
    on_one_node(async |net, radio| {
        assert_eq!(radio.compute().await, Ok(Some(7)));
        let own = radio.play().await;
        let linked = radio.play_linked().await;
        radio.stop().await.unwrap();
        net.settle().await;
        let is_alive = |task| net.node("a").local().is_alive(task);
        assert_eq!(
            (own.map(is_alive), linked.map(is_alive)),
            (Ok(false), Ok(true))
        );
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_task_that_returns_an_error_fails_without_its_server() {
    let node = Node::start_local().await;
    let plain = Plain::start(()).await.unwrap();
    let task = plain.import().await.unwrap();
    assert_eq!(node.local().ended(task).await, ExitReason::error("no disk"));
    plain.play().await.unwrap();
}
