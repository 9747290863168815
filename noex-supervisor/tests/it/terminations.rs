//! `terminate_child` of a dynamic supervisor, while that supervisor waits for something else.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use noex_core::{ExitReason, LocalNode, Pid, ReplyTo};
use noex_gen_server::{Context, Flow, GenServer, ServerRef};
use noex_supervisor::{ChildSpec, DynamicSupervisor, DynamicSupervisorClient};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use crate::support::on_a_node;

const MILLISECOND: Duration = Duration::from_millis(1);

type Count = Arc<AtomicUsize>;

/// Counts the tasks that it has finished. Its `init` calls the given peer.
struct Peer(Count);

#[derive(Serialize, Deserialize)]
enum Task {
    Sleep(Duration),
    /// Only counts if the call is answered.
    Call(Pid),
    Terminate(ServerRef<DynamicSupervisor>, Pid),
}

impl GenServer for Peer {
    type Args = (Count, Option<Pid>);
    type Call = ReplyTo<()>;
    type Cast = Task;

    async fn init((count, peer): Self::Args, _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        if let Some(peer) = peer {
            let call = Self::call(peer, |reply| reply);
            call.await.map_err(ExitReason::error)?;
        }
        Ok(Self(count))
    }

    async fn handle_call(&mut self, reply: ReplyTo<()>, _cx: &mut Context<Self>) -> Flow {
        reply.send(());
        Flow::Continue
    }

    async fn handle_cast(&mut self, task: Task, _cx: &mut Context<Self>) -> Flow {
        match task {
            Task::Sleep(time) => sleep(time).await,
            Task::Call(peer) => {
                if Self::call(peer, |reply| reply).await.is_err() {
                    return Flow::Continue;
                }
            }
            Task::Terminate(supervisor, pid) => supervisor.terminate_child(pid).await.unwrap(),
        }
        self.0.fetch_add(1, Ordering::Relaxed);
        Flow::Continue
    }
}

fn spec(count: &Count, peer: Option<Pid>) -> ChildSpec {
    let count = Arc::clone(count);
    ChildSpec::new("peer", move || Peer::start((Arc::clone(&count), peer)))
}

/// Returns a supervisor, and its child that waits for the termination of a sibling with a second of work.
async fn terminating(node: &LocalNode, count: &Count) -> (ServerRef<DynamicSupervisor>, Pid) {
    let supervisor = DynamicSupervisor::builder().start().on(node).await.unwrap();
    let manager = supervisor.start_child(spec(count, None)).await.unwrap();
    let busy = supervisor.start_child(spec(count, None)).await.unwrap();
    Peer::cast(busy, Task::Sleep(1_000 * MILLISECOND)).unwrap();
    Peer::cast(manager, Task::Terminate(supervisor.clone(), busy)).unwrap();
    Peer::cast(manager, Task::Sleep(MILLISECOND)).unwrap();
    sleep(MILLISECOND).await;
    (supervisor, manager)
}

#[test]
fn contract_c101_a_child_that_terminates_its_sibling_stops_gracefully() {
    on_a_node(async |node: LocalNode| {
        let count = Count::default();
        let (supervisor, _) = terminating(&node, &count).await;
        let began = Instant::now();
        supervisor.stop().await.unwrap();

        assert_eq!(count.load(Ordering::Relaxed), 3);
        assert_eq!(began.elapsed().as_secs(), 1);
    });
}

#[test]
fn contract_c101_a_start_can_call_the_server_that_terminates_a_child() {
    on_a_node(async |node: LocalNode| {
        let count = Count::default();
        let (supervisor, manager) = terminating(&node, &count).await;
        let caller = spec(&count, Some(manager));
        supervisor.start_child(caller).await.unwrap();

        assert_eq!(count.load(Ordering::Relaxed), 3);
        assert_eq!(supervisor.count_children().await.unwrap().specs, 2);
    });
}

#[test]
fn a_terminating_child_can_call_a_server_that_terminates_another_child() {
    on_a_node(async |node: LocalNode| {
        let count = Count::default();
        let (supervisor, manager) = terminating(&node, &count).await;
        let caller = supervisor.start_child(spec(&count, None)).await.unwrap();
        Peer::cast(caller, Task::Call(manager)).unwrap();
        supervisor.terminate_child(caller).await.unwrap();

        assert_eq!(count.load(Ordering::Relaxed), 4);
    });
}

#[test]
fn a_child_that_calls_the_server_that_terminates_it_loses_only_that_call() {
    on_a_node(async |node: LocalNode| {
        let count = Count::default();
        let supervisor = DynamicSupervisor::builder().start().await.unwrap();
        let manager = supervisor.start_child(spec(&count, None)).await.unwrap();
        let child = supervisor.start_child(spec(&count, None)).await.unwrap();
        let began = Instant::now();
        for task in [
            Task::Sleep(MILLISECOND),
            Task::Call(manager),
            Task::Sleep(MILLISECOND),
        ] {
            Peer::cast(child, task).unwrap();
        }
        Peer::cast(manager, Task::Terminate(supervisor, child)).unwrap();

        assert_eq!(node.ended(child).await, ExitReason::Shutdown);
        Peer::call(manager, |reply| reply).await.unwrap();
        assert_eq!(count.load(Ordering::Relaxed), 3);
        assert_eq!(began.elapsed().as_secs(), 0);
    });
}

#[test]
fn a_child_that_terminates_itself_handles_its_queued_messages() {
    on_a_node(async |node: LocalNode| {
        let count = Count::default();
        let supervisor = DynamicSupervisor::builder().start().await.unwrap();
        let child = supervisor.start_child(spec(&count, None)).await.unwrap();
        Peer::cast(child, Task::Terminate(supervisor.clone(), child)).unwrap();
        Peer::cast(child, Task::Sleep(MILLISECOND)).unwrap();

        assert_eq!(node.ended(child).await, ExitReason::Shutdown);
        assert_eq!(count.load(Ordering::Relaxed), 2);
        assert_eq!(supervisor.count_children().await.unwrap().specs, 0);
    });
}
