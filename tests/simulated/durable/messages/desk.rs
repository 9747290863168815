//! The entity that these tests use, and a store that counts and refuses commits.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::panic::resume_unwind;
use std::time::Duration;

use noex::gen_server::NodeLocal;
use noex::prelude::*;
use noex::testing::{Fate, Interceptor, TestCluster, cluster, delivered};
use noex_core::{EventKind, TraceParent};
use noex_durable::backend::{Commit, is_state};
use serde::Deserializer;
use test_servers::lists::{millis, secs};
use tokio::time::{Instant, sleep};

// All nodes of a test run on one thread.
thread_local! {
    /// The number of the note on which the handler panics, and that of the one that does not decode.
    pub(super) static PANICS: Cell<Option<u64>> = const { Cell::new(None) };
    pub(super) static UNREADABLE: Cell<Option<u64>> = const { Cell::new(None) };
    /// The store refuses a commit that deletes or sends a message, this many times.
    pub(super) static REFUSALS: Cell<u32> = const { Cell::new(0) };
    /// What happens to the next batch that sends a message.
    pub(super) static FATE: Cell<Fate> = const { Cell::new(Fate::Usual) };
    pub(super) static COMMITS: RefCell<Vec<Commit>> = RefCell::default();
    pub(super) static INITS: RefCell<Vec<u64>> = RefCell::default();
    pub(super) static INIT_FAILS: Cell<bool> = const { Cell::new(false) };
    pub(super) static INIT_TIME: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    pub(super) static NOTE_TIME: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    /// Each run of the handler of a note, even if it is not committed.
    pub(super) static RUNS: RefCell<Vec<Run>> = RefCell::default();
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Run {
    pub(super) number: u64,
    pub(super) at: Instant,
    pub(super) trace: Option<TraceParent>,
}

#[derive(Serialize)]
pub(super) struct Note(u64);

impl<'de> Deserialize<'de> for Note {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let number = u64::deserialize(deserializer)?;
        if UNREADABLE.get() == Some(number) {
            return Err(serde::de::Error::custom("smudged"));
        }
        Ok(Self(number))
    }
}

/// What a handler can do that can't be stored.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) enum Misuse {
    ReplyHandle,
    NodeLocal,
    TooLarge,
    Unreadable,
    LongName,
    LongKey,
}

/// Keeps the numbers of the notes that it has received.
#[derive(Serialize, Deserialize)]
pub(super) struct Desk {
    key: u64,
    pub(super) notes: Vec<u64>,
    /// The desk that gets a note when this one stops.
    heir: Option<u64>,
}

#[noex::server(entity, durable, protocol = "desk", idle_timeout = secs(5))]
impl Desk {
    async fn init(key: u64) -> Self {
        INITS.with_borrow_mut(|it| it.push(key));
        wait(INIT_TIME.get()).await;
        if INIT_FAILS.get() {
            resume_unwind(Box::new("on purpose"));
        }
        let notes = Vec::new();
        let heir = None;
        Self { key, notes, heir }
    }

    #[call]
    fn send(&self, to: u64, numbers: Vec<u64>, cx: &mut Context<Self>) {
        for number in numbers {
            cx.deliver(Self::of(to)).note(Note(number));
        }
    }

    /// Like `send`, but only the note 0 creates its receiver.
    #[call]
    fn offer(&self, to: u64, numbers: Vec<u64>, cx: &mut Context<Self>) {
        for number in numbers {
            match number {
                0 => cx.deliver(Self::of(to)).note(Note(number)),
                _ => cx.deliver(Self::of(to)).if_exists().note(Note(number)),
            }
        }
    }

    /// Deletes the state of `to` between two notes with `if_exists`.
    #[call]
    fn offer_and_evict(&self, to: u64, cx: &mut Context<Self>) {
        self.offer(to, vec![1], cx);
        cx.deliver(Self::of(to)).if_exists().clear();
        self.offer(to, vec![2], cx);
    }

    /// Sends a hundred notes in each commit. Returns how long each of them took.
    #[call]
    async fn flood(&mut self, to: u64, commits: u8, cx: &mut Context<Self>) -> Vec<Duration> {
        let mut times = Vec::new();
        for _ in 0..commits {
            let began = Instant::now();
            self.send(to, (0..100).collect(), cx);
            cx.commit(self).await;
            times.push(began.elapsed());
        }
        times
    }

    #[call]
    fn send_and_panic(&self, to: u64, cx: &mut Context<Self>) {
        cx.deliver(Self::of(to)).note(Note(0));
        resume_unwind(Box::new("on purpose"));
    }

    /// Sends notes before and after a request to delete the state.
    #[call]
    fn evict(&self, to: u64, before: Vec<u64>, after: Vec<u64>, cx: &mut Context<Self>) {
        self.send(to, before, cx);
        cx.deliver(Self::of(to)).clear();
        self.send(to, after, cx);
    }

    #[call]
    fn remind(&self, name: String, after: Duration, number: u64, cx: &mut Context<Self>) {
        cx.schedule(name, cx.now() + after).note(Note(number));
    }

    #[call]
    async fn forget(&self, name: String, after: Duration, cx: &mut Context<Self>) {
        wait(after).await;
        cx.unschedule(name);
    }

    #[call]
    const fn bequeath(&mut self, heir: u64) {
        self.heir = Some(heir);
    }

    #[call]
    fn notes(&self) -> Vec<u64> {
        self.notes.clone()
    }

    #[call]
    fn misuse(&mut self, how: Misuse, reply: ReplyTo<()>, cx: &mut Context<Self>) {
        self.notes.push(0);
        let to = cx.deliver(Self::of(self.key + 1));
        match how {
            Misuse::ReplyHandle => return to.odd(Some(reply), None, String::new()),
            Misuse::NodeLocal => to.odd(None, Some(NodeLocal(1)), String::new()),
            Misuse::TooLarge => to.odd(None, None, "x".repeat(2 << 20)),
            Misuse::Unreadable => to.note(Note(UNREADABLE.get().unwrap())),
            Misuse::LongName => cx.schedule("x".repeat(257), secs(1)).clear(),
            Misuse::LongKey => cx.deliver(Tray::of("x".repeat(2_000))).put(),
        }
        reply.send(());
    }

    #[call]
    fn fill_tray(&self, cx: &mut Context<Self>) {
        cx.deliver(Tray::of("in")).put();
    }

    #[call]
    fn offer_to_tray(&self, cx: &mut Context<Self>) {
        cx.deliver(Tray::of("in")).if_exists().put();
    }

    #[cast]
    async fn note(&mut self, note: Note) {
        let number = note.0;
        let at = Instant::now();
        let trace = TraceParent::current();
        RUNS.with_borrow_mut(|it| it.push(Run { number, at, trace }));
        wait(NOTE_TIME.get()).await;
        self.notes.push(number);
        if PANICS.get() == Some(number) {
            resume_unwind(Box::new("on purpose"));
        }
    }

    /// Counts down with a timer that sets itself again, or with messages to itself.
    #[cast]
    fn count(&mut self, left: u64, period: Option<Duration>, cx: &mut Context<Self>) {
        self.notes.push(left);
        match (left.checked_sub(1), period) {
            (None, _) => {}
            (Some(left), Some(delay)) => cx.schedule("count", delay).count(left, period),
            (Some(left), None) => cx.deliver(Self::of(self.key)).count(left, None),
        }
    }

    #[cast]
    fn arm(&self, cx: &mut Context<Self>) {
        cx.schedule("bomb", secs(0)).explode();
    }

    #[cast]
    async fn explode(&mut self, cx: &mut Context<Self>) {
        self.notes.push(1);
        cx.commit(self).await;
        self.notes.push(2);
        resume_unwind(Box::new("on purpose"));
    }

    #[cast]
    fn clear(&self, cx: &mut Context<Self>) {
        cx.delete_state();
    }

    #[cast]
    fn odd(&self, _reply: Option<ReplyTo<()>>, _local: Option<NodeLocal<u8>>, _text: String) {}

    #[terminate]
    fn leave(&mut self, _reason: &ExitReason, cx: &mut Context<Self>) {
        if let Some(heir) = self.heir.take() {
            cx.deliver(Self::of(heir)).note(Note(self.key));
        }
    }
}

/// An entity that is not hosted at first.
#[derive(Serialize, Deserialize)]
pub(super) struct Tray(pub(super) u64);

#[noex::server(entity, durable, protocol = "tray")]
impl Tray {
    fn init(_name: String) -> Self {
        Self(0)
    }

    #[cast]
    const fn put(&mut self) {
        self.0 += 1;
    }
}

async fn wait(time: Duration) {
    if !time.is_zero() {
        sleep(time).await;
    }
}

struct Clerk;

impl Interceptor for Clerk {
    fn sent(&mut self, _node: &str, batch: &[Commit]) -> Fate {
        let mut auxiliary = batch.iter().filter_map(|it| it.auxiliary.as_ref());
        if auxiliary.any(|it| !it.sent.is_empty()) {
            return FATE.replace(Fate::Usual);
        }
        Fate::Usual
    }

    fn refusal(&mut self, commit: &Commit) -> Option<String> {
        let rows = commit.auxiliary.as_ref()?;
        let is_selected = !rows.sent.is_empty() || rows.own.values().any(Option::is_none);
        REFUSALS.set(REFUSALS.get().checked_sub(1).filter(|_| is_selected)?);
        Some("not today".into())
    }

    fn written(&mut self, commit: &mut Commit) {
        if is_state(&commit.row.key.kind) {
            COMMITS.with_borrow_mut(|it| it.push(commit.clone()));
        }
    }
}

/// Starts the node "a", which only has the store, and these further nodes, which host desks.
pub(super) async fn office(hosts: &[&str]) -> TestCluster {
    let net = cluster(1).await;
    net.intercept_commits(Clerk);
    net.open_store("a").await.unwrap();
    for name in hosts {
        join(&net, name, usize::MAX).await;
    }
    net.settle().await;
    net
}

pub(super) async fn join(net: &TestCluster, name: &str, limit: usize) {
    net.start(name).await.local().keep_events();
    while net.open_store(name).await.is_err() {
        sleep(millis(100)).await;
    }
    net.run_on(name, Desk::host(()).limit(limit)).await.unwrap();
}

pub(super) async fn send(
    net: &TestCluster,
    from: u64,
    to: u64,
    all: impl IntoIterator<Item = u64>,
) {
    let desk = Desk::of(from);
    let numbers = all.into_iter().collect();
    net.run_on("a", desk.send(to, numbers)).await.unwrap();
}

pub(super) async fn remind(net: &TestCluster, name: &str, after: Duration, number: u64) {
    let desk = Desk::of(0);
    let call = desk.remind(name.into(), after, number);
    net.run_on("a", call).await.unwrap();
}

/// Returns the stored notes of a desk, without starting it.
pub(super) async fn stored(net: &TestCluster, key: u64) -> Option<Vec<u64>> {
    let store = noex::store::Store::of(&net.node("a")).unwrap();
    store.read::<Desk>(key).await.unwrap().map(|it| it.notes)
}

/// Like [`stored`], after all messages are handled.
pub(super) async fn received(net: &TestCluster, key: u64) -> Vec<u64> {
    net.run_on("a", delivered()).await;
    stored(net, key).await.unwrap_or_default()
}

pub(super) fn runs() -> Vec<u64> {
    RUNS.with_borrow(|all| all.iter().map(|it| it.number).collect())
}

/// Returns the different texts of the events of this kind on "b".
pub(super) fn texts(net: &TestCluster, kind: EventKind) -> String {
    let all = net.node("b").local().events().into_iter();
    let texts: BTreeSet<_> = all.filter(|it| it.kind == kind).map(|it| it.text).collect();
    Vec::from_iter(texts).join("\n")
}
