//! The warnings about mistakes that the compiler can't see.

use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use noex_core::EventKind;
use test_servers::lists::secs;
use tokio::time::sleep;

macro_rules! room {
    ($module:ident $(, $protocol:literal)?) => {
        mod $module {
            pub(super) struct Room;

            #[noex::server(entity $(, protocol = $protocol)?)]
            impl Room {
                const fn init(_number: u64) -> Self {
                    Self
                }
            }
        }
    };
}

room!(before);
room!(after);
room!(kept, "entities::mistakes::before::Room");

struct Tidy;

#[noex::server]
impl Tidy {
    fn init(traps_exits: bool, cx: &mut Context<Self>) -> Self {
        cx.trap_exit(traps_exits);
        Self
    }

    #[terminate]
    const fn clean_up(&self) {}
}

struct Plain;

#[noex::server]
impl Plain {
    const fn init() -> Self {
        Self
    }
}

async fn two_nodes() -> TestCluster {
    let net = cluster(2).await;
    net.node("b").local().keep_events();
    net
}

async fn warnings(net: &TestCluster) -> Vec<String> {
    sleep(secs(40)).await;
    let events = net.node("b").local().events().into_iter();
    let warnings = events.filter(|event| event.kind == EventKind::ProgrammingError);
    warnings.map(|event| event.text).collect()
}

#[tokio::test(start_paused = true)]
async fn an_entity_type_that_has_moved_to_another_module_is_reported_with_its_previous_path() {
    let net = two_nodes().await;
    net.run_on("b", after::Room::host(())).await.unwrap();
    // The node learns of the other host only after its own has started.
    sleep(secs(2)).await;
    net.run_on("a", before::Room::host(())).await.unwrap();
    let [warning] = &warnings(&net).await[..] else {
        panic!("{:?}", warnings(&net).await);
    };
    let previous = format!("other={}", before::Room::protocol());
    assert!(warning.ends_with(&previous), "{warning}");
}

#[tokio::test(start_paused = true)]
async fn an_entity_type_that_keeps_its_previous_path_as_its_protocol_is_not_reported() {
    let net = two_nodes().await;
    net.run_on("a", before::Room::host(())).await.unwrap();
    net.settle().await;
    net.run_on("b", kept::Room::host(())).await.unwrap();
    assert_eq!(warnings(&net).await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn two_entity_types_of_one_program_can_have_the_same_name() {
    let net = two_nodes().await;
    for node in ["a", "b"] {
        net.run_on(node, before::Room::host(())).await.unwrap();
        net.run_on(node, after::Room::host(())).await.unwrap();
        net.settle().await;
    }
    assert_eq!(warnings(&net).await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn the_stop_of_a_parent_that_skips_terminate_is_reported() {
    let net = two_nodes().await;
    for traps_exits in [true, false] {
        let supervisor = Supervisor::builder()
            .child(ChildSpec::new("plain", || Plain::start(())))
            .child(ChildSpec::new("tidy", move || Tidy::start(traps_exits)));
        let supervisor = net.run_on("b", supervisor.start()).await.unwrap();
        let linked = Tidy::start(traps_exits).link_with(supervisor.pid());
        let linked = net.run_on("b", linked).await.unwrap();
        assert_eq!(warnings(&net).await, [""; 0]);
        let stop = supervisor.stop().reason(ExitReason::Shutdown);
        stop.await.unwrap();
        linked.ended().await;
    }
    let [warning] = &warnings(&net).await[..] else {
        panic!("{:?}", warnings(&net).await);
    };
    assert!(warning.contains("`cx.trap_exit(true)`"), "{warning}");
    assert!(warning.ends_with("::Tidy"), "{warning}");
}
