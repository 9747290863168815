//! How entities start and end.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use noex_core::EventKind;
use noex_testkit::quick_or_thorough;
use test_servers::lists::{List, ListClient, events, for_keys, lists, millis, running, secs};
use tokio::time::{Instant, sleep};

type Log = Arc<Mutex<Vec<String>>>;

/// Logs what happens to it. Its `terminate` takes some time.
struct Session(Log, Duration);

#[noex::server(entity, idle_timeout = secs(10))]
impl Session {
    fn init(key: String, log: Log, delay: Duration) -> Result<Self, String> {
        if key.is_empty() {
            return Err("no key".into());
        }
        let session = Self(log, delay);
        session.note("init".into());
        Ok(session)
    }

    #[cast]
    fn note(&self, text: String) {
        self.0.lock().unwrap().push(text);
    }

    #[call]
    fn log(&self) -> String {
        self.0.lock().unwrap().join(" ")
    }

    #[cast]
    fn quit(&self) -> Flow {
        Flow::Stop(ExitReason::Normal)
    }

    #[terminate]
    async fn save(&self) {
        if !self.1.is_zero() {
            sleep(self.1).await;
        }
        self.note("end".into());
    }
}

async fn sessions() -> (TestCluster, Log) {
    let net = cluster(2).await;
    let log = Log::default();
    for node in ["a", "b"] {
        let host = Session::host((Arc::clone(&log), secs(1)));
        net.run_on(node, host.start()).await.unwrap();
        // The first node gets all slots.
        sleep(secs(1)).await;
    }
    (net, log)
}

#[tokio::test(start_paused = true)]
async fn contract_c59_a_message_for_an_idle_entity_that_is_stopping_starts_it_again() {
    for node in ["a", "b"] {
        let (net, _log) = sessions().await;
        net.run_on(node, async {
            let session = Session::of("s");
            for (text, pause) in [("1", 9_000), ("2", 10_500), ("3", 0), ("4", 0)] {
                session.note(text.into()).unwrap();
                sleep(millis(pause)).await;
            }
            assert_eq!(session.log().await.unwrap(), "init 1 2 end init 3 4");
        })
        .await;
        sleep(secs(12)).await;
        assert_eq!(running(&net, "a") + running(&net, "b"), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn an_entity_starts_on_its_new_node_only_after_it_has_ended_on_the_old_one() {
    let (net, _log) = sessions().await;
    let session = Session::of("s");
    let send = net.run_on("b", async {
        // The entity is already stopping when its slot moves.
        session.quit().unwrap();
        session.note("1".into()).unwrap();
        sleep(millis(900)).await;
        session.note("2".into()).unwrap();
        session.log().await.unwrap()
    });
    assert_eq!(
        tokio::join!(send, net.stop("a")).0,
        "init end init 1 end init 2"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_message_is_lost_while_an_entity_stops_on_another_thread() {
    let _node = Node::start_local().await;
    let log = Log::default();
    Session::host((log, Duration::ZERO)).await.unwrap();
    let session = Session::of("s");
    let count = quick_or_thorough(2_000, 20_000);
    for number in 0..count {
        session.note(number.to_string()).unwrap();
        session.cast_wait(SessionCast::Quit).await.unwrap();
        if number % 8 == 0 {
            session.locate().await.unwrap();
        }
    }
    let expected: String = (0..count).map(|it| format!("init {it} end ")).collect();
    assert!(session.log().await.unwrap() == expected + "init");
}

#[tokio::test(start_paused = true)]
async fn the_caller_learns_why_an_entity_did_not_start() {
    let (net, _log) = sessions().await;
    for node in ["a", "b"] {
        let failed = net.run_on(node, Session::of("").log()).await;
        assert_eq!(failed, Err(CallError::Exited(ExitReason::error("no key"))));
        let long = net.run_on(node, Session::of("x".repeat(2_000)).log()).await;
        assert!(matches!(long, Err(CallError::TooLarge { .. })));
        let text = long.unwrap_err().to_string();
        assert_eq!(text, "key of at least 2003 bytes is over the limit of 1024");
    }
    assert_eq!(events(&net, "a", EventKind::EntityFailed), 2);
    assert_eq!(running(&net, "a"), 0);
}

#[tokio::test(start_paused = true)]
async fn an_entity_starts_again_after_a_panic_a_kill_or_a_stop() {
    let net = lists(&["a"]).await;
    for node in ["a", "b"] {
        let list = List::of(1);
        let local = net.node(node).local().clone();
        for end in ["panicked", "killed", "normal"] {
            net.run_on(node, async {
                list.push(1).unwrap();
                let server = list.locate().await.unwrap();
                let ended = server.ended();
                match end {
                    "panicked" => drop(list.crash().await.unwrap_err()),
                    "killed" => local
                        .exit(local.pid(), server.pid(), ExitReason::Killed)
                        .unwrap(),
                    _ => list.stop().await.unwrap(),
                }
                assert!(ended.await.to_string().starts_with(end));
                assert_eq!(list.numbers().await, Ok(vec![]));
            })
            .await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_last_node_terminates_all_entities_at_the_same_time() {
    let (net, log) = sessions().await;
    net.stop("b").await;
    for_keys(&net, "a", 50, async |key| {
        Session::of(key.to_string()).log().await
    })
    .await;
    let began = Instant::now();
    net.stop("a").await;
    assert!(began.elapsed() < secs(2));
    assert_eq!(log.lock().unwrap()[50..], ["end"; 50]);
}

#[tokio::test(start_paused = true)]
async fn entities_end_with_their_host_which_a_supervisor_can_restart() {
    let node = Node::start_local().await;
    let host = ChildSpec::supervisor("lists", || List::host(String::new()).start());
    let supervisor = Supervisor::builder().child(host).start().await.unwrap();
    let first = List::of(1).locate().await.unwrap();
    let host = supervisor.which_children().await.unwrap()[0].pid.unwrap();
    node.local().exit(host, host, ExitReason::Killed).unwrap();
    assert_eq!(first.ended().await, ExitReason::Killed);
    assert_ne!(List::of(1).locate().await.unwrap(), first);
}
