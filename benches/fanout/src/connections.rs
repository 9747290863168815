//! `Connect`: each topic is an entity, and each reader has a connection to it.

use noex::Connection;
use noex::prelude::*;

use crate::node;
use crate::peer::{Peer, Role, Value};

pub struct Connect(Node);

impl Peer for Connect {
    const NAME: &'static str = "noex:connect";
    type Reader = Connection<Value>;

    async fn start(role: Role) -> Self {
        Self(node::start(node::config(role)).await)
    }

    async fn own(&self, topics: impl Iterator<Item = String> + Send) {
        self.settled().await;
        Topic::host(()).await.expect("the node runs");
        for topic in topics {
            Topic::of(topic).locate().await.expect("the entity starts");
        }
    }

    async fn settled(&self) {
        node::settled(&self.0, 1).await;
    }

    fn publish(&self, topic: &str, value: &Value) {
        let _counted_as_lost = Topic::of(topic).announce(value.clone());
    }

    async fn reader(&self, topic: &str) -> Self::Reader {
        let user = format!("user {}", rand::random::<u32>());
        let mut connection = Topic::of(topic).join(user).await.expect("it has a host");
        connection.recv().await.expect("the snapshot is there");
        connection
    }

    async fn recv(reader: &mut Self::Reader) -> Option<Value> {
        loop {
            // After a new snapshot, the workload finds that values are lost.
            let value = reader.recv().await.ok()??;
            if !value.payload.is_empty() {
                return Some(value);
            }
        }
    }
}

struct Topic;

#[noex::server(entity)]
impl Topic {
    fn init(_name: String) -> Self {
        Self
    }

    /// Only a snapshot has no payload.
    #[connect]
    fn join(&self, _user: String) -> Value {
        Value::default()
    }

    #[cast]
    fn announce(&self, value: Value, cx: &mut Context<Self>) {
        cx.push_all(&value);
    }
}
