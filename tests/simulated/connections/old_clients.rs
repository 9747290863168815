//! Clients whose version of the program can't decode all values.

use futures_util::future::join_all;
use noex::prelude::*;
use noex::testing::cluster;
use tokio::time::{Instant, sleep, timeout_at};

use crate::support::SECOND;

#[derive(Clone, Serialize, Deserialize)]
enum NewEvent {
    Snapshot,
    Line,
    People(Vec<u32>),
}

struct NewChat;

#[noex::server(entity, protocol = "chat")]
impl NewChat {
    const fn init(_number: u32) -> Self {
        Self
    }

    #[connect]
    const fn join(&self, _user: u32) -> NewEvent {
        NewEvent::Snapshot
    }

    #[presence]
    fn people(&self, cx: &mut Context<Self>) {
        cx.push_all(&NewEvent::People(cx.connections()));
    }

    #[cast]
    fn say(&self, cx: &mut Context<Self>) {
        cx.push_all(&NewEvent::Line);
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
enum OldEvent {
    Snapshot,
    Line,
}

struct OldChat;

#[noex::server(entity, protocol = "chat")]
impl OldChat {
    const fn init(_number: u32) -> Self {
        Self
    }

    #[connect]
    const fn join(&self, _user: u32) -> OldEvent {
        OldEvent::Snapshot
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c90_a_value_of_presence_that_clients_cannot_decode_starts_no_loop() {
    let net = cluster(2).await;
    net.run_on("b", NewChat::host(())).await.unwrap();
    let _current = net.node("a").enter();
    let end = Instant::now() + 60 * SECOND;

    let read = async |user| {
        let mut events = OldChat::of(1_u32).join(user).await.unwrap();
        let mut items = Vec::new();
        while let Ok(received) = timeout_at(end, events.recv()).await {
            items.push(received.unwrap().unwrap());
        }
        (items, events)
    };
    let say = async {
        sleep(30 * SECOND).await;
        NewChat::of(1_u32).say().unwrap();
    };
    let (clients, ()) = tokio::join!(join_all((0..50).map(read)), net.run_on("b", say));
    for (items, _) in clients {
        assert_eq!(
            items,
            [OldEvent::Snapshot, OldEvent::Snapshot, OldEvent::Line]
        );
    }
}
