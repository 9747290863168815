//! The program that tests start as a node in a process of its own. It has a supervised probe, and
//! prints which other nodes come up and go down. It shuts down when its standard input closes.

use std::collections::BTreeSet;

use noex::prelude::*;
use test_servers::probe::Probe;
use test_servers::puppet::Puppet;

#[noex::main(worker_threads = 2)]
pub(crate) async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let node = Node::current().ok_or("a main has a node")?;
    // Nodes with the same name need probes with different names.
    let name = std::env::args().nth(1);
    let name = name.unwrap_or_else(|| format!("probe-{}", node.id().name()));
    let child = move || {
        let probe = Probe::start(()).name(Global(name.clone()));
        probe.name(Group("probes"))
    };
    let supervisor = Supervisor::builder().child(ChildSpec::new("probe", child));
    let supervisor = supervisor.start().await?;
    if std::env::var_os("TEST_PUPPET").is_some() {
        Puppet::start(()).name("puppet").await?;
    }
    let mut events = node.cluster().subscribe();
    println!("ready {}", node.id());
    let (gone, test_gone) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || {
        drop(std::io::copy(&mut std::io::stdin(), &mut std::io::sink()));
        let _test_waits = gone.send(());
    });
    // The nodes that are already up. A `NodeUp` event that still arrives for one of them is
    // ignored.
    let mut reported: BTreeSet<NodeId> = node.cluster().connected_nodes().into_iter().collect();
    for id in &reported {
        println!("up {id}");
    }
    // If a node went down before it was printed as up, its `down` is not printed either.
    let mut known = reported.clone();
    let narrate = async {
        while let Some(event) = events.next().await {
            match event {
                Ok(ClusterEvent::NodeUp(info)) if reported.remove(&info.id) => {}
                Ok(ClusterEvent::NodeUp(info)) => {
                    println!("up {}", info.id);
                    known.insert(info.id);
                }
                Ok(ClusterEvent::NodeDown { id, reason }) => {
                    reported.remove(&id);
                    if known.contains(&id) {
                        println!("down {id} {reason}");
                    }
                }
                Ok(_) => {}
                Err(missed) => println!("missed {missed}"),
            }
        }
    };
    tokio::select! {
        () = narrate => {}
        _ = test_gone => {}
        () = shutdown_signal() => {}
    }
    drop(supervisor);
    Ok(())
}
