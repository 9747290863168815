//! Finds the servers with a key, shows all that is stored for one, and deletes it.
//!
//! A search also asks the holders of the key's slots, because a call would start the entity.

use std::collections::BTreeSet;
use std::time::Duration;

use noex_core::LocalNode;
use noex_durable::backend::Key;
use noex_durable::{Dossier, Extent, KeyPattern, Operator, Shown, Store};
use noex_durable::{Listed, job_function_of};
use noex_gen_server::StoreError;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::messages::{PAGE_SIZE, row, row_with_steps};
use super::stored::{Lookup, TEXT_SIZE_MAX, shown};
use crate::dashboard::report::address::address;
use crate::dashboard::report::time::millis;

/// The time after which a request stops searching for jobs and messages. Its connection ends soon
/// after.
const SEARCH_TIME: Duration = Duration::from_secs(6);

/// A key, perhaps after the name of its type.
#[derive(Deserialize)]
pub(super) struct Search {
    text: String,
}

/// Returns the servers of any type that have this key. `waiting` are the kinds with a backlog.
pub(super) async fn find(
    store: Store,
    waiting: Vec<String>,
    search: Search,
) -> Result<Value, StoreError> {
    let deadline = Some(Instant::now() + SEARCH_TIME);
    let (functions, types): (Vec<_>, Vec<_>) = kinds(&store, waiting)
        .await?
        .into_iter()
        .partition(|kind| job_function_of(kind).is_some());
    let text = search.text.trim();

    let mut keys = BTreeSet::new();
    let mut certain = BTreeSet::new();
    for kind in &types {
        let rest = text
            .strip_prefix(&**kind)
            .and_then(|rest| rest.strip_prefix(' '));
        for text in [Some(text), rest].into_iter().flatten() {
            let pattern = KeyPattern::written(text);
            certain.extend(pattern.readings().iter().cloned());
            for key in [pattern.readings(), &pattern.guesses()].concat() {
                let kind = kind.as_str().into();
                keys.insert(Key { kind, key });
            }
        }
    }

    // Jobs can outlast their owner, but the search for them takes longer.
    let mut found = Vec::new();
    let mut is_cut = false;
    for (kinds, is_second) in [(&[][..], false), (&functions, true)] {
        for key in &keys {
            let is_same_type = |known: &Key| known.kind == key.kind;
            if is_second && found.iter().any(is_same_type) {
                continue;
            }
            let extent = Extent {
                kinds,
                limit: 1,
                before: None,
                deadline,
            };
            let dossier = Dossier::read(&store.rows(), key.clone(), extent).await?;
            if dossier.jobs.is_empty() && dossier.cut.contains(&"jobs") {
                is_cut = true;
            } else if !dossier.is_empty() {
                found.push(dossier.key);
            }
        }
    }
    let is_guess = found.iter().any(|key| !certain.contains(&key.key));
    let found = Vec::from_iter(found.iter().map(|key| address(&key.kind, &key.key)));
    Ok(json!({ "found": found, "is_cut": is_cut, "is_guess": is_guess }))
}

pub(super) async fn read(
    store: Store,
    waiting: Vec<String>,
    lookup: Lookup,
) -> Result<Value, StoreError> {
    let began = Instant::now();
    let extent = Extent {
        kinds: &kinds(&store, waiting).await?,
        limit: PAGE_SIZE,
        before: lookup.before,
        deadline: Some(began + SEARCH_TIME),
    };
    let dossier = Dossier::read(&store.rows(), key_of(&lookup)?, extent).await?;
    let Dossier { key, details, .. } = &dossier;

    let mut jobs = Vec::new();
    for (queue, job) in &dossier.jobs {
        let job = Listed::read(store.backend().auxiliary(), queue, job).await?;
        jobs.push(row_with_steps(&job));
    }
    let state = dossier.state.as_ref().map(|state| {
        let text = Shown::of(state.data.as_deref().unwrap_or_default()).lines(TEXT_SIZE_MAX);
        let version = state.version.get();
        let size = state.info().size;
        json!({ "text": text, "version": version, "size": size, "alarm": state.due })
    });
    Ok(json!({
        "server": address(&key.kind, &key.key),
        "state": state,
        "details": shown(key, details),
        "jobs": jobs,
        "sent": Vec::from_iter(dossier.sent.iter().map(|(to, sent)| row(&Listed::new(to, sent)))),
        "summaries": dossier.summaries,
        "replies": dossier.replies,
        "cut": dossier.cut,
        "removable": dossier.removable(),
        "lasting": dossier.lasting(),
        "took": millis(began.elapsed()),
    }))
}

/// Returns the server that has the `id` of the lookup. A written key could mean several.
pub(super) fn key_of(lookup: &Lookup) -> Result<Key, StoreError> {
    match (&lookup.id, lookup.keys().pop()) {
        (Some(_), Some(key)) if !key.0.is_empty() => Ok(Key::new(lookup.kind.as_str(), key)),
        _ => Err(StoreError::Codec(
            "give the `id` that a search has returned".into(),
        )),
    }
}

/// Returns 1, or 0 if the state exists again afterwards.
pub(super) async fn delete(node: LocalNode, key: Key) -> Result<u64, StoreError> {
    let store = Store::of(&node)?;
    Ok(Operator::on_node(&store)?.delete(&key).await?.into())
}

async fn kinds(store: &Store, waiting: Vec<String>) -> Result<Vec<String>, StoreError> {
    let kinds = BTreeSet::from_iter(store.kinds().await?.into_iter().chain(waiting));
    Ok(Vec::from_iter(kinds))
}
