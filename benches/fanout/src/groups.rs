//! The listeners of a group of noex, with its defaults.

use noex::prelude::*;
use noex::registry::Listener;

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
        Group(topic).publish(value);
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
