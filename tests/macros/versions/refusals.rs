//! The edits that change the meaning of a message fail, or are logged.

use noex::prelude::*;
use noex::testing::cluster;

use super::programs::{Log, New, NewBellRef, NewClient, Old, OldClient, versions};

struct OldCart;

#[noex::server(entity, protocol = "cart")]
impl OldCart {
    fn init(_key: u8) -> Self {
        Self
    }

    #[call]
    fn total(&self) -> u8 {
        1
    }
}

struct NewCart;

#[noex::server(entity, protocol = "cart")]
impl NewCart {
    fn init(_key: u8) -> Self {
        Self
    }

    #[call]
    fn total(&self, _currency: Option<String>) -> u8 {
        2
    }

    #[call]
    fn empty(&self) {}
}

#[track_caller]
fn assert_not_understood<T>(result: Result<T, CallError>, cause: &str) {
    let error = result.err().expect("the call fails");
    let has_cause = matches!(&error, CallError::NotUnderstood(text) if text.contains(cause));
    assert!(has_cause && error.is_not_executed(), "{error:?}");
    assert_eq!(error.retry(), noex::Retry::Safe);
}

#[tokio::test(start_paused = true)]
async fn contract_c81_a_call_that_the_receiver_can_not_decode_is_not_understood() {
    let (net, old, _) = versions().await;
    net.run_on("c", async {
        assert_not_understood(New::at(old).added().await, "unknown variant `Added`");
        assert_not_understood(New::at(old).pay_in(None).await, "unknown variant `PayIn`");
        assert_not_understood(New::at(old).limit(300).await, "at `Limit.to`");
        let bell = NewBellRef::from_pid(old);
        assert_not_understood(bell.added().await, "unknown variant `Added`");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn contract_c81_a_call_that_an_entity_does_not_know_is_not_understood() {
    let net = cluster(2).await;
    net.run_on("a", OldCart::host(())).await.unwrap();
    net.run_on("b", async {
        // The first call waits for the entity to start, and the last one does not.
        assert_not_understood(NewCart::of(1).empty().await, "unknown variant `Empty`");
        assert_eq!(NewCart::of(1).total(None).await, Ok(1));
        assert_not_understood(NewCart::of(1).empty().await, "unknown variant `Empty`");

        let failure = NewCart::of(2).empty().detailed().await.unwrap_err();
        assert!(failure.error().is_not_executed() && failure.retry() == noex::Retry::Safe);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn contract_c81_a_codec_error_after_a_handler_has_run_counts_as_executed() {
    let (net, old, new) = versions().await;
    net.run_on("c", async {
        let reply = Old::at(new).limit(3).await.unwrap_err();
        let passed_on = New::at(new).pass_on(old).await.unwrap_err();
        let relayed = New::at(new).relay(old).await.unwrap_err();
        for error in [reply, passed_on, relayed] {
            let is_expected = matches!(error, CallError::Codec(_) | CallError::Forwarded(_));
            assert!(
                is_expected && error.retry() != noex::Retry::Safe,
                "{error:?}"
            );
            assert!(!error.is_not_executed() && !error.is_not_understood());
        }
        assert_eq!(New::at(new).casts().await.unwrap(), ["pass_on", "relay"]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn contract_c81_a_cast_that_the_receiver_can_not_decode_is_logged_with_its_name() {
    let (log, _logging) = Log::start();
    let (net, old, new) = versions().await;
    net.run_on("c", async {
        New::at(old).announce().unwrap();
        Old::at(new).close().unwrap();
        assert_eq!(New::at(old).casts().await, Ok(Vec::new()));
        assert_eq!(Old::at(new).casts().await, Ok(Vec::new()));
    })
    .await;
    assert_eq!(log.count(&["WARN", "message dropped", "`Announce`"]), 1);
    assert_eq!(log.count(&["WARN", "dropped", "`Close`", "`code`"]), 1);
}

#[tokio::test(start_paused = true)]
async fn contract_c81_a_dropped_argument_is_logged_once() {
    let (log, _logging) = Log::start();
    let (net, old, new) = versions().await;
    net.run_on("c", async {
        Old::at(new).paint(Some(1)).unwrap();
        Old::at(new).paint(Some(2)).unwrap();
        New::at(old).paint(None).unwrap();
        assert_eq!(Old::at(new).casts().await.unwrap(), ["None", "None"]);
        assert_eq!(New::at(old).casts().await.unwrap(), ["None"]);
    })
    .await;
    assert_eq!(log.count(&["WARN", "handler=Paint", "argument=colour"]), 1);
    assert_eq!(log.count(&["argument dropped"]), 1);
    assert_eq!(log.count(&["event=argument_dropped"]), 1);
}
