//! Calls and casts on one node, through each kind of server and of address.

use std::num::NonZeroUsize;
use std::{mem, thread};

use noex::gen_server::{Adapted, AdaptedCaller};
use noex::prelude::*;
use noex::process::Overflow;
use noex::state_machine::GenStateMachine;
use noex::supervisor::PartitionSupervisor;
use tokio::sync::{mpsc, oneshot};

use super::{tokio_call, tokio_calls_to_each, tokio_casts};
use crate::Outcome;
use crate::by_hand::Actor;
use crate::clock::rounds;
use crate::servers::*;
use crate::suite::{Baseline, Setting, Suite, all, check};

const CALLERS: (u64, &str) = (10, "callers");
const CASTS: (u64, &str) = (100, "casts");
const SMALL_MAILBOX: NonZeroUsize = NonZeroUsize::new(16).unwrap();

pub fn add(suite: &mut Suite) {
    calls(suite);
    addresses(suite);
    casts(suite);
    blocking(suite);
    pools(suite);
}

fn calls(suite: &mut Suite) {
    suite.subject("call", Setting::Node);
    let tokio = &Baseline::new("tokio: concurrent calls", async |n| {
        let actor = Actor::start();
        for _ in rounds(n) {
            all(n, |i| actor.double(i)).await?;
        }
        Ok(())
    });
    suite.row("macro", CALLERS, tokio, async |n| {
        let worker = Worker::start(()).await?;
        calls_of(n, 2, |i| worker.double(i)).await
    });
    suite.row("trait", CALLERS, tokio, async |n| {
        let server = ByTrait::start(()).await?;
        calls_of(n, 2, |i| server.call(move |to| Request::Double(i, to))).await
    });
    suite.row("enqueue", CALLERS, tokio, async |n| {
        let worker = Worker::start(()).await?;
        calls_of(n, 2, |i| worker.double(i).enqueue()).await
    });
    suite.row("to a full mailbox", CALLERS, tokio, async |n| {
        let worker = Worker::start(()).mailbox_capacity(SMALL_MAILBOX).await?;
        calls_of(n, 2, |i| worker.double(i)).await
    });
    suite.row("state machine", CALLERS, tokio, async |n| {
        let gate = Gate::start(()).await?;
        calls_of(n, 2, |i| gate.call(move |to| Request::Double(i, to))).await
    });
    suite.row("agent", CALLERS, tokio, async |n| {
        let agent = Agent::start(|| 2_u64).await?;
        calls_of(n, 2, |i| Agent::get(&agent, move |factor: &u64| factor * i)).await
    });
    suite.row("shared protocol", CALLERS, tokio, async |n| {
        let tripler = TriplerRef::from(&Reader::start(mpsc::unbounded_channel().1).await?);
        calls_of(n, 3, |i| tripler.triple(i)).await
    });
    suite.row("AdaptedCaller", CALLERS, tokio, async |n| {
        let caller = AdaptedCaller::new(ByTrait::start(()).await?, Request::Double);
        calls_of(n, 2, |i| caller.call(i)).await
    });
    let each = &tokio_calls_to_each();
    suite.row("call_many", (300, "servers"), each, async |n| {
        let servers = all(n, |_| ByTrait::start(())).await?;
        for _ in rounds(n) {
            let outcome = ByTrait::call_many(&servers, |to| Request::Double(1, to)).await;
            check(outcome.replies.len() as u64, n)?;
        }
        Ok(())
    });
}

/// Makes `n` concurrent calls in each round. A reply must be `factor` times the call's number.
pub async fn calls_of<F>(n: u64, factor: u64, call: impl Fn(u64) -> F) -> Outcome
where
    F: IntoFuture<Output = Result<u64, CallError>>,
{
    for _ in rounds(n) {
        check(all(n, &call).await?.pop(), Some(factor * (n - 1)))?;
    }
    Ok(())
}

/// Makes one call in each round.
pub async fn one_by_one<F>(call: impl Fn(u64) -> F) -> Outcome
where
    F: IntoFuture<Output = Result<u64, CallError>>,
{
    for round in rounds(1) {
        check(call(round).await?, 2 * round)?;
    }
    Ok(())
}

fn addresses(suite: &mut Suite) {
    let call = &tokio_call();
    let servers = (100, "servers");
    suite.row("one at a time", servers, call, async |n| {
        let workers = workers(n).await?;
        one_by_one(|i| workers[0].double(i)).await
    });
    suite.row("by local name", servers, call, async |n| {
        all(n, |i| Worker::start(()).name(format!("worker {i}"))).await?;
        let worker = Worker::at("worker 7");
        one_by_one(|i| worker.double(i)).await
    });
    suite.row("by global name", servers, call, async |n| {
        Worker::start(()).await?.recruit("team".into(), n).await?;
        let worker = Worker::at(Global("team/7"));
        one_by_one(|i| worker.double(i)).await
    });
}

fn casts(suite: &mut Suite) {
    suite.subject("cast", Setting::Node);
    let tokio = &tokio_casts();
    suite.row("macro", CASTS, tokio, async |n| {
        let worker = Worker::start(()).await?;
        for _ in rounds(n) {
            (0..n).try_for_each(|_| worker.bump())?;
            reach(&worker, n).await?;
        }
        Ok(())
    });
    suite.row("trait", CASTS, tokio, async |n| {
        let server = ByTrait::start(()).await?;
        for _ in rounds(n) {
            (0..n).try_for_each(|_| server.cast(1))?;
            check(server.call(|to| Request::Reach(n, to)).await?, n)?;
        }
        Ok(())
    });
    suite.row("Adapted", CASTS, tokio, async |n| {
        let worker = Worker::start(()).await?;
        let adapted = Adapted::new(worker.clone(), |()| WorkerCast::Bump);
        for _ in rounds(n) {
            (0..n).try_for_each(|_| adapted.cast(()))?;
            reach(&worker, n).await?;
        }
        Ok(())
    });
    suite.row("agent", CASTS, tokio, async |n| {
        let agent = Agent::start(|| 0_u64).await?;
        for _ in rounds(n) {
            (0..n).try_for_each(|_| Agent::cast(&agent, |count| *count += 1))?;
            check(Agent::get_and_update(&agent, mem::take).await?, n)?;
        }
        Ok(())
    });
    suite.row("postponed by a state machine", CASTS, tokio, async |n| {
        let gate = Gate::start(()).await?;
        for _ in rounds(n) {
            gate.cast(GateCast::SetOpen(false))?;
            (0..n).try_for_each(|_| gate.cast(GateCast::Bump))?;
            gate.cast(GateCast::SetOpen(true))?;
            check(gate.call(|to| Request::Reach(n, to)).await?, n)?;
        }
        Ok(())
    });
    suite.row("change of state with a timeout", CASTS, tokio, async |n| {
        let gate = Gate::start(()).await?;
        for _ in rounds(n) {
            (0..n).try_for_each(|i| gate.cast(GateCast::SetOpen(i % 2 == 1)))?;
            gate.cast(GateCast::Bump)?;
            check(gate.call(|to| Request::Reach(1, to)).await?, 1)?;
        }
        Ok(())
    });
    suite.row("DropOldest", CASTS, tokio, async |n| {
        let start = Worker::start(()).mailbox_capacity(SMALL_MAILBOX);
        let worker = start.mailbox_overflow(Overflow::DropOldest).await?;
        for _ in rounds(n) {
            (0..n).try_for_each(|_| worker.bump())?;
            worker.reach(1).await?;
        }
        Ok(())
    });
    suite.row("event of #[next]", (100, "events"), tokio, async |n| {
        let (events, receiver) = mpsc::unbounded_channel();
        let reader = Reader::start(receiver).await?;
        for _ in rounds(n) {
            (0..n).try_for_each(|_| events.send(1))?;
            check(reader.reach(n).await?, n)?;
        }
        Ok(())
    });

    let bounded = &Baseline::new("tokio: a bounded channel", async |n| {
        let (sender, mut receiver) = mpsc::channel(SMALL_MAILBOX.get());
        tokio::spawn(async move { while receiver.recv().await.is_some() {} });
        for _ in rounds(n) {
            all(n, |i| sender.send(i)).await?;
        }
        Ok(())
    });
    suite.row("cast_wait", (100, "senders"), bounded, async |n| {
        let worker = Worker::start(()).mailbox_capacity(SMALL_MAILBOX).await?;
        for _ in rounds(n) {
            all(n, |_| worker.cast_wait(WorkerCast::Bump)).await?;
            reach(&worker, n).await?;
        }
        Ok(())
    });

    let ring = &Baseline::new("tokio: a ring of tasks", async |n| {
        let (first, mut receiver) = mpsc::unbounded_channel::<u64>();
        for _ in 1..n {
            let (next, following) = mpsc::unbounded_channel();
            let mut own = mem::replace(&mut receiver, following);
            tokio::spawn(async move {
                while own.recv().await.is_some_and(|hops| next.send(hops).is_ok()) {}
            });
        }
        for round in rounds(n) {
            first.send(round)?;
            check(receiver.recv().await, Some(round))?;
        }
        Ok(())
    });
    suite.row("hop in a ring", (100, "servers"), ring, async |n| {
        let ring = workers(n).await?;
        for (worker, next) in ring.iter().zip(ring.iter().cycle().skip(1)) {
            worker.precede(next.clone())?;
        }
        for _ in rounds(n) {
            ring[0].pass_on(n)?;
            reach(&ring[0], 1).await?;
        }
        Ok(())
    });
}

fn blocking(suite: &mut Suite) {
    suite.subject("blocking", Setting::Node);
    let thread = &Baseline::new("a thread with a channel", async |n| {
        let (sender, messages) = std::sync::mpsc::channel::<Option<oneshot::Sender<u64>>>();
        thread::spawn(move || {
            let mut count = 0;
            for message in messages {
                match message {
                    Some(reply) => _ = reply.send(mem::take(&mut count)),
                    None => count += 1,
                }
            }
        });
        for _ in rounds(n) {
            (0..n).try_for_each(|_| sender.send(None))?;
            let (reply, count) = oneshot::channel();
            sender.send(Some(reply))?;
            check(count.await?, n)?;
        }
        Ok(())
    });
    let casts_and_call = async |n: u64| -> Outcome {
        let server = Blocking::start(()).await?;
        for _ in rounds(n) {
            (0..n).try_for_each(|_| server.bump())?;
            check(server.take_count().await?, n)?;
        }
        Ok(())
    };
    suite.row("casts", CASTS, thread, casts_and_call);
    suite.row(
        "a few casts and a call",
        (1, "casts"),
        thread,
        casts_and_call,
    );
}

fn pools(suite: &mut Suite) {
    suite.subject("pool", Setting::Node);
    let call = &tokio_call();
    let size = (4, "workers");
    suite.row("any", size, call, async |n| {
        let pool = pool(n).await?;
        one_by_one(|i| {
            let worker = Worker::at(pool.any());
            async move { worker.double(i).await }
        })
        .await
    });
    suite.row("next_free", size, call, async |n| {
        let worker = Worker::at(pool(n).await?.next_free());
        one_by_one(|i| worker.double(i)).await
    });
    suite.row("of a key", size, call, async |n| {
        let pool = pool(n).await?;
        one_by_one(|i| {
            let worker = Worker::at(pool.of(&i));
            async move { worker.double(i).await }
        })
        .await
    });
    let sends = &Baseline::new("tokio: sends to each task in turn", async |n| {
        let actors: Vec<_> = (0..n).map(|_| Actor::start()).collect();
        for _ in rounds(10_000) {
            actors.iter().cycle().take(10_000).for_each(Actor::bump);
            all(n, |i| actors[i as usize].reach(10_000 / n)).await?;
        }
        Ok(())
    });
    suite.row("any, without an idle worker", size, sends, async |n| {
        let pool = pool(n).await?;
        let workers: Vec<_> = pool.iter().map(Worker::at).collect();
        // No worker runs in between, so only the first `n` casts find an idle one.
        for _ in rounds(10_000) {
            (0..10_000).try_for_each(|_| Worker::at(pool.any()).bump())?;
            all(n, |i| workers[i as usize].double(i)).await?;
        }
        Ok(())
    });
    suite.row("next_free, with all workers busy", size, call, async |n| {
        let worker = Worker::at(pool(n).await?.next_free());
        calls_of(2_000, 2, |i| worker.double(i)).await
    });
}

async fn pool(workers: u64) -> Outcome<PartitionSupervisor> {
    let pool = PartitionSupervisor::new("pool").partitions((workers as usize).try_into()?);
    pool.builder(|_| Worker::start(())).start().await?;
    Ok(pool)
}
