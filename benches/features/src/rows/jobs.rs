//! Durable messages, timers and jobs on a file store.

use noex::prelude::*;
use noex::store::Store;

use super::durable::{account, redb_commit, redb_inserts, redb_queue};
use crate::Outcome;
use crate::clock::rounds;
use crate::servers::*;
use crate::suite::{LONG, Setting, Suite, all, check};

const MESSAGES: (u64, &str) = (20, "messages");
const TIMERS: (u64, &str) = (20, "timers");
const JOBS: (u64, &str) = (20, "jobs");

pub fn add(suite: &mut Suite) {
    messages(suite);
    jobs(suite);
}

/// In each round, one commit has `n` effects. The round ends when they have been handled.
async fn effects(effect: Effect, n: u64) -> Outcome {
    let account = account(2, 0).await?;
    for _ in rounds(n) {
        account.cause(effect, n).timeout(LONG).await?;
        handled(n).await?;
    }
    Ok(())
}

fn messages(suite: &mut Suite) {
    suite.subject("durable message", Setting::Store);
    let queue = &redb_queue();
    suite.row("to one receiver", MESSAGES, queue, async |n| {
        effects(Effect::DeliverToOne, n).await
    });
    suite.row("to many receivers", MESSAGES, queue, async |n| {
        effects(Effect::DeliverToEach, n).await
    });
    suite.row("store.deliver", MESSAGES, queue, async |n| {
        Account::host(()).await?;
        let store = Store::current()?;
        for _ in rounds(n) {
            all(n, |i| store.deliver(Account::of(i), |to| to.receive())).await?;
            handled(n).await?;
        }
        Ok(())
    });

    suite.subject("durable timer", Setting::Store);
    suite.row("set and fire", TIMERS, queue, async |n| {
        effects(Effect::Schedule, n).await
    });
    suite.row("set again", TIMERS, &redb_inserts(), async |n| {
        let account = account(2, 0).await?;
        for _ in rounds(n) {
            account.cause(Effect::KeepTimer, n).await?;
        }
        Ok(())
    });
    suite.row("set one beside others", TIMERS, &redb_commit(), async |n| {
        let account = account(2, 0).await?;
        account.cause(Effect::KeepTimer, n).await?;
        for _ in rounds(1) {
            account.cause(Effect::KeepTimer, 1).await?;
        }
        Ok(())
    });
}

fn jobs(suite: &mut Suite) {
    suite.subject("job", Setting::Store);
    let queue = &redb_queue();
    let plain = &suite.row("without steps", JOBS, queue, async |n| {
        effects(Effect::Job { steps: 0 }, n).await
    });
    suite.row("with three steps", JOBS, plain, async |n| {
        effects(Effect::Job { steps: 3 }, n).await
    });
    suite.row("per tenant", (20, "tenants"), plain, async |n| {
        effects(Effect::JobPerTenant, n).await
    });
    suite.row("with a limit of four", (4, "jobs"), plain, async |n| {
        effects(Effect::LimitedJob, n).await
    });
    suite.row("cancelled at once", JOBS, plain, async |n| {
        effects(Effect::CancelledJob, n).await
    });
    suite.row("a step", (3, "steps"), &redb_commit(), async |n| {
        let account = account(2, 0).await?;
        for round in rounds(n) {
            account.cause(Effect::Job { steps: n }, 1).await?;
            handled(1).await?;
            check(account.changes().await?, round + 1)?;
        }
        Ok(())
    });
    suite.row("one beside paused jobs", JOBS, &redb_commit(), async |n| {
        let account = account(2, 0).await?;
        let paused = Store::current()?.job_control("account", "invoice");
        paused.pause().await?;
        account.cause(Effect::LimitedJob, n).await?;
        for round in rounds(1) {
            account.cause(Effect::Job { steps: 0 }, 1).await?;
            handled(1).await?;
            check(account.changes().await?, round + 1)?;
        }
        Ok(())
    });
}
