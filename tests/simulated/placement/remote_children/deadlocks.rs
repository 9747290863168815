//! A child calls a supervisor that is waiting for it.

use std::time::Duration;

use noex::prelude::*;
use noex::supervisor::{SupervisorBuilder, register_server};
use noex::testing::{TestCluster, cluster};
use test_servers::log::Log;
use tokio::time::sleep;

use super::stage::prefer;

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
enum Asks {
    InInit,
    AfterInit,
    InTerminate,
    ToBeStopped,
}

struct Asker(Asks);

impl Asker {
    async fn ask(&self, now: Asks) {
        if self.0 == now {
            let _may_fail = Supervisor::at(Global("root")).which_children().await;
        }
    }
}

impl GenServer for Asker {
    type Args = Asks;
    type Call = ();
    type Cast = ();

    async fn init(asks: Asks, cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        cx.trap_exit(true);
        let asker = Self(asks);
        asker.ask(Asks::InInit).await;
        Self::cast(cx.this(), ()).unwrap();
        Ok(asker)
    }

    async fn handle_call(&mut self, (): (), _cx: &mut Context<Self>) -> Flow {
        Flow::Continue
    }

    async fn handle_cast(&mut self, (): (), _cx: &mut Context<Self>) -> Flow {
        self.ask(Asks::AfterInit).await;
        if self.0 == Asks::ToBeStopped {
            let _killed_before = Supervisor::at(Global("root"))
                .terminate_child("asker")
                .await;
        }
        Flow::Continue
    }

    async fn terminate(&mut self, _reason: &ExitReason, _cx: &mut Context<Self>) {
        self.ask(Asks::InTerminate).await;
    }
}

register_server!(Asker);

fn local(asks: Asks) -> SupervisorBuilder {
    Supervisor::builder().child(ChildSpec::new("asker", move || Asker::start(asks)))
}

fn remote(asks: Asks, node: &'static str) -> SupervisorBuilder {
    Supervisor::builder().child(ChildSpec::remote::<Asker>("asker", asks, prefer(node)))
}

/// Starts a supervisor and stops its child, as far as it gets.
async fn run(net: &TestCluster, builder: SupervisorBuilder) {
    net.settle().await;
    drop(noex_core::task::spawn(net.node("a").local(), async {
        if let Ok(root) = builder.start().name(Global("root")).await {
            sleep(Duration::from_secs(1)).await;
            let _may_be_unknown = root.terminate_child("asker").await;
        }
    }));
    sleep(Duration::from_secs(8)).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c96_the_log_names_a_deadlock_between_a_child_and_its_supervisor() {
    let nested = ChildSpec::supervisor("middle", || local(Asks::InInit).start());
    for (case, builder, processes) in [
        ("init", local(Asks::InInit), 2),
        ("grandchild", Supervisor::builder().child(nested), 3),
        ("terminate", local(Asks::InTerminate), 2),
        ("terminate_child", local(Asks::ToBeStopped), 2),
        ("remote init", remote(Asks::InInit, "b"), 2),
        ("remote init on the same node", remote(Asks::InInit, "a"), 2),
    ] {
        let (log, _guard) = Log::start();
        run(&cluster(2).await, builder).await;
        let lines = log.lines("deadlock: ");
        assert_eq!(lines.len(), 1, "{case}: {lines:#?}");
        let line = &lines[0];
        assert!(
            line.contains("Asker") && line.contains("Supervisor"),
            "{line}"
        );
        assert_eq!(line.matches(" -> ").count(), processes, "{line}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_after_init_is_no_deadlock() {
    for builder in [local(Asks::AfterInit), remote(Asks::AfterInit, "b")] {
        let (log, _guard) = Log::start();
        run(&cluster(2).await, builder).await;
        assert_eq!(log.lines("WARN"), [""; 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn fail_on_deadlock_fails_the_call_and_not_the_start() {
    let net = cluster(1).await;
    net.node("a").local().fail_on_deadlock(true);
    let start = local(Asks::InInit).start().name(Global("root"));
    net.run_on("a", start.timeout(Duration::from_secs(1)))
        .await
        .unwrap();
}
