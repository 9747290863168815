// A server that empties a channel before it stops, for the guide.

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
