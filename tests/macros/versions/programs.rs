//! Two versions of a server and of a protocol. Each handler reports the arguments that it got.

use std::io::{self, Write};
use std::sync::{Arc, Mutex};

use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use tracing::Dispatch;
use tracing::dispatcher::DefaultGuard;
use tracing_subscriber::prelude::*;

#[noex::protocol(name = "bell")]
pub(super) trait OldBell {
    #[call]
    fn count(&self) -> String;

    #[cast]
    fn ring(&mut self);

    #[call]
    fn tune(&self, _pitch: Option<u8>) -> String;
}

#[noex::protocol(name = "bell")]
pub(super) trait NewBell {
    #[call]
    fn count(&self, since: Option<u8>) -> String;

    #[cast]
    fn ring(&mut self, #[serde(default)] times: u8);

    #[call]
    #[serde(rename = "tune")]
    fn adjust(&self, pitch: Option<u8>) -> String;

    #[call]
    fn added(&self) -> String;
}

pub(super) struct Old(Vec<String>);

#[noex::server(protocol = "shop", implements(OldBell))]
impl Old {
    fn init() -> Self {
        Self(Vec::new())
    }

    #[call]
    fn casts(&mut self) -> Vec<String> {
        std::mem::take(&mut self.0)
    }

    #[call]
    fn count(&self) -> String {
        "count".into()
    }

    #[cast]
    fn ring(&mut self) {
        self.0.push("ring".into());
    }

    #[call]
    fn tune(&self, _pitch: Option<u8>) -> String {
        format!("{_pitch:?}")
    }

    #[cast]
    fn cancel(&mut self, _reason: Option<String>, type_: Option<u8>) {
        self.0.push(format!("{_reason:?} {type_:?}"));
    }

    #[call]
    fn both(&self, _x: Option<u8>, x: Option<u8>) -> String {
        format!("{_x:?} {x:?}")
    }

    #[call]
    fn order(&self, article: String, amount: u8) -> String {
        format!("{article} {amount}")
    }

    #[call]
    fn deposit(&self, by: Option<u8>) -> String {
        format!("{by:?}")
    }

    #[call]
    fn wait(&self, until: u8) -> String {
        format!("{until}")
    }

    #[call]
    fn ping(&self) {}

    #[call]
    fn respell(&self, text: String, bytes: Vec<u8>, number: u8, boxed: u8) -> String {
        format!("{text} {bytes:?} {number} {boxed}")
    }

    #[call]
    fn watch(&self) -> u8 {
        1
    }

    #[call]
    fn share(&self, other: OtherHandle, tag: u8) -> u8 {
        other.send(tag);
        tag + 1
    }

    #[call]
    fn limit(&self, to: u8) -> u8 {
        to
    }

    #[cast]
    fn close(&mut self) {
        self.0.push("close".into());
    }

    #[cast]
    fn paint(&mut self, colour: Option<u8>) {
        self.0.push(format!("{colour:?}"));
    }
}

/// A second reply handle, which the macro takes for an ordinary parameter.
type OtherHandle = ReplyTo<u8>;

pub(super) struct New(Vec<String>);

#[noex::server(protocol = "shop", implements(NewBell))]
impl New {
    fn init() -> Self {
        Self(Vec::new())
    }

    const fn standard_price() -> u8 {
        9
    }

    #[call]
    async fn _respell(
        &mut self,
        boxed: Box<u8>,
        mut number: Option<u64>,
        bytes: noex::Bytes,
        text: Arc<str>,
        _cx: &mut Context<Self>,
    ) -> (String, Flow) {
        let bytes = bytes.to_vec();
        let number = number.take();
        let reply = format!("{text} {bytes:?} {number:?} {boxed}");
        (reply, Flow::Continue)
    }

    #[call]
    fn casts(&mut self) -> Vec<String> {
        std::mem::take(&mut self.0)
    }

    #[call]
    fn count(&self, since: Option<u8>) -> String {
        format!("count {since:?}")
    }

    #[cast]
    fn ring(&mut self, #[serde(default)] times: u8) {
        self.0.push(format!("ring {times}"));
    }

    #[call]
    #[serde(rename = "tune")]
    fn adjust(&self, pitch: Option<u8>) -> String {
        format!("{pitch:?}")
    }

    #[cast]
    fn cancel(&mut self, reason: Option<String>, r#type: Option<u8>) {
        self.0.push(format!("{reason:?} {type:?}"));
    }

    #[call]
    fn both(&self, x: Option<u8>) -> String {
        format!("{x:?}")
    }

    #[call]
    fn order(
        &self,
        #[serde(rename = "article")] product: String,
        #[cfg_attr(test, serde(default = "Self::standard_price"))] price: u8,
        #[serde(rename = "amount", alias = "pieces")] pieces: u8,
    ) -> String {
        format!("{product} {pieces} {price}")
    }

    #[call]
    #[serde(alias = "deposit")]
    fn pay_in(&self, #[serde(alias = "by")] sum: Option<u8>) -> String {
        format!("{sum:?}")
    }

    #[call]
    fn wait(&self, caller: ReplyTo<String>, until: u8, #[serde(default)] step: u8) {
        caller.send(format!("{until} {step}"));
    }

    #[call]
    fn ping(&self, reply: Option<u8>, done: ReplyTo<()>) {
        assert_eq!(reply, None);
        done.send(());
    }

    #[call]
    fn watch(&self, other: Option<OtherHandle>) -> u8 {
        u8::from(other.is_some())
    }

    #[call]
    fn share(&self, other: OtherHandle, tag: u8, caller: ReplyTo<u8>) {
        other.send(tag);
        caller.send(tag + 1);
    }

    #[call]
    fn limit(&self, to: u64) -> u64 {
        to * 100
    }

    #[cast]
    fn close(&mut self, code: u8) {
        self.0.push(format!("close {code}"));
    }

    #[cast]
    fn paint(&mut self, color: Option<u8>) {
        self.0.push(format!("{color:?}"));
    }

    #[call]
    fn added(&self) -> String {
        "added".into()
    }

    #[cast]
    fn announce(&mut self) {}

    /// Does some work, and then fails with the error of a call to `to`.
    #[call]
    async fn relay(&mut self, to: Pid, reply: ReplyTo<String>) {
        self.0.push("relay".into());
        let error = Self::at(to).added().await.expect_err("it is an old server");
        reply.fail(error);
    }

    /// Does some work, and then leaves the reply to `to`.
    #[call]
    fn pass_on(&mut self, to: Pid, reply: ReplyTo<String>) {
        self.0.push("pass_on".into());
        Self::at(to).answer(vec![reply]).expect("there is room");
    }

    #[cast]
    fn answer(&self, _replies: Vec<ReplyTo<String>>) {}
}

/// The old server runs on the node "a", the new one on "b", and the callers on "c".
pub(super) async fn versions() -> (TestCluster, Pid, Pid) {
    let net = cluster(3).await;
    let old = net.run_on("a", Old::start(())).await.expect("it starts");
    let new = net.run_on("b", New::start(())).await.expect("it starts");
    (net, old.pid(), new.pid())
}

/// The log lines of this thread.
#[derive(Default)]
pub(super) struct Log(Mutex<String>);

impl Log {
    pub(super) fn start() -> (Arc<Self>, (DefaultGuard, Dispatch)) {
        let log = Arc::new(Self::default());
        let lines = tracing_subscriber::fmt::layer().with_ansi(false);
        let lines = lines.with_writer(Arc::clone(&log));
        let guard = tracing_subscriber::registry().with(lines).set_default();
        // With a single subscriber, `tracing` caches the interest of whichever thread logs first.
        (log, (guard, Dispatch::new(tracing_subscriber::registry())))
    }

    /// Returns the number of lines that contain all `parts`.
    pub(super) fn count(&self, parts: &[&str]) -> usize {
        let text = self.0.lock().expect("no writer panics");
        let has_all = |line: &&str| parts.iter().all(|part| line.contains(part));
        text.lines().filter(has_all).count()
    }
}

impl Write for &Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        *self.0.lock().expect("no writer panics") += &String::from_utf8_lossy(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
