//! The futures of noex on an executor that is not tokio's.

use std::future::pending;
use std::num::NonZeroUsize;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use futures_util::future::join;
use noex::CastError;
use noex::job::{Failure, Job};
use noex::prelude::*;
use noex::store::{MessageFilter, Store};
use noex::supervisor::PartitionSupervisor;
use noex_testkit::block_on;
use tokio::time::sleep;

use crate::support::{alone, multi_thread};

const SHORT: Duration = Duration::from_millis(20);
const LONG: Duration = Duration::from_secs(20);

#[noex::protocol]
trait Sink {
    #[cast]
    fn put(&self);
}

struct Worker;

#[noex::server(implements(Sink))]
impl Worker {
    fn init() -> Self {
        Self
    }

    #[cast]
    fn put(&self) {}

    /// Replies, and then handles nothing else.
    #[call]
    async fn hang(&self, reply: ReplyTo<()>) {
        reply.send(());
        pending::<()>().await;
    }

    #[call]
    async fn nap(&self) {
        sleep(SHORT).await;
    }
}

#[derive(Serialize, Deserialize)]
struct Counter(u64);

#[noex::server(entity, durable, protocol = "counter", log = u64)]
impl Counter {
    fn init(_key: String) -> Self {
        Self(0)
    }

    #[call]
    fn get(&self) -> u64 {
        self.0
    }

    #[call]
    fn bump(&mut self, cx: &mut Context<Self>) -> u64 {
        self.0 += 1;
        cx.append(self.0);
        cx.push_all(&self.0);
        self.0
    }

    #[cast]
    fn reset(&mut self) {
        self.0 = 0;
    }

    #[connect]
    fn watch(&self) -> u64 {
        self.0
    }

    #[view]
    fn view(&self) -> u64 {
        self.0
    }

    #[job(timeout = LONG, give_up_after = LONG)]
    async fn export(_job: Job<Self>) -> Result<(), Failure> {
        Ok(())
    }
}

#[derive(Serialize, Deserialize)]
struct Ledger(u64);

#[noex::server(durable, protocol = "ledger")]
impl Ledger {
    fn init() -> Self {
        Self(0)
    }

    #[call]
    fn get(&self) -> u64 {
        self.0
    }

    #[call]
    fn bump(&mut self) -> u64 {
        self.0 += 1;
        self.0
    }
}

fn small_worker() -> noex::gen_server::Start<Worker> {
    Worker::start(()).mailbox_capacity(NonZeroUsize::MIN)
}

async fn fill(worker: &ServerRef<Worker>) {
    worker.hang().await.unwrap();
    while worker.put().is_ok() {}
}

/// Runs each operation without tokio, and fails with the names of those that panic.
macro_rules! run_each {
    ($($name:literal => $operation:block)*) => {
        let mut failed: Vec<&str> = Vec::new();
        $(
            if catch_unwind(AssertUnwindSafe(|| block_on(async { $operation }))).is_err() {
                failed.push($name);
            }
        )*
        assert_eq!(failed, [""; 0]);
    };
}

#[test]
fn contract_c100_each_operation_works_on_an_executor_without_tokio() {
    let _alone = alone();
    let runtime = multi_thread();
    let node = Node::start_local_on(runtime.handle());
    node.set_default().unwrap();
    let directory = tempfile::tempdir().unwrap();
    let url = format!("file:{}", directory.path().join("data.redb").display());
    let store = block_on(node.open_store(&url)).unwrap();
    block_on(Counter::host(())).unwrap();

    run_each! {
        "calls" => {
            let worker = Worker::start(()).name("w").name(Global("w")).await.unwrap();
            Worker::at("w").nap().await.unwrap();
            Worker::at(Global("w")).nap().detailed().await.unwrap();
            worker.nap().enqueue().await.unwrap();
            assert_eq!(Global("w").wait_for_holder().await, Ok(worker.pid()));
            worker.inspect().state().await.unwrap();
            worker.hang().await.unwrap();
            assert_eq!(worker.nap().timeout(SHORT).await, Err(CallError::Timeout));
            kill(&node, worker.pid());
        }
        "stop and ended" => {
            let worker = Worker::start(()).name("stopped").await.unwrap();
            Worker::stop("stopped").await.unwrap();
            assert_eq!(worker.ended().await, ExitReason::Normal);
        }
        "cast_wait" => {
            let worker = small_worker().name("full").await.unwrap();
            fill(&worker).await;
            let cast = Worker::cast_wait("full", WorkerCast::Put).timeout(SHORT).await;
            assert!(matches!(cast, Err(CastError::Full(_))));
            kill(&node, worker.pid());
        }
        "entities" => {
            let tea = Counter::of("tea");
            assert_eq!(tea.get().if_exists().await, Ok(None));
            assert_eq!(tea.bump().once().await, Ok(1));
            assert_eq!(tea.bump().id("second").await, Ok(2));
            let both = join(tea.get().until(|count| *count == 3).into_future(), tea.bump());
            assert_eq!(both.await, (Ok(3), Ok(3)));
            tea.locate().await.unwrap();
            Counter::stop(&tea).await.unwrap();
        }
        "a wait for an entity that does not exist" => {
            let absent = Counter::of("absent");
            let wait = absent.get().until(|_| true).if_exists().timeout(SHORT);
            assert_eq!(wait.await, Err(CallError::Timeout));
        }
        "connections" => {
            let mut counts = Counter::of("watched").watch().await.unwrap();
            assert_eq!(counts.recv().await, Ok(Some(0)));
            Counter::of("watched").bump().await.unwrap();
            assert_eq!(counts.recv().await, Ok(Some(1)));
        }
        "topics" => {
            let mut listener = Group("news").listen::<u8>().await.unwrap();
            Group("news").publish(&7_u8);
            assert_eq!(listener.recv().await, Some(Ok(7)));
        }
        "groups and presence" => {
            let mut watcher = Group("room").watch::<u8>().unwrap();
            let _presence = Group("room").enter(&1_u8).await.unwrap();
            assert!(watcher.recv().await.is_some());
            Group("room").announced().await;
            assert_eq!(Group("room").wait_for_members(1).await.unwrap().len(), 1);
        }
        "pools" => {
            let pool = PartitionSupervisor::new("pool").partitions(NonZeroUsize::MIN);
            let supervisor = pool.builder(|_| small_worker()).start().await.unwrap();
            Worker::at(pool.next_free()).nap().await.unwrap();
            Worker::at(pool.any()).hang().await.unwrap();
            while Worker::at(pool.any()).put().is_ok() {}
            let sink = SinkRef::at(pool.any());
            let cast = sink.cast_wait(SinkCast::Put).timeout(SHORT).await;
            assert!(matches!(cast, Err(CastError::Full(_))));
            kill(&node, supervisor.pid());
        }
        "supervisors" => {
            let child = ChildSpec::new("child", || Worker::start(()));
            let supervisor = Supervisor::builder().child(child).start().await.unwrap();
            supervisor.terminate_child("child").await.unwrap();
            supervisor.restart_child("child").await.unwrap();
            supervisor.stop().await.unwrap();
        }
        "task supervisors" => {
            let tasks = TaskSupervisor::new("tasks");
            tasks.start().await.unwrap();
            assert_eq!(tasks.spawn_unlinked(async { 7 }).await.unwrap().await, Ok(7));
        }
        "dynamic children" => {
            let spec = |id: &str, _: u8| ChildSpec::new(id, || Worker::start(()));
            DistributedSupervisor::dynamic("feeds", spec).start().await.unwrap();
            let feeds = DynamicChildren::<u8>::of("feeds");
            feeds.start_child("one", 1).await.unwrap();
            assert_eq!(feeds.which_children().await.unwrap().len(), 1);
            feeds.terminate_child("one").await.unwrap();
        }
        "the store" => {
            let store = Store::current().unwrap();
            Counter::of("stored").bump().await.unwrap();
            assert!(store.read::<Counter>("stored").await.unwrap().is_some());
            assert_eq!(store.view::<Counter>("stored").await, Ok(Some(1)));
            let mut entries = store.log::<Counter>("stored").follow(0);
            assert_eq!(entries.recv().await, Some(Ok((1, 1))));
            store.deliver(Counter::of("stored"), |to| to.reset()).await.unwrap();
            store.count_messages(&MessageFilter::new("counter")).await.unwrap();
            store.check::<Counter>().await.unwrap();
        }
        "jobs" => {
            store.job_control("counter", "export").set_limit(1).await.unwrap_err();
            store.job_control("counter", "export").resume().await.unwrap();
            store.backlog().await.unwrap();
            node.finish_steps(LONG).await;
        }
        "the observer" => {
            let observer = node.observer().await;
            assert!(observer.metrics().await.contains("noex_"));
            observer.node(node.id()).supervision_trees().await.unwrap();
        }
    }

    block_on(node.stop());
    assert_eq!(node.cluster().status(), Status::Stopped);
}

#[test]
fn references_need_neither_tokio_nor_a_current_node() {
    let _alone = alone();
    let runtime = multi_thread();
    let node = Node::start_private_on(runtime.handle());
    let directory = tempfile::tempdir().unwrap();
    let url = format!("file:{}", directory.path().join("data.redb").display());
    block_on(node.open_store(&url)).unwrap();

    run_each! {
        "cast_wait" => {
            let worker = small_worker().on(&node).await.unwrap();
            fill(&worker).await;
            let cast = worker.cast_wait(WorkerCast::Put).timeout(SHORT).await;
            assert!(matches!(cast, Err(CastError::Full(_))));
            assert_eq!(worker.stop().timeout(SHORT).await, Err(CallError::Timeout));
            kill(&node, worker.pid());
        }
        "calls that are repeated" => {
            let ledger = Ledger::start(()).name(Global("ledger")).on(&node).await.unwrap();
            assert_eq!(ledger.bump().once().await, Ok(1));
            let both = join(ledger.get().until(|count| *count == 2).into_future(), ledger.bump());
            assert_eq!(both.await, (Ok(2), Ok(2)));
        }
        "tasks" => {
            let mut tasks = [Task::spawn_on(node.local(), pending::<()>())];
            assert_eq!(noex::task::yield_many(&mut tasks, SHORT).await, [None]);
            let [mut task] = tasks;
            assert_eq!(task.yield_for(SHORT).await, None);
            assert_eq!(task.shutdown(LONG).await, None);
        }
        "the node" => {
            node.finish_steps(LONG).await;
            node.stop().await;
        }
    }
}

/// Kills a process that would delay the stop of its node.
fn kill(node: &Node, pid: Pid) {
    let local = node.local();
    local.exit(local.pid(), pid, ExitReason::Killed).unwrap();
}
