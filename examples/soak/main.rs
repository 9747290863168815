//! Processes fail at random under their supervisors, while others call them, monitor them and set
//! timers. After each round everything must be released: no process, name, call, timer or message
//! is left, and the memory does not grow.
//!
//! ```text
//! cargo run --release --example soak            ten minutes
//! cargo run --release --example soak -- 0.5     half a minute
//! ```

mod resources;
mod load;
mod program;
mod token;
mod worker;

use std::error::Error;
use std::sync::atomic::Ordering;
use std::time::Duration;

use load::Load;
use noex::prelude::*;
use resources::{Resources, memory};
use tokio::time::{Instant, sleep_until};

const MINUTES_DEFAULT: f64 = 10.0;

/// The longest duration of a round. All resources must be released after each round.
const ROUND_MAX: Duration = Duration::from_secs(10);

/// The smallest number of rounds. Memory may still grow during the first third of them.
const ROUNDS_MIN: u32 = 6;

/// The number of tasks that perform actions at the same time.
const LOADS: u64 = 8;

/// How much more memory the last rounds may use than the first ones, in KiB.
const GROWTH_MAX: u64 = 16 * 1024;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let minutes = match std::env::args().nth(1) {
        Some(argument) => argument.parse()?,
        None => MINUTES_DEFAULT,
    };
    let time = Duration::try_from_secs_f64(minutes * 60.0)?;
    let rounds = ROUNDS_MIN.max(time.div_duration_f64(ROUND_MAX).ceil() as u32);
    // Panics are expected here, so they are not printed.
    std::panic::set_hook(Box::new(|_panic| {}));

    let node = Node::start(ClusterConfig::new("soak").port(0)).await?;
    let idle = Resources::of(&node);
    let mut memories = Vec::new();
    for number in 0..rounds {
        let actions = round(&node, u64::from(number), time / rounds).await?;
        idle.wait_until_restored(&node).await?;
        memories.push(memory());
        let started = program::SUPERVISORS_STARTED.swap(0, Ordering::Relaxed);
        let gave_up = started.saturating_sub(program::SUPERVISORS);
        let memory = memory();
        println!("round {number}: {actions} actions, {gave_up} supervisors gave up, {memory} KiB");
    }
    node.stop().await;

    let (first, last) = memories.split_at(memories.len() / 3);
    let highest = |memories: &[u64]| memories.iter().copied().max().unwrap_or(0);
    let lowest = last.iter().rev().take(first.len()).copied().min();
    let growth = lowest.unwrap_or(0).saturating_sub(highest(first));
    if growth > GROWTH_MAX {
        return Err(format!("the memory has grown by {growth} KiB: {memories:?}").into());
    }
    println!("done");
    Ok(())
}

/// Starts the program, runs the load, and stops the program. In odd rounds the program stops while
/// the load still runs. Returns the number of actions.
async fn round(node: &Node, number: u64, time: Duration) -> Result<u64, Box<dyn Error>> {
    let end = Instant::now() + time;
    let tasks = program::tasks();
    let root = program::start(&tasks).await?;
    let loads = (0..LOADS).map(|load| {
        let seed = number * LOADS + load + 1;
        let load = Load::new(seed, node.local().clone(), tasks.clone(), end);
        Task::spawn_unlinked(load.run())
    });
    let loads: Vec<_> = loads.collect();
    let stop = root.stop().timeout(Duration::from_secs(60));
    let mut actions = 0;
    if number % 2 == 1 {
        sleep_until(end - time / 10).await;
        stop.await?;
        for load in loads {
            actions += load.await?;
        }
    } else {
        for load in loads {
            actions += load.await?;
        }
        stop.await?;
    }
    Ok(actions)
}
