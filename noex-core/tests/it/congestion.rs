//! A process skips the messages of nodes for which too many replies are queued.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::task::Waker;
use std::time::Duration;

use bytes::Bytes;
use noex_core::flow::{Account, MessageFlow};
use noex_core::mailbox::{Incoming, Info};
use noex_core::process::SpawnOptions;
use noex_core::{Creation, Encoded, ExitReason, LocalNode, Signal};
use noex_testkit::memory::{id, soon};
use parking_lot::Mutex;
use tokio::sync::mpsc;

#[derive(Debug, Default)]
struct Session {
    node: u64,
    is_free: AtomicBool,
    waker: Mutex<Option<Waker>>,
    /// How often the process has examined a message from this session.
    looks: AtomicU64,
}

impl Account for Session {
    fn node(&self) -> Creation {
        self.looks.fetch_add(1, SeqCst);
        Creation::from_bits(self.node)
    }

    fn release(self: Arc<Self>, _cost: u32) {}

    fn set_capacity(self: Arc<Self>, _messages: u32) {}

    fn is_congested(&self, waker: &Waker) -> bool {
        *self.waker.lock() = Some(waker.clone());
        !self.is_free.load(SeqCst)
    }
}

#[tokio::test]
async fn skipped_messages_keep_their_order_and_are_not_searched_for_each_other_message() {
    let node = LocalNode::start(id(1));
    let (tx, mut handled) = mpsc::channel(10_000);
    let process = node.spawn(SpawnOptions::default(), |mut mailbox| async move {
        loop {
            match mailbox.recv().await {
                Incoming::Message(number) => tx.try_send(number).unwrap(),
                Incoming::Encoded(message) => tx.try_send(message.protocol()).unwrap(),
                Incoming::Info(_) => return ExitReason::Normal,
            }
        }
    });
    let sessions = [1, 2].map(|node| {
        Arc::new(Session {
            node,
            ..Session::default()
        })
    });
    let mut expect = async |numbers: std::ops::Range<u64>| {
        for number in numbers {
            assert_eq!(soon("it is handled", handled.recv()).await, Some(number));
        }
    };
    for number in 0..1_000 {
        for session in &sessions {
            // Every other message is a call.
            let timeout = (number % 2 == 0).then_some(Duration::MAX);
            let number = 1_000 * session.node + number;
            let mut message = Encoded::new(None, number, timeout, Vec::new(), Bytes::new());
            message.flow = MessageFlow::with_credit(Arc::clone(session) as _, 1);
            node.deliver(
                session.node(),
                &process.pid().into(),
                Signal::Message(message),
            );
        }
        process.mailbox().push(number).unwrap();
        expect(number..number + 1).await;
    }
    sessions[1].is_free.store(true, SeqCst);
    sessions[1].waker.lock().take().unwrap().wake();
    expect(2_000..3_000).await;
    node.post(process.pid(), Info::Stop(ExitReason::Normal));
    expect(1_000..2_000).await;
    assert!(sessions[0].looks.load(SeqCst) < 20_000);
}
