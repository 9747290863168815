//! `noex::cast_wait`: a cast that waits for room, without its enum.

use std::num::NonZeroUsize;
use std::time::Duration;

use noex::gen_server::StopOnDrop;
use noex::prelude::*;
use noex::{CastError, Wire};
use tokio::time::{Instant, sleep};

#[noex::protocol(local)]
trait Sink<T> {
    #[cast]
    fn put(&mut self, item: T);
}

/// Needs a second for each item.
struct Bin<T>(Vec<T>);

#[noex::server(local, implements(Sink<T>))]
impl<T> Bin<T>
where
    T: Send + 'static,
{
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

#[tokio::test(start_paused = true)]
async fn a_cast_waits_for_room_through_each_kind_of_reference() {
    let _node = Node::start_local().await;
    let start = Bin::<u8>::start(()).mailbox_capacity(NonZeroUsize::MIN);
    let bin = start.name("bin").await.unwrap();
    let named = Bin::<u8>::at("bin");
    let sink = SinkRef::from(&bin);
    let owner = StopOnDrop::new(bin.clone());

    let began = Instant::now();
    noex::cast_wait(&bin).put(0).await.unwrap();
    noex::cast_wait(&&bin).put(1).await.unwrap();
    noex::cast_wait(&named).put(2).await.unwrap();
    noex::cast_wait(&sink).put(3).await.unwrap();
    noex::cast_wait(&owner).put(4).await.unwrap();
    assert_eq!(began.elapsed(), Duration::from_secs(3));

    let short = Duration::from_millis(1);
    let refused = noex::cast_wait(&bin).put(5).timeout(short).await;
    assert!(matches!(
        refused,
        Err(CastError::Full(BinCast::Put { item: 5 }))
    ));
    let refused = noex::cast_wait(&sink).put(6).timeout(short).await;
    assert!(matches!(
        refused,
        Err(CastError::Full(SinkCast::Put { item: 6 }))
    ));
    assert_eq!(bin.take().await, Ok(vec![0, 1, 2, 3, 4]));
}

/// Its handler must be `Send` for each `T`.
struct Relay<T: Wire>(SinkRef<T>, ServerRef<Bin<T>>);

#[noex::server(local)]
impl<T: Wire + Clone + Sync> Relay<T> {
    fn init(bin: ServerRef<Bin<T>>) -> Self {
        Self(SinkRef::from(&bin), bin)
    }

    #[call]
    async fn twice(&mut self, item: T) -> bool {
        let first = noex::cast_wait(&self.0).put(item.clone()).await.is_ok();
        first && noex::cast_wait(&self.1).put(item).await.is_ok()
    }
}

#[tokio::test(start_paused = true)]
async fn a_generic_handler_can_wait_for_room() {
    let _node = Node::start_local().await;
    let bin = Bin::<u8>::start(()).await.unwrap();
    let relay = Relay::start(bin.clone()).await.unwrap();
    assert_eq!(relay.twice(7).await, Ok(true));
    assert_eq!(bin.take().await, Ok(vec![7, 7]));
}

struct Printer(u8);

#[noex::server(blocking)]
impl Printer {
    fn init() -> Self {
        Self(0)
    }

    #[cast]
    fn print(&mut self, pages: u8) {
        self.0 += pages;
    }

    #[call]
    fn pages(&self) -> u8 {
        self.0
    }
}

#[tokio::test]
async fn a_cast_to_a_blocking_server_needs_no_enum() {
    let _node = Node::start_local().await;
    let printer = Printer::start(()).await.unwrap();
    noex::cast_wait(&printer).print(2).await.unwrap();
    assert_eq!(printer.pages().await, Ok(2));
}

#[noex::protocol]
trait Patient {
    #[cast]
    fn wait(&mut self);
}

/// Has the names that a waiting cast could have taken.
struct Queue(String);

#[noex::server(entity, implements(Patient))]
impl Queue {
    fn init(_key: u8) -> Self {
        Self(String::new())
    }

    #[cast]
    fn put(&mut self, to: char) {
        self.0.push(to);
    }

    #[cast]
    fn put_wait(&mut self) {
        self.0.push('p');
    }

    #[cast]
    fn wait(&mut self) {
        self.0.push('w');
    }

    #[cast]
    fn waiting_casts(&mut self) {
        self.0.push('c');
    }

    #[cast]
    fn timeout(&mut self) {
        self.0.push('t');
    }

    #[call]
    fn waiting(&self) -> String {
        self.0.clone()
    }
}

#[tokio::test(start_paused = true)]
async fn the_casts_of_an_entity_can_have_any_name() {
    let _node = Node::start_local().await;
    Queue::host(()).await.unwrap();
    let queue = Queue::of(1);
    queue.put_wait().unwrap();
    queue.wait().unwrap();
    queue.waiting_casts().unwrap();
    noex::cast_wait(&queue).put('a').await.unwrap();
    noex::cast_wait(&queue).put_wait().await.unwrap();
    noex::cast_wait(&queue).waiting_casts().await.unwrap();
    noex::cast_wait(&Queue::of(1)).timeout().await.unwrap();

    let patient = PatientRef::from(queue.locate().await.unwrap());
    noex::cast_wait(&patient).wait().await.unwrap();
    assert_eq!(queue.waiting().await.unwrap(), "pwcapctw");
}
