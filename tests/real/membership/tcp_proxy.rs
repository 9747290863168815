//! Nodes that reach each other through nginx, which is restarted.

use std::time::Duration;

use noex::prelude::*;
use noex_testkit::{Process, eventually, free_port, start_nginx};
use tempfile::TempDir;
use test_servers::probe::{Probe, ProbeCall, ProbeCast};
use tokio::time::sleep;

use crate::nodes::plan::{NodeProcess, Plan, config, down};

/// With this heartbeat interval, a silent node is down after 9 s.
const INTERVAL: Duration = Duration::from_secs(3);

/// The name of the server that one node runs, and for which another one stands by.
const NAME: &str = "ledger";

/// nginx, which forwards a port for each node. Dropping this kills it.
struct Nginx {
    process: Option<Process>,
    /// For each node, the port that it advertises.
    front_ports: [u16; 3],
    /// For each node, the port on which it listens.
    back_ports: [u16; 3],
    folder: TempDir,
}

impl Nginx {
    async fn new() -> Self {
        let mut nginx = Self {
            process: None,
            front_ports: [(); 3].map(|()| free_port()),
            back_ports: [(); 3].map(|()| free_port()),
            folder: TempDir::new().unwrap(),
        };
        nginx.start().await;
        nginx
    }

    async fn start(&mut self) {
        let mut servers = String::new();
        for (front, back) in self.front_ports.iter().zip(self.back_ports) {
            servers +=
                &format!("server {{ listen 127.0.0.1:{front}; proxy_pass 127.0.0.1:{back}; }}");
        }
        let module = "/usr/lib/nginx/modules/ngx_stream_module.so";
        let settings = format!("load_module {module}; stream {{ {servers} }}");
        self.process = Some(start_nginx(self.folder.path(), &settings, &self.front_ports).await);
    }

    fn kill(&mut self) {
        self.process = None;
    }

    fn address(&self, node: usize) -> String {
        format!("127.0.0.1:{}", self.front_ports[node])
    }
}

/// The test's own node, a node that runs [`NAME`], and one that stands by.
struct Scene {
    own: Node,
    holder: NodeProcess,
    standby: NodeProcess,
    server: Pid,
    nginx: Nginx,
}

impl Scene {
    async fn start(adjust: fn(ClusterConfig) -> ClusterConfig, behind_proxy: &str) -> Self {
        let nginx = Nginx::new().await;
        let own = config("t")
            .port(nginx.back_ports[0])
            .advertise(nginx.address(0));
        let own = Node::start(adjust(own.heartbeat_interval(INTERVAL)));
        let own = own.await.unwrap();
        let start = |name, node: usize| {
            let plan = Plan::new(name).port(nginx.back_ports[node]).seed(own.id());
            plan.variable("NOEX_ADVERTISE", &nginx.address(node))
                .variable("NOEX_BEHIND_PROXY", behind_proxy)
                .variable("NOEX_JOIN_TIMEOUT", "20s")
                // A node that returns seconds after the others would be the smaller side.
                .variable("NOEX_RECONNECT_BASE_DELAY", "100ms")
                .variable("NOEX_RECONNECT_MAX_DELAY", "200ms")
                .log("info")
                .interval(INTERVAL)
                .arguments(&[NAME])
                .start()
        };
        let holder = start("holder", 1);
        eventually("the server runs", async || {
            own.registry().whereis(NAME).is_some()
        })
        .await;
        let server = own.registry().whereis(NAME).unwrap();
        let standby = start("standby", 2);
        holder.wait_events_of(&standby.id, &["up"]).await;
        standby.wait_events_of(&holder.id, &["up"]).await;
        let scene = Self {
            own,
            holder,
            standby,
            server,
            nginx,
        };
        let _inside = scene.own.enter();
        Probe::cast(server, ProbeCast::Note(7)).unwrap();
        scene.wait_for_state().await;
        scene
    }

    /// Waits until the name leads to the first server, which still has its state.
    async fn wait_for_state(&self) {
        let _inside = self.own.enter();
        eventually("the server answers", async || {
            Probe::call(Global(NAME), ProbeCall::Casts).await == Ok(vec![7])
        })
        .await;
        assert_eq!(self.own.registry().whereis(NAME), Some(self.server));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs nginx with its stream module"]
async fn by_default_a_proxy_that_restarts_splits_the_cluster_and_the_older_server_stays() {
    let mut scene = Scene::start(|config| config, "false").await;
    scene.nginx.kill();
    let holder = &scene.holder;
    let standby = &scene.standby;
    let mut expected = vec!["up", "down connection_closed"];
    standby.wait_events_of(&holder.id, &expected).await;
    holder.wait_events_of(&standby.id, &expected).await;
    // Each node is alone, so that none is on a larger side.
    holder.wait_events_of(scene.own.id(), &expected).await;
    standby.wait_events_of(scene.own.id(), &expected).await;
    standby.logged(&["child takes over"]).await;
    scene.nginx.start().await;
    expected.push("up");
    standby.wait_events_of(&holder.id, &expected).await;
    holder.wait_events_of(&standby.id, &expected).await;
    standby.logged(&["event=name_conflict", NAME]).await;
    scene.wait_for_state().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs nginx with its stream module"]
async fn contract_c74_nodes_behind_a_proxy_stay_up_while_it_restarts_and_still_notice_a_crash() {
    let mut scene = Scene::start(ClusterConfig::behind_proxy, "true").await;
    let mut events = scene.own.cluster().subscribe();
    scene.nginx.kill();
    let _inside = scene.own.enter();
    let call = Probe::call(scene.server, ProbeCall::Casts).await;
    assert!(call.is_err(), "{call:?}");
    // This is the length of the restart.
    sleep(Duration::from_secs(1)).await;
    scene.nginx.start().await;
    scene.wait_for_state().await;
    assert_eq!(scene.standby.events_so_far(&scene.holder.id), ["up"]);
    assert_eq!(scene.standby.logged_times(&["child takes over"]), 0);
    assert_eq!(scene.holder.events_so_far(&scene.standby.id), ["up"]);

    scene.holder.kill();
    let reason = down(&mut events, &scene.holder.id).await;
    assert_eq!(reason, NodeDownReason::HeartbeatTimeout);
    eventually("the standby takes over", async || {
        let place = Probe::call(Global(NAME), ProbeCall::Where).await;
        place.is_ok_and(|(node, _)| node == scene.standby.id)
    })
    .await;
    assert_eq!(scene.standby.logged_times(&["event=name_conflict"]), 0);
}
