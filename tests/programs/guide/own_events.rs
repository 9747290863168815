// A server that waits for its own events, for the guide.

use std::future::pending;

use noex::prelude::*;
use tokio::sync::mpsc;
use tokio::task::{JoinError, JoinSet};

struct Downloads {
    urls: mpsc::Receiver<String>,
    is_closed: bool,
    running: JoinSet<usize>,
    bytes: usize,
}

enum Event {
    Url(Option<String>),
    Done(Result<usize, JoinError>),
}

#[noex::server]
impl Downloads {
    fn init(urls: mpsc::Receiver<String>) -> Self {
        let running = JoinSet::new();
        Self { urls, is_closed: false, running, bytes: 0 }
    }

    #[next(then = handle_event)]
    async fn next_event(&mut self) -> Event {
        let wants_url = !self.is_closed && self.running.len() < 2;
        tokio::select! {
            biased;
            Some(result) = self.running.join_next() => Event::Done(result),
            url = self.urls.recv(), if wants_url => Event::Url(url),
            else => pending().await, // nothing to wait for, until a message changes the state
        }
    }

    fn handle_event(&mut self, event: Event) -> Result<(), JoinError> {
        match event {
            Event::Url(Some(url)) => drop(self.running.spawn(download(url))),
            Event::Url(None) => self.is_closed = true,
            Event::Done(result) => self.bytes += result?,
        }
        Ok(())
    }

    #[call]
    fn bytes(&self) -> usize {
        self.bytes
    }
}

async fn download(url: String) -> usize {
    url.len() // stands in for a request
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let _node = Node::start_local().await;
    let (tx, urls) = mpsc::channel(8);
    let downloads = Downloads::start(urls).await?;
    for url in ["/a", "/b", "/c"] {
        tx.send(url.to_owned()).await?;
    }
    while downloads.bytes().await? < 6 {
        tokio::task::yield_now().await;
    }
    Ok(())
}
