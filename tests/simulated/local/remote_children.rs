//! A supervisor gets the real exit reason of a remote child that exits right after `init`.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use noex::prelude::*;
use noex::supervisor::{Spawner, register_server};
use noex_registry::Registry;
use noex_testkit::memory::Net;
use noex_testkit::{TIMEOUT, block_until, eventually};

static STARTS: AtomicUsize = AtomicUsize::new(0);
static HAS_SUPERVISOR_STARTED: AtomicBool = AtomicBool::new(false);

/// The message of a pending timer. It is dropped after its process has ceased to run, but before
/// the exit is reported.
struct SlowDrop;

impl Drop for SlowDrop {
    fn drop(&mut self) {
        tokio::task::block_in_place(|| {
            block_until(TIMEOUT, "the supervisor starts", || {
                HAS_SUPERVISOR_STARTED.load(Ordering::SeqCst)
            });
        });
    }
}

/// Finishes its work right after `init`.
struct Brief;

#[noex::server]
impl Brief {
    async fn init(cx: &mut Context<Self>) -> Self {
        // After a yield, the child exits before its supervisor learns that it has started.
        tokio::task::yield_now().await;
        STARTS.fetch_add(1, Ordering::SeqCst);
        cx.send_after_to(cx.node().pid(), Duration::from_hours(1), SlowDrop);
        cx.continue_with(BriefContinue::Finish);
        Self
    }

    #[continue_]
    fn finish(&self) -> Flow {
        Flow::Stop(ExitReason::Normal)
    }
}

register_server!(Brief);

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_remote_child_that_exits_as_its_start_ends_keeps_its_exit_reason() {
    let (_net, nodes) = Net::of(2);
    let registry = Registry::start(&nodes[0]).await.unwrap();
    Registry::start(&nodes[1]).await.unwrap();
    for node in &nodes {
        Spawner::start(node).await.unwrap();
    }
    let hosts = format!("noex.spawner:{}", Brief::protocol());
    eventually("both hosts are known", async || {
        registry.members(&hosts).len() == 2
    })
    .await;

    for host in &nodes {
        STARTS.store(0, Ordering::SeqCst);
        HAS_SUPERVISOR_STARTED.store(false, Ordering::SeqCst);
        let id = host.id().clone();
        let child = ChildSpec::remote::<Brief>("brief", (), move |_| Some(id.clone()));
        let builder = Supervisor::builder().child(child.restart(Restart::Transient));
        let supervisor = builder.start().on(&nodes[0]).await.unwrap();
        HAS_SUPERVISOR_STARTED.store(true, Ordering::SeqCst);

        eventually("the child has finished", async || {
            supervisor.count_children().await.unwrap().active == 0
        })
        .await;
        assert_eq!(STARTS.load(Ordering::SeqCst), 1, "on {}", host.id());
    }
}
