//! `Worker`: a child that the nodes of a test cluster share.

use std::time::Duration;

use noex::prelude::*;

/// A server that knows where it runs. It prints a line when it starts, and one when it ends.
pub struct Worker {
    place: String,
}

impl Drop for Worker {
    fn drop(&mut self) {
        println!("ended {}", self.place);
    }
}

#[noex::server(protocol = "noex.test.Worker", vis = pub)]
impl Worker {
    /// If `is_broken`, the server panics as soon as it has started.
    fn init(is_broken: bool, cx: &mut Context<Self>) -> Self {
        if is_broken {
            cx.this().fail().expect("its mailbox is empty");
        }
        let place = format!("{} {}", cx.node().id().name(), cx.pid());
        println!("started {place}");
        Self { place }
    }

    /// Returns the name of the node, and the process.
    #[call]
    pub fn place(&self) -> String {
        self.place.clone()
    }

    #[cast]
    fn fail(&self) {
        panic!("this worker is broken");
    }
}

/// The cluster-wide name of a worker.
pub fn name(worker: usize) -> Global<String> {
    Global(format!("worker-{worker}"))
}

/// Calls a worker. Returns its place, and how long the call took.
pub async fn find(worker: usize) -> (Result<String, CallError>, Duration) {
    let began = tokio::time::Instant::now();
    let place = name(worker).place().await;
    (place, began.elapsed())
}
