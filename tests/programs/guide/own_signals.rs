// A supervisor within a `main` of your own, for the guide.

use noex::prelude::*;

async fn ctrl_c() -> std::io::Result<()> {
    Global("ready")
        .wait_for_holder()
        .await
        .map(drop)
        .map_err(std::io::Error::other)
}

struct Visits;

#[noex::server]
impl Visits {
    fn init() -> Self {
        Self
    }
}

#[tokio::main]
async fn main() -> Result<(), ApplicationError> {
    let root = Supervisor::builder().child(ChildSpec::new("visits", || {
        Visits::start(()).name(Global("ready"))
    }));
    let node = Node::start_local().await;
    let result = tokio::select! {
        result = run_application(root) => result,
        _ = ctrl_c() => Ok(()),
    };
    node.stop().await; // also stops the supervisor, and its children in reverse order
    result
}
