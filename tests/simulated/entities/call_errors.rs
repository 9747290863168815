//! What a failed call says: its message, server and node, its true cause, and whether to try again.

use noex::prelude::*;
use noex::store::{LogError, StoreError};
use noex::testing::{TestCluster, cluster};
use noex::{CallFailure, CastError, HttpStatus, Retry, StartError, blocking};
use test_servers::lists::{millis, secs};
use tokio::time::sleep;

const UNSENT: CallError = CallError::NoConnection { sent: false };
const LOST: CallError = CallError::NoConnection { sent: true };
const CHILD: Global<&str> = Global("child");

#[noex::protocol]
trait Waiter {
    #[call]
    fn hang(&mut self);
}

#[derive(Serialize, Deserialize)]
struct Desk;

#[noex::server(entity, durable, protocol = "desk")]
impl Desk {
    fn init(_key: String) -> Self {
        Self
    }

    #[call]
    fn ping(&self) {}

    #[call]
    async fn hang(&mut self) {
        sleep(secs(3_600)).await;
    }
}

struct Clerk;

#[noex::server(implements(Waiter))]
impl Clerk {
    fn init() -> Self {
        Self
    }

    #[call]
    fn ping(&self) {}

    #[call]
    async fn hang(&mut self) {
        sleep(secs(3_600)).await;
    }

    #[call]
    fn crash(&self, text: String) {
        panic!("{text}");
    }

    #[cast]
    fn note(&self) {}
}

/// Starts "a", "b" and "c". The `hosts` run desks, and the child.
async fn office(hosts: &[&str]) -> TestCluster {
    let net = cluster(3).await;
    for node in hosts {
        net.open_store(node).await.unwrap();
        net.run_on(node, Desk::host(())).await.unwrap();
        let child = ChildSpec::new("child", || Clerk::start(()).name(CHILD));
        let supervisor = DistributedSupervisor::builder("clerks").children([child]);
        net.run_on(node, supervisor.start()).await.unwrap();
        sleep(secs(1)).await;
    }
    net.run_on("a", CHILD.wait_for_holder()).await.unwrap();
    net
}

/// Returns the message, the address, the name of the node, and the error.
fn facts<T>(outcome: Result<T, CallFailure>) -> (&'static str, String, String, CallError) {
    let failure = outcome.err().unwrap();
    let address = failure.address().unwrap().to_owned();
    let node = failure.node().map_or("none", NodeId::name).to_owned();
    (failure.message(), address, node, failure.into())
}

fn of(
    message: &'static str,
    address: &str,
    node: &str,
    error: CallError,
) -> (&'static str, String, String, CallError) {
    (message, address.to_owned(), node.to_owned(), error)
}

#[tokio::test(start_paused = true)]
async fn contract_c74_a_failed_call_names_its_message_server_and_node() {
    let net = office(&["b"]).await;
    let start = Clerk::start(()).name("clerk");
    let pid = net.run_on("b", start).await.unwrap().pid();
    let b = net.node("b").id().clone();
    let desk = Desk::of("ann");
    let by_pid = Clerk::at(pid);
    let by_name = Clerk::at(("clerk", &b));
    let child = Clerk::at(CHILD);
    let waiter = WaiterRef::from_pid(pid);
    let calls = net.run_on("a", async {
        tokio::join!(
            desk.hang().detailed(),
            desk.hang().if_exists().detailed(),
            desk.hang().id("order").timeout(secs(4)).detailed(),
            desk.hang().once().timeout(secs(4)).if_exists().detailed(),
            child.hang().detailed(),
            by_pid.hang().detailed(),
            by_name.hang().detailed(),
            waiter.hang().detailed(),
        )
    });
    let kill = async {
        sleep(secs(1)).await;
        net.kill("b");
    };
    let (failed, ()) = tokio::join!(calls, kill);
    assert_eq!(
        failed.0.as_ref().unwrap_err().to_string(),
        "call `hang` to entities::call_errors::Desk \"ann\" on b@localhost:4369 failed: \
         no connection with the server's node"
    );
    assert!(failed.7.as_ref().unwrap_err().server().ends_with("Waiter"));
    let pid = pid.to_string();
    let late = CallError::Timeout;
    assert_eq!(facts(failed.1), of("hang", "\"ann\"", "b", LOST));
    assert_eq!(facts(failed.2), of("hang", "\"ann\"", "b", late.clone()));
    assert_eq!(facts(failed.3), of("hang", "\"ann\"", "b", late));
    assert_eq!(facts(failed.4), of("hang", "Global(\"child\")", "b", LOST));
    assert_eq!(facts(failed.5), of("hang", &pid, "b", LOST));
    assert_eq!(facts(failed.6), of("hang", "\"clerk\"", "b", LOST));
    assert_eq!(facts(failed.7), of("Hang", &pid, "b", LOST));

    // These calls are not sent at all.
    let unsent = net.run_on("a", by_name.ping().detailed()).await;
    assert_eq!(facts(unsent), of("ping", "\"clerk\"", "b", UNSENT));
    net.start("b").await;
    let gone = net.run_on("a", by_pid.ping().detailed()).await;
    assert_eq!(facts(gone), of("ping", &pid, "b", CallError::NoProcess));
}

#[tokio::test(start_paused = true)]
async fn the_node_of_a_failed_call_is_not_the_one_that_has_the_name_afterwards() {
    let net = cluster(3).await;
    let clerk = Clerk::at(Global("clerk"));
    let start = |node| net.run_on(node, Clerk::start(()).name(Global("clerk")));
    start("b").await.unwrap();
    net.settle().await;
    let mut call = clerk.hang().timeout(secs(60)).detailed();
    let early = net.run_on("a", tokio::time::timeout(secs(1), &mut call));
    assert!(early.await.is_err());
    net.kill("b");
    net.settle().await;
    start("c").await.unwrap();
    net.settle().await;
    let expected = of("hang", "Global(\"clerk\")", "b", LOST);
    assert_eq!(facts(net.run_on("a", call).await), expected);
}

#[tokio::test(start_paused = true)]
async fn a_call_that_times_out_names_the_node_that_has_it() {
    let net = office(&["b"]).await;
    for (caller, key) in [("a", "far"), ("b", "near")] {
        let call = async move { Desk::of(key).hang().timeout(secs(1)).detailed().await };
        let failed = net.run_on(caller, async { noex::spawn(call).await.unwrap() });
        let expected = of("hang", &format!("{key:?}"), "b", CallError::Timeout);
        assert_eq!(facts(failed.await), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_that_is_never_built_has_the_name_of_its_message() {
    let _node = Node::start_local().await;
    let nobody = Clerk::at(Global("nobody"));
    let of_nobody = |error| of("ping", "Global(\"nobody\")", "none", error);
    let failed = nobody.ping().detailed().await;
    assert_eq!(facts(failed), of_nobody(CallError::NoProcess));
    let passed = Some(tokio::time::Instant::now());
    let failed = nobody.ping().deadline(passed).detailed().await;
    assert_eq!(facts(failed), of_nobody(CallError::DeadlineInherited));
    let call = || blocking::call_detailed(secs(1), Clerk::at(Global("nobody")), ClerkCall::Ping);
    let failed = std::thread::spawn(call).join().unwrap();
    assert_eq!(facts(failed), of_nobody(CallError::NoNode));
}

#[tokio::test(start_paused = true)]
async fn the_text_of_a_failure_is_one_short_line() {
    let _node = Node::start_local().await;
    let forged = "a\nERROR \u{1b}[2J\u{202e}".repeat(200);
    let name = forged.chars().take(150).collect::<String>();
    Clerk::start(()).name(name.clone()).await.unwrap();
    let failed = Clerk::at(name).crash(forged).detailed().await;
    let text = failed.unwrap_err().to_string();
    assert!(text.chars().all(|it| matches!(it, ' '..='~')), "{text}");
    assert_eq!(text.matches("...").count(), 2, "{text}");
    assert!(text.len() < 1_500, "{text}");
}

#[test]
fn contract_c74_each_error_says_whether_to_try_again() {
    use CallError as E;
    let too_large = E::TooLarge { size: 2, limit: 1 };
    let safe = [E::NoProcess, E::NoHost, E::NoNode, E::Draining, E::Full];
    let unknown = E::NotUnderstood("no such call".into());
    for error in safe
        .into_iter()
        .chain([UNSENT, E::TooManyEntities, unknown])
    {
        assert!(error.is_not_executed() && error.retry() == Retry::Safe);
        assert_eq!(error.forwarded().retry(), Retry::IfIdempotent);
    }
    let late = [E::Timeout, E::DeadlineInherited, E::Deadlock, LOST];
    let unanswered = [E::Exited(ExitReason::Killed), E::ReplyDropped];
    for error in late.iter().chain(&unanswered).chain([&E::ReplyQueueFull]) {
        assert_eq!(error.retry(), Retry::IfIdempotent, "{error}");
    }
    let faults = [E::CallingSelf, E::WrongServer, E::LocalOnly, too_large];
    let others = [E::IdReused, E::ReplyNotStored, E::Codec("reply".into())];
    let refused = E::NotCommitted("too large".into());
    for error in faults.into_iter().chain(others).chain([refused]) {
        assert_eq!(error.retry(), Retry::Never, "{error}");
        assert_eq!(error.forwarded().retry(), Retry::Never);
    }
    assert_eq!(CastError::Full(()).retry(), Retry::Safe);
    assert_eq!(CastError::Other((), E::LocalOnly).retry(), Retry::Never);
}

#[test]
fn errors_are_serialized_as_release_0_1_9_reads_them() {
    let unknown = CallError::NotUnderstood("why".into());
    let as_codec = r#"{"Codec":"the receiver can't decode the call: why"}"#;
    let cases = [
        (unknown.clone(), as_codec.to_owned()),
        (
            unknown.forwarded(),
            format!(r#"{{"Forwarded":{as_codec}}}"#),
        ),
        (
            CallError::NotCommitted("why".into()),
            r#"{"Exited":{"Error":"the call can't be committed: why"}}"#.to_owned(),
        ),
    ];
    for (error, json) in cases {
        assert_eq!(serde_json::to_string(&error).unwrap(), json);
        assert_eq!(serde_json::from_str::<CallError>(&json).unwrap(), error);
    }
}

#[test]
fn no_text_turns_an_error_into_another_kind() {
    let quoted = [
        CallError::NotUnderstood("why".into()),
        CallError::NotCommitted("why".into()),
    ];
    for text in quoted
        .iter()
        .flat_map(|it| [format!("{it}"), format!("\\{it}")])
    {
        for error in [
            CallError::Codec(text.as_str().into()),
            CallError::Exited(ExitReason::error(&text)),
            CallError::NotUnderstood(text.as_str().into()),
        ] {
            let json = serde_json::to_string(&error).unwrap();
            assert_eq!(serde_json::from_str::<CallError>(&json).unwrap(), error);
        }
    }
}

/// Calls the child and an entity from "a", and expects that neither call can be sent to "b".
async fn assert_no_connection(net: &TestCluster, timeout: std::time::Duration) {
    let child = Clerk::at(CHILD);
    let desk = Desk::of("ann");
    let calls = async {
        tokio::join!(
            child.ping().timeout(timeout).detailed(),
            desk.ping().timeout(timeout).detailed(),
            desk.ping().once().timeout(timeout).detailed(),
        )
    };
    let failed = net.run_on("a", calls).await;
    let of_desk = || of("ping", "\"ann\"", "b", UNSENT);
    assert_eq!(
        [facts(failed.0), facts(failed.1), facts(failed.2)],
        [
            of("ping", "Global(\"child\")", "b", UNSENT),
            of_desk(),
            of_desk()
        ]
    );
}

#[tokio::test(start_paused = true)]
async fn contract_c74_a_call_across_a_cut_link_names_the_connection() {
    let net = office(&["b"]).await;
    let child = Clerk::at(CHILD);
    let desk = Desk::of("ann");
    let pings = || net.run_on("a", async { tokio::join!(child.ping(), desk.ping()) });
    assert_eq!(pings().await, (Ok(()), Ok(())));
    net.cut("a", "b");
    sleep(secs(60)).await;
    for timeout in [millis(30), millis(75), secs(1), secs(5)] {
        assert_no_connection(&net, timeout).await;
    }
    net.heal();
    net.settle().await;
    assert_eq!(pings().await, (Ok(()), Ok(())));
}

#[tokio::test(start_paused = true)]
async fn a_call_that_waits_for_the_first_answer_of_a_host_names_the_connection() {
    let net = office(&["b"]).await;
    net.cut("a", "b");
    let failed = net.run_on("a", Desk::of("ann").ping()).await;
    assert_eq!(failed, Err(UNSENT));
}

#[tokio::test(start_paused = true)]
async fn a_child_that_waits_for_a_node_says_how_it_lost_the_last_one() {
    for (is_graceful, error) in [(true, CallError::Draining), (false, UNSENT)] {
        let net = office(&["b"]).await;
        if is_graceful {
            net.stop("b").await;
        } else {
            net.kill("b");
        }
        sleep(millis(500)).await;
        let child = Clerk::at(CHILD);
        let failed = net.run_on("a", child.ping().timeout(secs(1)).detailed());
        let expected = of("ping", "Global(\"child\")", "b", error);
        assert_eq!(facts(failed.await), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_cast_that_waits_in_vain_for_a_name_is_refused_as_full() {
    let net = cluster(2).await;
    let start = Clerk::start(()).name(Global("clerk"));
    net.run_on("b", start).await.unwrap();
    net.stop("b").await;
    let cast = Clerk::cast_wait(Global("clerk"), ClerkCast::Note).timeout(secs(1));
    let refused = net.run_on("a", cast).await;
    assert!(matches!(refused, Err(CastError::Full(_))), "{refused:?}");
}

#[test]
fn contract_c78_each_error_has_an_http_status() {
    let away = StoreError::Unavailable("away".into());
    let errors: [(&dyn HttpStatus, u16); 13] = [
        (&UNSENT, 503),
        (&LOST, 504),
        (&CallError::IdReused, 422),
        (&CallError::TooLarge { size: 2, limit: 1 }, 413),
        (&CallError::ReplyNotStored, 500),
        // The first server has run, and the id is not the client's.
        (&CallError::Forwarded(Box::new(UNSENT)), 504),
        (&CallError::Forwarded(Box::new(CallError::IdReused)), 500),
        (&CastError::Full(()), 503),
        (&StartError::NoNode, 503),
        (&away, 503),
        (&StoreError::Codec("odd".into()), 500),
        (&LogError::Trimmed { first: 5 }, 410),
        (&LogError::Store(away.clone()), 503),
    ];
    for (error, status) in errors {
        assert_eq!(error.http_status(), status, "{error}");
    }
}
