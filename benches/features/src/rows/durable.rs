//! Durable entities on a file store. A cost has no time spent waiting for the disk.

use std::hint::black_box;

use futures_util::StreamExt;
use noex::prelude::*;
use noex::store::Store;

use super::tokio_call;
use crate::Outcome;
use crate::by_hand::Table;
use crate::clock::rounds;
use crate::servers::*;
use crate::suite::{Baseline, LONG, Setting, Suite, all, check};
use crate::values::{Item, Line, Sample};

const ROWS: (u64, &str) = (20, "rows");
const KEYS: (u64, &str) = (20, "keys");

/// The number of casts that can share a commit.
const CASTS: u64 = 100;

pub fn add(suite: &mut Suite) {
    suite.subject("durable", Setting::Store);
    large_states(suite);
    many_keys(suite);
    logs(suite);
    reads(suite);
}

/// Returns the entity 0, with a state of this many items and lines.
pub async fn account(items: u64, lines: u64) -> Outcome<EntityRef<Account>> {
    Account::host(()).await?;
    let account = Account::of(0_u64);
    account.fill_with(items, lines).await?;
    Ok(account)
}

/// Stores a state with two items for each of `n` keys.
pub async fn accounts(n: u64) -> Outcome<Vec<EntityRef<Account>>> {
    Account::host(()).await?;
    let accounts: Vec<_> = (0..n).map(Account::of).collect();
    all(n, |i| accounts[i as usize].fill_with(2, 0).timeout(LONG)).await?;
    Ok(accounts)
}

pub fn state(items: u64, lines: u64) -> Account {
    Account {
        changes: 0,
        items: Item::samples(items),
        lines: Line::samples(lines),
    }
}

/// Encodes the state after each change, as noex must to find the handler that spoils it.
fn changes_by_hand(n: u64, changes: u64, mut state: Account) -> Outcome {
    let table = Table::new()?;
    for _ in rounds(n * changes) {
        for _ in 1..changes {
            state.changes += 1;
            black_box(rmp_serde::to_vec_named(&state)?);
        }
        table.put([0], &state)?;
    }
    Ok(())
}

async fn casts_to(account: EntityRef<Account>, n: u64) -> Outcome {
    for round in rounds(n * CASTS) {
        (0..CASTS).try_for_each(|_| account.bump())?;
        check(account.changes().await?, (round + 1) * CASTS)?;
    }
    Ok(())
}

fn large_states(suite: &mut Suite) {
    let commit = &Baseline::new("redb: commit a state", async |n| {
        changes_by_hand(n, 1, state(n, 0))
    });
    suite.row("call", ROWS, commit, async |n| {
        let account = account(n, 0).await?;
        for round in rounds(n) {
            check(account.change().await?, round + 1)?;
        }
        Ok(())
    });
    let items = &Baseline::new("redb: 100 encodings, one commit", async |n| {
        changes_by_hand(n, CASTS, state(n, 0))
    });
    suite.row("100 casts", ROWS, items, async |n| {
        casts_to(account(n, 0).await?, n).await
    });
    let lines = &Baseline::new("redb: 100 encodings with Uuids", async |n| {
        changes_by_hand(n, CASTS, state(0, n))
    });
    suite.row("100 casts, rows with a Uuid", ROWS, lines, async |n| {
        casts_to(account(0, n).await?, n).await
    });
    let encoding = &Baseline::new("rmp-serde: encode the state", async |n| {
        let state = state(n, 0);
        for _ in rounds(n) {
            black_box(rmp_serde::to_vec_named(black_box(&state))?);
        }
        Ok(())
    });
    suite.row(
        "&mut call that changes nothing",
        ROWS,
        encoding,
        async |n| {
            let account = account(n, 0).await?;
            for _ in rounds(n) {
                check(account.change_nothing().await?, 0)?;
            }
            Ok(())
        },
    );
    suite.row("&self call", ROWS, &tokio_call(), async |n| {
        let account = account(n, 0).await?;
        for _ in rounds(1) {
            check(account.changes().await?, 0)?;
        }
        Ok(())
    });
}

pub fn redb_commit() -> Baseline {
    Baseline::new("redb: commit a small state", async |_| {
        changes_by_hand(1, 1, state(2, 0))
    })
}

pub fn redb_inserts() -> Baseline {
    Baseline::new("redb: insert rows in one commit", async |n| {
        let table = Table::new()?;
        for round in rounds(n) {
            table.put(round * n..(round + 1) * n, &Item::sample(round))?;
        }
        Ok(())
    })
}

fn many_keys(suite: &mut Suite) {
    let updates = &Baseline::new("redb: update rows in one commit", async |n| {
        let table = Table::new()?;
        for _ in rounds(n) {
            table.put(0..n, &state(2, 0))?;
        }
        Ok(())
    });
    let calls = &suite.row("call to each key", KEYS, updates, async |n| {
        let accounts = accounts(n).await?;
        for round in rounds(n) {
            let changes = all(n, |i| accounts[i as usize].change()).await?;
            check(changes[0], round + 1)?;
        }
        Ok(())
    });
    suite.row("call with an id", KEYS, calls, async |n| {
        let accounts = accounts(n).await?;
        for round in rounds(n) {
            let id = format!("request {round}");
            let changes = all(n, |i| accounts[i as usize].change().id(&id)).await?;
            check(changes[0], round + 1)?;
        }
        Ok(())
    });
    suite.row(
        "calls with once to one key",
        (20, "callers"),
        calls,
        async |n| {
            let account = account(2, 0).await?;
            for round in rounds(n) {
                let changes = all(n, |_| account.change().once()).await?;
                check(changes.into_iter().max(), Some((round + 1) * n))?;
            }
            Ok(())
        },
    );
    suite.row("call with a view", KEYS, calls, async |n| {
        Listed::host(()).await?;
        for _ in rounds(n) {
            all(n, |i| async move { Listed::of(i).raise().await }).await?;
        }
        Ok(())
    });
    suite.row("new keys", KEYS, &redb_inserts(), async |n| {
        Account::host(()).await?;
        for round in rounds(n) {
            let create = |i| async move { Account::of(round * n + i).change().await };
            check(all(n, create).await?[0], 1)?;
        }
        Ok(())
    });
    suite.row("create and delete", KEYS, &redb_queue(), async |n| {
        let accounts = accounts(n).await?;
        for _ in rounds(n) {
            check(all(n, |i| accounts[i as usize].change()).await?[0], 1)?;
            all(n, |i| accounts[i as usize].cause(Effect::Delete, 1)).await?;
        }
        Ok(())
    });
    suite.row("until", (20, "waiters"), calls, async |n| {
        let account = account(2, 0).await?;
        for round in rounds(n) {
            let waiters = all(n, |_| account.changes().until(move |now| *now > round));
            let change = async {
                account.changes().await?;
                account.change().await
            };
            tokio::try_join!(biased; waiters, change)?;
        }
        Ok(())
    });
    let commit = &redb_commit();
    // This grows with the waiters, because each of them reads the state again after a commit.
    suite.row("call beside waiters", (20, "waiters"), commit, async |n| {
        let account = account(2, 0).await?;
        for _ in 0..n {
            let account = account.clone();
            noex::spawn(async move { account.changes().until(|_| false).timeout(LONG).await });
        }
        for round in rounds(1) {
            check(account.change().await?, round + 1)?;
        }
        Ok(())
    });
}

/// Each item is stored in one commit, and read and removed in another.
pub fn redb_queue() -> Baseline {
    Baseline::new("redb: insert, then remove rows", async |n| {
        let table = Table::new()?;
        for round in rounds(n) {
            table.put(0..n, &Item::sample(round))?;
            table.remove::<Item>(0..n)?;
        }
        Ok(())
    })
}

fn redb_scan() -> Baseline {
    Baseline::new("redb: read all rows", async |n| {
        let table = Table::new()?;
        table.put(0..n, &Item::sample(1))?;
        for _ in rounds(n) {
            check(table.read::<Item>(0, n)?.len() as u64, n)?;
        }
        Ok(())
    })
}

fn logs(suite: &mut Suite) {
    let entries = (50, "entries");
    suite.row("append", entries, &redb_inserts(), async |n| {
        let account = account(2, 0).await?;
        for _ in rounds(n) {
            account.cause(Effect::Append, n).await?;
        }
        Ok(())
    });
    suite.row("read a log", entries, &redb_scan(), async |n| {
        account(2, 0).await?.cause(Effect::Append, n).await?;
        let log = Store::current()?.log::<Account>(0_u64);
        for _ in rounds(n) {
            let mut last = 0;
            while last < n {
                last = log.after(last, 1_000).await?.last().ok_or("no entry")?.0;
            }
        }
        Ok(())
    });
    suite.row(
        "follow a log",
        (10, "followers"),
        &tokio_call(),
        async |n| {
            let account = account(2, 0).await?;
            let log = Store::current()?.log::<Account>(0_u64);
            let mut followers: Vec<_> = (0..n).map(|_| Box::pin(log.follow(0))).collect();
            for _ in rounds(100 * n) {
                account.cause(Effect::Append, 100).await?;
                for follower in &mut followers {
                    for i in 0..100 {
                        check(follower.next().await.ok_or("no entry")??.1.number, i)?;
                    }
                }
            }
            Ok(())
        },
    );
}

fn reads(suite: &mut Suite) {
    let read = &Baseline::new("redb: read a state", async |n| {
        let table = Table::new()?;
        table.put([0], &state(n, 0))?;
        for _ in rounds(n) {
            check(table.read::<Account>(0, 1)?.len(), 1)?;
        }
        Ok(())
    });
    suite.row("store.read", ROWS, read, async |n| {
        account(n, 0).await?;
        let store = Store::current()?;
        for _ in rounds(n) {
            let stored = store.read::<Account>(0_u64).await?.ok_or("no state")?;
            check(stored.items.len() as u64, n)?;
        }
        Ok(())
    });
    let keys = (50, "keys");
    suite.row("list the views", keys, &redb_scan(), async |n| {
        Listed::host(()).await?;
        all(n, |i| async move { Listed::of(i).raise().await }).await?;
        let store = Store::current()?;
        for _ in rounds(n) {
            let mut last = None;
            let mut count = 0;
            while count < n {
                let page = store.views::<Listed>(last).await?;
                last = Some(page.last().ok_or("a view is missing")?.0);
                count += page.len() as u64;
            }
        }
        Ok(())
    });
    suite.row("list the keys", keys, &redb_scan(), async |n| {
        accounts(n).await?;
        let store = Store::current()?;
        for _ in rounds(n) {
            let mut last = None;
            let mut count = 0;
            while count < n {
                let mut page = store.states("account", last).await?;
                count += page.len() as u64;
                last = Some(page.pop().ok_or("a state is missing")?);
            }
        }
        Ok(())
    });
}
