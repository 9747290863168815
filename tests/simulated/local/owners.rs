//! Servers that own a resource, and servers that have an owner.

use noex::gen_server::StopOnDrop;
use noex::prelude::*;
use noex::testing;
use noex_testkit::TIMEOUT;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// Reports at its end how many casts it has handled.
struct Connection {
    socket: Option<oneshot::Sender<u32>>,
    written: u32,
}

#[noex::server]
impl Connection {
    fn init(socket: oneshot::Sender<u32>) -> Self {
        Self {
            socket: Some(socket),
            written: 0,
        }
    }

    #[cast]
    fn write(&mut self) {
        self.written += 1;
    }

    #[terminate]
    fn close(&mut self) {
        self.socket.take().unwrap().send(self.written).unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c88_a_temporary_child_takes_its_arguments_once() {
    let _node = Node::start_local().await;
    let children = DynamicSupervisor::builder().start().await.unwrap();
    let (socket, peer) = oneshot::channel();
    let spec = ChildSpec::temporary("connection", Connection::start(socket));
    let pid = children.start_child(spec.clone()).await.unwrap();
    let second = children.start_child(spec).await.unwrap_err().to_string();
    assert!(second.contains("use `ChildSpec::new`"), "{second}");

    Connection::stop(pid)
        .reason(ExitReason::error("reset"))
        .await
        .unwrap();
    assert_eq!(peer.await, Ok(0));
    assert!(children.which_children().await.unwrap().is_empty());
}

#[tokio::test(start_paused = true)]
async fn contract_c88_the_last_owner_stops_a_server_after_its_backlog() {
    let net = testing::cluster(2).await;
    for node in ["a", "b"] {
        let (socket, peer) = oneshot::channel();
        let server = net.run_on("a", Connection::start(socket)).await.unwrap();
        net.run_on(node, async {
            let first = StopOnDrop::new(server.clone());
            let last = first.clone();
            drop(first);
            for _ in 0..100 {
                last.write().unwrap();
            }
        })
        .await;
        assert_eq!(timeout(TIMEOUT, peer).await, Ok(Ok(100)));
        assert_eq!(server.ended().await, ExitReason::Normal);
    }
}

#[derive(Serialize, Deserialize)]
struct Session {
    uses: u32,
    #[serde(skip)]
    kept: Option<StopOnDrop<Connection>>,
}

#[noex::server(durable, protocol = "session")]
impl Session {
    fn init() -> Self {
        Self {
            uses: 0,
            kept: None,
        }
    }

    #[call]
    fn own(&mut self, connection: ServerRef<Connection>) {
        self.uses += 1;
        let owned = StopOnDrop::new(connection);
        owned.write().unwrap();
        self.kept = Some(owned);
    }

    #[cast]
    fn release(&mut self, panics: bool) {
        self.uses += 1;
        self.kept.take().unwrap().write().unwrap();
        assert!(!panics);
    }
}

#[tokio::test(start_paused = true)]
async fn a_durable_owner_stops_its_server_after_the_committed_casts_however_it_lets_go() {
    for (how, written) in [("drop", 2), ("panic", 1), ("stop", 1), ("kill", 1)] {
        let net = testing::node().await;
        let (socket, peer) = oneshot::channel();
        let session = Session::start(()).name("session").await.unwrap();
        session
            .own(Connection::start(socket).await.unwrap())
            .await
            .unwrap();
        match how {
            "stop" => session.stop().await.unwrap(),
            "kill" => net
                .node("a")
                .local()
                .end_process(session.pid(), ExitReason::Killed),
            _ => session.release(how == "panic").unwrap(),
        }
        assert_eq!(timeout(TIMEOUT, peer).await, Ok(Ok(written)), "{how}");
    }
}
