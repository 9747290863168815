//! A server with a log and a view, and other versions of it.

use std::collections::HashMap;

use noex::prelude::*;
use noex::store::{Follow, LogError, Store};
use noex::testing::{TestCluster, cluster};
use test_servers::lists::secs;
use tokio::time::timeout;

/// A line that the type of the entries writes, but can't read.
pub(super) const UNREADABLE: &str = "unreadable";

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Line(pub(super) String);

impl TryFrom<String> for Line {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        (text != UNREADABLE).then_some(Self(text)).ok_or("no line")
    }
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Chat {
    pub(super) lines: u64,
    pub(super) topic: String,
    pub(super) scores: HashMap<String, f64>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Summary {
    pub(super) lines: u64,
    pub(super) topic: String,
    pub(super) scores: HashMap<String, f64>,
    pub(super) large: u128,
    pairs: HashMap<(u8, u8), u8>,
    nested: serde_json::Value,
}

#[noex::server(entity, durable, protocol = "chat", log = Line, vis = pub(super))]
impl Chat {
    fn init(_room: u64) -> Self {
        Self::default()
    }

    /// Some topics make it bad.
    #[view]
    pub(super) fn summary(&self) -> Summary {
        assert_ne!(self.topic, "panic", "this view was asked to panic");
        let depth = if self.topic == "deep" { 100 } else { 0 };
        Summary {
            lines: self.lines,
            topic: self.topic.clone(),
            scores: self.scores.clone(),
            large: u128::MAX - u128::from(self.lines),
            pairs: HashMap::from_iter((self.topic == "pairs").then_some(((1, 2), 3))),
            nested: (0..depth).fold(().into(), |inner, _| vec![inner].into()),
        }
    }

    #[call]
    fn say(&mut self, text: String, cx: &mut Context<Self>) -> u64 {
        self.lines += 1;
        cx.append(Line(text))
    }

    /// Appends `count` lines, and does not change the state.
    #[call]
    fn repeat(&self, text: String, count: u64, cx: &mut Context<Self>) {
        for _ in 0..count {
            cx.append(Line(text.clone()));
        }
    }

    #[cast]
    fn whisper(&self, text: String, cx: &mut Context<Self>) {
        cx.append(Line(text));
    }

    #[call]
    fn say_and_panic(&mut self, cx: &mut Context<Self>) {
        self.say("never stored".into(), cx);
        panic!("this server was asked to crash");
    }

    #[call]
    async fn last(&self, cx: &mut Context<Self>) -> Option<(u64, Line)> {
        cx.log().before(u64::MAX, 1).await.unwrap().pop()
    }

    /// Appends a line, and replies with the first thing that a follower gets after it.
    #[call]
    fn say_and_follow(&mut self, reply: ReplyTo<Option<u64>>, cx: &mut Context<Self>) {
        let number = self.say("mine".into(), cx);
        let mut follow = cx.log().follow(number);
        cx.spawn(async move {
            let first = follow.recv().await.and_then(Result::ok);
            reply.send(first.map(|it| it.0));
        });
    }

    #[call]
    fn trim(&self, first: u64, cx: &mut Context<Self>) {
        cx.trim_log(first);
    }

    #[call]
    fn delete(&self, cx: &mut Context<Self>) {
        cx.delete_state();
    }

    #[call]
    async fn delete_and_commit(&self, cx: &mut Context<Self>) {
        cx.delete_state();
        cx.commit(self).await;
    }

    #[call]
    fn topic(&self) -> String {
        self.topic.clone()
    }

    #[call]
    fn set_topic(&mut self, topic: String) {
        self.topic = topic;
    }

    #[call]
    fn set_scores(&mut self, scores: HashMap<String, f64>) {
        self.scores = scores;
    }
}

/// A version with other entries, and with any state.
#[derive(Serialize, Deserialize)]
pub(super) struct Other(serde_json::Value);

#[noex::server(entity, durable, protocol = "chat", log = serde_json::Value, vis = pub(super))]
impl Other {
    fn init(_room: u64) -> Self {
        Self(serde_json::to_value(Chat::default()).unwrap())
    }

    #[view]
    const fn view(&self) -> bool {
        true
    }

    #[call]
    fn note(&self, entry: serde_json::Value, cx: &mut Context<Self>) {
        cx.append(entry);
    }

    /// Sets a timer with a cast that only this version has.
    #[call]
    fn remind(&self, cx: &mut Context<Self>) {
        cx.schedule("tea", secs(3_600)).ring();
    }

    #[cast]
    const fn ring(&self) {}

    #[call]
    fn put(&mut self, field: String, value: serde_json::Value) {
        self.0[field] = value;
    }
}

/// A version without a log and a view.
#[derive(Serialize, Deserialize)]
pub(super) struct Plain(Chat);

#[noex::server(entity, durable, protocol = "chat", vis = pub(super))]
impl Plain {
    fn init(_room: u64) -> Self {
        Self(Chat::default())
    }

    #[call]
    fn name(&mut self, topic: String) {
        self.0.topic = topic;
    }

    #[call]
    fn forget(&self, cx: &mut Context<Self>) {
        cx.delete_state();
    }
}

/// Runs `test` on the node "a", which hosts chats.
pub(super) async fn on_one_node(test: impl AsyncFnOnce(Store, EntityRef<Chat>)) {
    let net = cluster(1).await;
    let store = host::<Chat>(&net, "a").await;
    net.run_on("a", test(store, Chat::of(1))).await;
}

pub(super) async fn host<E: Entity<Shared = ()>>(net: &TestCluster, node: &str) -> Store {
    let store = net.open_store(node).await.unwrap();
    net.run_on(node, E::host(())).await.unwrap();
    store
}

/// Starts the node "a" again, with the program `E`.
pub(super) async fn deploy<E: Entity<Shared = ()>>(net: &TestCluster) -> Store {
    net.restart("a").await;
    host::<E>(net, "a").await
}

pub(super) fn line(number: u64, text: &str) -> (u64, Line) {
    (number, Line(text.into()))
}

pub(super) async fn next(follow: &mut Follow<Chat>) -> Result<(u64, Line), LogError> {
    timeout(secs(60), follow.recv()).await.unwrap().unwrap()
}
