//! `StoreFaults`: disturbs single batches, and tells the ledger what the store writes.

use std::collections::BTreeMap;
use std::sync::Arc;

use noex::testing::{Fate, Interceptor};
use noex_durable::backend::auxiliary::AuxiliaryRows;
use noex_durable::backend::{Commit, is_state};
use tokio::time::Instant;

use super::account::{Account, Balance};
use super::ledger::{Fact, Key, Written};
use super::world::{Effect, World, id_in, tag_of, world};

/// A letter or a timer is parked at its next failure after this many.
const FAILURES_MAX: u32 = 19;

#[derive(Default)]
pub(super) struct StoreFaults {
    /// Commits that are refused until a late copy of them arrives, as if an index had changed.
    refused: Vec<(Commit, Instant)>,
    /// The last commit of each account that was refused.
    last_refused: BTreeMap<Key, Commit>,
}

impl Interceptor for StoreFaults {
    fn sent(&mut self, node: &str, batch: &[Commit]) -> Fate {
        let states = Vec::from_iter(batch.iter().filter(|it| is_state(&it.row.key.kind)));
        world(|world| {
            if states.is_empty() || !world.happens(10) {
                return Fate::Usual;
            }
            let delay = world.time(110..400);
            let (fate, name) = world.choose(&[
                (Fate::Lost, "lost batch"),
                (Fate::Unanswered, "lost answer"),
                (Fate::Late(delay), "late batch"),
                (Fate::Late(delay), "late batch"),
            ]);
            let keys = Vec::from_iter(states.iter().map(|it| (&it.row.key.key, it.row.version)));
            world.note(format_args!("{node}: the batch {keys:?} is {fate:?}"));
            world.count(name);
            if fate == Fate::Late(delay) && world.happens(50) {
                let commit = world.choose(&states).clone();
                self.refused.push((commit, Instant::now() + delay));
            }
            fate
        })
    }

    fn refusal(&mut self, commit: &Commit) -> Option<String> {
        let written = decode(commit)?;
        self.refused.retain(|(_, until)| Instant::now() < *until);
        world(|world| {
            let steps = world.ledger.steps_of(&written);
            let mut facts = steps.iter().flat_map(|it| &world.ledger.steps[it].facts);
            if !facts.any(|it| *it == Fact::Bad) && self.refused.iter().all(|it| it.0 != *commit) {
                return None;
            }
            let key = written.key;
            let version = commit.row.version;
            // The search for the bad commit of a batch sends it several times.
            if self.last_refused.insert(key, commit.clone()).as_ref() != Some(commit) {
                world.note(format_args!(
                    "store: refuses {key} v{version}, steps {steps:?}"
                ));
                world.count("refused commit");
                *world.failures.entry(key).or_default() += 1;
            }
            Some("refused on purpose".into())
        })
    }

    fn written(&mut self, commit: &mut Commit) {
        let Some(written) = decode(commit) else {
            return;
        };
        world(|world| {
            let key = written.key;
            let version = commit.row.version;
            let steps = world.ledger.steps_of(&written);
            let own = commit
                .auxiliary
                .iter()
                .flat_map(|it| it.own.values().flatten());
            let failed = own.filter(|it| it.failures > 0);
            let failed = Vec::from_iter(failed.map(|it| (id_in(&it.data), it.failures)));
            world.note(format_args!(
                "store: {key} v{version}, steps {steps:?}, failed {failed:?}"
            ));
            if self.last_refused.get(&key) == Some(commit) {
                world.count("late copy of a refused commit");
            }
            if steps.len() > 1 {
                world.count("several steps in one commit");
            }
            world.check(|world| {
                world.ledger.write(&written)?;
                let facts = steps.iter().flat_map(|it| &world.ledger.steps[it].facts);
                let names = Vec::from_iter(facts.map(name_of));
                names.into_iter().for_each(|it| world.count(it));
                Ok(())
            });
            if let Some(rows) = &mut commit.auxiliary {
                damage(Arc::make_mut(rows), world);
            }
        });
    }
}

/// Garbles letters, and saves the hour for which a message with a lasting flaw would back off.
fn damage(rows: &mut AuxiliaryRows, world: &mut World) {
    for (_, letter) in &mut rows.sent {
        let id = id_in(&letter.data);
        if (world.flaws.get(&id)).is_some_and(|it| it.effect == Effect::Garbled) {
            letter.data = rmp_serde::to_vec(&tag_of(id)).unwrap().into();
            world.count("undecodable letter");
        }
    }
    for message in rows.own.values_mut().flatten() {
        if message.is_parked() {
            world.count("parked");
        } else if message.failures > 0 && world.is_lasting(id_in(&message.data)) {
            message.failures = message.failures.max(FAILURES_MAX);
        }
    }
}

/// Returns `None` for the rows of claims.
fn decode(Commit { row, auxiliary }: &Commit) -> Option<Written> {
    if !is_state(&row.key.kind) {
        return None;
    }
    let account = (row.data.as_ref()).map(|it| rmp_serde::from_slice::<Account>(it).unwrap());
    let entries = auxiliary.iter().flat_map(|it| &it.entries);
    let entries = entries.map(|(number, it)| (*number, rmp_serde::from_slice(it).unwrap()));
    let view = auxiliary.as_ref().and_then(|it| it.view.as_ref());
    Some(Written {
        key: rmp_serde::from_slice(&row.key.key.0).unwrap(),
        state: account.map(|it| (it.last, it.cents)),
        entries: entries.collect(),
        view: view.map(|it| serde_json::from_str::<Balance>(&it.json).unwrap().cents),
    })
}

const fn name_of(fact: &Fact) -> &'static str {
    match fact {
        Fact::Called(_) => "call applied",
        Fact::Received { .. } => "letter handled",
        Fact::Rang { .. } => "timer rung",
        Fact::Resumed(_) => "handler resumed after cx.commit",
        Fact::Sent { .. } => "letter sent",
        Fact::Set { .. } => "timer set",
        Fact::Cancelled { .. } => "timer cancelled",
        Fact::Appended(_) => "entry appended",
        Fact::Trimmed(_) => "log trimmed",
        Fact::Closed(_) => "state deleted",
        Fact::Bad | Fact::Panicked => "failed step stored",
    }
}
