//! A node of a cluster that is used from an executor without tokio.

use noex::prelude::*;
use noex_testkit::block_on;
use test_servers::probe::Probe;
use tokio::runtime::Runtime;

use crate::nodes::mesh::Mesh;

#[test]
fn a_thread_without_tokio_can_stop_a_remote_server_and_leave_the_cluster() {
    let runtime = Runtime::new().unwrap();
    let mesh = runtime.block_on(Mesh::start(["b"]));
    let node = &mesh.node;

    let _listener = block_on(node.within(Group("news").listen::<u8>())).unwrap();
    block_on(node.within(Probe::stop(Global("probe-b")))).unwrap();
    block_on(node.cluster().stop());
    assert_eq!(node.cluster().status(), Status::Stopped);
    block_on(node.stop());
}
