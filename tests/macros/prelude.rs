//! The traits of the prelude don't conflict with each other, nor with the messages of a server.

use noex::prelude::*;

/// A server with messages that are named like the methods of a supervisor.
struct Nursery(Vec<String>);

#[noex::server]
impl Nursery {
    fn init() -> Self {
        Self(Vec::new())
    }

    #[call]
    fn start_child(&mut self, name: String) {
        self.0.push(name);
    }

    #[call]
    fn which_children(&self) -> Vec<String> {
        self.0.clone()
    }
}

#[tokio::test]
async fn servers_and_all_supervisors_can_be_called_with_the_prelude_alone() {
    let node = Node::start_local().await;
    let _inside = node.enter();

    let nursery = Nursery::start(()).name(Global("nursery")).await.unwrap();
    nursery.start_child("ann".into()).await.unwrap();
    let children = Global("nursery").which_children().await.unwrap();
    assert_eq!(children, ["ann"]);

    let fixed = Supervisor::builder().start().await.unwrap();
    assert!(fixed.which_children().await.unwrap().is_empty());
    let dynamic = DynamicSupervisor::builder().start().await.unwrap();
    assert!(dynamic.which_children().await.unwrap().is_empty());
    let distributed = DistributedSupervisor::builder("workers");
    let distributed = distributed.start().await.unwrap();
    assert!(distributed.which_children().await.unwrap().is_empty());
    node.stop().await;
}

#[test]
fn the_prelude_has_the_derive_for_local_messages() {
    #[derive(LocalMessage)]
    struct Tick;

    fn is_message(_: impl noex::Wire) {}
    is_message(Tick);
}
