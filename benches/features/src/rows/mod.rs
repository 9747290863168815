//! The rows, by subject.

mod messages;
mod tasks;
mod lifecycle;
mod groups;
mod codec;
mod entities;
mod remote;
mod durable;
mod jobs;
mod cli;

use crate::by_hand::Actor;
use crate::clock::rounds;
use crate::suite::{Baseline, Suite, all as concurrently, check};

pub fn all() -> Suite {
    let mut suite = Suite::new();
    messages::add(&mut suite);
    tasks::add(&mut suite);
    lifecycle::add(&mut suite);
    groups::add(&mut suite);
    codec::add(&mut suite);
    entities::add(&mut suite);
    remote::add(&mut suite);
    durable::add(&mut suite);
    jobs::add(&mut suite);
    cli::add(&mut suite);
    suite
}

/// One call at a time, whatever the size.
fn tokio_call() -> Baseline {
    Baseline::new("tokio: a call", async |_| {
        let actor = Actor::start();
        for round in rounds(1) {
            check(actor.double(round).await?, 2 * round)?;
        }
        Ok(())
    })
}

fn tokio_calls_to_each() -> Baseline {
    Baseline::new("tokio: a call to each task", async |n| {
        let actors = Actor::many(n);
        for _ in rounds(n) {
            concurrently(n, |i| actors[i as usize].double(i)).await?;
        }
        Ok(())
    })
}

fn tokio_casts() -> Baseline {
    Baseline::new("tokio: sends to a channel", async |n| {
        let actor = Actor::start();
        for _ in rounds(n) {
            (0..n).for_each(|_| actor.bump());
            actor.reach(n).await?;
        }
        Ok(())
    })
}

fn tokio_start() -> Baseline {
    Baseline::new("tokio: spawn, call, join", async |n| {
        for _ in rounds(n) {
            let mut started = Vec::new();
            for i in 0..n {
                let (actor, task) = Actor::start_with_handle();
                actor.double(i).await?;
                started.push((actor, task));
            }
            for (actor, task) in started {
                drop(actor);
                task.await?;
            }
        }
        Ok(())
    })
}
