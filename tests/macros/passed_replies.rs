//! A cast that passes on the reply handle of a call, and `has_ended` of a protocol's reference.

use noex::prelude::*;

use crate::pair::{alone, pair};

#[noex::protocol]
trait Doubling {
    #[cast]
    fn double(&self, number: u64, reply: ReplyTo<u64>);
}

struct Worker;

#[noex::server(implements(Doubling))]
impl Worker {
    const fn init() -> Self {
        Self
    }

    #[cast]
    fn double(&self, number: u64, reply: ReplyTo<u64>) {
        reply.send(2 * number);
    }

    #[cast]
    fn zero(&self, #[serde(alias = "to")] reply: ReplyTo<u64>) {
        reply.send(0);
    }
}

struct Front(Pid);

#[noex::server]
impl Front {
    const fn init(worker: Pid) -> Self {
        Self(worker)
    }

    #[call]
    fn ask(&self, number: u64, reply: ReplyTo<u64>) {
        let is_passed = if number == 0 {
            ServerRef::<Worker>::from_pid(self.0).zero(reply).is_ok()
        } else {
            DoublingRef::from_pid(self.0).double(number, reply).is_ok()
        };
        assert!(is_passed);
    }
}

async fn assert_answers(front: &ServerRef<Front>) {
    assert_eq!(front.ask(21).await, Ok(42));
    assert_eq!(front.ask(0).await, Ok(0));
}

#[tokio::test]
async fn a_cast_passes_a_reply_handle_to_a_server_of_the_same_node() {
    let _node = alone().await;
    let worker = Worker::start(()).await.unwrap();
    assert_answers(&Front::start(worker.pid()).await.unwrap()).await;
}

#[tokio::test]
async fn a_cast_passes_a_reply_handle_to_another_node() {
    let (a, b) = pair().await;
    let worker = b.within(async { Worker::start(()).await }).await.unwrap();
    a.within(async { assert_answers(&Front::start(worker.pid()).await.unwrap()).await })
        .await;
}

#[tokio::test]
async fn a_protocol_reference_tells_whether_its_server_has_ended() {
    let (a, b) = pair().await;
    let start = async { Worker::start(()).name("worker").await };
    let worker = b.within(start).await.unwrap();
    let near = DoublingRef::from(&worker);
    let far = a
        .within(async { DoublingRef::from_pid(worker.pid()) })
        .await;
    assert!(!near.has_ended());
    assert!(!a.within(async { far.has_ended() }).await);

    b.within(async { worker.stop().await }).await.unwrap();
    assert!(near.has_ended());
    a.within(async {
        a.local().ended(worker.pid()).await;
        assert!(far.clone().has_ended());
    })
    .await;
    assert!(
        !b.within(async { DoublingRef::at("worker").has_ended() })
            .await
    );
}

#[noex::protocol]
trait Timed {
    #[call]
    fn has_ended(&self) -> bool;
}

struct Auction;

#[noex::server(implements(Timed))]
impl Auction {
    const fn init() -> Self {
        Self
    }

    #[call]
    const fn has_ended(&self) -> bool {
        true
    }
}

#[tokio::test]
async fn a_message_can_have_the_name_has_ended() {
    let _node = alone().await;
    let auction = Auction::start(()).await.unwrap();
    assert_eq!(auction.has_ended().await, Ok(true));
    assert_eq!(TimedRef::from(&auction).has_ended().await, Ok(true));
}
