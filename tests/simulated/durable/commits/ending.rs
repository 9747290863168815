//! The end of a schedule: without further faults, all work gets done, and the store is as the ledger
//! says.

use std::fmt::Debug;
use std::time::Duration;

use noex::prelude::*;
use noex::store::Store;
use noex_durable::backend::auxiliary_tables::MessageList;
use test_servers::lists::{millis, secs};
use tokio::time::{Instant, sleep};

use super::account::Account;
use super::clients::{Call, Outcome, Variant, operate};
use super::ledger::{Key, ensure};
use super::schedule::{NODES, Schedule};
use super::world::{ACCOUNTS, World, world};

/// How long each part of the end may take, and how often it is checked.
const TIMEOUT: Duration = secs(90);
const INTERVAL: Duration = millis(200);

impl Schedule {
    pub(super) async fn end(&mut self) -> Result<(), String> {
        world(|it| it.is_calm = true);
        world(|it| it.note(format_args!("FAULT no more")));
        self.finish_work().await?;
        self.net.run_on(NODES[0], compare_store()).await?;
        self.repeat_calls(|it| !it.is_answered());
        self.finish_work().await?;
        for key in 0..ACCOUNTS {
            if world(|it| {
                it.ledger
                    .accounts
                    .get(&key)
                    .is_some_and(|it| it.cents.is_some())
            }) {
                self.spawn(world(|it| Call::closing(key, it)).perform());
            }
        }
        self.finish_work().await?;
        // A receipt outlives its state, and a reply from it creates none.
        self.repeat_calls(Outcome::is_answered);
        self.finish_work().await?;
        self.net.run_on(NODES[1], compare_store()).await?;
        self.net
            .run_on(NODES[2], check_that_nothing_is_left())
            .await?;
        NODES.iter().for_each(|it| self.count_events(it));
        world(|world| world.calls.values().try_for_each(|it| it.check(world)))
    }

    /// Waits until the calls are answered, the letters and timers are handled, and the followers
    /// have all entries.
    async fn finish_work(&self) -> Result<(), String> {
        let began = Instant::now();
        loop {
            sleep(INTERVAL).await;
            if let Some(violation) = world(|it| it.violation.clone()) {
                return Err(violation);
            }
            self.net.run_on(NODES[0], operate()).await.unwrap();
            let left = world(|it| unfinished(it));
            let left = left.or_else(|| self.has_callers().then(|| "calls".into()));
            let Some(left) = left else { return Ok(()) };
            ensure!(began.elapsed() < TIMEOUT, "{left} are not done");
        }
    }

    /// Makes a few of the selected calls with `.id` again.
    fn repeat_calls(&mut self, is_selected: impl Fn(&Outcome) -> bool) {
        let calls = world(|world| {
            let selected = world.calls.values().filter(|it| is_selected(it));
            Vec::from_iter(selected.map(|it| it.call).filter(|it| it.has_id()))
        });
        for call in calls.into_iter().take(3) {
            self.spawn(async move {
                call.make(Variant::Usual).await;
            });
        }
    }
}

fn unfinished(world: &World) -> Option<String> {
    let ledger = &world.ledger;
    let waiting = world.ledger.waiting();
    if !waiting.is_empty() {
        return Some(format!("the letters and timers {waiting:?}"));
    }
    let length = |key| {
        ledger
            .accounts
            .get(&key)
            .map_or(0, |it| it.log.len() as u64)
    };
    let behind = world.followers.iter().find(|it| it.last != length(it.key));
    behind.map(|it| format!("the entries for {it:?}"))
}

/// Reads the states, the views and the logs as a program does.
async fn compare_store() -> Result<(), String> {
    let store = Store::current().unwrap();
    let views = store.views::<Account>(None).await.unwrap();
    let views = Vec::from_iter(views.iter().map(|(key, it)| (*key, it.cents)));
    let balances: Vec<(Key, i64)> = world(|world| {
        let accounts = world.ledger.accounts.iter();
        accounts
            .filter_map(|(key, it)| Some((*key, it.cents?)))
            .collect()
    });
    same("views", &views, &balances)?;
    let states = store.states(Account::protocol(), None).await.unwrap();
    let keys = Vec::from_iter(states.iter().map(|it| it.key::<Key>().unwrap()));
    same(
        "states",
        &keys,
        &Vec::from_iter(balances.iter().map(|it| it.0)),
    )?;
    for key in 0..ACCOUNTS {
        let log = store.log::<Account>(key);
        let mut entries = log.after(0, 256).await;
        if entries.is_err() {
            // The node may be about to replace a lease that it has lost.
            sleep(secs(2)).await;
            entries = log.after(0, 256).await;
        }
        let entries = entries.unwrap();
        let expected = world(|world| {
            let account = world.ledger.accounts.entry(key).or_default();
            Vec::from_iter(account.entries_after(account.trimmed).take(256))
        });
        same("entries", &entries, &expected)?;
    }
    Ok(())
}

async fn check_that_nothing_is_left() -> Result<(), String> {
    let store = Store::current().unwrap();
    let list = MessageList {
        kind: Account::protocol().into(),
        is_parked_only: false,
        after: None,
    };
    let messages = store.backend().auxiliary().list_messages(&list).await;
    same("messages", &messages.unwrap(), &[])?;
    same(
        "states",
        &store.states(Account::protocol(), None).await.unwrap(),
        &[],
    )
}

fn same<T: PartialEq + Debug>(what: &str, found: &[T], expected: &[T]) -> Result<(), String> {
    ensure!(
        found == expected,
        "the store has the {what} {found:?}, not {expected:?}"
    );
    Ok(())
}
