//! Supervisors that keep the mailboxes of their children.

use std::future::pending;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use noex_core::{CallError, EventKind, ExitReason, LocalNode, ReplyTo};
use noex_gen_server::{CastError, Context, Flow, GenServer, ServerRef, Start};
use noex_supervisor::supervisor::{SupervisorBuilder, SupervisorClient};
use noex_supervisor::{ChildSpec, DynamicSupervisor, DynamicSupervisorClient, Restart};
use noex_supervisor::{RestartDelay, Shutdown, Strategy, Supervisor};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use crate::support::on_a_node;

const SECOND: Duration = Duration::from_secs(1);

const DELAY: RestartDelay = RestartDelay {
    first: SECOND,
    max: SECOND,
};

/// The numbers that the processes of a child have handled.
type Seen = Arc<Mutex<Vec<u32>>>;

#[derive(Clone, Default)]
struct Stage {
    seen: Seen,
    /// How long each number takes.
    pace: Duration,
    /// Gets the items after this stage, which then does not fail.
    next: Option<&'static str>,
    /// Counts down the starts that go wrong.
    bad_starts: Arc<AtomicUsize>,
}

#[derive(Debug, Serialize, Deserialize)]
enum Item {
    Number(u32),
    Panic,
    Finish,
}

impl GenServer for Stage {
    type Args = Self;
    type Call = ReplyTo<Vec<u32>>;
    type Cast = Item;

    async fn init(stage: Self, _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        let left = stage.bad_starts.load(Ordering::Relaxed);
        stage
            .bad_starts
            .store(left.saturating_sub(1), Ordering::Relaxed);
        match left {
            0 => Ok(stage),
            1 => Err(ExitReason::error("not yet")),
            2 => panic!("not yet"),
            _ => pending().await,
        }
    }

    async fn handle_call(&mut self, reply: Self::Call, _cx: &mut Context<Self>) -> Flow {
        reply.send(self.seen.lock().clone());
        Flow::Continue
    }

    async fn handle_cast(&mut self, item: Item, _cx: &mut Context<Self>) -> Flow {
        if !self.pace.is_zero() {
            sleep(self.pace).await;
        }
        match (item, self.next) {
            (item, Some(next)) => Self::cast_wait(next, item).await.unwrap(),
            (Item::Number(number), None) => self.seen.lock().push(number),
            (Item::Panic, None) => panic!("a bad item"),
            (Item::Finish, None) => return Flow::Stop(ExitReason::Normal),
        }
        Flow::Continue
    }
}

impl Stage {
    fn slow() -> Self {
        Self {
            pace: Duration::from_millis(100),
            ..Self::default()
        }
    }

    fn child(&self, name: &'static str) -> ChildSpec {
        self.child_with(name, |start| start)
    }

    fn child_with(&self, name: &'static str, set: fn(Start<Self>) -> Start<Self>) -> ChildSpec {
        let stage = self.clone();
        ChildSpec::new(name, move || set(Self::start(stage.clone()).name(name)))
    }

    fn seen(&self) -> Vec<u32> {
        self.seen.lock().clone()
    }
}

fn small(start: Start<Stage>) -> Start<Stage> {
    start.mailbox_capacity(NonZeroUsize::new(2).unwrap())
}

fn limited() -> SupervisorBuilder {
    Supervisor::builder().intensity(10, SECOND * 60)
}

/// Casts the numbers, but an item that panics instead of 0.
fn send(name: &str, numbers: &[u32]) {
    for number in numbers {
        let item = match number {
            0 => Item::Panic,
            _ => Item::Number(*number),
        };
        Stage::cast(name, item).unwrap();
    }
}

async fn ask(name: &str) -> Result<Vec<u32>, CallError> {
    Stage::call(name, |reply| reply).await
}

/// Returns the texts of the log lines about dropped casts.
fn dropped(node: &LocalNode) -> Vec<String> {
    let mut events = node.events();
    events.retain(|event| event.kind == EventKind::CastsUnhandled);
    events.into_iter().map(|event| event.text).collect()
}

fn assert_dropped(node: &LocalNode, casts: usize) {
    let lines = dropped(node);
    assert_eq!(lines.len(), 1, "{lines:?}");
    assert!(lines[0].contains(&format!("dropped={casts}")), "{lines:?}");
}

#[test]
fn contract_c89_a_restart_loses_only_the_message_that_failed() {
    on_a_node(async |node: LocalNode| {
        let child = Stage::default().child("a");
        let supervisor = limited().child(child).start().await.unwrap();
        send("a", &[1, 0, 2, 0, 0, 3]);
        assert_eq!(ask("a").await.unwrap(), [1, 2, 3]);
        supervisor.stop().await.unwrap();
        assert_eq!((node.names(), node.process_count()), (Vec::new(), 0));
    });
}

#[test]
fn contract_c89_a_name_takes_messages_up_to_the_capacity_during_a_restart_delay() {
    on_a_node(async |node: LocalNode| {
        let child = Stage::default().child_with("a", small);
        limited()
            .restart_delay(DELAY)
            .child(child)
            .start()
            .await
            .unwrap();
        let first = node.whereis("a").unwrap();
        let reference = ServerRef::<Stage>::from_pid(first);
        send("a", &[0, 1]);
        node.ended(first).await;

        send("a", &[2]);
        let refused = Stage::cast("a", Item::Panic);
        assert!(matches!(refused, Err(CastError::Full(_))));
        let stale = Stage::cast(&reference, Item::Panic);
        assert!(matches!(stale, Err(CastError::NoProcess(_))));
        let stale = Stage::call(&reference, |reply| reply).await;
        assert_eq!(stale, Err(CallError::NoProcess));
        assert_eq!(ask("a").await.unwrap(), [1, 2]);
    });
}

#[test]
fn contract_c89_senders_that_wait_for_room_follow_the_name_but_not_the_pid() {
    on_a_node(async |node: LocalNode| {
        let child = Stage::slow().child_with("a", small);
        limited().child(child).start().await.unwrap();
        let pid = node.whereis("a").unwrap();
        send("a", &[0]);
        sleep(Duration::from_millis(1)).await;
        send("a", &[1, 2]);

        let (cast, call, cast_to_pid, call_to_pid) = tokio::join!(
            Stage::cast_wait("a", Item::Number(3)),
            ask("a"),
            Stage::cast_wait(pid, Item::Number(4)),
            Stage::call(pid, |reply| reply),
        );
        cast.unwrap();
        assert!(call.unwrap().starts_with(&[1, 2]));
        assert!(matches!(cast_to_pid, Err(CastError::NoProcess(_))));
        assert_eq!(call_to_pid, Err(CallError::NoProcess));
        assert_eq!(ask("a").await.unwrap(), [1, 2, 3]);
    });
}

#[test]
fn contract_c89_a_mailbox_outlives_a_kill_and_starts_that_hang_panic_or_fail() {
    on_a_node(async |node: LocalNode| {
        let stage = Stage::default();
        let child = stage.child_with("a", |start| start.timeout(SECOND));
        limited().child(child).start().await.unwrap();
        stage.bad_starts.store(3, Ordering::Relaxed);
        send("a", &[1, 2]);
        let pid = node.whereis("a").unwrap();
        node.exit(node.pid(), pid, ExitReason::Killed).unwrap();
        sleep(SECOND / 2).await;
        send("a", &[3]);
        assert_eq!(ask("a").await, Err(CallError::NoProcess));
        assert_eq!(ask("a").await.unwrap(), [1, 2, 3]);
    });
}

#[test]
fn contract_c89_a_sibling_finishes_its_message_and_passes_on_the_others() {
    for strategy in [Strategy::OneForAll, Strategy::RestForOne] {
        on_a_node(async |node: LocalNode| {
            let sibling = Stage::slow();
            let children = [
                Stage::default().child("a"),
                sibling.child("b").restart(Restart::Transient),
                ChildSpec::task("task", pending::<()>).restart(Restart::Permanent),
            ];
            let builder = limited().strategy(strategy).children(children);
            builder.start().await.unwrap();
            let first = node.ended(node.whereis("b").unwrap());
            send("b", &[1, 2, 3]);
            sleep(Duration::from_millis(1)).await;
            send("a", &[0]);

            assert_eq!(first.await, ExitReason::Shutdown);
            assert_eq!(sibling.seen(), [1]);
            assert_eq!(ask("b").await.unwrap(), [1, 2, 3]);
        });
    }
}

#[test]
fn a_child_that_is_not_restarted_frees_its_name_at_once_and_logs_its_casts() {
    for (restart, last) in [
        (Restart::Transient, Item::Finish),
        (Restart::Temporary, Item::Panic),
    ] {
        on_a_node(async |node: LocalNode| {
            node.keep_events();
            let child = Stage::default().child("a").restart(restart);
            limited().child(child).start().await.unwrap();
            Stage::cast("a", last).unwrap();
            send("a", &[1, 2]);
            assert!(matches!(ask("a").await, Err(CallError::Exited(_))));
            assert_eq!(node.whereis("a"), None);
            assert_dropped(&node, 2);
        });
    }
}

#[test]
fn contract_c89_a_supervisor_that_gives_up_fails_the_calls_and_logs_the_casts() {
    on_a_node(async |node: LocalNode| {
        node.keep_events();
        let builder = Supervisor::builder().intensity(0, SECOND);
        let child = Stage::default().child("a");
        let supervisor = builder.child(child).start().await.unwrap();
        send("a", &[0, 1, 2, 3]);
        assert_eq!(ask("a").await, Err(CallError::NoProcess));
        assert!(matches!(
            supervisor.ended().await,
            ExitReason::ShutdownWith(_)
        ));
        assert_dropped(&node, 3);
        assert_eq!((node.names(), node.process_count()), (Vec::new(), 0));
    });
}

#[test]
fn a_killed_supervisor_leaves_no_process_and_no_name() {
    on_a_node(async |node: LocalNode| {
        node.keep_events();
        let children = ["a", "b"].map(|name| Stage::default().child(name));
        let builder = limited().restart_delay(DELAY).children(children);
        let supervisor = builder.start().await.unwrap();
        send("a", &[0, 1]);
        let running = node.ended(node.whereis("b").unwrap());
        let kill = async {
            sleep(SECOND / 2).await;
            node.exit(node.pid(), supervisor.pid(), ExitReason::Killed)
                .unwrap();
        };
        let (call, (), _) = tokio::join!(ask("a"), kill, running);
        assert_eq!(call, Err(CallError::NoProcess));
        assert_dropped(&node, 1);
        assert_eq!((node.names(), node.process_count()), (Vec::new(), 0));
    });
}

#[test]
fn a_failed_first_start_leaves_no_name() {
    on_a_node(async |node: LocalNode| {
        let stage = Stage::default();
        let supervisor = limited().start().await.unwrap();
        stage.bad_starts.store(2, Ordering::Relaxed);
        assert!(supervisor.start_child(stage.child("a")).await.is_err());
        assert_eq!(node.names(), []);
        assert!(limited().child(stage.child("a")).start().await.is_err());
        assert_eq!((node.names(), node.process_count()), (Vec::new(), 1));
    });
}

#[test]
fn contract_c89_a_stop_drains_without_trap_exit() {
    on_a_node(async |node: LocalNode| {
        let stage = Stage::slow();
        let supervisor = limited().child(stage.child("a")).start().await.unwrap();
        send("a", &[1, 2]);
        supervisor.terminate_child("a").await.unwrap();
        assert_eq!((stage.seen(), node.whereis("a")), (vec![1, 2], None));

        supervisor.restart_child("a").await.unwrap();
        send("a", &[3, 4]);
        supervisor.stop().await.unwrap();
        assert_eq!(stage.seen(), [1, 2, 3, 4]);
    });
}

#[test]
fn contract_c89_a_stop_survives_panics_of_the_draining_child_and_of_its_next_stage() {
    on_a_node(async |node: LocalNode| {
        let last = Stage::slow();
        let first = Stage {
            next: Some("last"),
            ..Stage::default()
        };
        let inner = limited().child(first.child("first"));
        let children = [
            last.child_with("last", small),
            ChildSpec::supervisor("inner", move || inner.clone().start()),
        ];
        let supervisor = limited().children(children).start().await.unwrap();
        send("first", &[1, 0, 2, 3, 4, 0, 5, 6, 7, 0, 8]);
        supervisor.stop().await.unwrap();
        assert_eq!(last.seen(), [1, 2, 3, 4, 5, 6, 7, 8]);
        assert_eq!((node.names(), node.process_count()), (Vec::new(), 0));
    });
}

#[test]
fn all_processes_of_a_draining_child_share_its_shutdown_time() {
    on_a_node(async |node: LocalNode| {
        node.keep_events();
        let limit = Duration::from_millis(350);
        let stage = Stage::slow();
        let child = stage.child("a").shutdown(Shutdown::After(limit));
        let supervisor = limited().child(child).start().await.unwrap();
        send("a", &[1, 0, 2, 3, 4, 5]);
        let began = Instant::now();
        supervisor.stop().await.unwrap();
        assert_eq!((began.elapsed(), stage.seen()), (limit, vec![1, 2]));
        assert_dropped(&node, 2);
    });
}

#[test]
fn an_init_that_hangs_during_a_stop_takes_only_the_time_of_its_own_child() {
    on_a_node(async |_node: LocalNode| {
        let stages = [Stage::slow(), Stage::default()];
        let hanging = stages[1].child("b").shutdown(Shutdown::After(SECOND));
        let builder = limited().child(stages[0].child("a")).child(hanging);
        let supervisor = builder.restart_delay(DELAY).start().await.unwrap();
        stages[1].bad_starts.store(9, Ordering::Relaxed);
        send("b", &[0, 1]);
        send("a", &Vec::from_iter(1..=20));
        supervisor.stop().await.unwrap();
        assert_eq!(stages[0].seen().len(), 20);
    });
}

/// Asks "a" in its `init`, after that has failed.
struct Asker;

impl GenServer for Asker {
    type Args = ();
    type Call = ();
    type Cast = ();

    async fn init((): (), _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        send("a", &[0]);
        ask("a").await.map_err(ExitReason::error)?;
        Ok(Self)
    }

    async fn handle_call(&mut self, (): (), _cx: &mut Context<Self>) -> Flow {
        Flow::Continue
    }
}

#[test]
fn a_child_is_restarted_while_the_init_of_a_later_one_waits_for_it() {
    on_a_node(async |_node: LocalNode| {
        let asker = ChildSpec::new("asker", || Asker::start(()));
        let builder = limited().child(Stage::default().child("a")).child(asker);
        builder.start().await.unwrap();
    });
}

#[test]
fn a_stop_during_a_restart_delay_handles_the_waiting_messages() {
    on_a_node(async |node: LocalNode| {
        let stage = Stage::default();
        let builder = limited().restart_delay(DELAY).child(stage.child("a"));
        let supervisor = builder.start().await.unwrap();
        send("a", &[0, 1]);
        node.ended(node.whereis("a").unwrap()).await;
        supervisor.stop().await.unwrap();
        assert_eq!(stage.seen(), [1]);
    });
}

#[test]
fn a_dynamic_supervisor_keeps_and_drains_mailboxes() {
    on_a_node(async |node: LocalNode| {
        let stage = Stage::slow();
        let builder = DynamicSupervisor::builder();
        let supervisor = builder.start().await.unwrap();
        supervisor.start_child(stage.child("a")).await.unwrap();
        send("a", &[1, 0, 2]);
        assert_eq!(ask("a").await.unwrap(), [1, 2]);
        send("a", &[3, 4]);
        supervisor.stop().await.unwrap();
        assert_eq!(stage.seen(), [1, 2, 3, 4]);
        assert_eq!((node.names(), node.process_count()), (Vec::new(), 0));
    });
}

#[test]
fn a_nested_supervisor_keeps_its_name_and_its_calls() {
    on_a_node(async |node: LocalNode| {
        let inner = || DynamicSupervisor::builder().start().name("inner");
        let child = ChildSpec::supervisor("inner", inner);
        Supervisor::builder().child(child).start().await.unwrap();
        let pid = node.whereis("inner").unwrap();
        node.exit(node.pid(), pid, ExitReason::Killed).unwrap();
        node.ended(pid).await;
        let inner = DynamicSupervisor::at("inner");
        inner
            .start_child(Stage::default().child("a"))
            .await
            .unwrap();
    });
}

#[test]
fn a_restart_during_a_stop_is_not_logged_as_an_unhandled_exit() {
    on_a_node(async |node: LocalNode| {
        let stage = Stage::slow();
        let supervisor = Supervisor::builder().child(stage.child("a"));
        let supervisor = supervisor.start().await.unwrap();
        send("a", &[0, 1, 0, 2]);
        supervisor.stop().await.unwrap();
        assert_eq!(stage.seen(), [1, 2]);
        assert_eq!(node.event_count(EventKind::ExitUnhandled), 0);
    });
}
