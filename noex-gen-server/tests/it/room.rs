//! Casts to servers with full mailboxes.

use std::num::NonZeroUsize;
use std::sync::Arc;

use noex_core::mailbox::Overflow;
use noex_core::{CallError, ExitReason, LocalNode, Pid};
use noex_gen_server::{
    Address, CastError, Context, Dest, Flow, GenServer, HolderChange, ServerRef, Start,
};
use noex_testkit::memory::{id, soon, until};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

/// The message that makes the server cast to itself.
const OWN: u32 = 77;

/// Records the messages that it receives. Handles as many messages as `gate` has permits.
#[derive(Clone)]
struct Clerk {
    seen: Arc<Mutex<Vec<u32>>>,
    gate: Arc<Semaphore>,
}

impl Clerk {
    fn new() -> Self {
        Self {
            seen: Arc::default(),
            gate: Arc::new(Semaphore::new(0)),
        }
    }

    /// Starts a server that is busy with message 0 and has room for two messages in its mailbox.
    async fn start(&self, change: impl FnOnce(Start<Self>) -> Start<Self>) -> ServerRef<Self> {
        let node = LocalNode::start(id(1));
        let room = NonZeroUsize::new(2).unwrap();
        let start = GenServer::start(self.clone()).mailbox_capacity(room);
        let server = change(start).on(&node).await.unwrap();
        server.cast(0).unwrap();
        until("the server is busy", || *self.seen.lock() == [0]).await;
        server
    }
}

impl GenServer for Clerk {
    type Args = Self;
    type Call = ();
    type Cast = u32;

    async fn init(clerk: Self, _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(clerk)
    }

    async fn handle_call(&mut self, (): (), _cx: &mut Context<Self>) -> Flow {
        Flow::Continue
    }

    async fn handle_cast(&mut self, number: u32, cx: &mut Context<Self>) -> Flow {
        self.seen.lock().push(number);
        if number == OWN {
            for own in [1, 2] {
                cx.this().cast_wait(own).await.unwrap();
            }
            // This cast fails at once: only the server itself could make room, so waiting would
            // never end.
            let refused = cx.this().cast_wait(3).await;
            assert_eq!(refused, Err(CastError::Full(3)));
        }
        self.gate.acquire().await.unwrap().forget();
        Flow::Continue
    }
}

#[tokio::test]
async fn a_cast_that_waits_is_queued_once_there_is_room() {
    let clerk = Clerk::new();
    let server = clerk.start(|start| start).await;
    for number in [1, 2] {
        soon("there is room", server.cast_wait(number))
            .await
            .unwrap();
    }
    assert_eq!(server.cast(3), Err(CastError::Full(3)));
    let mut waiting = Box::pin(server.cast_wait(3));
    tokio::select! {
        biased;
        queued = &mut waiting => panic!("the mailbox must be full: {queued:?}"),
        () = tokio::task::yield_now() => {}
    }
    clerk.gate.add_permits(1);
    soon("there is room", waiting).await.unwrap();
    clerk.gate.add_permits(3);
    until("all are handled", || *clerk.seen.lock() == [0, 1, 2, 3]).await;
}

#[tokio::test]
async fn a_waiting_cast_is_returned_if_the_server_ends_and_lost_if_its_future_is_dropped() {
    let clerk = Clerk::new();
    let server = clerk.start(|start| start).await;
    for number in [1, 2] {
        server.cast(number).unwrap();
    }
    let mut given_up = Box::pin(server.cast_wait(3));
    let mut waiting = Box::pin(server.cast_wait(4));
    tokio::select! {
        biased;
        queued = &mut given_up => panic!("the mailbox must be full: {queued:?}"),
        queued = &mut waiting => panic!("the mailbox must be full: {queued:?}"),
        () = tokio::task::yield_now() => {}
    }
    drop(given_up);
    clerk.gate.add_permits(1);
    soon("there is room", &mut waiting).await.unwrap();
    let mut late = Box::pin(server.cast_wait(5));
    tokio::select! {
        biased;
        queued = &mut late => panic!("the mailbox must be full: {queued:?}"),
        () = tokio::task::yield_now() => {}
    }
    // Closing the gate makes the handler panic.
    clerk.gate.close();
    let refused = soon("the server ends", late).await;
    assert_eq!(refused, Err(CastError::NoProcess(5)));
    assert_eq!(*clerk.seen.lock(), [0, 1]);
}

#[tokio::test]
async fn a_server_does_not_wait_for_room_in_its_own_mailbox() {
    let clerk = Clerk::new();
    let server = clerk.start(|start| start).await;
    server.cast(OWN).unwrap();
    clerk.gate.add_permits(4);
    until("all are handled", || *clerk.seen.lock() == [0, OWN, 1, 2]).await;
}

#[tokio::test]
async fn a_full_mailbox_drops_the_oldest_messages_if_the_server_wants_that() {
    let clerk = Clerk::new();
    let start = clerk.start(|start| start.mailbox_overflow(Overflow::DropOldest));
    let server = start.await;
    for number in 1..=4 {
        server.cast(number).unwrap();
    }
    let info = server.inspect().info().unwrap();
    assert_eq!(info.mailbox.dropped, 2);
    clerk.gate.add_permits(3);
    until("all are handled", || *clerk.seen.lock() == [0, 3, 4]).await;
}

/// A name that can move to another node.
struct Moving;

impl Dest<Clerk> for Moving {
    fn resolve(&self) -> Result<Address<Clerk>, CallError> {
        Err(CallError::NoProcess)
    }

    fn can_move(&self) -> bool {
        true
    }

    fn holder_change(&self, _error: &CallError, _refused_by: Option<Pid>) -> Option<HolderChange> {
        Some(Box::pin(async {}))
    }
}

#[test]
fn a_typed_address_can_move_if_its_name_can() {
    let at = Clerk::at(Moving);
    assert!(at.can_move() && at.holder_change(&CallError::Draining, None).is_some());
    let at = Clerk::at("local");
    assert!(!at.can_move() && at.holder_change(&CallError::Draining, None).is_none());
}
