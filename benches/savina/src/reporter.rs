//! How the results of the actors reach the check.

use tokio::sync::mpsc;

/// Takes the one result of an actor.
#[derive(Clone)]
pub struct Reporter {
    index: usize,
    tx: mpsc::UnboundedSender<(usize, u64)>,
}

impl Reporter {
    pub fn report(&self, result: u64) {
        let sent = self.tx.send((self.index, result));
        sent.expect("no actor reports after the end");
    }
}

/// The results of all reporters of a run.
pub(crate) struct Reports {
    count: usize,
    tx: mpsc::UnboundedSender<(usize, u64)>,
    rx: mpsc::UnboundedReceiver<(usize, u64)>,
}

impl Reports {
    pub(crate) fn new() -> Self {
        let (tx, rx) = mpsc::unbounded_channel();
        Self { count: 0, tx, rx }
    }

    pub(crate) fn reporter(&mut self) -> Reporter {
        let index = self.count;
        let tx = self.tx.clone();
        self.count += 1;
        Reporter { index, tx }
    }

    /// Waits for the result of each reporter. They are in the order in which those were created.
    pub(crate) async fn all(mut self) -> Vec<u64> {
        let mut results = vec![None; self.count];
        for _ in 0..self.count {
            let (index, result) = self.rx.recv().await.expect("`self` has a sender");
            let earlier = results[index].replace(result);
            assert_eq!(earlier, None, "an actor reports once");
        }
        results.into_iter().flatten().collect()
    }
}
