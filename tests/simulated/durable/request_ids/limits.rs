//! The limits of a commit, with each kind of call and in the handler of a message.

use std::cell::Cell;

use noex::Retry;
use noex::gen_server::NodeLocal;
use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use test_servers::lists::{millis, secs};
use tokio::time::sleep;

const ROW: usize = 256 << 10;
const VALUE: usize = 2 << 20;

thread_local! {
    static RUNS: Cell<u32> = const { Cell::new(0) };
}

/// What a handler puts into its commit. Sizes are those of the encoded values.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
enum Work {
    Message(usize),
    Timer(usize),
    TimerName(usize),
    Entry(usize),
    View(usize),
    State(usize),
    Reply(usize),
    Rows(usize),
    Bytes(usize),
    NodeLocal,
}

/// The most that passes, and the least that does not.
const LIMITS: [(Work, Work); 6] = [
    (Work::Timer(ROW), Work::Timer(ROW + 1)),
    (Work::TimerName(256), Work::TimerName(257)),
    (Work::View(ROW), Work::View(ROW + 1)),
    (Work::State(1 << 20), Work::State((1 << 20) + 1)),
    (Work::Rows(8_192), Work::Rows(8_193)),
    (Work::Rows(0), Work::NodeLocal),
];

/// The same for the limits that take long to reach.
const LARGE_LIMITS: [(Work, Work); 3] = [
    (Work::Message(VALUE), Work::Message(VALUE + 1)),
    (Work::Entry(VALUE), Work::Entry(VALUE + 1)),
    (Work::Bytes(8 << 20), Work::Bytes((8 << 20) + 1)),
];

#[derive(Default, Serialize, Deserialize)]
struct Truck {
    commits: u8,
    view_size: Option<usize>,
    cargo: String,
    #[serde(skip)]
    waiting: Option<ReplyTo<()>>,
}

/// Returns a text for which `measure` returns `size`.
fn fill(size: usize, measure: impl Fn(String) -> usize) -> String {
    let overhead = measure("x".repeat(size)) - size;
    "x".repeat(size - overhead)
}

fn encoded_size(value: &impl noex_core::Wire) -> usize {
    noex_core::codec::encode_state(value).unwrap().len()
}

fn text(size: usize) -> String {
    fill(size, |text| encoded_size(&text))
}

fn cast_text(size: usize) -> String {
    #[derive(Serialize, Deserialize)]
    struct Stored {
        cast: TruckCast,
    }
    fill(size, |text| {
        encoded_size(&Stored {
            cast: TruckCast::Ignore { text },
        })
    })
}

#[noex::server(entity, durable, protocol = "truck", log = String)]
impl Truck {
    fn init(_key: u64) -> Self {
        Self::default()
    }

    #[view]
    fn view(&self) -> String {
        match self.view_size {
            Some(size) => "x".repeat(size - 2),
            None => self.commits.to_string(),
        }
    }

    #[call]
    async fn load(&mut self, work: Work, commits_early: bool, cx: &mut Context<Self>) -> String {
        let reply = self.perform(work, cx);
        if commits_early {
            cx.commit(self).await;
        }
        reply
    }

    #[call]
    fn order(&self, work: Work, cx: &mut Context<Self>) {
        cx.deliver(Self::of(1)).load_later(work);
    }

    /// The first run waits for the commit of the next call.
    #[call]
    fn wait(&mut self, reply: ReplyTo<()>) {
        if RUNS.get() == 0 {
            self.waiting = Some(reply);
        } else {
            reply.send(());
        }
    }

    #[call]
    fn commits(&self) -> u8 {
        self.commits
    }

    #[cast]
    fn load_later(&mut self, work: Work, cx: &mut Context<Self>) {
        self.perform(work, cx);
    }

    #[cast]
    fn ignore(&self, text: String) {
        drop(text);
    }

    #[cast]
    fn keep(&self, _value: NodeLocal<u8>) {}

    fn perform(&mut self, work: Work, cx: &Context<Self>) -> String {
        RUNS.set(RUNS.get() + 1);
        self.commits += 1;
        if let Some(waiting) = self.waiting.take() {
            waiting.send(());
        }
        let day = secs(86_400);
        match work {
            Work::Message(size) => cx.deliver(Self::of(0)).ignore(cast_text(size)),
            Work::Timer(size) => cx.schedule("timer", day).ignore(cast_text(size)),
            Work::TimerName(size) => cx.schedule("x".repeat(size), day).ignore(String::new()),
            Work::Entry(size) => _ = cx.append(text(size)),
            Work::View(size) => self.view_size = Some(size),
            Work::State(size) => {
                self.cargo = fill(size, |cargo| {
                    encoded_size(&Self {
                        commits: self.commits,
                        cargo,
                        ..Self::default()
                    })
                });
            }
            Work::Reply(size) => return text(size),
            Work::Rows(count) => {
                for _ in 0..count {
                    cx.append(String::new());
                }
                cx.trim_log(u64::MAX);
            }
            Work::Bytes(total) => {
                for _ in 0..31 {
                    cx.append(text(ROW));
                }
                cx.append(text(total - 31 * ROW));
            }
            Work::NodeLocal => cx.deliver(Self::of(0)).keep(NodeLocal(1)),
        }
        "done".into()
    }
}

#[derive(Debug, Clone, Copy)]
enum Kind {
    Plain,
    Once,
    Id,
}

async fn trucks() -> TestCluster {
    let net = cluster(2).await;
    net.open_store("a").await.unwrap();
    net.run_on("a", Truck::host(())).await.unwrap();
    net
}

/// Checks that `most` is stored, and that `too_much` runs once, and fails for good.
async fn check(truck: u64, kind: Kind, commits_early: bool, (most, too_much): (Work, Work)) {
    let truck = Truck::of(truck);
    let load = async |work: Work| {
        let call = truck.load(work, commits_early);
        match kind {
            Kind::Plain => call.await,
            Kind::Once => call.once().await,
            Kind::Id => call.id(&work).await,
        }
    };
    let case = format!("{too_much:?}, {kind:?}, {commits_early}");
    RUNS.set(0);
    let error = load(too_much).await.map(drop).expect_err(&case);
    assert_eq!(
        (error.retry(), RUNS.get()),
        (Retry::Never, 1),
        "{case}: {error}"
    );
    assert_eq!(load(most).await.map(drop), Ok(()), "{case}");
    assert_eq!(truck.commits().await, Ok(1), "{case}");
}

#[tokio::test(start_paused = true)]
async fn each_kind_of_call_has_the_same_limits_and_runs_once_if_it_exceeds_one() {
    let net = trucks().await;
    let mut truck = 0;
    for kind in [Kind::Plain, Kind::Once, Kind::Id] {
        for (node, commits_early) in [("a", false), ("a", true), ("b", false), ("b", true)] {
            for limit in LIMITS {
                truck += 1;
                net.run_on(node, check(truck, kind, commits_early, limit))
                    .await;
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c94_a_message_and_an_entry_can_have_2_mib_and_a_commit_8_mib() {
    let net = trucks().await;
    let mut truck = 0;
    for kind in [Kind::Plain, Kind::Once, Kind::Id] {
        for limit in LARGE_LIMITS {
            truck += 1;
            net.run_on("b", check(truck, kind, false, limit)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_with_an_id_runs_once_if_its_reply_is_too_large() {
    let net = trucks().await;
    let limit = (Work::Reply(ROW), Work::Reply(ROW + 1));
    net.run_on("a", check(1, Kind::Once, false, limit)).await;
    net.run_on("b", check(2, Kind::Id, false, limit)).await;
}

#[tokio::test(start_paused = true)]
async fn the_handler_of_a_message_has_the_same_limits() {
    for (most, too_much) in LIMITS.into_iter().chain(LARGE_LIMITS) {
        let net = trucks().await;
        RUNS.set(0);
        let orders = async {
            Truck::of(2).order(most).await.unwrap();
            sleep(millis(200)).await;
            Truck::of(2).order(too_much).await.unwrap();
            sleep(millis(200)).await;
            Truck::of(1).commits().await
        };
        assert_eq!(net.run_on("b", orders).await, Ok(1), "{most:?}");
        assert_eq!(RUNS.get(), 2, "{most:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn calls_that_only_meet_a_commit_over_a_limit_are_not_blamed() {
    for node in ["a", "b"] {
        let net = trucks().await;
        let truck = Truck::of(1);
        RUNS.set(0);
        let calls = async {
            truck.commits().await.unwrap();
            let bad = truck.load(Work::TimerName(257), false).once();
            let after = truck.load(Work::Rows(1), false).once();
            let (waiting, bad, after) = tokio::join!(biased; truck.wait().once(), bad, after);
            assert_eq!(bad.unwrap_err().retry(), Retry::Never);
            assert_eq!(after, Ok("done".into()));
            // Its repeat has found the receipt of its own handler.
            assert_eq!(waiting, Err(CallError::ReplyNotStored));

            RUNS.set(0);
            let bad = truck.load(Work::TimerName(257), false);
            let (waiting, bad) = tokio::join!(biased; truck.wait(), bad);
            assert_eq!(bad.unwrap_err().retry(), Retry::Never);
            assert_eq!(waiting.unwrap_err().retry(), Retry::IfIdempotent);
        };
        net.run_on(node, calls).await;
    }
}
