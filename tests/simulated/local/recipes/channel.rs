//! The program of `own-events.md` that empties a channel.

use futures_util::stream;
use noex::prelude::*;
use tokio::sync::{mpsc, oneshot, watch};

struct Total {
    sum: watch::Sender<u64>,
    open: oneshot::Receiver<()>,
}

#[noex::server]
impl Total {
    fn init(
        mut numbers: mpsc::Receiver<u64>,
        sum: watch::Sender<u64>,
        cx: &mut Context<Self>,
    ) -> Self {
        let (mut gate, open) = oneshot::channel();
        let reader = cx.attach(stream::poll_fn(move |task| {
            if gate.poll_closed(task).is_ready() {
                numbers.close(); // refuses new items, and keeps the waiting ones
            }
            numbers.poll_recv(task)
        }));
        cx.monitor(reader);
        Self { sum, open }
    }

    #[info]
    fn add(&self, number: u64) {
        self.sum.send_modify(|sum| *sum += number);
    }

    #[cast]
    fn finish(&mut self) {
        self.open.close();
    }

    #[info]
    fn finished(&self, down: Down) -> Flow {
        Flow::Stop(down.reason)
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_closes_its_channel_handles_each_item_that_was_sent() {
    let _node = Node::start_local().await;
    for count in [0, 100] {
        let (tx, numbers) = mpsc::channel(100);
        for _ in 0..count {
            tx.try_send(1).unwrap();
        }
        let (sums, sum) = watch::channel(0);
        let total = Total::start((numbers, sums)).await.unwrap();
        total.finish().unwrap();
        assert_eq!(total.ended().await, ExitReason::Normal);
        assert_eq!(*sum.borrow(), count);
        assert!(tx.is_closed());
    }
}
