//! The edits of a handler that keep its meaning.

use std::task::Waker;
use std::time::Duration;

use noex::prelude::*;
use noex_core::LocalNode;
use noex_core::call::ReplyFuture;

use super::programs::{New, NewBellRef, NewClient, Old, OldBellRef, OldClient, versions};

/// Runs `test` with an old client of the new server, and a new client of the old one.
async fn crosswise(test: impl AsyncFnOnce(ServerRef<Old>, ServerRef<New>)) {
    let (net, old, new) = versions().await;
    let to_new = ServerRef::from_pid;
    let to_old = ServerRef::from_pid;
    let test = async { test(to_new(new), to_old(old)).await };
    net.run_on("c", test).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c81_a_handler_gets_its_first_parameter_or_loses_its_last() {
    crosswise(async |to_new, to_old| {
        assert_eq!(to_new.count().await.unwrap(), "count None");
        assert_eq!(to_old.count(Some(1)).await.unwrap(), "count");
        assert_eq!(to_old.count(None).await.unwrap(), "count");
        to_new.ring().unwrap();
        to_old.ring(2).unwrap();
        assert_eq!(to_new.casts().await.unwrap(), ["ring 0"]);
        assert_eq!(to_old.casts().await.unwrap(), ["ring"]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn contract_c81_a_parameter_gets_or_loses_an_underscore() {
    crosswise(async |to_new, to_old| {
        to_new.cancel(Some("late".into()), Some(1)).unwrap();
        to_old.cancel(Some("late".into()), Some(1)).unwrap();
        assert_eq!(to_new.casts().await.unwrap(), ["Some(\"late\") Some(1)"]);
        assert_eq!(to_old.casts().await.unwrap(), ["Some(\"late\") Some(1)"]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn an_exact_name_takes_precedence_over_one_with_an_underscore() {
    crosswise(async |to_new, to_old| {
        assert_eq!(to_new.both(Some(1), Some(2)).await.unwrap(), "Some(2)");
        assert_eq!(to_old.both(Some(2)).await.unwrap(), "None Some(2)");
        let same = Old::at(to_old.pid()).both(Some(1), Some(2)).await;
        assert_eq!(same.unwrap(), "Some(1) Some(2)");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn contract_c81_default_rename_and_alias_work_on_parameters_and_handlers() {
    crosswise(async |to_new, to_old| {
        assert_eq!(to_new.order("tea".into(), 2).await.unwrap(), "tea 2 9");
        assert_eq!(to_old.order("tea".into(), 5, 2).await.unwrap(), "tea 2");
        assert_eq!(to_new.tune(Some(1)).await.unwrap(), "Some(1)");
        assert_eq!(to_old.adjust(Some(1)).await.unwrap(), "Some(1)");
        assert_eq!(to_new.deposit(Some(1)).await.unwrap(), "Some(1)");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn contract_c81_a_return_value_becomes_a_reply_handle_of_any_name() {
    crosswise(async |to_new, to_old| {
        assert_eq!(to_new.wait(0).await.unwrap(), "0 0");
        for step in [0, 3] {
            assert_eq!(to_old.wait(7, step).await.unwrap(), "7");
        }
        assert_eq!(to_new.ping().await, Ok(()));
        for reply in [None, Some(0), Some(3)] {
            assert_eq!(to_old.ping(reply).await, Ok(()));
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn further_reply_handles_are_never_taken_for_that_of_the_call() {
    crosswise(async |to_new, to_old| {
        let node = LocalNode::current().unwrap();
        let open = || ReplyFuture::<u8>::new(&node, Duration::from_secs(5), Waker::noop());
        assert_eq!(to_new.watch().await, Ok(0));
        let (other, handle, _guard) = open();
        assert_eq!(to_old.watch(Some(handle)).await, Ok(1));
        assert_eq!(other.await, Err(CallError::ReplyDropped));

        // `share` has also changed the name of its own handle.
        let (other, handle, _guard) = open();
        let error = to_old.share(handle, 0).await.unwrap_err();
        assert!(error.to_string().contains("which argument"), "{error}");
        assert_eq!(other.await, Err(error));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn contract_c81_order_wrappers_and_the_form_of_a_method_do_not_matter() {
    crosswise(async |to_new, to_old| {
        let reply = to_new.respell("a".into(), vec![1, 200], 2, 3).await;
        assert_eq!(reply.unwrap(), "a [1, 200] Some(2) 3");
        let reply = to_old._respell(Box::new(3), Some(2), vec![1, 200].into(), "a".into());
        assert_eq!(reply.await.unwrap(), "a [1, 200] 2 3");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn contract_c81_a_protocol_allows_the_same_edits() {
    crosswise(async |to_new, to_old| {
        let old_bell = OldBellRef::from_pid(to_new.pid());
        let new_bell = NewBellRef::from_pid(to_old.pid());
        assert_eq!(old_bell.count().await.unwrap(), "count None");
        assert_eq!(new_bell.count(Some(1)).await.unwrap(), "count");
        assert_eq!(old_bell.tune(Some(1)).await.unwrap(), "Some(1)");
        assert_eq!(new_bell.adjust(Some(1)).await.unwrap(), "Some(1)");
        old_bell.ring().unwrap();
        new_bell.ring(2).unwrap();
        assert_eq!(to_new.casts().await.unwrap(), ["ring 0"]);
        assert_eq!(to_old.casts().await.unwrap(), ["ring"]);
    })
    .await;
}
