//! Tasks, streams and timers.

use std::time::Duration;

use futures_util::{StreamExt, stream};
use noex::prelude::*;
use tokio::time::sleep;

use super::messages::calls_of;
use super::tokio_casts;
use crate::Outcome;
use crate::by_hand::Actor;
use crate::clock::rounds;
use crate::servers::*;
use crate::suite::{Baseline, LONG, Setting, Suite, all, check};

const TASKS: (u64, &str) = (100, "tasks");
const TIMERS: (u64, &str) = (100, "timers");
const SOON: Duration = Duration::from_millis(1);

pub fn add(suite: &mut Suite) {
    tasks(suite);
    timers(suite);
}

async fn chores(chore: Chore, n: u64) -> Outcome {
    let worker = Worker::start(()).await?;
    for _ in rounds(n) {
        perform(&worker, chore, n).await?;
    }
    Ok(())
}

fn tasks(suite: &mut Suite) {
    suite.subject("task", Setting::Node);
    let spawn = &Baseline::new("tokio: spawn and join", async |n| {
        for _ in rounds(n) {
            all(n, |i| tokio::spawn(async move { i })).await?;
        }
        Ok(())
    });
    suite.row("Task::spawn", TASKS, spawn, async |n| {
        for _ in rounds(n) {
            let results = all(n, |i| Task::spawn(async move { i })).await;
            check(results.map(|mut all| all.pop()), Ok(Some(n - 1)))?;
        }
        Ok(())
    });
    suite.row("of a TaskSupervisor", TASKS, spawn, async |n| {
        let tasks = TaskSupervisor::new("tasks");
        tasks.start().await?;
        for _ in rounds(n) {
            for task in all(n, |_| tasks.spawn_unlinked(async { 7 })).await? {
                check(task.await, Ok(7))?;
            }
        }
        Ok(())
    });
    suite.row("async_stream", TASKS, spawn, async |n| {
        task_stream(n, true).await
    });
    suite.row("async_stream, unordered", TASKS, spawn, async |n| {
        task_stream(n, false).await
    });

    let report = &Baseline::new("tokio: a task sends its result", async |n| {
        let actor = Actor::start();
        for _ in rounds(n) {
            for _ in 0..n {
                let actor = actor.clone();
                tokio::spawn(async move { actor.bump() });
            }
            actor.reach(n).await?;
        }
        Ok(())
    });
    suite.row("cast_when", TASKS, report, async |n| {
        chores(Chore::CastWhen, n).await
    });
    suite.row("cast_when beside running tasks", TASKS, report, async |n| {
        let worker = Worker::start(()).await?;
        perform(&worker, Chore::KeepTask, n).await?;
        for _ in rounds(100) {
            perform(&worker, Chore::CastWhen, 100).await?;
        }
        Ok(())
    });
    suite.row("late reply from cx.spawn", TASKS, report, async |n| {
        let worker = Worker::start(()).await?;
        calls_of(n, 2, |i| worker.double_later(i)).await
    });

    let forward = &Baseline::new("tokio: a task forwards a stream", async |n| {
        let actor = Actor::start();
        for _ in rounds(n) {
            let to = actor.clone();
            tokio::spawn(stream::iter(0..n).for_each(move |_| {
                to.bump();
                async {}
            }));
            actor.reach(n).await?;
        }
        Ok(())
    });
    suite.row("attached stream", (100, "items"), forward, async |n| {
        chores(Chore::Attach, n).await
    });
}

async fn task_stream(n: u64, is_ordered: bool) -> Outcome {
    for _ in rounds(n) {
        let concurrency = (n as usize).try_into()?;
        let mut results = Task::async_stream(0..n, concurrency, |i| async move { i });
        if !is_ordered {
            results = results.unordered();
        }
        let mut count = 0;
        while let Some(Ok(_)) = results.next().await {
            count += 1;
        }
        check(count, n)?;
    }
    Ok(())
}

fn timers(suite: &mut Suite) {
    suite.subject("timer", Setting::Node);
    let casts = &tokio_casts();
    let own = &suite.row("cast to oneself", (100, "casts"), casts, async |n| {
        chores(Chore::CastToItself, n).await
    });
    suite.row("cast_after without a delay", TIMERS, own, async |n| {
        chores(Chore::CastAfter(Duration::ZERO), n).await
    });
    suite.row("continue_with", (100, "steps"), own, async |n| {
        chores(Chore::Continue, n).await
    });

    let sleepers = &Baseline::new("tokio: a task sleeps and sends", async |n| {
        let actor = Actor::start();
        for _ in rounds(n) {
            for _ in 0..n {
                let actor = actor.clone();
                tokio::spawn(async move {
                    sleep(SOON).await;
                    actor.bump();
                });
            }
            actor.reach(n).await?;
        }
        Ok(())
    });
    suite.row("cast_after", TIMERS, sleepers, async |n| {
        chores(Chore::CastAfter(SOON), n).await
    });

    let abort = &Baseline::new("tokio: abort a sleeping task", async |_| {
        for _ in rounds(100) {
            (0..100).for_each(|_| tokio::spawn(sleep(LONG)).abort());
            tokio::spawn(async {}).await?;
        }
        Ok(())
    });
    suite.row("set and cancel beside others", TIMERS, abort, async |n| {
        let worker = Worker::start(()).await?;
        perform(&worker, Chore::KeepTimer, n).await?;
        for _ in rounds(100) {
            perform(&worker, Chore::CancelTimer, 100).await?;
        }
        Ok(())
    });
}
