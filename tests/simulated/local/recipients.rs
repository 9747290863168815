//! Local and generic protocols, waiting for room, and references that follow a name.

use std::num::NonZeroUsize;
use std::time::Duration;

use noex::gen_server::NodeLocal;
use noex::prelude::*;
use noex::{CastError, Wire, testing};
use tokio::time::{Instant, sleep};

/// Is neither `Serialize` nor `Clone`.
#[derive(Debug, PartialEq)]
pub(crate) struct Frame(pub(crate) u32);

#[noex::protocol(local)]
pub(crate) trait Sink<T> {
    #[cast]
    fn put(&mut self, item: T);

    #[call]
    fn take(&mut self) -> Vec<T>;
}

/// Needs a second for each item.
struct Bin<T>(Vec<T>);

#[noex::server(local, implements(Sink<T>))]
impl<T: Send + 'static> Bin<T> {
    fn init() -> Self {
        Self(Vec::new())
    }

    #[cast]
    async fn put(&mut self, item: T) {
        sleep(Duration::from_secs(1)).await;
        self.0.push(item);
    }

    #[call]
    fn take(&mut self) -> Vec<T> {
        std::mem::take(&mut self.0)
    }
}

#[noex::protocol]
trait Slot<K, V>
where
    V: Clone,
{
    #[cast]
    fn set(&mut self, #[serde(default)] version: u8, value: V);

    #[call]
    fn get(&self, key: K) -> Option<V>;
}

struct Cell<V>(Option<V>);

#[noex::server(implements(self::Slot<(), V>))]
impl<V: Wire + Clone> Cell<V> {
    fn init() -> Self {
        Self(None)
    }

    #[cast]
    fn set(&mut self, _version: u8, value: V) {
        self.0 = Some(value);
    }

    #[call]
    fn get(&self, _key: ()) -> Option<V> {
        self.0.clone()
    }
}

/// Is not `local`, and accepts a local protocol.
struct Drain;

#[noex::server(implements(Sink<u8>))]
impl Drain {
    fn init() -> Self {
        Self
    }

    #[cast]
    fn put(&self, _item: u8) {}

    #[call]
    fn take(&self, reply: ReplyTo<NodeLocal<Vec<u8>>>) {
        reply.send(NodeLocal(vec![7]));
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c88_a_local_protocol_carries_any_value_within_its_node() {
    let net = testing::cluster(2).await;
    let sink = SinkRef::from(net.run_on("a", Bin::start(())).await.unwrap());
    sink.put(Frame(1)).unwrap();
    assert_eq!(sink.take().detailed().await.unwrap(), [Frame(1)]);

    let remote = async { SinkRef::<Frame>::from_pid(sink.pid()).take().await };
    assert_eq!(net.run_on("b", remote).await, Err(CallError::LocalOnly));

    let drain = SinkRef::from(net.run_on("a", Drain::start(())).await.unwrap());
    assert_eq!(drain.take().await, Ok(vec![7]));
}

#[tokio::test(start_paused = true)]
async fn contract_c88_each_type_of_a_generic_protocol_is_a_protocol_of_its_own() {
    let net = testing::cluster(2).await;
    net.run_on("a", Cell::<u32>::start(()).name(Global("cell")))
        .await
        .unwrap();
    net.settle().await;
    for (node, value) in [("a", 1), ("b", 2)] {
        net.run_on(node, async {
            let slot = SlotRef::<(), u32>::at(Global("cell"));
            slot.cast_wait(SlotCast::Set { version: 0, value })
                .await
                .unwrap();
            assert_eq!(slot.get(()).await, Ok(Some(value)));
            let other = SlotRef::<(), u64>::at(Global("cell"));
            assert_eq!(other.get(()).await, Err(CallError::WrongServer));
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c88_a_cast_through_a_protocol_waits_for_room() {
    let _node = Node::start_local().await;
    let bin = Bin::start(())
        .mailbox_capacity(NonZeroUsize::MIN)
        .await
        .unwrap();
    let sink = SinkRef::from(bin);
    let put = |number| {
        sink.cast_wait(SinkCast::Put {
            item: Frame(number),
        })
    };
    let began = Instant::now();
    for number in 0..10 {
        put(number).await.unwrap();
    }
    assert!(began.elapsed() >= Duration::from_secs(7));

    let refused = put(10).timeout(Duration::from_millis(1)).await;
    assert!(matches!(
        refused,
        Err(CastError::Full(SinkCast::Put { item: Frame(10) }))
    ));
    assert_eq!(sink.take().await, Ok(Vec::from_iter((0..10).map(Frame))));
}

#[tokio::test(start_paused = true)]
async fn contract_c88_a_reference_follows_its_name_to_the_next_server() {
    let _node = Node::start_local().await;
    let following = SinkRef::at("bin");
    assert!(matches!(
        following.put(Frame(0)),
        Err(CastError::NoProcess(_))
    ));
    assert!(following.take().detailed().await.is_err());

    let first = Bin::<Frame>::start(()).name("bin").await.unwrap();
    let fixed = SinkRef::named("bin").unwrap();
    following.put(Frame(1)).unwrap();
    assert_eq!(fixed.take().await, Ok(vec![Frame(1)]));

    first.stop().await.unwrap();
    Bin::<Frame>::start(()).name("bin").await.unwrap();
    following.put(Frame(2)).unwrap();
    assert_eq!(following.take().await, Ok(vec![Frame(2)]));
    assert_eq!(fixed.take().await, Err(CallError::NoProcess));

    assert_eq!(following, following.clone());
    assert_ne!(following, fixed);
    assert!(serde_json::to_string(&following).is_err());
}

#[tokio::test(start_paused = true)]
async fn a_task_can_await_the_calls_and_casts_of_a_protocol() {
    let _node = Node::start_local().await;
    let sink = SinkRef::from(Bin::start(()).await.unwrap());
    let task = Task::spawn(async move {
        sink.cast_wait(SinkCast::Put { item: "a" }).await.unwrap();
        sink.take().await
    });
    assert_eq!(task.await, Ok(Ok(vec!["a"])));
}
