//! `#[noex::server(blocking)]`.

use std::marker::PhantomData;
use std::rc::Rc;
use std::thread::{self, ThreadId};

use futures_util::stream;
use noex::blocking::BlockingContext;
use noex::prelude::*;
use test_servers::probe::{Found, FoundRef};
use tokio::sync::mpsc;

use crate::recipients::{Frame, Sink, SinkRef};

struct Device<T>(Vec<T>, PhantomData<Rc<()>>);

#[noex::server(blocking, local, implements(Sink<T>))]
impl<T: Send + 'static> Device<T> {
    fn init() -> Self {
        Self(Vec::new(), PhantomData)
    }

    #[cast]
    fn put(&mut self, item: T) {
        self.0.push(item);
    }

    #[call]
    fn take(&mut self) -> Vec<T> {
        std::mem::take(&mut self.0)
    }

    #[call]
    fn thread(&self) -> ThreadId {
        thread::current().id()
    }
}

#[tokio::test]
async fn contract_c88_a_blocking_server_keeps_any_state_on_its_own_thread() {
    let _node = Node::start_local().await;
    let child = ChildSpec::new("device", || Device::<Frame>::start(()).name("device"));
    Supervisor::builder().child(child).start().await.unwrap();
    let device = Device::<Frame>::at("device");
    assert_ne!(device.thread().await.unwrap(), thread::current().id());

    device.put(Frame(1)).unwrap();
    let sink = SinkRef::at("device");
    sink.put(Frame(2)).unwrap();
    assert_eq!(sink.take().await, Ok(vec![Frame(1), Frame(2)]));
}

/// Has no calls.
struct Printer(mpsc::Sender<String>);

#[noex::server(blocking)]
impl Printer {
    fn init(lines: mpsc::Sender<String>, _cx: &mut BlockingContext<Self>) -> Self {
        Self(lines)
    }

    #[continue_]
    fn open(&self, cx: &mut Context<Self>) {
        cx.attach(stream::iter(1_u8..));
    }

    #[info]
    fn print(&self, page: u8) -> anyhow::Result<()> {
        anyhow::ensure!(page < 3, "no paper");
        Ok(self.0.blocking_send(page.to_string())?)
    }

    #[terminate]
    fn close(&self, reason: &ExitReason) {
        self.0.blocking_send(reason.to_string()).unwrap();
    }
}

#[tokio::test]
async fn each_kind_of_handler_can_block() {
    let _node = Node::start_local().await;
    let (tx, mut lines) = mpsc::channel(1);
    Printer::start(tx).await.unwrap();
    for line in ["1", "2", "error: no paper"] {
        assert_eq!(lines.recv().await.unwrap(), line);
    }
    assert_eq!(lines.recv().await, None);
}

#[derive(Debug)]
struct Beacon;

#[noex::server(blocking, debug, protocol = "beacon", implements(Found))]
impl Beacon {
    fn init() -> Self {
        Self
    }

    #[call]
    fn place(&self, cx: &mut Context<Self>) -> (NodeId, Pid) {
        (Node::current().unwrap().id().clone(), cx.pid())
    }

    #[cast]
    fn note(&self, number: u64) {
        assert_ne!(number, 0);
    }
}

#[tokio::test]
async fn another_node_reaches_a_blocking_server_by_the_protocol_of_another_crate() {
    let net = noex::testing::cluster(2).await;
    let beacon = net.run_on("a", Beacon::start(())).await.unwrap();
    let place = net.run_on("b", FoundRef::from(&beacon).place()).await;
    assert_eq!(place, Ok((net.node("a").id().clone(), beacon.pid())));

    beacon.note(0).unwrap();
    assert!(matches!(beacon.ended().await, ExitReason::Panic(_)));
}
