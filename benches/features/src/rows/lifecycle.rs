//! Starts, stops, monitors and supervisors.

use std::panic::resume_unwind;

use noex::prelude::*;

use super::{tokio_call, tokio_casts, tokio_start};
use crate::Outcome;
use crate::by_hand::Actor;
use crate::clock::rounds;
use crate::servers::*;
use crate::suite::{Baseline, LONG, Setting, Suite, all, check};

const SERVERS: (u64, &str) = (100, "servers");
const CHILDREN: (u64, &str) = (30, "children");

pub fn add(suite: &mut Suite) {
    starts(suite);
    supervisors(suite);
}

/// In each round, starts `n` servers one after the other, and then stops them.
async fn start_and_stop<S, F>(n: u64, start: impl Fn(u64) -> F) -> Outcome
where
    S: GenServer,
    F: IntoFuture<Output = Result<ServerRef<S>, StartError>>,
{
    for _ in rounds(n) {
        let mut servers = Vec::new();
        for i in 0..n {
            servers.push(start(i).await?);
        }
        for server in servers {
            server.stop().await?;
        }
    }
    Ok(())
}

fn starts(suite: &mut Suite) {
    suite.subject("start and stop", Setting::Node);
    let tokio = &tokio_start();
    let plain = &suite.row("macro", SERVERS, tokio, async |n| {
        start_and_stop(n, |_| Worker::start(())).await
    });
    suite.row("trait", SERVERS, tokio, async |n| {
        start_and_stop(n, |_| ByTrait::start(())).await
    });
    suite.row("local name", SERVERS, plain, async |n| {
        start_and_stop(n, |i| Worker::start(()).name(format!("worker {i}"))).await
    });
    suite.row("global name", SERVERS, plain, async |n| {
        start_and_stop(n, |i| Worker::start(()).name(Global(format!("worker {i}")))).await
    });
    suite.row("member of a group", SERVERS, plain, async |n| {
        start_and_stop(n, |_| Worker::start(()).name(Group("team"))).await
    });
    suite.row("owned child", SERVERS, plain, async |n| {
        let owner = Worker::start(()).await?.pid();
        start_and_stop(n, |_| Worker::start(()).owned_by(owner)).await
    });
    suite.row("owner with its children", CHILDREN, plain, async |n| {
        for _ in rounds(n) {
            let owner = Worker::start(()).await?;
            let children = all(n, |_| Worker::start(()).owned_by(owner.pid())).await?;
            owner.stop().timeout(LONG).await?;
            check(children[0].double(1).await.is_err(), true)?;
        }
        Ok(())
    });
    suite.row("monitored", SERVERS, plain, async |n| {
        let watcher = Worker::start(()).await?;
        for _ in rounds(n) {
            let servers = workers(n).await?;
            let pids = servers.iter().map(ServerRef::pid).collect();
            watcher.monitor_all(pids).await?;
            all(n, |i| servers[i as usize].stop()).await?;
            reach(&watcher, n).await?;
        }
        Ok(())
    });

    suite.subject("process", Setting::Node);
    let call = &tokio_call();
    suite.row(
        "monitor and demonitor",
        (100, "monitors"),
        call,
        async |n| {
            let target = Worker::start(()).await?.pid();
            let watchers = workers(n).await?;
            all(n, |i| watchers[i as usize].monitor_all(vec![target])).await?;
            for _ in rounds(100) {
                perform(&watchers[0], Chore::Monitor(target), 100).await?;
            }
            Ok(())
        },
    );
    suite.row("link and unlink", (100, "links"), call, async |n| {
        let worker = Worker::start(()).await?;
        all(n, |_| Worker::start(()).link_with(worker.pid())).await?;
        let target = Worker::start(()).await?.pid();
        for _ in rounds(100) {
            perform(&worker, Chore::Link(target), 100).await?;
        }
        Ok(())
    });
    suite.row("inspect", (100, "queued casts"), call, async |n| {
        let worker = Worker::start(()).await?;
        worker.inspect().suspend();
        (0..n).try_for_each(|_| worker.bump())?;
        for _ in rounds(1) {
            worker.inspect().info().ok_or("the server has ended")?;
        }
        Ok(())
    });
}

fn child(number: u64) -> ChildSpec {
    let name = format!("worker {number}");
    ChildSpec::new(name.clone(), move || Worker::start(()).name(name.clone()))
}

/// Crashes one child in each round, and waits until it answers again.
async fn restarts(units: u64) -> Outcome {
    let worker = Worker::at("worker 0");
    for round in rounds(units) {
        worker.crash()?;
        check(worker.double(round).await?, 2 * round)?;
    }
    Ok(())
}

fn supervisors(suite: &mut Suite) {
    suite.subject("supervisor", Setting::Node);
    let tokio = &tokio_start();
    let panic = &Baseline::new("tokio: a task panics, spawn, call", async |_| {
        for round in rounds(1) {
            let task = tokio::spawn(async { resume_unwind(Box::new("a bad message")) });
            let result: Result<(), _> = task.await;
            check(result.is_err(), true)?;
            Actor::start().double(round).await?;
        }
        Ok(())
    });
    let tree = &suite.row("start and stop a tree", CHILDREN, tokio, async |n| {
        for _ in rounds(n) {
            let root = Supervisor::builder().children((0..n).map(child));
            root.start().await?.stop().timeout(LONG).await?;
        }
        Ok(())
    });
    suite.row("restart after a panic", CHILDREN, panic, async |n| {
        let root = Supervisor::builder().children((0..n).map(child));
        root.start().await?;
        restarts(1).await
    });
    suite.row(
        "restart of all children",
        (10, "children"),
        tokio,
        async |n| {
            let root = Supervisor::builder().strategy(Strategy::OneForAll);
            root.children((0..n).map(child)).start().await?;
            restarts(n).await
        },
    );
    let casts = &tokio_casts();
    suite.row(
        "backlog after a restart",
        (300, "casts"),
        casts,
        async |n| {
            Supervisor::builder().child(child(0)).start().await?;
            let worker = Worker::at("worker 0");
            for _ in rounds(n) {
                worker.crash()?;
                (0..n).try_for_each(|_| worker.bump())?;
                check(worker.reach(n).await?, n)?;
            }
            Ok(())
        },
    );
    suite.row("add and remove a child", CHILDREN, tokio, async |n| {
        let root = Supervisor::builder().children((1..=n).map(child));
        let root = root.start().await?;
        for _ in rounds(1) {
            root.start_child(child(0)).await?;
            root.terminate_child("worker 0").await?;
            root.delete_child("worker 0").await?;
        }
        Ok(())
    });
    let dynamic = &suite.row("dynamic children", (100, "children"), tokio, async |n| {
        let root = DynamicSupervisor::builder().start().await?;
        for _ in rounds(n) {
            let pids = all(n, |i| root.start_child(child(i))).await?;
            all(n, |i| root.terminate_child(pids[i as usize])).await?;
        }
        Ok(())
    });
    suite.row("restart of a dynamic child", CHILDREN, panic, async |n| {
        let root = DynamicSupervisor::builder().start().await?;
        all(n, |i| root.start_child(child(i))).await?;
        restarts(1).await
    });
    suite.row("count_children", CHILDREN, &tokio_call(), async |n| {
        let root = DynamicSupervisor::builder().start().await?;
        all(n, |i| root.start_child(child(i))).await?;
        for _ in rounds(1) {
            check(root.count_children().await?.active as u64, n)?;
        }
        Ok(())
    });
    suite.row(
        "distributed children",
        (10, "children"),
        dynamic,
        async |n| {
            let worker = |id: &str, (): ()| ChildSpec::new(id, || Worker::start(()));
            DistributedSupervisor::dynamic("all", worker)
                .start()
                .await?;
            let children = DynamicChildren::<()>::of("all");
            for _ in rounds(n) {
                all(n, |i| children.start_child(i.to_string(), ())).await?;
                all(n, |i| children.terminate_child(i.to_string())).await?;
            }
            Ok(())
        },
    );
    suite.row("distributed tree", (10, "children"), tree, async |n| {
        for round in rounds(n) {
            let name = |i| format!("worker {round}/{i}");
            let mut tree = DistributedSupervisor::builder(format!("tree {round}"));
            for name in (0..n).map(name) {
                let id = name.clone();
                let start = move || Worker::start(()).name(Global(name.clone()));
                tree = tree.child(ChildSpec::new(id, start));
            }
            let tree = tree.start().await?;
            all(n, |i| Global(name(i)).wait_for_holder()).await?;
            tree.stop().timeout(LONG).await?;
        }
        Ok(())
    });
}
