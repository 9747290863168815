//! A room that deletes itself when it is empty survives each kind of shutdown.

use std::time::Duration;

use noex::Connection;
use noex::prelude::*;
use noex::store::Store;
use noex::testing::{TestCluster, cluster};
use noex_gen_server::connections::Counts;
use tokio::time::sleep;

use crate::support::{SECOND, next};

/// A user reconnects within this time, and has left for good after the next one.
const SHORT: Duration = Duration::from_secs(10);
const LONG: Duration = Duration::from_secs(40);

#[derive(Serialize, Deserialize)]
struct Lobby {
    visits: u32,
}

#[noex::server(entity, durable, protocol = "lobby")]
impl Lobby {
    const fn init(_number: u32) -> Self {
        Self { visits: 0 }
    }

    #[connect]
    const fn enter(&mut self, _user: u32) -> u32 {
        self.visits += 1;
        self.visits
    }

    #[call]
    const fn visits(&self) -> u32 {
        self.visits
    }

    #[presence]
    fn close_if_empty(&mut self, cx: &mut Context<Self>) {
        if cx.has_all_connections() && cx.connections().is_empty() {
            cx.delete_state();
        }
    }
}

async fn host(net: &TestCluster, name: &str) {
    net.open_store(name).await.unwrap();
    net.run_on(name, Lobby::host(())).await.unwrap();
}

async fn enter(net: &TestCluster, name: &str) -> Connection<u32> {
    let enter = async {
        let mut lobby = Lobby::of(1_u32).enter(1).await.unwrap();
        next(&mut lobby).await;
        lobby
    };
    let lobby = net.run_on(name, enter).await;
    sleep(SECOND).await;
    lobby
}

async fn is_stored(net: &TestCluster, name: &str) -> bool {
    let store = Store::of(&net.node(name)).unwrap();
    let stored = net.run_on(name, store.read::<Lobby>(1_u32)).await;
    stored.unwrap().is_some()
}

/// Does what a web server does at the signal, long before its node stops.
async fn drop_at_the_signal(net: &TestCluster, name: &str, lobby: Connection<u32>) {
    Counts::of(net.node(name).local()).note_shutdown();
    drop(lobby);
    sleep(2 * SECOND).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_room_keeps_its_state_when_its_only_node_stops() {
    for client in ["stays", "ends with main", "ends at the signal"] {
        let net = cluster(1).await;
        host(&net, "a").await;
        let mut lobby = Some(enter(&net, "a").await);
        match client {
            "ends with main" => drop(lobby.take()),
            "ends at the signal" => drop_at_the_signal(&net, "a", lobby.take().unwrap()).await,
            _ => {}
        }

        net.stop("a").await;
        net.start("a").await;
        host(&net, "a").await;
        sleep(LONG).await;
        assert!(is_stored(&net, "a").await, "the client {client}");
    }
}

/// The room is on "a" first, and on "c" if "a" stops. Its client never comes back.
async fn assert_room_waits(client_node: &str, stopped: &str, is_dropped: bool) {
    let net = cluster(3).await;
    host(&net, "a").await;
    let mut lobby = Some(enter(&net, client_node).await);
    host(&net, "c").await;
    if is_dropped {
        drop_at_the_signal(&net, stopped, lobby.take().unwrap()).await;
    }

    net.stop(stopped).await;
    sleep(SHORT).await;
    assert!(is_stored(&net, "c").await, "dropped: {is_dropped}");
    sleep(2 * LONG).await;
    assert!(!is_stored(&net, "c").await, "dropped: {is_dropped}");
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_room_waits_for_the_clients_of_a_node_that_has_stopped() {
    assert_room_waits("b", "b", false).await;
    assert_room_waits("b", "b", true).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_room_that_has_moved_waits_for_the_clients_of_its_old_node() {
    assert_room_waits("a", "a", false).await;
    assert_room_waits("a", "a", true).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_room_that_has_moved_waits_for_a_client_that_is_not_reading() {
    assert_room_waits("b", "a", false).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_room_keeps_its_state_when_all_nodes_stop_at_once() {
    for client_node in ["a", "b", "c"] {
        let net = cluster(3).await;
        host(&net, "a").await;
        host(&net, "b").await;
        let _lobby = enter(&net, client_node).await;

        tokio::join!(net.stop("c"), net.stop("a"), net.stop("b"));
        net.start("a").await;
        host(&net, "a").await;
        sleep(LONG).await;
        assert!(is_stored(&net, "a").await, "client on {client_node}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_that_comes_back_keeps_the_room() {
    let net = cluster(3).await;
    host(&net, "a").await;
    let _lost = enter(&net, "b").await;
    net.stop("b").await;
    sleep(SHORT).await;

    let mut lobby = net.run_on("c", Lobby::of(1_u32).enter(1)).await.unwrap();
    assert_eq!(next(&mut lobby).await, 2);
    sleep(LONG).await;
    assert!(is_stored(&net, "a").await);
}

#[tokio::test(start_paused = true)]
async fn a_room_whose_last_client_leaves_by_itself_sees_that_at_once() {
    let net = cluster(2).await;
    host(&net, "a").await;
    drop(enter(&net, "b").await);
    sleep(SECOND).await;
    assert!(!is_stored(&net, "a").await);
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_room_that_a_call_starts_after_a_restart_waits_for_its_clients() {
    let net = cluster(1).await;
    host(&net, "a").await;
    let _lobby = enter(&net, "a").await;
    net.stop("a").await;
    net.start("a").await;
    host(&net, "a").await;

    assert_eq!(net.run_on("a", Lobby::of(1_u32).visits()).await, Ok(1));
    sleep(SHORT).await;
    assert!(is_stored(&net, "a").await);
    sleep(LONG).await;
    assert!(!is_stored(&net, "a").await);
}
