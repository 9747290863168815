//! `examples/agents`, with its mock of the model.

#[path = "../../../../../examples/agents/model.rs"]
mod model;
#[path = "../../../../../examples/agents/session.rs"]
mod session;
#[path = "../../../../../examples/agents/tools.rs"]
mod tools;
#[path = "../../../../../examples/agents/transcript.rs"]
mod transcript;

use std::sync::Arc;
use std::time::Duration;

use noex::prelude::*;
use noex::store::Store;
use noex::testing::{Fault, TestCluster, cluster, delivered, explore, quiet};
use noex_testkit::eventually_within;
use tokio::time::sleep;

use model::Mock;
use session::{Session, SessionClient};
use transcript::{End, Entry};

async fn host((): ()) {
    Session::host(Arc::new(Mock)).await.unwrap();
}

async fn transcript() -> Vec<(u64, Entry)> {
    let log = Store::current().unwrap().log::<Session>(1);
    log.after(0, usize::MAX).await.unwrap()
}

/// Returns the texts of the model, joined.
async fn said() -> String {
    let entries = transcript().await.into_iter();
    let texts = entries.filter_map(|(_, entry)| match entry {
        Entry::Text(text) => Some(text),
        _ => None,
    });
    texts.collect()
}

async fn ask(prompt: &str) {
    let session = Session::of(1);
    let ask = session.ask(prompt.into(), "acme".into());
    ask.once().await.unwrap();
}

/// Waits until the last entry is one that `is_wanted`, and returns its number.
async fn until(is_wanted: fn(&Entry) -> bool) -> u64 {
    let is_last = async || {
        transcript()
            .await
            .last()
            .is_some_and(|last| is_wanted(&last.1))
    };
    eventually_within(Duration::from_mins(10), "the entry is stored", is_last).await;
    transcript().await.last().unwrap().0
}

async fn until_done() {
    until(|entry| matches!(entry, Entry::End(End::Done))).await;
}

async fn deploy(net: &TestCluster, name: &str) {
    net.start(name).await;
    net.open_store(name).await.unwrap();
    net.run_on(name, host(())).await;
}

/// Starts the node "a", which only calls.
async fn caller() -> TestCluster {
    let net = cluster(1).await;
    net.open_store("a").await.unwrap();
    net
}

#[tokio::test]
async fn each_answer_ends_once_and_has_no_gap_and_no_repeat() {
    let scenario = async |()| {
        // The second prompt interrupts the first answer.
        for _prompt in 0..2 {
            ask("count to 4").await;
            sleep(Duration::from_millis(150)).await;
        }
        quiet().await;

        let mut answer = None;
        let mut ends = 0;
        for (_, entry) in transcript().await {
            match entry {
                Entry::Prompt(_) => assert_eq!(answer.replace(String::new()), None),
                Entry::Text(text) => answer.as_mut().unwrap().push_str(&text),
                Entry::End(end) => {
                    let answer = answer.take().unwrap();
                    assert!("1 2 3 4 ".starts_with(&answer), "{answer}");
                    assert!(!matches!(end, End::Done) || answer == "1 2 3 4 ");
                    ends += 1;
                }
                _ => assert!(answer.is_some()),
            }
        }
        assert_eq!(ends, 2);
    };
    explore(|| (), host, scenario)
        .faults(Fault::COMMON)
        .runs(super::runs())
        .await;
}

#[tokio::test(start_paused = true)]
async fn an_approval_counts_once_and_only_for_its_request() {
    let net = caller().await;
    deploy(&net, "b").await;
    let scenario = async {
        let session = Session::of(1);
        ask("refund 7").await;
        let cancelled = until(|entry| matches!(entry, Entry::Request(_))).await;
        ask("refund 8").await;
        let number = until(|entry| matches!(entry, Entry::Request(_))).await;

        assert!(!session.decide(cancelled, true).await.unwrap());
        assert!(session.decide(number, true).await.unwrap());
        assert!(!session.decide(number, true).await.unwrap());
        until_done().await;
        assert!(said().await.ends_with("Order 8 is refunded."));
        let mut entries = transcript().await;
        entries.retain(|(_, entry)| matches!(entry, Entry::Use(_)));
        assert_eq!(entries.len(), 1);
    };
    net.run_on("a", scenario).await;
}

#[tokio::test(start_paused = true)]
async fn a_denied_tool_does_not_run_and_a_cancelled_one_does_not_disturb_the_next_turn() {
    let net = caller().await;
    deploy(&net, "b").await;
    let scenario = async {
        let session = Session::of(1);
        ask("refund 7").await;
        let number = until(|entry| matches!(entry, Entry::Request(_))).await;
        assert!(session.decide(number, false).await.unwrap());
        until_done().await;
        assert!(said().await.ends_with("The user has not approved that."));

        ask("refund 8").await;
        let number = until(|entry| matches!(entry, Entry::Request(_))).await;
        assert!(session.decide(number, true).await.unwrap());
        ask("count to 3").await;
        delivered().await;
        assert!(said().await.ends_with("That needs your approval.1 2 3 "));
        let mut entries = transcript().await;
        entries.retain(|(_, entry)| matches!(entry, Entry::Output(_)));
        assert_eq!(entries.len(), 1);
        let long = Entry::Late("ž".repeat(200)).shortened();
        assert!(matches!(long, Entry::Late(text) if text == "ž".repeat(100)));
    };
    net.set_store_round_trip(Duration::from_millis(20));
    net.run_on("a", scenario).await;
}

#[tokio::test(start_paused = true)]
async fn the_output_of_a_running_tool_reaches_a_cancelled_session_but_not_the_one_after_a_deletion()
{
    let net = caller().await;
    deploy(&net, "b").await;
    let scenario = async {
        let session = Session::of(1);
        let begin_tool = async || {
            ask("search cats").await;
            until(|entry| matches!(entry, Entry::Use(_))).await;
            sleep(tools::SEARCH_TIME / 2).await;
        };
        begin_tool().await;
        session.cancel().await.unwrap();
        until(|entry| matches!(entry, Entry::Late(_))).await;

        // An open page connects again.
        begin_tool().await;
        session.delete().await.unwrap();
        let _page = session.watch().await.unwrap();
        delivered().await;
        assert_eq!(transcript().await.len(), 0);

        // Another conversation uses the key.
        begin_tool().await;
        session.delete().await.unwrap();
        ask("count to 3").await;
        delivered().await;
        assert_eq!(said().await, "1 2 3 ");
        // The prompt, the job, the text and the end.
        assert_eq!(transcript().await.len(), 4);
    };
    net.run_on("a", scenario).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c94_a_draft_only_grows_while_its_owner_ends_again_and_again() {
    let net = caller().await;
    deploy(&net, "b").await;
    let scenario = async {
        let session = Session::of(1);
        let mut pieces = session.watch().await.unwrap();
        ask("count to 200").await;
        let whole: String = (1..=200).map(|n| format!("{n} ")).collect();

        let mut shown = String::new();
        let mut count = 0;
        let mut replacements = 0;
        while shown != whole {
            let Some(piece) = pieces.recv().await.unwrap().unwrap() else {
                continue;
            };
            if piece.offset == 0 {
                assert!(piece.text.starts_with(&shown), "{piece:?} after {shown}");
                shown.clear();
                replacements += 1;
            }
            assert_eq!(piece.offset, shown.len());
            shown += &piece.text;
            count += 1;
            if count % 40 == 0 && shown.len() < whole.len() / 4 * 3 {
                session.stop().await.unwrap();
            }
        }
        assert!(replacements >= 3, "{replacements}");

        until_done().await;
        assert_eq!(said().await, whole);
        // The prompt, the job, the text and the end.
        assert_eq!(transcript().await.len(), 4);
    };
    net.run_on("a", scenario).await;
}

/// The stored forms of the example in release 0.1.5.
mod released {
    use std::future::pending;
    use std::time::Duration;

    use noex::job::{Failure, Job, JobError, JobId};
    use noex::prelude::*;

    #[derive(Default, Serialize, Deserialize)]
    pub(super) struct Session {
        prompts: Vec<u64>,
        job: Option<JobId>,
        attempt: u32,
    }

    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub(super) enum Entry {
        Prompt(String),
        Node(String),
        Token(String),
    }

    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub(super) enum End {
        Done,
    }

    #[noex::server(entity, durable, protocol = "session", log = Entry)]
    impl Session {
        fn init(_id: u64) -> Self {
            Self::default()
        }

        #[call]
        fn begin(&mut self, cx: &mut Context<Self>) {
            self.prompts = vec![cx.append(Entry::Prompt("count to 4".into()))];
            cx.append(Entry::Node("b".into()));
            cx.append(Entry::Token("1 ".into()));
            cx.append(Entry::Token("2 ".into()));
            self.job = Some(cx.job().answer(1, "acme".into()));
        }

        #[job(then = finished, timeout = Duration::from_mins(10), limit = 100, per(tenant, limit = 3))]
        async fn answer(first: u64, tenant: String, _job: Job<Self>) -> Result<End, Failure> {
            assert_eq!((first, tenant.as_str()), (1, "acme"));
            pending().await
        }

        #[cast]
        fn finished(&mut self, _id: JobId, _result: Result<End, JobError>) {
            self.job = None;
        }
    }

    pub(super) async fn begin_answer() {
        Session::host(()).await.unwrap();
        Session::of(1).begin().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn an_answer_that_release_0_1_5_has_begun_is_completed() {
    let net = caller().await;
    let old = net.start("b").await;
    net.open_store("b").await.unwrap();
    net.run_on("b", released::begin_answer()).await;
    sleep(Duration::from_secs(1)).await;
    old.stop().await;

    deploy(&net, "c").await;
    let scenario = async {
        until_done().await;
        assert_eq!(said().await, "1 2 3 4 ");
        ask("hello").await;
        delivered().await;
        until_done().await;
        assert!(said().await.contains("began with “count to 4”"));
    };
    net.run_on("a", scenario).await;

    let result = noex_core::codec::encode_state(&released::End::Done).unwrap();
    noex_core::codec::check_state::<session::Reply>(&result).unwrap();
}
