//! Children whose `init` waits.

use std::time::Duration;

use noex_core::{EventKind, ExitReason, LocalNode};
use noex_gen_server::{Context, Flow, GenServer};
use noex_registry::{Global, Registry};
use noex_supervisor::{ChildSpec, DynamicSupervisor, DynamicSupervisorClient};
use noex_supervisor::{Strategy, Supervisor, SupervisorClient};
use tokio::time::sleep;

use crate::support::on_a_node;

/// What `init` waits for.
#[derive(Clone, Copy)]
enum Needs {
    Nothing,
    Time(Duration),
    /// A child of this test, not the process that has its name at first.
    Child(&'static str),
}

struct Waiter;

impl GenServer for Waiter {
    type Args = Needs;
    type Call = ();
    type Cast = ();

    async fn init(needs: Needs, cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        match needs {
            Needs::Nothing => {}
            Needs::Time(time) => sleep(time).await,
            Needs::Child(name) => {
                while cx.node().whereis(name).is_none() {
                    sleep(Duration::from_millis(10)).await;
                }
            }
        }
        Ok(Self)
    }

    async fn handle_call(&mut self, (): (), _cx: &mut Context<Self>) -> Flow {
        Flow::Continue
    }
}

fn singleton(name: &'static str, needs: Needs) -> ChildSpec {
    ChildSpec::new(name, move || {
        Waiter::start(needs).name(Global(name)).name(name)
    })
}

#[test]
fn contract_c89_a_chain_of_singletons_takes_over_in_any_order() {
    let orders = [
        [0, 1, 2],
        [0, 2, 1],
        [1, 0, 2],
        [1, 2, 0],
        [2, 0, 1],
        [2, 1, 0],
    ];
    for strategy in [
        Strategy::OneForOne,
        Strategy::OneForAll,
        Strategy::RestForOne,
    ] {
        for order in orders {
            on_a_node(async |node: LocalNode| {
                Registry::start(&node).await.unwrap();
                let mut holders = Vec::new();
                for name in ["db", "cache", "api"] {
                    let start = Waiter::start(Needs::Nothing).name(Global(name));
                    holders.push(start.await.unwrap());
                }
                let builder = Supervisor::builder()
                    .strategy(strategy)
                    .intensity(0, Duration::from_secs(5))
                    .child(singleton("db", Needs::Nothing))
                    .child(singleton("cache", Needs::Child("db")))
                    .child(singleton("api", Needs::Child("cache")));
                let supervisor = builder.start().await.unwrap();

                for index in order {
                    holders[index].stop().await.unwrap();
                    sleep(Duration::from_secs(1)).await;
                }
                assert_eq!(supervisor.count_children().await.unwrap().active, 3);
            });
        }
    }
}

#[test]
fn contract_c89_a_singleton_takes_over_during_the_first_start_of_a_nested_supervisor() {
    on_a_node(async |node: LocalNode| {
        Registry::start(&node).await.unwrap();
        let holder = Waiter::start(Needs::Nothing)
            .name(Global("db"))
            .await
            .unwrap();
        let inner = Supervisor::builder().child(singleton("api", Needs::Child("db")));
        let outer = Supervisor::builder()
            .child(singleton("db", Needs::Nothing))
            .child(ChildSpec::supervisor("inner", move || {
                inner.clone().start()
            }));
        let release = async {
            sleep(Duration::from_secs(1)).await;
            holder.stop().await.unwrap();
        };
        let (started, ()) = tokio::join!(outer.start(), release);
        assert_eq!(started.unwrap().count_children().await.unwrap().active, 2);
    });
}

#[test]
fn contract_c89_a_start_that_takes_five_seconds_is_logged_once_with_its_child() {
    on_a_node(async |node: LocalNode| {
        node.keep_events();
        let supervisor = DynamicSupervisor::builder().start().await.unwrap();
        for (id, seconds) in [("quick", 4), ("handshake", 60)] {
            let needs = Needs::Time(Duration::from_secs(seconds));
            let child = ChildSpec::new(id, move || Waiter::start(needs));
            supervisor.start_child(child).await.unwrap();
        }
        let events = node.events();
        assert_eq!(events.len(), 1, "{events:?}");
        assert_eq!(events[0].kind, EventKind::SlowHandler);
        assert!(events[0].text.contains("handshake.1"), "{events:?}");
    });
}
