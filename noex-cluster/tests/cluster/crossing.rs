//! Nodes that dial each other at the same moment.

use noex_cluster::ClusterEvent;
use noex_testkit::free_port;

use super::harness::{config, start};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_that_dial_each_other_keep_one_session() {
    for _round in 0..20 {
        let ports = [free_port(), free_port()];
        let node = |name: &str, own: usize| {
            let other = ports[1 - own];
            start(
                config(name, &[])
                    .port(ports[own])
                    .seed(format!("127.0.0.1:{other}")),
            )
        };
        let mut a = node("a", 0);
        let mut b = node("b", 1);
        a.sees(&[b.id()]).await;
        b.sees(&[a.id()]).await;
        assert_eq!(
            (a.cluster.stats().sessions, b.cluster.stats().sessions),
            (1, 1)
        );
        for node in [&mut a, &mut b] {
            node.stop().await;
            let ups = |event: &&ClusterEvent| matches!(event, ClusterEvent::NodeUp(_));
            assert_eq!(node.seen.iter().filter(ups).count(), 1, "{:?}", node.seen);
        }
    }
}
