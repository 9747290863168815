//! The two ways to read a group of noex, with its defaults.

use noex::prelude::*;
use noex::registry::{Listener, Subscription};

use crate::node;
use crate::peer::{Peer, Role, Value};

pub struct Listen(Node);

impl Peer for Listen {
    const NAME: &'static str = "noex:listen";
    type Reader = Listener<Value>;

    async fn start(role: Role) -> Self {
        Self(node::start(node::config(role)).await)
    }

    async fn settled(&self) {
        node::settled(&self.0, 1).await;
    }

    fn publish(&self, topic: &str, value: &Value) {
        let _counted_as_lost = Group(topic).publish(value);
    }

    async fn reader(&self, topic: &str) -> Self::Reader {
        Group(topic).listen().await.expect("the node runs")
    }

    async fn recv(reader: &mut Self::Reader) -> Option<Value> {
        loop {
            // After `Missed`, the workload finds that values are lost.
            if let Ok(value) = reader.recv().await? {
                return Some(value);
            }
        }
    }
}

pub struct Subscribe(Node);

impl Peer for Subscribe {
    const NAME: &'static str = "noex:subscribe";
    type Reader = Subscription<Value>;

    async fn start(role: Role) -> Self {
        Self(node::start(node::config(role)).await)
    }

    async fn settled(&self) {
        node::settled(&self.0, 1).await;
    }

    fn publish(&self, topic: &str, value: &Value) {
        let _counted_as_lost = Group(topic).publish(value);
    }

    async fn reader(&self, topic: &str) -> Self::Reader {
        Group(topic).subscribe().await.expect("the node runs")
    }

    async fn recv(reader: &mut Self::Reader) -> Option<Value> {
        reader.recv().await
    }
}
