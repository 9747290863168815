//! One node. It answers each line of its standard input with a number.

use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use noex::prelude::*;
use tokio::task::{JoinSet, spawn_blocking};

use crate::memory::allocated_bytes;

const SUPERVISOR: &str = "feeds";
const UNLIMITED: Duration = Duration::MAX;

/// The number of children on this node.
static RUNNING: AtomicU64 = AtomicU64::new(0);

/// Gives each short-lived child an id that was never used.
static CHURNED: AtomicU64 = AtomicU64::new(0);

struct Feed(u64);

#[noex::server]
impl Feed {
    fn init(number: u64) -> Self {
        RUNNING.fetch_add(1, Ordering::Relaxed);
        Self(number)
    }

    #[call]
    fn number(&self) -> u64 {
        self.0
    }
}

impl Drop for Feed {
    fn drop(&mut self) {
        RUNNING.fetch_sub(1, Ordering::Relaxed);
    }
}

#[noex::main(worker_threads = 2)]
pub async fn main() -> Result<(), Box<dyn Error>> {
    let node = Node::current().ok_or("a main has a node")?;
    while let Some(line) = spawn_blocking(|| std::io::stdin().lines().next()).await? {
        let answer = answer(&node, &line?).await?;
        println!("{answer}");
    }
    Ok(())
}

async fn answer(node: &Node, request: &str) -> Result<f64, Box<dyn Error>> {
    let mut words = request.split(' ');
    let name = words.next().unwrap_or_default();
    let numbers = words.map(str::parse).collect::<Result<Vec<u64>, _>>()?;
    Ok(match (name, &numbers[..]) {
        ("peers", []) => node.cluster().connected_nodes().len() as f64,
        ("running", []) => RUNNING.load(Ordering::Relaxed) as f64,
        ("heap", []) => allocated_bytes(),
        ("fixed", &[count]) => {
            let children = (0..count).map(|number| spec(&number.to_string(), number));
            let builder = DistributedSupervisor::builder(SUPERVISOR).children(children);
            builder.min_hosts(3).start().await?;
            0.0
        }
        ("dynamic", []) => {
            let builder = DistributedSupervisor::dynamic(SUPERVISOR, spec);
            builder.min_hosts(3).start().await?;
            0.0
        }
        ("start", &[count, callers]) => rate(count, callers, UNLIMITED, start).await,
        ("start", &[count, callers, seconds]) => {
            rate(count, callers, Duration::from_secs(seconds), start).await
        }
        ("churn", &[count, callers]) => rate(count, callers, UNLIMITED, churn).await,
        ("call", &[count, callers, children]) => {
            rate(count, callers, UNLIMITED, move |number| {
                call(number % children)
            })
            .await
        }
        _ => return Err(format!("unknown request: {request}").into()),
    })
}

fn spec(id: &str, number: u64) -> ChildSpec {
    ChildSpec::new(id, move || Feed::start(number))
}

async fn start(number: u64) {
    let feeds = DynamicChildren::<u64>::of(SUPERVISOR);
    let id = number.to_string();
    feeds
        .start_child(&id, number)
        .await
        .expect("the child starts");
}

async fn churn(number: u64) {
    let feeds = DynamicChildren::<u64>::of(SUPERVISOR);
    let id = format!("short-{}", CHURNED.fetch_add(1, Ordering::Relaxed));
    feeds
        .start_child(&id, number)
        .await
        .expect("the child starts");
    assert_eq!(
        Global(format!("{SUPERVISOR}/{id}")).number().await,
        Ok(number)
    );
    feeds.terminate_child(&id).await.expect("the child stops");
}

async fn call(number: u64) {
    let name = Global(format!("{SUPERVISOR}/{number}"));
    assert_eq!(name.number().await, Ok(number));
}

/// Runs `operation` for the numbers below `count`, or until `limit` has passed. Returns the number
/// of operations per second.
async fn rate<F: Future<Output = ()> + Send>(
    count: u64,
    callers: u64,
    limit: Duration,
    operation: impl Fn(u64) -> F + Copy + Send + 'static,
) -> f64 {
    let next = Arc::new(AtomicU64::new(0));
    let began = Instant::now();
    let mut tasks = JoinSet::new();
    for _ in 0..callers {
        let next = Arc::clone(&next);
        tasks.spawn(async move {
            while began.elapsed() < limit {
                let number = next.fetch_add(1, Ordering::Relaxed);
                if number >= count {
                    break;
                }
                operation(number).await;
            }
        });
    }
    tasks.join_all().await;
    next.load(Ordering::Relaxed).min(count) as f64 / began.elapsed().as_secs_f64()
}
