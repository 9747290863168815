//! What the caller of `stop` learns if an entity fails while it stops.

use std::panic::resume_unwind;

use noex::prelude::*;
use noex::testing::cluster;
use test_servers::lists::secs;
use tokio::time::sleep;

/// Panics in the step of its stop that its key names.
struct Fragile(String);

impl Fragile {
    fn step(&self, step: &'static str) {
        if self.0 == step {
            resume_unwind(Box::new(step));
        }
    }
}

#[noex::server(entity)]
impl Fragile {
    fn init(key: String) -> Self {
        Self(key)
    }

    #[terminate]
    async fn close(&self) {
        sleep(secs(2)).await;
        self.step("terminate");
    }
}

impl Drop for Fragile {
    fn drop(&mut self) {
        self.step("drop");
    }
}

#[tokio::test(start_paused = true)]
async fn a_stop_reports_the_panic_of_an_entity_to_callers_on_all_nodes() {
    let net = cluster(2).await;
    net.run_on("a", Fragile::host(()).start()).await.unwrap();
    sleep(secs(1)).await;

    for caller in ["a", "b"] {
        let stop = |step: &'static str| async move { Fragile::of(step).stop().await };
        assert_eq!(net.run_on(caller, stop("none")).await, Ok(()));
        for step in ["terminate", "drop"] {
            let stopped = net.run_on(caller, stop(step)).await;
            let Err(CallError::Exited(ExitReason::Panic(panic))) = stopped else {
                panic!("{step}, for a caller on {caller}: {stopped:?}");
            };
            assert_eq!(&*panic.message, step);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_stop_succeeds_if_an_orderly_exit_signal_interrupts_terminate() {
    let node = Node::start_local().await;
    Fragile::host(()).start().await.unwrap();
    let entity = Fragile::of("none");
    let pid = entity.locate().await.unwrap().pid();

    let interrupt = async {
        sleep(secs(1)).await;
        let local = node.local();
        local.exit(local.pid(), pid, ExitReason::Shutdown).unwrap();
    };
    let (stopped, ()) = tokio::join!(entity.stop(), interrupt);
    assert_eq!(stopped, Ok(()));
}
