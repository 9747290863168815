//! A program whose worker needs a tenth of a second for each item. Its arguments are the number of
//! items, how the program ends, and the milliseconds that the worker has to stop, or `default`.

use std::error::Error;
use std::num::NonZeroUsize;
use std::time::Duration;

use noex::prelude::*;
use noex::supervisor::PartitionSupervisor;

struct Worker;

#[noex::server]
impl Worker {
    const fn init() -> Self {
        Self
    }

    #[cast]
    async fn put(&self, item: u32) {
        tokio::time::sleep(Duration::from_millis(100)).await;
        println!("item {item}");
    }
}

/// Has the worker as a linked child.
struct Parent;

#[noex::server]
impl Parent {
    async fn init(cx: &mut Context<Self>) -> Result<Self, StartError> {
        let worker = Worker::start(()).name("worker").link_with(cx.pid()).await?;
        cx.node().trap_exit(worker.pid(), true);
        Ok(Self)
    }
}

#[noex::main(worker_threads = 2)]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let [items, end, millis] = &*arguments else {
        return Err("three arguments are needed".into());
    };
    let items: u32 = items.parse()?;
    if end == "linked" {
        Parent::start(()).await?;
        (0..items).try_for_each(|item| Worker::at("worker").put(item))?;
        shutdown_signal().await;
        return Ok(());
    }

    let pool = PartitionSupervisor::new("workers").partitions(NonZeroUsize::MIN);
    let mut workers = pool.builder(|_index| Worker::start(()));
    if millis != "default" {
        workers = workers.shutdown(Shutdown::After(Duration::from_millis(millis.parse()?)));
    }
    let fill = || (0..items).try_for_each(|item| Worker::at(pool.any()).put(item));

    if end == "application" {
        let _application = noex::supervisor::ApplicationServer::start(workers).await?;
        fill()?;
        shutdown_signal().await;
        return Ok(());
    }

    let supervisor = workers.start().await?;
    fill()?;
    if end.starts_with("signal") {
        shutdown_signal().await;
    }
    if end.ends_with("stop") {
        supervisor.stop().timeout(Duration::MAX).await?;
    }
    Ok(())
}
