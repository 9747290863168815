//! A server that runs a closure for each message.

use harness::latency::{PATIENCE, Stage, Work};
use noex::prelude::*;

struct Worker {
    work: Work,
    next: Option<Peer>,
}

#[noex::server(local)]
impl Worker {
    fn init(work: Work, next: Option<Peer>) -> Self {
        Self { work, next }
    }

    #[cast]
    fn item(&mut self) {
        (self.work)();
        if let Some(next) = &self.next {
            next.cast();
        }
    }

    #[call]
    fn request(&mut self) {
        (self.work)();
    }
}

#[derive(Clone)]
pub struct Peer(ServerRef<Worker>);

impl Stage for Peer {
    async fn start(work: Work, next: Option<Self>) -> Self {
        let start = Worker::start((work, next));
        Self(start.await.expect("the server starts"))
    }

    fn cast(&self) {
        self.0.item().expect("the mailbox has room");
    }

    async fn call(&self) {
        let call = self.0.request().timeout(PATIENCE);
        call.await.expect("the server replies");
    }
}
