// A remote supervisor below a supervisor that fails over, for the guide.

use noex::gen_server::Start;
use noex::prelude::*;
use noex::supervisor::{RemoteStart, register_server};

struct Worker;

#[noex::server]
impl Worker {
    fn init() -> Self {
        Self
    }
}

struct Workers;

impl RemoteStart for Workers {
    type Input = u32;
    type Server = Supervisor;

    fn type_name() -> &'static str {
        "workers"
    }

    fn start_here(count: u32) -> Start<Supervisor> {
        let worker = |number| ChildSpec::new(format!("worker {number}"), || Worker::start(()));
        Supervisor::builder().children((0..count).map(worker)).start()
    }
}

register_server!(Workers);

fn tree() -> Start<Supervisor> {
    let workers = ChildSpec::remote::<Workers>("workers", 4, |nodes| nodes.last().cloned());
    Supervisor::builder().child(workers).start()
}

#[noex::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    DistributedSupervisor::builder("app")
        .child(ChildSpec::supervisor("tree", tree))
        .start()
        .await?;
    Global("app/tree").wait_for_holder().await?;
    Ok(())
}
