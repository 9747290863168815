//! ractor_cluster between two processes, with its defaults: no encryption, unbounded queues, no
//! deadline for calls. Only the frame limit is raised. The counter is found in a process group.

use std::net::Ipv4Addr;
use std::time::Duration;

use harness::{Remote, ready, remote_main};
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort, call, pg};
use ractor_cluster::{NodeServer, NodeServerMessage, RactorClusterMessage, client_connect};

const GROUP: &str = "counter";
/// The default of 16 MiB leaves no room for the header of the largest cast.
const FRAME_SIZE_MAX: u64 = 64 << 20;

#[derive(RactorClusterMessage)]
enum Request {
    #[rpc]
    Add(u64, RpcReplyPort<u64>),
    #[rpc]
    TakeReceived(RpcReplyPort<u64>),
    Data(Vec<u8>),
}

struct Counter;

#[derive(Default)]
struct Totals {
    sum: u64,
    received: u64,
}

impl Actor for Counter {
    type Msg = Request;
    type State = Totals;
    type Arguments = ();

    async fn pre_start(&self, me: ActorRef<Request>, (): ()) -> Result<Totals, ActorProcessingErr> {
        pg::join(GROUP.into(), vec![me.get_cell()]);
        Ok(Totals::default())
    }

    async fn handle(
        &self,
        _: ActorRef<Request>,
        request: Request,
        totals: &mut Totals,
    ) -> Result<(), ActorProcessingErr> {
        match request {
            Request::Add(value, reply) => {
                totals.sum += value;
                reply.send(totals.sum)?;
            }
            Request::TakeReceived(reply) => reply.send(std::mem::take(&mut totals.received))?,
            Request::Data(payload) => totals.received += payload.len() as u64,
        }
        Ok(())
    }
}

#[derive(Clone)]
struct Client {
    counter: ActorRef<Request>,
}

impl Remote for Client {
    const NAME: &'static str = "ractor_cluster";

    async fn serve(port: u16) {
        start_node("server", port).await;
        let started = Actor::spawn(None, Counter, ()).await;
        started.expect("the counter starts");
        ready();
        std::future::pending().await
    }

    async fn connect(port: u16) -> Self {
        let node = start_node("client", 0).await;
        let connected = client_connect(&node, (Ipv4Addr::LOCALHOST, port)).await;
        connected.expect("the server listens");
        loop {
            if let Some(member) = pg::get_members(&GROUP.to_owned()).pop() {
                let counter = member.into();
                return Self { counter };
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    async fn call(&self, value: u64) -> u64 {
        call!(self.counter, Request::Add, value).expect("the counter replies")
    }

    async fn cast(&self, payload: Vec<u8>) {
        let sent = self.counter.cast(Request::Data(payload));
        sent.expect("the session is open");
    }

    async fn take_received(&self) -> u64 {
        call!(self.counter, Request::TakeReceived).expect("the counter replies")
    }

    /// The reference is a local proxy, which stops when its session ends.
    async fn down(&self) {
        self.counter.wait(None).await.expect("there is no time-out");
    }
}

async fn start_node(name: &str, port: u16) -> ActorRef<NodeServerMessage> {
    let cookie = "a cookie that is only used for benchmarks".into();
    let node = NodeServer::new(port, cookie, name.into(), "localhost".into(), None, None)
        .with_listen_addr(Ipv4Addr::LOCALHOST.into())
        .with_max_inbound_frame_size(FRAME_SIZE_MAX);
    let (node, _task) = Actor::spawn(None, node, ()).await.expect("the node starts");
    node
}

fn main() {
    remote_main::<Client>();
}
