//! Servers in a second process. A cost is the sum of both processes.

use noex::Bytes;
use noex::prelude::*;

use super::groups::{listen_to, pushes_of, tokio_broadcast, visits_of};
use super::messages::{calls_of, one_by_one};
use crate::Outcome;
use crate::clock::rounds;
use crate::peer::{self, Frame, Socket};
use crate::servers::*;
use crate::suite::{Baseline, LONG, Setting, Suite, all, check};
use crate::values::{Item, Sample};

const CALLERS: (u64, &str) = (10, "callers");
const CASTS: (u64, &str) = (100, "casts");
const SERVERS: (u64, &str) = (30, "servers");

async fn worker() -> Outcome<ServerRef<Worker>> {
    peer::server("worker").await
}

/// Starts `n` servers on the peer, and waits until this node knows them as the group `team`.
async fn team(n: u64) -> Outcome<Vec<ServerRef<Worker>>> {
    let team = worker().await?.recruit("team".into(), n).await?;
    Group("team").wait_for_members(n as usize).await?;
    Ok(team)
}

pub fn add(suite: &mut Suite) {
    suite.subject("remote", Setting::Cluster);
    calls(suite);
    casts(suite);
    readers(suite);
}

fn tcp_call() -> Baseline {
    Baseline::new("plain TCP: a call", async |_| {
        let mut socket = Socket::to_peer().await?;
        for _ in rounds(1) {
            socket.call(1, &[]).await?;
        }
        Ok(())
    })
}

fn calls(suite: &mut Suite) {
    let pipelined = &Baseline::new("plain TCP: pipelined calls", async |n| {
        let mut socket = Socket::to_peer().await?;
        for _ in rounds(n) {
            socket.call(n, &[]).await?;
        }
        Ok(())
    });
    let calls = &suite.row("calls, macro", CALLERS, pipelined, async |n| {
        let worker = worker().await?;
        calls_of(n, 2, |i| worker.double(i)).await
    });
    suite.row("calls, trait", CALLERS, calls, async |n| {
        let server = peer::server::<ByTrait>("trait").await?;
        calls_of(n, 2, |i| server.call(move |to| Request::Double(i, to))).await
    });
    suite.row("calls to entities", (10, "keys"), calls, async |n| {
        let carts: Vec<_> = (0..n).map(cart).collect();
        calls_of(n, 2, |i| carts[i as usize].double(i)).await
    });
    suite.row("call_many to a group", SERVERS, calls, async |n| {
        team(n).await?;
        for _ in rounds(n) {
            let call = |reply| WorkerCall::Reach { goal: 0, reply };
            let outcome = Worker::call_many(Group("team"), call).await;
            check(outcome.replies.len() as u64, n)?;
        }
        Ok(())
    });
    suite.row("start with names, and stop", SERVERS, calls, async |n| {
        let worker = worker().await?;
        for round in rounds(n) {
            let team = worker.recruit(format!("team {round}"), n).await?;
            all(n, |i| team[i as usize].stop()).await?;
        }
        Ok(())
    });
    suite.row("monitor and demonitor", CALLERS, calls, async |n| {
        let target = worker().await?;
        let watcher = Worker::start(()).await?;
        for _ in rounds(n) {
            perform(&watcher, Chore::Monitor(target.pid()), n).await?;
            target.double(1).await?;
        }
        Ok(())
    });

    let call = &tcp_call();
    suite.row("call by global name", SERVERS, call, async |n| {
        team(n).await?;
        Global("team/7").wait_for_holder().await?;
        let worker = Worker::at(Global("team/7"));
        one_by_one(|i| worker.double(i)).await
    });

    let items = &Baseline::new("plain TCP: items there and back", async |n| {
        let mut socket = Socket::to_peer().await?;
        let items = Item::samples(n);
        for _ in rounds(n) {
            check(socket.call(1, &items).await?, n)?;
        }
        Ok(())
    });
    suite.row("call with items", (100, "items"), items, async |n| {
        let worker = worker().await?;
        let items = Item::samples(n);
        for _ in rounds(n) {
            check(worker.echo(items.clone()).await?.len(), items.len())?;
        }
        Ok(())
    });
    suite.row("call with Bytes", (100, "times 100 B"), items, async |n| {
        let worker = worker().await?;
        let bytes = Bytes::from(u8::samples(100 * n));
        for _ in rounds(n) {
            check(worker.echo_bytes(bytes.clone()).await?.len(), bytes.len())?;
        }
        Ok(())
    });
}

fn casts(suite: &mut Suite) {
    let frames = &Baseline::new("plain TCP: buffered frames", async |n| {
        let mut socket = Socket::to_peer().await?;
        for _ in rounds(n) {
            for i in 0..n {
                socket.send(&Frame::Cast(i)).await?;
            }
            socket.call(1, &[]).await?;
        }
        Ok(())
    });
    let casts = &suite.row("casts, macro", CASTS, frames, async |n| {
        let worker = worker().await?;
        for _ in rounds(n) {
            for _ in 0..n {
                worker.cast_wait(WorkerCast::Bump).await?;
            }
            reach(&worker, n).await?;
        }
        Ok(())
    });
    suite.row("casts, trait", CASTS, casts, async |n| {
        let server = peer::server::<ByTrait>("trait").await?;
        for _ in rounds(n) {
            for _ in 0..n {
                server.cast_wait(1).await?;
            }
            check(server.call(|to| Request::Reach(n, to)).await?, n)?;
        }
        Ok(())
    });
    suite.row("casts to an entity", CASTS, casts, async |n| {
        let cart = cart(0);
        cart.double(1).await?;
        for _ in rounds(n) {
            for _ in 0..n {
                noex::cast_wait(&cart).bump().await?;
            }
            check(cart.take_count().timeout(LONG).await?, n)?;
        }
        Ok(())
    });
}

fn readers(suite: &mut Suite) {
    let broadcast = &tokio_broadcast();
    suite.row("publish", (30, "readers"), broadcast, async |n| {
        let publisher = worker().await?;
        let _first = Group("news").listen::<Item>().await?;
        Group("news").announced().await;
        listen_to(&publisher, n).await
    });
    suite.row("push_all", (30, "clients"), broadcast, async |n| {
        pushes_of(&worker().await?, n).await
    });
    suite.row(
        "connect and leave",
        (30, "clients"),
        &tcp_call(),
        async |n| visits_of(&worker().await?, n).await,
    );
}
