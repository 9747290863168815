// One actor as a tokio task and as a server, a supervised loop, and a library's queue, for the guide.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use noex::gen_server::StopOnDrop;
use noex::prelude::*;
use tokio::runtime::Handle;
use tokio::sync::{Mutex, mpsc, oneshot};
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Interval, MissedTickBehavior, interval, sleep};

/// Returns the size of the page.
async fn download(url: String) -> usize {
    sleep(Duration::from_millis(1_500)).await;
    url.len()
}

fn every_second() -> Interval {
    let mut ticks = interval(Duration::from_secs(1));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    ticks
}

mod by_hand {
    use super::*;

    enum Command {
        Fetch(String),
        Bytes(oneshot::Sender<usize>),
    }

    #[derive(Clone)]
    pub struct CrawlerHandle(mpsc::Sender<Command>);

    impl CrawlerHandle {
        pub fn new() -> Self {
            let (tx, inbox) = mpsc::channel(64);
            tokio::spawn(run(inbox));
            Self(tx)
        }

        pub fn fetch(&self, url: String) -> anyhow::Result<()> {
            Ok(self.0.try_send(Command::Fetch(url))?)
        }

        pub async fn bytes(&self) -> anyhow::Result<usize> {
            let (tx, rx) = oneshot::channel();
            self.0.send(Command::Bytes(tx)).await?;
            Ok(rx.await?)
        }
    }

    async fn run(mut inbox: mpsc::Receiver<Command>) -> Result<(), JoinError> {
        let mut downloads = JoinSet::new();
        let mut progress = every_second();
        let mut bytes = 0;
        loop {
            tokio::select! {
                Some(result) = downloads.join_next() => bytes += result?,
                _ = progress.tick(), if !downloads.is_empty() => println!("{bytes} bytes so far"),
                command = inbox.recv() => match command {
                    Some(Command::Fetch(url)) => _ = downloads.spawn(download(url)),
                    Some(Command::Bytes(reply)) => _ = reply.send(bytes),
                    None => return Ok(()), // the last handle was dropped
                },
            }
        }
    }
}

struct Crawler {
    downloads: JoinSet<usize>,
    progress: Interval,
    bytes: usize,
}

enum Event {
    Downloaded(Result<usize, JoinError>),
    Tick,
}

#[noex::server]
impl Crawler {
    fn init() -> Self {
        Self { downloads: JoinSet::new(), progress: every_second(), bytes: 0 }
    }

    #[cast]
    fn fetch(&mut self, url: String) {
        self.downloads.spawn(download(url));
    }

    #[call]
    fn bytes(&self) -> usize {
        self.bytes
    }

    #[next(then = handle_event)]
    async fn next_event(&mut self) -> Event {
        let is_busy = !self.downloads.is_empty();
        tokio::select! {
            Some(result) = self.downloads.join_next() => Event::Downloaded(result),
            _ = self.progress.tick(), if is_busy => Event::Tick,
            else => pending().await, // until the next message
        }
    }

    fn handle_event(&mut self, event: Event) -> Result<(), JoinError> {
        match event {
            Event::Downloaded(result) => self.bytes += result?,
            Event::Tick => println!("{} bytes so far", self.bytes),
        }
        Ok(())
    }
}

async fn both_crawlers_do_the_same() -> anyhow::Result<()> {
    let by_hand = by_hand::CrawlerHandle::new();
    by_hand.fetch("/about".into())?;
    assert_eq!(by_hand.bytes().await?, 0);

    let crawler = StopOnDrop::new(Crawler::start(()).spawn()?); // no `.await`
    crawler.fetch("/about".into())?;
    let bytes = crawler.bytes().await?;
    assert_eq!(bytes, 0);

    sleep(Duration::from_secs(2)).await;
    assert_eq!(by_hand.bytes().await?, 6);
    assert_eq!(crawler.bytes().await?, 6);

    let ended = crawler.ended();
    drop(crawler);
    assert_eq!(ended.await, ExitReason::Normal);
    Ok(())
}

/// An existing loop, which fails at a line that is not a number.
async fn import(
    inbox: &mut mpsc::Receiver<String>,
    numbers: mpsc::UnboundedSender<u32>,
) -> anyhow::Result<()> {
    while let Some(line) = inbox.recv().await {
        assert_ne!(line, "panic");
        sleep(Duration::from_secs(1)).await;
        numbers.send(line.parse()?)?;
    }
    Ok(())
}

fn importer(inbox: mpsc::Receiver<String>, numbers: mpsc::UnboundedSender<u32>) -> ChildSpec {
    let inbox = Arc::new(Mutex::new(inbox)); // tokio's mutex, which a panic doesn't poison
    ChildSpec::try_task("importer", move || {
        let inbox = Arc::clone(&inbox);
        let numbers = numbers.clone();
        async move { import(&mut *inbox.lock().await, numbers).await }
    })
}

async fn a_supervised_loop_keeps_its_inbox_through_failures() -> anyhow::Result<()> {
    let (lines, inbox) = mpsc::channel(64);
    let (numbers, mut imported) = mpsc::unbounded_channel();
    for line in ["1", "many", "2", "panic", "3"] {
        lines.try_send(line.into())?;
    }

    let supervisor = Supervisor::builder()
        .auto_shutdown(noex::supervisor::AutoShutdown::AllSignificant)
        .child(importer(inbox, numbers).significant())
        .start()
        .await?;
    // Later, to stop:
    drop(lines); // the last sender
    let reason = supervisor.ended().await;

    assert_eq!(reason, ExitReason::Shutdown);
    assert_eq!(received(&mut imported).await, [1, 2, 3]);
    Ok(())
}

async fn a_stop_cancels_a_supervised_loop() -> anyhow::Result<()> {
    let (lines, inbox) = mpsc::channel(64);
    let (numbers, mut imported) = mpsc::unbounded_channel();
    for line in ["1", "2", "3"] {
        lines.try_send(line.into())?;
    }
    let supervisor = Supervisor::builder().child(importer(inbox, numbers)).start().await?;
    assert_eq!(imported.recv().await, Some(1));
    supervisor.stop().await?;
    assert_eq!(received(&mut imported).await, [0; 0]);
    assert!(lines.is_closed());
    Ok(())
}

/// Takes a second for each number.
struct Writer(mpsc::UnboundedSender<u32>);

#[noex::server(local)]
impl Writer {
    fn init(output: mpsc::UnboundedSender<u32>) -> Self {
        Self(output)
    }

    #[cast]
    async fn write(&self, number: u32) -> anyhow::Result<()> {
        sleep(Duration::from_secs(1)).await;
        Ok(self.0.send(number)?)
    }
}

#[derive(Clone)]
pub struct Journal(StopOnDrop<Writer>);

impl Journal {
    pub fn new(output: mpsc::UnboundedSender<u32>) -> Result<Self, StartError> {
        let node = Node::start_private_on(&Handle::current());
        let writer = Writer::start(output).on(&node).spawn()?;
        let ended = writer.ended();
        tokio::spawn(async move {
            ended.await;
            node.stop().await;
        });
        Ok(Self(StopOnDrop::new(writer)))
    }

    /// Returns when all queued numbers are written.
    pub async fn close(self) -> Result<(), CallError> {
        self.0.stop().timeout(Duration::MAX).await
    }
}

/// The backlog takes longer than `Node::stop` would wait.
async fn a_library_empties_its_queue_after_the_last_handle() -> anyhow::Result<()> {
    for is_closed in [false, true] {
        let (output, mut written) = mpsc::unbounded_channel();
        let journal = Journal::new(output)?;
        for number in 0..100 {
            journal.clone().0.write(number)?;
        }
        if is_closed {
            journal.close().await?;
            assert_eq!(written.len(), 100);
        } else {
            drop(journal);
        }
        assert_eq!(received(&mut written).await, Vec::from_iter(0..100));
    }
    Ok(())
}

/// Returns all numbers, after the last sender was dropped.
async fn received(numbers: &mut mpsc::UnboundedReceiver<u32>) -> Vec<u32> {
    let mut all = Vec::new();
    while let Some(number) = numbers.recv().await {
        all.push(number);
    }
    all
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn main() -> anyhow::Result<()> {
    // The library works with and without a node of the program.
    a_library_empties_its_queue_after_the_last_handle().await?;
    let _node = Node::start_local().await;
    a_library_empties_its_queue_after_the_last_handle().await?;

    both_crawlers_do_the_same().await?;
    a_supervised_loop_keeps_its_inbox_through_failures().await?;
    a_stop_cancels_a_supervised_loop().await
}
