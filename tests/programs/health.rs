//! The programs of the tests of health checks and of a stalled log. They take commands on standard
//! input, and print `done` after each.

use std::error::Error;
use std::io::{stderr, stdin};
use std::thread;
use std::time::Duration;

use noex::prelude::*;
use noex::store::Store;
use noex_core::task;
use rustix::fs::{OFlags, fcntl_setfl};
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::prelude::*;

type Outcome = Result<(), Box<dyn Error>>;

#[derive(Serialize, Deserialize)]
struct Account;

#[noex::server(entity, durable, protocol = "account")]
impl Account {
    const fn init(_key: u64) -> Self {
        Self
    }
}

struct Clerk;

#[noex::server]
impl Clerk {
    fn init(cx: &mut Context<Self>) -> Self {
        cx.trap_exit(true);
        Self
    }

    #[cast]
    fn note(&self) {
        println!("done");
        tracing::info!("noted");
    }

    #[cast]
    async fn hang(&self) {
        std::future::pending::<()>().await;
    }

    #[terminate]
    fn terminate(&mut self, _reason: &ExitReason) {
        println!("terminated");
    }
}

#[noex::main(worker_threads = 2)]
pub(crate) async fn with_default_log() -> Outcome {
    run().await
}

fn foreign_log() -> Outcome {
    let filter: Targets = std::env::var("RUST_LOG")?.parse()?;
    let lines = tracing_subscriber::fmt::layer().with_writer(stderr);
    Ok(tracing_subscriber::registry()
        .with(filter)
        .with(lines)
        .try_init()?)
}

#[noex::main(worker_threads = 2, logging = foreign_log)]
pub(crate) async fn with_foreign_log() -> Outcome {
    run().await
}

/// A logging guard that flushes for longer than a shutdown after a signal may take.
struct SlowExporter;

impl Drop for SlowExporter {
    #[expect(clippy::disallowed_methods, reason = "it blocks on purpose")]
    fn drop(&mut self) {
        thread::sleep(Duration::from_secs(26));
        println!("exported");
    }
}

fn slow_exporter() -> Result<SlowExporter, Box<dyn Error>> {
    foreign_log()?;
    Ok(SlowExporter)
}

#[noex::main(worker_threads = 2, logging = slow_exporter)]
pub(crate) async fn with_slow_exporter() -> Outcome {
    run().await
}

async fn run() -> Outcome {
    let mut commands = read_commands();
    let node = Node::current().ok_or("a main has a node")?;
    let clerk = Clerk::start(()).await?;
    let routes = node.observer().await.router();
    if Store::of(&node).is_ok() {
        Account::host(()).await?;
    }
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    println!("{}", listener.local_addr()?.port());
    drop(noex::spawn(axum::serve(listener, routes).into_future()));

    let mut bursts = 0;
    while let Some(command) = commands.recv().await {
        match command.as_str() {
            "return" => break,
            "fail" => return Err("main has an error".into()),
            "panic" => panic!("main has a bug"),
            "request" => noex::request_shutdown(),
            "note" => {
                clerk.note()?;
                continue;
            }
            "flood" => {
                let text = "x".repeat(10_000);
                for number in 0..500 {
                    tracing::info!(text, number, "flood");
                }
            }
            other if let Some(lines) = other.strip_prefix("burst ") => {
                burst(bursts, lines.parse()?);
                bursts += 1;
            }
            "log in thread" => drop(thread::spawn(|| tracing::info!("in a thread"))),
            "log in task" => drop(noex::spawn(async { tracing::info!("in a task") })),
            "log in vital task" => {
                let log = async { tracing::info!("in a vital task") };
                drop(task::spawn_vital(node.local(), "store", log));
            }
            "unblock stderr" => fcntl_setfl(stderr(), OFlags::NONBLOCK)?,
            "block cluster" => block(node.cluster().thread_runtime().ok_or("no thread")?),
            "block lease" => {
                let store = Store::of(&node)?;
                let runtime = store.backend().lease_runtime().ok_or("no lease thread")?;
                block(runtime);
            }
            // The observer logs that this handler is slow.
            "hang" => clerk.hang()?,
            other => return Err(format!("no command `{other}`").into()),
        }
        println!("done");
    }
    Ok(())
}

/// Logs `lines` on each of four threads. The numbers continue those of `earlier` equal bursts.
fn burst(earlier: usize, lines: usize) {
    thread::scope(|scope| {
        for thread in 0..4 {
            scope.spawn(move || {
                for number in earlier * lines..(earlier + 1) * lines {
                    tracing::info!(target: "burst", "<{thread} {number}>");
                }
            });
        }
    });
}

fn block(runtime: &Handle) {
    drop(task::spawn_on(runtime, async {
        loop {
            thread::park();
        }
    }));
}

fn read_commands() -> mpsc::Receiver<String> {
    let (tx, rx) = mpsc::channel(1);
    thread::spawn(move || {
        for line in stdin().lines().map_while(Result::ok) {
            let _main_has_ended = tx.blocking_send(line);
        }
        #[expect(clippy::exit, reason = "the test has ended, so no result is needed")]
        std::process::exit(3);
    });
    rx
}
