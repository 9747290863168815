//! Messages that wait until their entity has a node behave like those that don't.

use std::sync::Arc;

use futures_util::future::join_all;
use noex::gen_server::NodeLocal;
use noex::prelude::*;
use noex::testing::cluster;
use noex_core::EventKind;
use test_servers::lists::{List, ListClient, events, host, millis, secs};
use tokio::time::sleep;

#[derive(Serialize, Deserialize)]
struct Shelf(Vec<u64>);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Parcel {
    #[serde(skip)]
    content: u64,
}

#[noex::server(entity, movable)]
impl Shelf {
    fn init(_key: u64) -> Self {
        Self(Vec::new())
    }

    #[call]
    fn echo(&self, value: NodeLocal<Arc<u64>>) -> NodeLocal<Arc<u64>> {
        value
    }

    #[call]
    fn open(&self, parcel: Parcel) -> Parcel {
        parcel
    }

    #[cast]
    fn put(&mut self, number: NodeLocal<u64>) {
        self.0.push(number.0);
    }

    #[call]
    fn numbers(&self) -> NodeLocal<Vec<u64>> {
        NodeLocal(self.0.clone())
    }
}

async fn echo(key: u64) -> Result<(), CallError> {
    let value = Arc::new(key);
    let echoed = Shelf::of(key).echo(NodeLocal(Arc::clone(&value))).await?;
    assert!(Arc::ptr_eq(&value, &echoed));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn contract_c66_the_first_messages_to_a_local_entity_are_not_encoded() {
    let _node = Node::start_local().await;
    Shelf::host(()).await.unwrap();
    let shelf = Shelf::of(1);
    shelf.put(NodeLocal(1)).unwrap();
    let number = NodeLocal(2);
    shelf.cast_wait(ShelfCast::Put { number }).await.unwrap();
    let parcel = || Parcel { content: 7 };
    let first = tokio::join!(echo(1), shelf.open(parcel()), shelf.numbers());
    assert_eq!(first, (Ok(()), Ok(parcel()), Ok(NodeLocal(vec![1, 2]))));
}

#[tokio::test(start_paused = true)]
async fn a_call_that_waits_for_its_node_to_become_a_host_is_not_encoded() {
    let _node = Node::start_local().await;
    let host = async {
        sleep(secs(1)).await;
        Shelf::host(()).await.unwrap()
    };
    assert_eq!(tokio::join!(echo(1), host).0, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn a_call_that_waits_while_its_slot_moves_here_is_not_encoded() {
    let net = cluster(2).await;
    net.set_delay(millis(20)..=millis(20));
    net.run_on("a", Shelf::host(())).await.unwrap();
    sleep(secs(1)).await;
    net.run_on("b", Shelf::host(())).await.unwrap();
    let calls = net.run_on("b", async {
        // The call is refused at once while the entity is on the other node, and never after that.
        loop {
            let began = tokio::time::Instant::now();
            match echo(1).await {
                Err(CallError::LocalOnly) => assert!(began.elapsed().is_zero()),
                outcome => return (outcome, began.elapsed()),
            }
            sleep(millis(1)).await;
        }
    });
    let ((outcome, waited), ()) = tokio::join!(calls, net.stop("a"));
    assert!(
        outcome.is_ok() && !waited.is_zero(),
        "{outcome:?} {waited:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn local_values_that_have_waited_are_refused_if_their_entity_is_elsewhere() {
    let net = cluster(2).await;
    for node in ["a", "b"] {
        net.run_on(node, Shelf::host(()).min_hosts(2))
            .await
            .unwrap();
    }
    let first = net.run_on("a", async {
        (0..20).for_each(|key| Shelf::of(key).put(NodeLocal(key)).unwrap());
        join_all((0..20).map(echo)).await
    });
    let first = first.await;
    assert_eq!(first, net.run_on("a", join_all((0..20).map(echo))).await);
    assert!(first.contains(&Ok(())) && first.contains(&Err(CallError::LocalOnly)));
    sleep(secs(1)).await;
    assert_eq!(events(&net, "a", EventKind::EntityUnavailable), 1);
}

#[tokio::test(start_paused = true)]
async fn messages_that_are_encoded_after_their_wait_keep_their_order() {
    let net = cluster(2).await;
    host(&net, "a").await;
    host(&net, "b").await;
    let send = async |key| {
        let list = List::of(key);
        list.push(1).unwrap();
        let push = async { list.push(3) };
        tokio::join!(biased; list.extend(vec![2]), push, list.numbers()).2
    };
    let lists = net.run_on("a", join_all((0..20).map(send))).await;
    assert_eq!(lists, vec![Ok(vec![1, 2, 3]); 20]);
}

#[tokio::test(start_paused = true)]
async fn the_size_of_waiting_casts_is_limited_on_a_host_too() {
    #[derive(Serialize, Deserialize)]
    struct Sink;

    #[noex::server(entity)]
    impl Sink {
        fn init(_key: u64) -> Self {
            Self
        }

        #[cast]
        fn take(&self, _text: String) {}
    }

    let _node = Node::start_local().await;
    Sink::host(()).await.unwrap().stop().await.unwrap();
    let sent = (0..20).map(|_| Sink::of(1).take("x".repeat(1 << 20)));
    assert_eq!(sent.take_while(Result::is_ok).count(), 8);
}
