//! A task supervisor and its tasks.

use std::future::{Future, pending};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use noex_core::{CallError, ExitReason, LocalNode, Pid, current_pid};
use noex_gen_server::ServerRef;
use noex_gen_server::task::Task;
use noex_supervisor::supervisor::StartChildError;
use noex_supervisor::{
    ChildSpec, DynamicSupervisor, DynamicSupervisorClient, Restart, Shutdown, Supervisor,
    SupervisorClient, TaskSupervisor,
};
use tokio::sync::oneshot;
use tokio::time::Instant;

async fn start(tasks: &TaskSupervisor) -> ServerRef<DynamicSupervisor> {
    tasks.start().await.unwrap()
}

async fn count(tasks: &TaskSupervisor) -> usize {
    tasks.count_children().await.unwrap().specs
}

use crate::support::on_a_node;

/// A task that traps exits and reads no messages, so it can only be killed.
async fn stubborn(started: oneshot::Sender<Pid>) {
    let pid = current_pid().unwrap();
    LocalNode::current().unwrap().trap_exit(pid, true);
    started.send(pid).unwrap();
    pending::<()>().await;
}

/// Runs a test on a node, with a paused clock. A test that hangs fails.
fn in_time<F: Future<Output = ()>>(test: impl FnOnce(LocalNode, TaskSupervisor) -> F) {
    on_a_node(|node| test(node, TaskSupervisor::new("tasks")));
}

#[test]
fn a_task_gives_its_value_and_is_gone() {
    in_time(async |node: LocalNode, tasks: TaskSupervisor| {
        start(&tasks).await;
        let (go, gate) = oneshot::channel();
        let task = tasks.spawn(async move { gate.await.map(|by: u32| 40 + by) });
        let task = task.await.unwrap();
        let children = tasks.which_children().await.unwrap();
        assert_eq!(children.len(), 1);
        assert_eq!(children[0].pid, Some(task.pid()));
        let ended = node.ended(task.pid());
        go.send(2).unwrap();
        assert_eq!(task.await, Ok(Ok(42)));
        assert_eq!(ended.await, ExitReason::Normal);
        assert_eq!(count(&tasks).await, 0);
    });
}

#[test]
fn a_task_that_fails_takes_its_caller_along_but_not_its_supervisor() {
    in_time(async |_node: LocalNode, tasks: TaskSupervisor| {
        start(&tasks).await;
        let its = tasks.clone();
        let caller = Task::spawn_unlinked(async move {
            let task = its.spawn(async { panic!("on purpose") }).await.unwrap();
            drop(task);
            pending::<()>().await;
        });
        assert!(matches!(caller.await, Err(ExitReason::Panic(_))));
        assert_eq!(count(&tasks).await, 0);
    });
}

#[test]
fn a_caller_that_fails_takes_its_task_along() {
    in_time(async |node: LocalNode, tasks: TaskSupervisor| {
        start(&tasks).await;
        let (tx, task) = oneshot::channel();
        let (go, gate) = oneshot::channel::<()>();
        let its = tasks.clone();
        let caller = Task::spawn_unlinked(async move {
            let task = its.spawn(pending::<()>()).await.unwrap();
            tx.send(task.pid()).unwrap();
            let _told: Result<(), _> = gate.await;
            panic!("on purpose");
        });
        let ended = node.ended(task.await.unwrap());
        drop(go);
        assert!(matches!(ended.await, ExitReason::Panic(_)));
        assert!(caller.await.is_err());
        assert_eq!(count(&tasks).await, 0);
    });
}

#[test]
fn awaiting_a_failed_unlinked_task_is_an_error() {
    in_time(async |_node: LocalNode, tasks: TaskSupervisor| {
        start(&tasks).await;
        let its = tasks.clone();
        let caller = Task::spawn_unlinked(async move {
            let task = its.spawn_unlinked(async { panic!("on purpose") });
            let outcome: Result<(), _> = task.await.unwrap().await;
            matches!(outcome, Err(ExitReason::Panic(_)))
        });
        assert_eq!(caller.await, Ok(true));
        assert_eq!(count(&tasks).await, 0);
    });
}

#[test]
fn an_unlinked_task_outlives_its_caller() {
    in_time(async |node: LocalNode, tasks: TaskSupervisor| {
        start(&tasks).await;
        let its = tasks.clone();
        let caller = Task::spawn_unlinked(async move {
            let task = its.spawn_unlinked(pending::<()>()).await.unwrap();
            std::panic::panic_any(task.pid());
        });
        let outcome: Result<(), _> = caller.await;
        assert!(outcome.is_err());
        let children = tasks.which_children().await.unwrap();
        assert!(node.is_alive(children[0].pid.unwrap()));
    });
}

#[test]
fn a_task_too_many_is_refused_and_does_not_run() {
    in_time(async |_node: LocalNode, tasks: TaskSupervisor| {
        let tasks = tasks.max_children(1);
        start(&tasks).await;
        let first = tasks.spawn_unlinked(pending::<()>()).await.unwrap();
        let ran = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&ran);
        let second = async move { counted.fetch_add(1, Ordering::Relaxed) };
        let refused = tasks.spawn_unlinked(second).await;
        assert_eq!(refused.unwrap_err(), StartChildError::MaxChildren(1));
        assert_eq!(Arc::strong_count(&ran), 1);
        assert_eq!(ran.load(Ordering::Relaxed), 0);
        assert_eq!(first.shutdown(Duration::from_secs(1)).await, None);
        let third = tasks.spawn_unlinked(async { 3 }).await.unwrap();
        assert_eq!(third.await, Ok(3));
    });
}

#[test]
fn a_task_without_a_current_node_is_refused() {
    in_time(async |_node: LocalNode, tasks: TaskSupervisor| {
        let refused = tasks.spawn(pending::<()>()).await;
        let nobody = StartChildError::Call(CallError::NoProcess);
        assert_eq!(refused.unwrap_err(), nobody);
    });
}

#[test]
fn a_task_that_is_given_up_before_it_runs_never_does() {
    in_time(async |_node: LocalNode, tasks: TaskSupervisor| {
        start(&tasks).await;
        let ran = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&ran);
        let spawn = tasks.spawn(async move { counted.fetch_add(1, Ordering::Relaxed) });
        // Polling the future once sends the request to the supervisor.
        let given_up = tokio::time::timeout(Duration::ZERO, spawn.into_future()).await;
        assert!(given_up.is_err());
        assert_eq!(count(&tasks).await, 0);
        assert_eq!(Arc::strong_count(&ran), 1);
        assert_eq!(ran.load(Ordering::Relaxed), 0);
    });
}

/// Fails in the first two runs, succeeds in the third, and never ends in later ones.
async fn letter(run: usize) {
    assert!(run > 2, "on purpose");
    if run > 3 {
        pending::<()>().await;
    }
}

#[test]
fn unawaited_tasks_are_restarted_by_their_policy() {
    for (restart, runs) in [
        (Restart::Temporary, 1),
        (Restart::Transient, 3),
        (Restart::Permanent, 4),
    ] {
        in_time(async move |_node: LocalNode, tasks: TaskSupervisor| {
            start(&tasks).await;
            let ran = Arc::new(AtomicUsize::new(0));
            let counted = Arc::clone(&ran);
            let run = move || counted.fetch_add(1, Ordering::Relaxed) + 1;
            let spec = ChildSpec::task("letter", move || letter(run()));
            let spec = match restart {
                Restart::Temporary => spec,
                other => spec.restart(other),
            };
            tasks.start_child(spec).await.unwrap();
            while ran.load(Ordering::Relaxed) < runs {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            let left = usize::from(restart == Restart::Permanent);
            while count(&tasks).await != left {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            assert_eq!(ran.load(Ordering::Relaxed), runs, "{restart:?}");
        });
    }
}

#[test]
fn a_stop_waits_the_time_of_each_task_and_kills_then() {
    in_time(async |node: LocalNode, tasks: TaskSupervisor| {
        let supervisor = start(&tasks).await;
        let mut ends = Vec::new();
        let cases = [
            (Shutdown::After(Duration::from_secs(3)), 3),
            (Shutdown::default(), 5),
            (Shutdown::Kill, 0),
        ];
        for (shutdown, seconds) in cases {
            let (tx, started) = oneshot::channel();
            let task = tasks.spawn_unlinked(stubborn(tx)).shutdown(shutdown);
            let task = task.await.unwrap();
            started.await.unwrap();
            ends.push((task, seconds));
        }
        let quick = tasks.spawn_unlinked(pending::<()>()).await.unwrap();
        let began = Instant::now();
        let stop = Task::spawn_unlinked(async move {
            supervisor.stop().timeout(Duration::from_secs(60)).await
        });
        assert_eq!(quick.await, Err(ExitReason::Shutdown));
        assert_eq!(began.elapsed().as_secs(), 0);
        ends.sort_by_key(|(_, seconds)| *seconds);
        for (task, seconds) in ends {
            assert_eq!(task.await, Err(ExitReason::Killed));
            assert_eq!(began.elapsed().as_secs(), seconds);
        }
        stop.await.unwrap().unwrap();
        assert_eq!(node.process_count(), 0);
    });
}

#[test]
fn a_shutdown_of_a_task_leaves_its_caller_and_its_supervisor_alone() {
    in_time(async |_node: LocalNode, tasks: TaskSupervisor| {
        start(&tasks).await;
        let its = tasks.clone();
        let caller = Task::spawn_unlinked(async move {
            let task = its.spawn(pending::<()>()).await.unwrap();
            task.shutdown(Duration::from_secs(1)).await
        });
        assert_eq!(caller.await, Ok(None));
        assert_eq!(count(&tasks).await, 0);
    });
}

#[test]
fn a_task_supervisor_is_a_child_and_comes_back_under_its_name() {
    in_time(async |node: LocalNode, tasks: TaskSupervisor| {
        let root = Supervisor::builder().child(tasks.child_spec());
        let root = root.start().await.unwrap();
        let task = tasks.spawn_unlinked(pending::<()>()).await.unwrap();
        let first = node.whereis("tasks").unwrap();
        node.exit(node.pid(), first, ExitReason::Killed).unwrap();
        assert_eq!(task.await, Err(ExitReason::Killed));
        assert_eq!(root.count_children().await.unwrap().active, 1);
        let task = tasks.spawn_unlinked(async { 42 }).await.unwrap();
        assert_eq!(task.await, Ok(42));
        root.stop().await.unwrap();
        assert_eq!(node.process_count(), 0);
    });
}

#[test]
fn a_task_is_a_child_of_any_supervisor() {
    in_time(async |_node: LocalNode, _tasks: TaskSupervisor| {
        let (tx, started) = oneshot::channel();
        let tx = parking_lot::Mutex::new(Some(tx));
        let warm_up = ChildSpec::task("warm up", move || {
            let tx = tx.lock().take().unwrap();
            async move { tx.send(()).unwrap() }
        });
        let broken = ChildSpec::task("broken", || -> std::future::Ready<()> {
            panic!("on purpose")
        });
        let supervisor = Supervisor::builder().child(warm_up).start();
        let supervisor = supervisor.await.unwrap();
        started.await.unwrap();
        let failed = supervisor.start_child(broken).await;
        assert!(matches!(failed, Err(StartChildError::Start(_))));
        assert_eq!(supervisor.count_children().await.unwrap().specs, 0);
    });
}

#[test]
fn a_task_that_returns_an_error_fails_with_its_text() {
    in_time(async |node: LocalNode, tasks: TaskSupervisor| {
        start(&tasks).await;
        for (result, reason) in [
            (Ok(7), ExitReason::Normal),
            (Err("no disk"), ExitReason::error("no disk")),
        ] {
            let go = Arc::new(tokio::sync::Notify::new());
            let gate = Arc::clone(&go);
            let spec = ChildSpec::task("import", move || {
                let gate = Arc::clone(&gate);
                async move {
                    gate.notified().await;
                    result
                }
            });
            let ended = node.ended(tasks.start_child(spec).await.unwrap());
            go.notify_one();
            assert_eq!(ended.await, reason);
        }
    });
}

#[test]
fn a_task_can_loop_forever() {
    let spec = ChildSpec::task("poller", || async {
        loop {
            pending::<()>().await;
        }
    });
    drop(spec);
}
